package io.cairnlog.spring;

import io.cairnlog.CairnStore;
import io.cairnlog.Preset;
import io.cairnlog.StoreOptions;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.observation.ObservationRegistry;
import java.nio.file.Path;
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
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Lazy;
import org.springframework.context.event.ContextRefreshedEvent;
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
  @ConditionalOnMissingBean
  CairnStore cairnStore(CairnlogProperties properties) {
    // A default could be a directory that the next deployment deletes, with its jobs.
    Assert.state(
        StringUtils.hasText(properties.path()),
        "set the property cairnlog.path to the directory of the store");
    // The exit hook would stop the listeners at SIGTERM, before their phase.
    StoreOptions.Builder options = StoreOptions.builder().preset(Preset.JOBS).exitHook(false);
    CairnlogProperties.withEngineNames(properties.options()).forEach(options::set);
    return CairnStore.open(Path.of(properties.path()), options.build());
  }

  @Bean
  @ConditionalOnMissingBean
  PayloadMapper cairnPayloadMapper(BeanFactory beans) {
    return JacksonMappers.of(beans);
  }

  @Bean
  @Lazy(false)
  CairnTemplate cairnTemplate(
      CairnStore store,
      CairnlogProperties properties,
      PayloadMapper mapper,
      ObjectProvider<ObservationRegistry> observations,
      ObjectProvider<TransactionalOutbox> outboxes) {
    TransactionalOutbox outbox = outboxes.getIfAvailable();
    Assert.state(
        outbox != null || !properties.outbox().enabled(),
        "the outbox needs spring-jdbc, and the value true in cairnlog.outbox.enabled");
    properties.priorities().forEach(store::createPriorityTopic);
    return new CairnTemplate(
        store, mapper, orNone(observations), properties.propagateMdc(), outbox);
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
      ObjectProvider<TransactionalOutbox> outbox) {
    return new StoreProbe(store, lifecycle, outbox.getIfAvailable(), properties.healthTimeout());
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = "org.springframework.jdbc.datasource.ConnectionHolder")
  @ConditionalOnProperty(name = "cairnlog.outbox.enabled", havingValue = "true")
  static class WithOutbox {
    @Bean
    @DependsOnDatabaseInitialization
    TransactionalOutbox cairnOutbox(
        CairnStore store, DataSource database, CairnlogProperties properties) {
      return new TransactionalOutbox(store, database, properties.outbox());
    }
  }

  @Configuration(proxyBeanMethods = false)
  @ConditionalOnClass(name = "io.micrometer.core.instrument.MeterRegistry")
  static class WithMicrometer {
    /** A MeterBinder could run before the listeners are known. */
    @Bean
    ApplicationListener<ContextRefreshedEvent> cairnGauges(
        ObjectProvider<MeterRegistry> registries,
        StoreProbe probe,
        ListenerLifecycle lifecycle,
        CairnlogProperties properties) {
      return refreshed ->
          registries.ifUnique(
              registry -> {
                Gauges gauges = new Gauges(registry, probe);
                lifecycle.definitions().forEach(one -> gauges.addListener(one, lifecycle));
                if (properties.outbox().enabled()) {
                  gauges.addOutbox();
                }
              });
    }
  }
}
