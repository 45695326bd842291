package io.cairnlog.spring;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.function.ToIntFunction;

/** The fields that a mapper has skipped in one payload. */
final class UnknownFields {
  private final Map<String, Class<?>> skipped = new LinkedHashMap<>();

  void add(String field, Object beanOrClass) {
    Class<?> type = beanOrClass instanceof Class<?> given ? given : beanOrClass.getClass();
    skipped.putIfAbsent(field, type);
  }

  /**
   * Fails if a field is lost. That of a getter without a setter is not: the class writes it again.
   *
   * @param inBody counts the fields with a name in the body of the job
   * @param inPayload does so in the JSON of the payload that was read
   */
  void check(Callable<ToIntFunction<String>> inBody, Callable<ToIntFunction<String>> inPayload)
      throws UnknownFieldException {
    if (skipped.isEmpty()) {
      return;
    }
    String lost;
    try {
      ToIntFunction<String> sent = inBody.call();
      ToIntFunction<String> kept = inPayload.call();
      lost =
          skipped.keySet().stream()
              .filter(field -> kept.applyAsInt(field) < sent.applyAsInt(field))
              .findFirst()
              .orElse(null);
    } catch (Exception cannotBeWritten) {
      lost = skipped.keySet().iterator().next();
    }
    if (lost != null) {
      throw new UnknownFieldException(lost, skipped.get(lost));
    }
  }
}
