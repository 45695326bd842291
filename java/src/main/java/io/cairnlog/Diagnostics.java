package io.cairnlog;

import java.nio.ByteBuffer;

/**
 * Passes the diagnostics of the engine to the {@link System.Logger} {@code io.cairnlog} and those
 * below it, such as {@code io.cairnlog.store}.
 *
 * <p>A daemon thread takes them from a queue of fixed length. If the queue is full, the engine
 * drops diagnostics and counts them, so that it never waits.
 */
final class Diagnostics {
  private static final String NAME = "io.cairnlog";
  private static final System.Logger LOGGER = System.getLogger(NAME);
  /**
   * The logger's level for each level of the engine. The engine reports at its third level that a
   * store was opened or closed. This becomes {@code DEBUG}, because Java prints {@code INFO} if the
   * application sets up no logging, and a library should then print nothing.
   */
  private static final System.Logger.Level[] LEVELS = {
    System.Logger.Level.ERROR,
    System.Logger.Level.WARNING,
    System.Logger.Level.DEBUG,
    System.Logger.Level.DEBUG,
    System.Logger.Level.TRACE
  };

  private static final EngineThread THREAD =
      new EngineThread("cairnlog-diagnostics", Native::awaitDiagnostics, Diagnostics::log);

  private Diagnostics() {}

  /** Makes sure that what the engine reports from now on gets to the logger. */
  static void start() {
    takeLevel();
    THREAD.start();
  }

  /** Tells the engine which levels the logger accepts at the moment. */
  static void takeLevel() {
    int level = LEVELS.length;
    while (level > 0 && !LOGGER.isLoggable(LEVELS[level - 1])) {
      level--;
    }
    Native.setDiagnosticsLevel(level);
  }

  /** Logs what is no failure, but that the user should know. */
  static void warn(String what, Throwable cause) {
    say(LOGGER, System.Logger.Level.WARNING, what, cause);
  }

  /** Logs a failure of the Java package or of the application. */
  static void report(String what, Throwable failure) {
    say(LOGGER, System.Logger.Level.ERROR, what, failure);
  }

  private static void log(ByteBuffer events) {
    long leftOut = events.getLong();
    if (leftOut > 0) {
      say(
          LOGGER,
          System.Logger.Level.WARNING,
          leftOut + " diagnostics were left out, for they came faster than they were logged",
          null);
    }
    for (int left = events.getInt(); left > 0; left--) {
      System.Logger.Level level = LEVELS[events.getInt() - 1];
      System.Logger logger = System.getLogger(loggerName(Wire.readText(events)));
      say(logger, level, Wire.readText(events), null);
    }
    takeLevel();
  }

  /**
   * Returns the logger for a module, such as {@code cairnlog::retention::cleaner}. It has the name
   * of the module's folder. The engine and the log share the logger {@code store}.
   */
  private static String loggerName(String module) {
    String[] path = module.split("::");
    if (path.length < 2) {
      return NAME;
    }
    boolean isStore = path[1].equals("engine") || path[1].equals("log");
    return NAME + "." + (isStore ? "store" : path[1]);
  }

  /** Logs one event. If a log handler of the application fails, only this event is lost. */
  private static void say(
      System.Logger logger, System.Logger.Level level, String text, Throwable failure) {
    try {
      logger.log(level, text, failure);
    } catch (Throwable handlerFailed) {
      // The logger is the only place to report a failure, so ignore this one.
    }
  }
}
