package io.cairnlog;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.logging.Handler;
import java.util.logging.LogRecord;
import java.util.logging.Logger;

/** Collects the failures that the library logs, until it is closed. */
final class LogCatcher extends Handler implements AutoCloseable {
  private final List<LogRecord> records = new CopyOnWriteArrayList<>();
  private final Logger logger = Logger.getLogger("io.cairnlog");

  LogCatcher() {
    logger.addHandler(this);
    logger.setUseParentHandlers(false);
  }

  /** The records with an exception. The engine logs other events, too. */
  List<LogRecord> failures() {
    return records.stream().filter(said -> said.getThrown() != null).toList();
  }

  @Override
  public void publish(LogRecord said) {
    records.add(said);
  }

  @Override
  public void flush() {}

  @Override
  public void close() {
    logger.removeHandler(this);
    logger.setUseParentHandlers(true);
  }
}
