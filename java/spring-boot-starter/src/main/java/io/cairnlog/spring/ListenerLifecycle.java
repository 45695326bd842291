package io.cairnlog.spring;

import io.cairnlog.CairnStore;
import io.cairnlog.ListenerState;
import io.micrometer.observation.ObservationRegistry;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ThreadFactory;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.boot.context.event.ApplicationReadyEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.core.task.VirtualThreadTaskExecutor;
import org.springframework.scheduling.concurrent.CustomizableThreadFactory;

/** Starts the listeners when the application is ready, and stops them before its beans close. */
final class ListenerLifecycle
    implements SmartInitializingSingleton,
        ApplicationListener<ApplicationReadyEvent>,
        SmartLifecycle {
  private static final Log LOG = LogFactory.getLog(CairnListener.class);

  /** Listeners stop after the web server, whose last requests may wait for a job. */
  private static final int PHASE = DEFAULT_PHASE - 4096;

  private final ConfigurableApplicationContext context;
  private final CairnStore store;
  private final CairnlogProperties properties;
  private final PayloadMapper mapper;
  private final ObservationRegistry observations;
  private final ShutdownTimes shutdown;
  private final Map<String, RunningListener> running = new ConcurrentHashMap<>();

  private volatile List<ListenerDefinition> definitions = List.of();
  private volatile boolean isRunning;
  private RecurringJobs recurring;
  private boolean isReady;

  /** Keeps an application without a web server alive, and its series up to date. */
  private Thread keeper;

  ListenerLifecycle(
      ConfigurableApplicationContext context,
      CairnStore store,
      CairnlogProperties properties,
      PayloadMapper mapper,
      ObservationRegistry observations) {
    this.context = context;
    this.store = store;
    this.properties = properties;
    this.mapper = mapper;
    this.observations = observations;
    this.shutdown = ShutdownTimes.of(properties, context.getEnvironment());
  }

  List<ListenerDefinition> definitions() {
    return definitions;
  }

  /** Returns empty if the listener has never started. */
  Optional<ListenerState> stateOf(ListenerDefinition listener) {
    return Optional.ofNullable(running.get(listener.id())).map(RunningListener::state);
  }

  @Override
  public synchronized void afterSingletonsInstantiated() {
    List<ListenerMethod> methods = ListenerMethod.findAll(context.getBeanFactory());
    definitions = ListenerDefinition.ofAll(methods, properties, context.getEnvironment());
    recurring = new RecurringJobs(store, definitions, context);
    ListenerGroups groups = new ListenerGroups(store, definitions, context);
    if (properties.listener().enabled() || properties.test().enabled()) {
      groups.create();
    }
    groups.warnOfOldGroups();
  }

  JobRunner newRunner(ListenerDefinition listener) {
    return new JobRunner(listener, mapper, observations);
  }

  private List<ListenerDefinition> enabled() {
    return definitions.stream().filter(ListenerDefinition::isEnabled).toList();
  }

  @Override
  public synchronized void onApplicationEvent(ApplicationReadyEvent event) {
    if (event.getApplicationContext() == context && !isReady) {
      isReady = true;
      startListeners();
    }
  }

  @Override
  public synchronized void start() {
    if (!isRunning) {
      isRunning = true;
      startListeners();
    }
  }

  private void startListeners() {
    if (!isReady || !isRunning || !properties.listener().enabled()) {
      return;
    }
    boolean hasSeries = recurring.start();
    for (ListenerDefinition listener : enabled()) {
      JobRunner runner = newRunner(listener);
      running.put(listener.id(), new RunningListener(store, listener, runner, threadsOf(listener)));
    }
    boolean isUpToDate = !recurring.needsUpdate() && hasSeries;
    keeper = new Thread(() -> keep(isUpToDate), "cairnlog-keep-alive");
    keeper.setDaemon(running.isEmpty());
    keeper.start();
  }

  private void keep(boolean hasSeries) {
    try {
      boolean isUpToDate = hasSeries;
      while (true) {
        Thread.sleep(1000);
        if ((recurring.needsUpdate() || !isUpToDate) && isRunning) {
          isUpToDate = recurring.update();
        }
      }
    } catch (InterruptedException stopped) {
      // The listeners stop.
    }
  }

  /** The threads are daemons, so that a job that hangs cannot keep a closed application alive. */
  private ThreadFactory threadsOf(ListenerDefinition listener) {
    String prefix = "cairnlog-" + listener.id() + "-";
    boolean isVirtual =
        context
            .getEnvironment()
            .getProperty("spring.threads.virtual.enabled", Boolean.class, false);
    ThreadFactory factory =
        isVirtual
            ? new VirtualThreadTaskExecutor(prefix).getVirtualThreadFactory()
            : new CustomizableThreadFactory(prefix);
    return work -> {
      Thread thread = factory.newThread(work);
      thread.setDaemon(true);
      thread.setContextClassLoader(context.getClassLoader());
      return thread;
    };
  }

  @Override
  public void stop() {
    CompletableFuture<Void> stopped = new CompletableFuture<>();
    stop(() -> stopped.complete(null));
    stopped.join();
  }

  /** Waits on another thread, because Spring's time limit does not cover this call. */
  @Override
  public void stop(Runnable callback) {
    isRunning = false;
    Runnable work =
        () -> {
          try {
            drain();
          } finally {
            callback.run();
          }
        };
    Thread thread = new Thread(work, "cairnlog-shutdown");
    thread.setDaemon(true);
    thread.start();
  }

  private synchronized void drain() {
    long deadline = System.nanoTime() + shutdown.finish().toNanos();
    if (keeper != null) {
      keeper.interrupt();
    }
    Collection<RunningListener> listeners = running.values();
    listeners.forEach(RunningListener::stop);
    if (!listeners.isEmpty()) {
      long limitMs = shutdown.finish().toMillis();
      LOG.info("the listeners take no more jobs; running ones have " + limitMs + " ms to finish");
    }
    listeners.forEach(listener -> listener.await(deadline));
    listeners.forEach(RunningListener::interrupt);
    listeners.forEach(listener -> listener.await(deadline + shutdown.unwind().toNanos()));
    // An interrupted thread does not wait for the stopped leader of a shared store.
    Thread.currentThread().interrupt();
    listeners.forEach(RunningListener::close);
    Thread.interrupted();
  }

  @Override
  public boolean isRunning() {
    return isRunning;
  }

  @Override
  public int getPhase() {
    return PHASE;
  }
}
