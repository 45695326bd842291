package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;

import io.cairnlog.CairnStore;
import io.cairnlog.FlushMode;
import io.cairnlog.Message;
import io.cairnlog.Preset;
import io.cairnlog.StoreOptions;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CyclicBarrier;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Bean;
import reactor.core.scheduler.Scheduler;
import reactor.core.scheduler.Schedulers;

/** Which appends wait for a sync. */
class DurabilityTest extends DatabaseCase {
  /** The store does not sync by itself during a test. */
  private static final String PATIENT = "cairnlog.options.flush-interval-ms=1h";

  private boolean isDurable() {
    return store().positions().durableOffset() == store().positions().maxOffset();
  }

  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void aJobIsDurableWhenItsAppendOrItsCommitReturns(boolean hasOtherLeader) {
    if (hasOtherLeader) {
      start(List.of(), PATIENT);
    }
    startWith(List.of(Jdbc.class), PATIENT, NO_OUTBOX);
    append("outside");
    assertThat(isDurable()).isTrue();
    in(PROPAGATION_REQUIRED, status -> append("inside"));
    assertThat(isDurable()).isTrue();
    in(PROPAGATION_REQUIRED, status -> afterCommit(() -> append("late")));
    assertThat(isDurable()).isTrue();
    jobs().append("mails", "hasty", job -> job.waitStoreOk(false));
    assertThat(isDurable()).isFalse();
  }

  /** The barrier makes all appends overlap, on a machine of any speed. */
  @ParameterizedTest
  @ValueSource(booleans = {false, true})
  void concurrentAppendsShareASync(boolean hasOtherLeader) throws Exception {
    start(List.of(), PATIENT);
    CairnStore leader = store();
    if (hasOtherLeader) {
      start(List.of(), PATIENT);
    }
    append("first");
    long syncs = leader.metrics().sync().count();
    int count = 16;
    CyclicBarrier appended = new CyclicBarrier(count);
    Message job = Message.of("mails", "concurrent");
    Callable<Boolean> append =
        () -> {
          store().append(job);
          appended.await();
          bean(DurableAppends.class).sync(List.of(job));
          return isDurable();
        };
    ExecutorService threads = Executors.newFixedThreadPool(count);
    try {
      for (Future<Boolean> wasDurable : threads.invokeAll(Collections.nCopies(count, append))) {
        assertThat(wasDurable.get()).isTrue();
      }
    } finally {
      threads.shutdownNow();
    }
    assertThat(leader.metrics().sync().count()).isEqualTo(syncs + 1);
  }

  static class OwnStore {
    @Bean
    CairnStore own(@Value("${cairnlog.path}") String path) {
      StoreOptions.Builder options = StoreOptions.builder().preset(Preset.JOBS).exitHook(false);
      options.set("flush_interval_ms", "1h").flushMode(FlushMode.ASYNC);
      return CairnStore.open(Path.of(path), options.build());
    }
  }

  @Test
  void aNamedFlushModeDecides() {
    start(List.of(), PATIENT, "cairnlog.options.flush-mode=async");
    append("property");
    assertThat(isDurable()).isFalse();
    context.close();
    start(OwnStore.class);
    append("bean");
    assertThat(isDurable()).isFalse();
  }

  @Test
  void anEventLoopStartsTheSync() {
    start(List.of(), PATIENT);
    Scheduler loop = Schedulers.newSingle("loop");
    try {
      CompletableFuture.runAsync(() -> append("reactive"), loop::schedule).join();
    } finally {
      loop.dispose();
    }
    await(this::isDurable);
  }
}
