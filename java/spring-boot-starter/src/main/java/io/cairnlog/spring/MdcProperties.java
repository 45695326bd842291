package io.cairnlog.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.cairnlog.Message;
import io.cairnlog.MessageView;
import java.util.Map;
import org.slf4j.MDC;

/** Carries the MDC from an append to its job, in the properties of the message. */
final class MdcProperties {
  private static final String PREFIX = "mdc.";

  /** A quarter of the room for properties. The MDC must never make an append fail. */
  private static final int MAX_BYTES = 8192;

  private MdcProperties() {}

  static void write(Message.Builder job) {
    Map<String, String> entries = MDC.getCopyOfContextMap();
    if (entries == null) {
      return;
    }
    int room = MAX_BYTES;
    for (Map.Entry<String, String> entry : entries.entrySet()) {
      String name = PREFIX + entry.getKey();
      String value = entry.getValue();
      if (isLegal(name) && isLegal(value)) {
        int bytes = (name + value).getBytes(UTF_8).length + 2;
        if (bytes <= room) {
          job.property(name, value);
          room -= bytes;
        }
      }
    }
  }

  private static boolean isLegal(String text) {
    return text != null
        && !text.isEmpty()
        && text.codePoints().allMatch(c -> c > 2 && Character.getType(c) != Character.SURROGATE);
  }

  static void restore(MessageView job) {
    for (Map.Entry<String, String> property : job.properties().entrySet()) {
      if (property.getKey().startsWith(PREFIX)) {
        MDC.put(property.getKey().substring(PREFIX.length()), property.getValue());
      }
    }
  }
}
