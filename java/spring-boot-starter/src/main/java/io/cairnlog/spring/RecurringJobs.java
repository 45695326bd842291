package io.cairnlog.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.cairnlog.AppendResult;
import io.cairnlog.CairnException;
import io.cairnlog.CairnStore;
import io.cairnlog.DelayedMessages;
import io.cairnlog.Message;
import io.cairnlog.SeriesInfo;
import io.cairnlog.Status;
import java.net.URLEncoder;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.context.ApplicationContext;
import org.springframework.core.env.Environment;
import org.springframework.util.Assert;

/**
 * Makes the series in the store match the methods with {@link CairnRecurring}.
 *
 * <p>The key of a series is {@code spring:APPLICATION}, so an application has at most one in each
 * topic. A property of its runs names the method. So the application sees whether the annotation is
 * gone, or only its bean is missing in this process.
 */
final class RecurringJobs {
  private static final Log LOG = LogFactory.getLog(CairnRecurring.class);
  private static final String ENDED = "-";
  private static final String METHOD = "spring_method";

  /** Statuses below this number say that a call was wrong, so repeating it cannot help. */
  private static final int FIRST_STATUS_OF_THE_STORE = 100;

  private record Series(
      ListenerDefinition listener, String schedule, ZoneId zone, boolean overlap) {
    String method() {
      return listener.method().toString();
    }

    boolean runs() {
      return listener.isEnabled() && !schedule.equals(ENDED);
    }
  }

  private final CairnStore store;
  private final ClassLoader classes;
  private final String key;
  private final List<ListenerDefinition> listeners;
  private final List<Series> declared = new ArrayList<>();
  private final SeriesChanges changes;
  private boolean hasFailed;
  private boolean hasStoredAll;

  RecurringJobs(CairnStore store, List<ListenerDefinition> all, ApplicationContext context) {
    this.store = store;
    this.classes = context.getClassLoader();
    Environment environment = context.getEnvironment();
    String application = environment.getProperty("spring.application.name", "");
    this.key = "spring:" + URLEncoder.encode(application, UTF_8);
    this.listeners = all;
    this.changes = new SeriesChanges(store, key.replace(':', '-'), all);
    for (ListenerDefinition listener : all) {
      CairnRecurring annotation = listener.method().recurring();
      if (annotation == null) {
        continue;
      }
      try {
        Assert.hasText(application, "@CairnRecurring needs the property spring.application.name");
        String schedule = environment.resolveRequiredPlaceholders(annotation.schedule());
        String zone = environment.resolveRequiredPlaceholders(annotation.zone());
        ZoneId zoneId = zone.isEmpty() ? ZoneId.systemDefault() : ZoneId.of(zone);
        declared.add(new Series(listener, schedule, zoneId, annotation.overlap()));
      } catch (RuntimeException failure) {
        throw ListenerDefinition.illegal(listener.method(), failure);
      }
    }
  }

  /** Like {@link #update}, but also stores the series that an operator has ended. */
  boolean start() {
    hasStoredAll = false;
    return update();
  }

  /**
   * Stores and ends series.
   *
   * @return false if the store cannot do it now. A worker must still start on a full disk, because
   *     its work frees space
   */
  boolean update() {
    changes.beginUpdate();
    try {
      declared.stream().filter(Series::runs).forEach(this::store);
      obsoleteTopics().forEach(this::end);
      hasStoredAll = true;
      return true;
    } catch (CairnException failure) {
      if (!hasFailed) {
        LOG.warn("the recurring jobs cannot be updated now; trying again every second", failure);
      }
      hasFailed = true;
      return false;
    }
  }

  /** Returns whether a process that has changed the series may have gone since the last call. */
  boolean needsUpdate() {
    return changes.needsUpdate();
  }

  private void store(Series series) {
    String topic = series.listener.topic();
    boolean hadMark = changes.takeMark(topic);
    if (hasStoredAll && !hadMark && !exists(topic)) {
      return;
    }
    Message.Builder run = Message.builder(topic, "{}");
    run.property(METHOD, series.method());
    if (!series.overlap) {
      run.noOverlap();
    }
    try {
      if (!schedule(store, series.schedule, series.zone, key, run.build()).repeated()) {
        changes.recordChange();
      }
    } catch (CairnException failure) {
      if (hadMark) {
        changes.setMark(topic);
      }
      boolean isWrong = isWrongCall(failure) || failure.status() == Status.UNSUPPORTED;
      throw isWrong ? ListenerDefinition.illegal(series.listener.method(), failure) : failure;
    }
  }

  private boolean exists(String topic) {
    return store.series().stream().anyMatch(it -> it.topic().equals(topic) && it.key().equals(key));
  }

  /**
   * Stores a series with the days that Spring would choose. The text stays if it means the same in
   * the store, because another text would replace the series, and drop a run that it has missed.
   */
  static AppendResult schedule(
      CairnStore store, String schedule, ZoneId zone, String key, Message run) {
    try {
      return store.every(SpringCron.translateIfDaysDiffer(schedule), zone, key, run);
    } catch (CairnException refusal) {
      if (!isWrongCall(refusal)) {
        throw refusal;
      }
      return store.every(SpringCron.translate(schedule).orElseThrow(() -> refusal), zone, key, run);
    }
  }

  private static boolean isWrongCall(CairnException failure) {
    return failure.statusCode() < FIRST_STATUS_OF_THE_STORE;
  }

  private List<String> obsoleteTopics() {
    try {
      return store.series().stream().filter(this::isObsolete).map(SeriesInfo::topic).toList();
    } catch (CairnException failure) {
      if (failure.status() != Status.UNSUPPORTED) {
        throw failure;
      }
    }
    // A cluster has no list. There, a series runs only while its topic has a worker.
    return listeners.stream()
        .filter(one -> one.isEnabled() && seriesOf(one.topic()).filter(Series::runs).isEmpty())
        .map(ListenerDefinition::topic)
        .toList();
  }

  private Optional<Series> seriesOf(String topic) {
    return declared.stream().filter(one -> one.listener.topic().equals(topic)).findFirst();
  }

  private boolean isObsolete(SeriesInfo stored) {
    if (!stored.key().equals(key)) {
      return false;
    }
    Optional<Series> own = seriesOf(stored.topic());
    if (own.isPresent()) {
      return own.get().listener.isEnabled() && !own.get().runs();
    }
    String method = methodOf(stored);
    boolean hasMoved =
        declared.stream()
            .anyMatch(one -> one.listener.isEnabled() && method.equals(one.method()));
    return hasMoved
        || !method.isEmpty() && !ListenerMethod.isInCode(method, CairnRecurring.class, classes);
  }

  /** Returns an empty text if the series has just ended. */
  private String methodOf(SeriesInfo stored) {
    try (DelayedMessages runs = store.delays(stored.topic(), key, 1)) {
      return runs.first().stream()
          .flatMap(run -> run.message().property(METHOD).stream())
          .findFirst()
          .orElse("");
    }
  }

  private void end(String topic) {
    if (store.cancel(topic, key) > 0) {
      changes.setMark(topic);
      changes.recordChange();
      LOG.info("the series of the topic " + topic + " has ended");
    }
  }
}
