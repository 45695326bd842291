package io.cairnlog.spring;

import org.springframework.boot.actuate.autoconfigure.health.ConditionalOnEnabledHealthIndicator;
import org.springframework.boot.actuate.health.Health;
import org.springframework.boot.actuate.health.HealthIndicator;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.context.annotation.Bean;

/** The health indicator with the types of Boot 3. */
@AutoConfiguration(after = CairnlogAutoConfiguration.class)
@ConditionalOnClass({HealthIndicator.class, ConditionalOnEnabledHealthIndicator.class})
@ConditionalOnBean(StoreProbe.class)
class Boot3Health {
  @Bean
  @ConditionalOnEnabledHealthIndicator("cairnlog")
  HealthIndicator cairnlogHealthIndicator(StoreProbe probe, ListenerLifecycle lifecycle) {
    return () -> {
      HealthReport report = HealthReport.of(probe, lifecycle);
      return Health.status(report.status()).withDetails(report.details()).build();
    };
  }
}
