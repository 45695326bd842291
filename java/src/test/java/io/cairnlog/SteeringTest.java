package io.cairnlog;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;

/** Lists, pauses, retries and cancels jobs, and works them off in a test. */
class SteeringTest extends StoreTestCase {
  private static final ConsumerOptions OPTIONS =
      ConsumerOptions.builder("g").subscribe(TOPIC).retryDelays(Duration.ofHours(1)).build();

  private CairnStore openJobs() {
    return CairnStore.open(directory, small().preset(Preset.JOBS).build());
  }

  @Test
  void theJobsOfAllPagesOutliveTheirStore() {
    List<JobInfo> jobs = new ArrayList<>();
    try (CairnStore store = openJobs()) {
      for (int number = 0; number < 1200; number++) {
        store.append(message(number == 0 ? "x".repeat(5000) : "" + number));
      }
      store.jobs("g", TOPIC, JobSet.READY).forEach(jobs::add);
      JobPage page = store.jobPage("g", TOPIC, JobSet.READY);
      assertEquals(100, page.jobs().size());
      JobPage next = store.jobPage("g", TOPIC, JobSet.READY, page.cursor().orElseThrow(), 1);
      assertEquals("100", next.jobs().get(0).message().text());
      assertEquals(Optional.empty(), store.job("g", "0".repeat(24) + "F".repeat(8)));
    }
    assertEquals(1200, jobs.size());
    assertEquals("1199", jobs.get(1199).message().text());
    assertEquals(5000, jobs.get(0).message().bodyBuffer().remaining());
  }

  @Test
  void aJobHasTheStackTraceOfItsListener() {
    try (CairnStore store = openJobs()) {
      String id = store.append(message("Ada")).offsetMessageId();
      MessageListener listener =
          jobs -> {
            throw new IOException("refused");
          };
      PushOptions push = PushOptions.defaults().errorHandler((jobs, failure) -> {});
      PushConsumer consumer = store.groups().pushConsumer(OPTIONS, push, listener);
      eventually("no retry", () -> store.groups().backlog("g", TOPIC).scheduled() == 1);
      consumer.close();
      JobInfo job = store.job("g", id).orElseThrow();
      assertEquals(Optional.of("java.io.IOException: refused"), job.error());
      assertTrue(job.errors().get(0).traceback().orElseThrow().contains("SteeringTest.java"));
      assertTrue(job.due().isAfter(Instant.now()) && job.process().isEmpty());
    }
  }

  @Test
  void anOperatorSteers() {
    try (CairnStore store = openJobs()) {
      store.every("1d", "daily", message("report"));
      assertEquals("daily", store.series().get(0).key());
      assertTrue(store.skipRun(store.series().get(0).id()));
      try (Consumer consumer = store.groups().consumer(OPTIONS)) {
        store.pause("g");
        assertTrue(store.runSeriesNow(TOPIC, "daily") && consumer.poll(1, Duration.ZERO).isEmpty());
        assertTrue(store.groups().backlog("g", TOPIC).toString().endsWith("dead=0, paused=true]"));
        store.resume("g");
        Delivery job = consumer.poll(1, LONG).get(0);
        WorkerInfo worker = store.workers("g").get(0);
        assertEquals(ProcessHandle.current().pid(), worker.process());
        assertEquals(List.of(job.id()), worker.running());
        assertTrue(store.job("g", job.id()).orElseThrow().runningSince().isPresent());
        assertFalse(job.isCancelled());
        store.purgeTopic(TOPIC);
        assertTrue(job.isCancelled());
        assertFalse(job.mustStop());
        assertTrue(store.cancelJob(job.id()) && job.isCancelled() && job.mustStop());
      }
      assertThrows(CairnException.class, () -> store.deleteJobs("g", TOPIC, JobSet.RUNNING));
      assertTrue(store.groups().unsubscribe("g", TOPIC));
    }
  }

  @Test
  void jobsAreSelectedByKey() {
    try (CairnStore store = openJobs()) {
      for (String key : List.of("ada", "bob", "eve")) {
        store.append(
            Message.builder(TOPIC, key).keys("all", key).delay(Duration.ofHours(1)).build());
      }
      assertEquals(1, store.jobPageWithKey("g", TOPIC, JobSet.SCHEDULED, "bob").jobs().size());
      assertEquals(1, store.retryJobsWithKey("g", TOPIC, JobSet.SCHEDULED, "ada"));
      assertEquals(1, store.deleteJobsWithKey("g", TOPIC, JobSet.SCHEDULED, "bob"));
      List<String> left = new ArrayList<>();
      for (JobInfo job : store.jobsWithKey("g", TOPIC, JobSet.SCHEDULED, "all")) {
        left.add(job.message().text());
      }
      assertEquals(List.of("eve"), left);
    }
  }

  @Test
  void drainEndsWithDeadLettersAndPassesAssertionsOn() {
    try (CairnStore store = openSmall()) {
      store.append(message("Ada"));
      assertEquals(17, Testing.drain(store, OPTIONS, jobs -> ConsumeStatus.RETRY_LATER).attempts());
      assertEquals(1, store.retryJobs("g", TOPIC, JobSet.DEAD));
      MessageListener failing =
          jobs -> {
            throw new AssertionError();
          };
      assertThrows(AssertionError.class, () -> Testing.drain(store, OPTIONS, failing));
      assertThrows(
          IllegalStateException.class,
          () -> Testing.drain(store, OPTIONS, jobs -> ConsumeStatus.GIVE_BACK));
    }
  }
}
