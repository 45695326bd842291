package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.PrintWriter;
import java.io.StringWriter;
import java.util.List;

/** Describes the exception of a job for the engine. */
final class Failures {
  private Failures() {}

  /** Encodes the texts of an exception and its causes, and then its stack trace. */
  static byte[] encode(Throwable failure) {
    List<Throwable> causes = Stops.causes(failure);
    Wire.Writer texts = new Wire.Writer().putInt(causes.size());
    causes.forEach(cause -> texts.putBytes(describe(cause).getBytes(UTF_8)));
    return texts.putBytes(stackTrace(failure).getBytes(UTF_8)).toBytes();
  }

  private static String describe(Throwable cause) {
    try {
      return String.valueOf(cause.toString());
    } catch (Throwable broken) {
      return cause.getClass().getName();
    }
  }

  private static String stackTrace(Throwable failure) {
    try {
      StringWriter text = new StringWriter();
      failure.printStackTrace(new PrintWriter(text));
      return text.toString();
    } catch (Throwable broken) {
      return "";
    }
  }
}
