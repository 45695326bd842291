package io.cairnlog.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import io.cairnlog.CairnStore;
import io.cairnlog.Message;
import io.cairnlog.StoreOptions;
import io.cairnlog.WorkerInfo;
import java.io.InputStream;
import java.net.URL;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Future;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.boot.ApplicationArguments;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.SpringBootVersion;
import org.springframework.context.ApplicationContextInitializer;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.samples.Visits;
import org.springframework.scheduling.annotation.Async;

/** When listeners start, and which settings are refused. */
class StartTest extends ApplicationCase {
  static class Two {
    final BlockingQueue<Thread> threads = new LinkedBlockingQueue<>();

    @CairnListener(topic = "${topic:order-mails}", id = "order-mails", threads = "${threads:}")
    void send() {
      threads.add(Thread.currentThread());
    }

    @CairnListener(topic = "${other:bills}", group = "${group:}", id = "${id:}")
    void bill() {}
  }

  static class LastStep implements ApplicationRunner {
    private final CairnStore store;
    List<WorkerInfo> workers;
    List<String> groups;

    LastStep(CairnStore store) {
      this.store = store;
    }

    @Override
    public void run(ApplicationArguments arguments) {
      workers = store.workers("bills");
      groups = store.groups().names();
    }
  }

  @Test
  void theTestsRunOnTheChosenBoot() {
    assertThat(SpringBootVersion.getVersion()).isEqualTo(System.getProperty("boot.version"));
  }

  @Test
  void listenersStartWhenTheApplicationIsReadyAndAfterAllGroupsExist() {
    start(List.of(Two.class, LastStep.class), "spring.main.lazy-initialization=true");
    assertThat(bean(LastStep.class).workers).isEmpty();
    assertThat(bean(LastStep.class).groups).contains("bills", "order-mails");
    assertThat(store().workers("bills")).hasSize(1);
  }

  @Test
  void aLogWithMessagesGetsThePresetOnlyByName() {
    StoreOptions small = StoreOptions.builder().set("segment_size_bytes", "16M").build();
    try (CairnStore log = CairnStore.open(directory.resolve("jobs"), small)) {
      log.append(Message.builder("events", "1").build());
    }
    assertThatThrownBy(() -> start(Two.class)).hasStackTraceContaining("deletes each message");
    start(Two.class, "cairnlog.options.preset=jobs");
    assertThat(store().workers("bills")).hasSize(1);
  }

  @Test
  void aListenerCanBeInAPackageOfSpring() {
    start(Visits.class);
    assertThat(store().workers("visits")).hasSize(1);
  }

  @Test
  void aPropertyTurnsAllListenersOff() {
    start(Two.class, "cairnlog.listener.enabled=false");
    jobs().append("bills", "7");
    assertThat(store().groups().names()).isEmpty();
    assertThat(backlog("bills").ready()).isEqualTo(1);
  }

  /** Sets variables, as the environment of a container does. */
  static class Variables implements ApplicationContextInitializer<ConfigurableApplicationContext> {
    @Override
    public void initialize(ConfigurableApplicationContext context) {
      Map<String, Object> variables =
          Map.of(
              "CAIRNLOG_LISTENERS_ORDERMAILS_ENABLED", "false",
              "CAIRNLOG_OPTIONS_SEGMENT_SIZE_BYTES", "32M",
              "CAIRNLOG_OF_ANOTHER_PROGRAM", "1");
      context
          .getEnvironment()
          .getPropertySources()
          .addFirst(new SystemEnvironmentPropertySource("systemEnvironment", variables));
    }
  }

  @Test
  void variablesTurnOneListenerOffAndOverrideOptions() {
    initializers.add(new Variables());
    start(Two.class, "cairnlog.options.segment-size-bytes=64M", "cairnlog.options.flush-mode=sync");
    assertThat(store().workers("order-mails")).isEmpty();
    assertThat(store().groups().names()).contains("order-mails");
    assertThat(store().workers("bills")).hasSize(1);
    assertThat(store().segmentSizeBytes()).isEqualTo(32 << 20);
  }

  @Test
  void threadsAreVirtualOnRequest() throws Exception {
    start(Two.class, "spring.threads.virtual.enabled=true");
    jobs().append("order-mails", "7");
    Thread thread = next(bean(Two.class).threads);
    assertThat(thread.getName()).startsWith("cairnlog-order-mails-");
    assertThat(thread.isVirtual()).isTrue();
  }

  static class Returns {
    @CairnListener(topic = "a")
    Future<?> work() {
      return null;
    }
  }

  static class Asynchronous {
    @Async
    @CairnListener(topic = "a")
    void work() {}
  }

  static class TwoPayloads {
    @CairnListener(topic = "a")
    void work(String one, String other) {}
  }

  static class NoListener {
    @CairnRecurring(schedule = "1h")
    void work() {}
  }

  static Stream<Arguments> mistakes() {
    return Stream.of(
        arguments(Two.class, "cairnlog.path=", "set the property cairnlog.path"),
        arguments(Two.class, "cairnlog.listener.enable=false", "cairnlog.listener.enable"),
        arguments(Two.class, "cairnlog.options.flush-mod=sync", "flush_mod"),
        arguments(Two.class, "cairnlog.listener.options.retry-delays=soon", "retry_delays"),
        arguments(Two.class, "cairnlog.listeners.bils.enabled=false", "bils names no listener"),
        arguments(Two.class, "cairnlog.listener.shutdown-timeout=5m", "less than spring.lifecycle"),
        arguments(Two.class, "cairnlog.outbox.enabled=yes", "the value true"),
        arguments(Two.class, "topic=orders.created", "StartTest$Two#send cannot start"),
        arguments(Two.class, "group=shop.Billing", "StartTest$Two#bill cannot start"),
        arguments(Two.class, "threads=many", "threads must be from 1 to 1024, but is many"),
        arguments(Two.class, "threads=${missing}", "placeholder 'missing'"),
        arguments(Two.class, "other=order-mails", "give one another group"),
        arguments(Two.class, "id=order-mails", "give one another id"),
        arguments(Returns.class, "a=b", "Returns#work must return void"),
        arguments(Asynchronous.class, "a=b", "must not be @Async"),
        arguments(TwoPayloads.class, "a=b", "only one parameter beside a Delivery"),
        arguments(NoListener.class, "a=b", "needs @CairnListener"));
  }

  @ParameterizedTest
  @MethodSource("mistakes")
  void aMistakeStopsTheStart(Class<?> beans, String property, String error) {
    assertThatThrownBy(() -> start(beans, property)).hasStackTraceContaining(error);
  }

  @Test
  void theJarHasMetadataForIdes() throws Exception {
    String name = "META-INF/spring-configuration-metadata.json";
    URL found =
        Collections.list(getClass().getClassLoader().getResources(name)).stream()
            .filter(url -> url.getPath().contains("cairnlog-spring-boot-starter"))
            .findFirst()
            .orElseThrow();
    try (InputStream metadata = found.openStream()) {
      assertThat(new String(metadata.readAllBytes(), UTF_8))
          .contains("\"cairnlog.listener.threads\"", "Number of threads of each listener.")
          .contains("\"defaultValue\": 4", "\"management.health.cairnlog.enabled\"");
    }
  }
}
