package io.cairnlog.spring;

import java.io.IOException;
import java.lang.reflect.Type;

/**
 * Converts payloads to the bodies of jobs, and back. The default uses the application's JSON
 * mapper. To replace it, define a bean of this type.
 *
 * <p>It never gets a {@code String} or a {@code byte[]}: these are the body itself.
 */
public interface PayloadMapper {
  /** Returns the body for a payload. */
  byte[] write(Object payload) throws IOException;

  /**
   * Returns the payload in a body. An exception or null makes the job a dead letter.
   *
   * @param type the type of the listener's parameter
   */
  Object read(byte[] body, Type type) throws IOException;
}
