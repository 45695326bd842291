package io.cairnlog.spring;

import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.ConstructorBinding;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The properties that begin with {@code cairnlog}. An unknown one is an error.
 *
 * @param path Directory of the store, or the address of a cluster. Required.
 * @param options Options of the store, such as flush-mode. The preset is "jobs".
 * @param priorities Number of priorities, by topic.
 * @param propagateMdc Whether a job runs with the MDC of its append.
 * @param healthTimeout How long the health check and the gauges wait for the store.
 * @param listener Settings of all listeners.
 * @param listeners Settings of single listeners, by id. They override the annotation.
 * @param outbox Settings of the outbox.
 * @param test Settings for the application's tests.
 */
@ConfigurationProperties(prefix = "cairnlog", ignoreUnknownFields = false)
public record CairnlogProperties(
    String path,
    @DefaultValue Map<String, String> options,
    @DefaultValue Map<String, Integer> priorities,
    @DefaultValue("true") boolean propagateMdc,
    @DefaultValue("5s") Duration healthTimeout,
    @DefaultValue AllListeners listener,
    @DefaultValue Map<String, OneListener> listeners,
    @DefaultValue OutboxSettings outbox,
    @DefaultValue TestSettings test) {

  /** Creates the properties. */
  @ConstructorBinding
  public CairnlogProperties {}

  /** Creates the properties of an application that is not under test. */
  public CairnlogProperties(
      String path,
      Map<String, String> options,
      Map<String, Integer> priorities,
      boolean propagateMdc,
      Duration healthTimeout,
      AllListeners listener,
      Map<String, OneListener> listeners,
      OutboxSettings outbox) {
    this(
        path,
        options,
        priorities,
        propagateMdc,
        healthTimeout,
        listener,
        listeners,
        outbox,
        new TestSettings(false));
  }

  /**
   * The settings of all listeners.
   *
   * @param enabled Whether this process runs listeners, and stores and ends recurring jobs.
   * @param threads Number of threads of each listener.
   * @param shutdownTimeout How long running jobs can take at a shutdown, before they are
   *     interrupted. The default is 80% of spring.lifecycle.timeout-per-shutdown-phase.
   * @param options Options of the consumers, such as retry-jitter-per-cent.
   */
  public record AllListeners(
      @DefaultValue("true") boolean enabled,
      @DefaultValue("4") int threads,
      Duration shutdownTimeout,
      @DefaultValue Map<String, String> options) {}

  /**
   * The settings of one listener.
   *
   * @param enabled Whether this process runs the listener.
   * @param threads Number of its threads.
   * @param options Options of its consumer, such as group-rate.
   */
  public record OneListener(
      @DefaultValue("true") boolean enabled,
      Integer threads,
      @DefaultValue Map<String, String> options) {}

  /**
   * The settings of the outbox.
   *
   * @param enabled Whether a job commits together with its transaction, as a row. Otherwise it is
   *     appended after the commit, and a crash in between loses it. By default, the outbox is used
   *     wherever it can be. If you set it to true, a start or a commit fails where it cannot.
   * @param table Name of the table.
   * @param createTables Whether to create the tables at the start, if they are missing.
   */
  public record OutboxSettings(
      @DefaultValue("true") boolean enabled,
      @DefaultValue("cairnlog_outbox") String table,
      @DefaultValue("true") boolean createTables) {}

  /**
   * The settings for the application's tests.
   *
   * @param enabled Whether each application context gets a temporary store in place of
   *     cairnlog.path, a temporary table for its outbox, and the bean CairnTesting.
   */
  public record TestSettings(@DefaultValue("false") boolean enabled) {}

  /** Gives options the engine's names. Keys from environment variables have dots. */
  static Map<String, String> withEngineNames(Map<String, String> options) {
    Map<String, String> renamed = new LinkedHashMap<>();
    // The property source with the highest precedence comes first.
    options.forEach((name, value) -> renamed.putIfAbsent(name.replaceAll("[-.]", "_"), value));
    return renamed;
  }
}
