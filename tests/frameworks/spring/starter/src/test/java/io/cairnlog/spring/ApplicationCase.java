package io.cairnlog.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.cairnlog.Backlog;
import io.cairnlog.CairnStore;
import io.cairnlog.JobInfo;
import io.cairnlog.JobSet;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.stream.Stream;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootVersion;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.util.ClassUtils;

/** Starts applications with a few beans, on one store. */
@Timeout(value = 10, unit = TimeUnit.MINUTES)
abstract class ApplicationCase {
  static final boolean IS_BOOT_3 = SpringBootVersion.getVersion().startsWith("3.");
  static final Duration LONG = Duration.ofMinutes(2);

  @TempDir Path directory;

  /** The application that was started last. */
  ConfigurableApplicationContext context;

  final List<ApplicationContextInitializer<?>> initializers = new ArrayList<>();

  private final List<ConfigurableApplicationContext> started = new ArrayList<>();

  record Mail(String to) {}

  /** No limit of the outbox ends before one of a test. */
  static class SlowMachine {
    @Bean
    OutboxWaits outboxWaits() {
      return new OutboxWaits(LONG.multipliedBy(2), LONG.multipliedBy(2));
    }
  }

  ConfigurableApplicationContext start(Class<?> beans, String... properties) {
    return start(List.of(beans), properties);
  }

  ConfigurableApplicationContext start(List<Class<?>> beans, String... properties) {
    String jackson =
        IS_BOOT_3
            ? "org.springframework.boot.autoconfigure.jackson.JacksonAutoConfiguration"
            : "org.springframework.boot.jackson.autoconfigure.JacksonAutoConfiguration";
    List<Class<?>> sources = new ArrayList<>(beans);
    sources.add(ClassUtils.resolveClassName(jackson, null));
    sources.add(SlowMachine.class);
    sources.add(CairnlogAutoConfiguration.class);
    return run(new SpringApplication(sources.toArray(Class<?>[]::new)), properties);
  }

  ConfigurableApplicationContext run(SpringApplication application, String... properties) {
    application.setRegisterShutdownHook(false);
    initializers.forEach(application::addInitializers);
    application.setDefaultProperties(
        Map.of(
            "cairnlog.path", directory.resolve("jobs").toString(),
            "cairnlog.health-timeout", LONG.toString(),
            "cairnlog.options.page-cache-busy-timeout-ms", Long.toString(LONG.toMillis()),
            "spring.application.name", "shop",
            "spring.lifecycle.timeout-per-shutdown-phase", "5m",
            "spring.main.banner-mode", "off"));
    context = application.run(Arrays.stream(properties).map("--"::concat).toArray(String[]::new));
    started.add(context);
    return context;
  }

  @AfterEach
  void closeApplications() {
    started.forEach(ConfigurableApplicationContext::close);
  }

  /** Lets the earlier starts have had other code. */
  void editRecords(String present, String former) throws IOException {
    try (Stream<Path> files = Files.list(directory.resolve("jobs/spring"))) {
      for (Path file : files.toList()) {
        Files.writeString(file, Files.readString(file).replace(present, former));
      }
    }
  }

  <T> T bean(Class<T> type) {
    return context.getBean(type);
  }

  CairnTemplate jobs() {
    return bean(CairnTemplate.class);
  }

  CairnStore store() {
    return bean(CairnStore.class);
  }

  Backlog backlog(String topic) {
    store().waitDispatched(store().maxOffset(), LONG);
    return store().groups().backlog(topic, topic);
  }

  JobInfo awaitDeadLetter(String topic) {
    await(() -> store().jobs(topic, topic, JobSet.DEAD).iterator().hasNext());
    return store().jobs(topic, topic, JobSet.DEAD).iterator().next();
  }

  static void await(Callable<Boolean> condition) {
    Awaitility.await().atMost(LONG).pollInterval(Duration.ofMillis(10)).until(condition);
  }

  static <T> T next(BlockingQueue<T> queue) throws InterruptedException {
    T next = queue.poll(LONG.toSeconds(), TimeUnit.SECONDS);
    assertThat(next).isNotNull();
    return next;
  }
}
