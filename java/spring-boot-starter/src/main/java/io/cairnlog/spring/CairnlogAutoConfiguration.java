package io.cairnlog.spring;

import io.cairnlog.CairnStore;
import io.cairnlog.Message;
import io.cairnlog.Outbox;
import io.cairnlog.StoreOptions;
import io.cairnlog.spring.CairnlogProperties.OutboxSettings;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.observation.ObservationRegistry;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.sql.SQLException;
import java.util.Optional;
import javax.sql.DataSource;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.sql.init.dependency.DependsOnDatabaseInitialization;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Condition;
import org.springframework.context.annotation.ConditionContext;
import org.springframework.context.annotation.Conditional;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.core.env.Environment;
import org.springframework.core.io.ResourceLoader;
import org.springframework.core.type.AnnotatedTypeMetadata;
import org.springframework.util.Assert;
import org.springframework.util.StringUtils;

/**
 * Defines the beans {@link CairnStore}, {@link CairnTemplate} and {@link CairnListeners}. If you
 * define the store yourself, open it with {@code exitHook(false)}.
 */
@AutoConfiguration
@EnableConfigurationProperties(CairnlogProperties.class)
public class CairnlogAutoConfiguration {
  CairnlogAutoConfiguration() {}

  @Bean
  static TransactionRecorder cairnTransactionRecorder() {
    return new TransactionRecorder();
  }

  /** With an {@code Optional}, unlike a provider, Spring closes the store before its directory. */
  @Bean
  @ConditionalOnMissingBean
  CairnStore cairnStore(CairnlogProperties properties, Optional<TestDirectory> temporary) {
    Path path = temporary.map(TestDirectory::path).orElseGet(() -> pathOf(properties));
    // The exit hook would stop the listeners at SIGTERM, before their phase.
    StoreOptions.Builder options = StoreOptions.builder().exitHook(false);
    CairnlogProperties.withEngineNames(properties.options()).forEach(options::set);
    return CairnStore.openForJobs(path, options.build());
  }

  private static Path pathOf(CairnlogProperties properties) {
    Assert.state(!properties.test().enabled(), "cairnlog.test.enabled must be true or false");
    // A default could be a directory that the next deployment deletes, with its jobs.
    Assert.state(
        StringUtils.hasText(properties.path()),
        "set the property cairnlog.path to the directory of the store");
    return Path.of(properties.path());
  }

  @Bean
  @ConditionalOnMissingBean
  PayloadMapper cairnPayloadMapper(BeanFactory beans) {
    return JacksonMappers.of(beans);
  }

  @Bean
  DurableAppends cairnDurableAppends(CairnStore store) {
    return new DurableAppends(store);
  }

  @Bean
  @Lazy(false)
  CairnTemplate cairnTemplate(
      CairnStore store,
      DurableAppends appends,
      CairnlogProperties properties,
      Environment environment,
      PayloadMapper mapper,
      ObjectProvider<ObservationRegistry> observations,
      ObjectProvider<JobOutbox> outboxes) {
    JobOutbox outbox = outboxes.getIfAvailable();
    boolean isRequired = properties.outbox().enabled() && namesOutbox(environment);
    Assert.state(
        outbox != null || !isRequired || properties.test().enabled(),
        "the outbox needs spring-jdbc, and the value true in cairnlog.outbox.enabled");
    properties.priorities().forEach(store::createPriorityTopic);
    properties.priorities().forEach((topic, count) -> checkPriority(store, topic, count));
    return new CairnTemplate(
        appends, mapper, orNone(observations), properties.propagateMdc(), outbox);
  }

  private static boolean namesOutbox(Environment environment) {
    return StringUtils.hasText(environment.getProperty("cairnlog.outbox.enabled"));
  }

  /**
   * The first check of a priority in a topic asks the leader. Later that would be inside a
   * transaction, which a stopped leader would keep open.
   */
  private static void checkPriority(CairnStore store, String topic, int priorities) {
    if (priorities > 1 && Files.isDirectory(store.directory())) {
      Outbox.check(store, Message.builder(topic, "-").priority(1).build());
    }
  }

  @Bean
  ListenerLifecycle cairnListenerLifecycle(
      ConfigurableApplicationContext context,
      CairnStore store,
      CairnlogProperties properties,
      PayloadMapper mapper,
      ObjectProvider<ObservationRegistry> observations) {
    return new ListenerLifecycle(context, store, properties, mapper, orNone(observations));
  }

  private static ObservationRegistry orNone(ObjectProvider<ObservationRegistry> observations) {
    return observations.getIfAvailable(() -> ObservationRegistry.NOOP);
  }

  @Bean
  CairnListeners cairnListeners(CairnStore store, ListenerLifecycle lifecycle) {
    return new CairnListeners(store, lifecycle);
  }

  @Bean
  StoreProbe cairnStoreProbe(
      CairnStore store,
      CairnlogProperties properties,
      ListenerLifecycle lifecycle,
      ObjectProvider<JobOutbox> outbox) {
    return new StoreProbe(store, lifecycle, outbox.getIfAvailable(), properties.healthTimeout());
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = "org.springframework.jdbc.datasource.ConnectionHolder")
  @ConditionalOnProperty(name = "cairnlog.outbox.enabled", havingValue = "true")
  static class WithOutbox {
    @Bean
    @ConditionalOnProperty(name = "cairnlog.test.enabled", havingValue = "true")
    TestOutboxTable cairnTestOutboxTable(DataSource database, CairnlogProperties properties)
        throws SQLException {
      return new TestOutboxTable(database, properties.outbox());
    }

    /** Returns null in a test on H2, or with a single connection. */
    @Bean
    @DependsOnDatabaseInitialization
    TransactionalOutbox cairnOutbox(
        DurableAppends appends,
        DataSource database,
        CairnlogProperties properties,
        Optional<TestOutboxTable> table) {
      OutboxSettings settings = table.map(TestOutboxTable::settings).orElse(properties.outbox());
      return settings.enabled() ? TransactionalOutbox.open(appends, database, settings) : null;
    }
  }

  /** A temporary store must not claim the application's table, and need not survive a crash. */
  static class ByDefault implements Condition {
    @Override
    public boolean matches(ConditionContext context, AnnotatedTypeMetadata metadata) {
      Environment environment = context.getEnvironment();
      return !namesOutbox(environment)
          && !Boolean.parseBoolean(environment.getProperty("cairnlog.test.enabled"));
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = "org.springframework.jdbc.datasource.ConnectionHolder")
  @Conditional(ByDefault.class)
  static class WithDefaultOutbox {
    @Bean
    @Lazy
    @DependsOnDatabaseInitialization
    DefaultOutbox.Database cairnOutboxDatabase(ObjectProvider<DataSource> sources) {
      return new DefaultOutbox.Database(sources.getIfUnique());
    }

    @Bean
    DefaultOutbox cairnDefaultOutbox(
        DurableAppends appends,
        ObjectProvider<DefaultOutbox.Database> database,
        CairnlogProperties properties,
        TransactionRecorder recorder,
        Optional<OutboxWaits> waits,
        ResourceLoader resources) {
      return new DefaultOutbox(
          appends,
          database::getObject,
          properties.outbox(),
          recorder,
          waits.orElse(OutboxWaits.USUAL),
          resources.getResource("classpath:org/flywaydb/core/Flyway.class").exists());
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnProperty(name = "cairnlog.test.enabled", havingValue = "true")
  static class InTests {
    @Bean
    TestDirectory cairnTestDirectory() throws IOException {
      return TestDirectory.create();
    }

    @Bean
    @Lazy(false)
    CairnTesting cairnTesting(
        CairnStore store,
        TestDirectory temporary,
        ListenerLifecycle lifecycle,
        ObjectProvider<TransactionalOutbox> outbox) {
      Assert.state(
          store.directory().equals(temporary.path()),
          "cairnlog.test.enabled cannot replace your own bean of the type CairnStore: leave it out"
              + " of the tests, for example with a profile");
      return new CairnTesting(store, lifecycle, outbox.getIfAvailable());
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = "io.micrometer.core.instrument.MeterRegistry")
  static class WithMicrometer {
    /** A MeterBinder could run before the listeners are known. */
    @Bean
    ApplicationListener<ContextRefreshedEvent> cairnGauges(
        ObjectProvider<MeterRegistry> registries, StoreProbe probe, ListenerLifecycle lifecycle) {
      return refreshed ->
          registries.ifUnique(
              registry -> {
                Gauges gauges = new Gauges(registry, probe);
                lifecycle.definitions().forEach(one -> gauges.addListener(one, lifecycle));
                if (probe.hasOutbox()) {
                  gauges.addOutbox();
                }
              });
    }
  }
}
