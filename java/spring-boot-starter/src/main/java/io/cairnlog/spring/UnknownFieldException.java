package io.cairnlog.spring;

import java.io.IOException;

/** A payload has a field that its class lacks. A retry can reach a newer version of the class. */
final class UnknownFieldException extends IOException {
  private static final long serialVersionUID = 1;

  UnknownFieldException(String field, Class<?> type) {
    super(
        ("the payload has the field \"%s\", which %s lacks. If the listener does not need it, name"
                + " it in @JsonIgnoreProperties")
            .formatted(field, type.getName()));
  }
}
