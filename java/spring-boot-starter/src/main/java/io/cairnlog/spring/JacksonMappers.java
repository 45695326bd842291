package io.cairnlog.spring;

import org.springframework.beans.factory.BeanFactory;
import org.springframework.core.env.Environment;
import org.springframework.util.ClassUtils;

/** Finds the application's JSON mapper. Each Jackson has its own class, as it can be missing. */
final class JacksonMappers {
  /**
   * Where payloads depart from the defaults of Spring Boot. What the application names stays.
   *
   * @param refusesUnknownFields whether a field that the class lacks fails the attempt
   * @param keepsOffsets whether a time keeps its offset and its zone, and does not become UTC
   */
  record Rules(boolean refusesUnknownFields, boolean keepsOffsets) {
    static Rules of(Environment environment) {
      String unknown = ".deserialization.fail-on-unknown-properties";
      String adjust = ".adjust-dates-to-context-time-zone";
      return new Rules(
          valueOf(environment, unknown, true),
          !valueOf(environment, ".deserialization" + adjust, false)
              && !valueOf(environment, ".datatype.datetime" + adjust, false));
    }

    /** On Boot 4, Jackson 2 has its own prefix. */
    private static boolean valueOf(Environment environment, String name, boolean fallback) {
      boolean ofTwo = environment.getProperty("spring.jackson2" + name, Boolean.class, fallback);
      return environment.getProperty("spring.jackson" + name, Boolean.class, ofTwo);
    }
  }

  private JacksonMappers() {}

  static PayloadMapper of(BeanFactory beans) {
    Rules rules = Rules.of(beans.getBean(Environment.class));
    PayloadMapper mapper =
        has("tools.jackson.databind.json.JsonMapper") ? Jackson3Mapper.of(beans, rules) : null;
    if (mapper == null && has("com.fasterxml.jackson.databind.ObjectMapper")) {
      mapper = Jackson2Mapper.of(beans, rules);
    }
    if (mapper == null) {
      throw new IllegalStateException(
          "cairnlog needs a bean of the type JsonMapper, ObjectMapper or PayloadMapper");
    }
    return mapper;
  }

  private static boolean has(String className) {
    return ClassUtils.isPresent(className, JacksonMappers.class.getClassLoader());
  }
}
