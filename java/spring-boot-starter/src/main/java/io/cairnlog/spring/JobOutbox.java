package io.cairnlog.spring;

import io.cairnlog.Message;
import io.cairnlog.OutboxMetrics;
import java.sql.SQLException;
import java.util.Optional;

/** Takes the jobs of transactions. It names no class of spring-jdbc, which can be missing. */
interface JobOutbox {
  /** Appends a job if and only if the current transaction commits. */
  void append(Message job);

  /** Returns whether there is a table, or may be one later. */
  boolean isExpected();

  /** Returns empty while there is no table. */
  Optional<OutboxMetrics> metrics() throws SQLException;
}
