package io.cairnlog.spring;

import io.cairnlog.CairnStore;
import io.cairnlog.Message;
import java.nio.file.Files;
import java.util.List;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.util.ClassUtils;

/**
 * Appends jobs to the store, and syncs them. With {@code flush_mode=sync}, the store would also
 * sync for the workers.
 */
final class DurableAppends {
  private static final Log LOG = LogFactory.getLog(CairnTemplate.class);
  private static final ClassLoader CLASSES = DurableAppends.class.getClassLoader();
  private static final String EVENT_LOOP_NAME = "reactor.core.scheduler.NonBlocking";

  /** The type of the threads that must not wait, as in WebFlux. Null without Reactor. */
  private static final Class<?> EVENT_LOOP =
      ClassUtils.isPresent(EVENT_LOOP_NAME, CLASSES)
          ? ClassUtils.resolveClassName(EVENT_LOOP_NAME, CLASSES)
          : null;

  private final CairnStore store;

  /** A program that names the flush mode decides itself, and so does the broker of a cluster. */
  private final boolean syncs;

  /** Null while there is no default outbox. */
  private volatile RowOrder rows;

  DurableAppends(CairnStore store) {
    this.store = store;
    this.syncs = !store.namesFlushMode() && Files.isDirectory(store.directory());
  }

  CairnStore store() {
    return store;
  }

  void follow(RowOrder rows) {
    this.rows = rows;
  }

  /** Call it before appending jobs. */
  void awaitRowsBefore(List<Message> jobs) {
    RowOrder order = rows;
    if (order != null && !isOnEventLoop()) {
      order.awaitRowsBefore(jobs);
    }
  }

  void append(Message job) {
    awaitRowsBefore(List.of(job));
    store.append(job);
    sync(List.of(job));
  }

  /** Syncs jobs that were appended. Calls that overlap share a sync. */
  void sync(List<Message> jobs) {
    if (!syncs || jobs.stream().noneMatch(Message::waitStoreOk)) {
      return;
    }
    if (isOnEventLoop()) {
      store.flushAsync().exceptionally(DurableAppends::report);
    } else {
      store.flush();
    }
  }

  private static boolean isOnEventLoop() {
    return EVENT_LOOP != null && EVENT_LOOP.isInstance(Thread.currentThread());
  }

  private static Void report(Throwable failure) {
    LOG.error("a job is appended, but its sync has failed", failure);
    return null;
  }
}
