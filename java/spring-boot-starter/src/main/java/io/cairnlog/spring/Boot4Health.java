package io.cairnlog.spring;

import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.health.autoconfigure.contributor.*;
import org.springframework.boot.health.contributor.Health;
import org.springframework.boot.health.contributor.HealthIndicator;
import org.springframework.context.annotation.Bean;

/** The health indicator with the types of Boot 4. */
@AutoConfiguration(after = CairnlogAutoConfiguration.class)
@ConditionalOnClass({HealthIndicator.class, ConditionalOnEnabledHealthIndicator.class})
@ConditionalOnBean(StoreProbe.class)
class Boot4Health {
  @Bean
  @ConditionalOnEnabledHealthIndicator("cairnlog")
  HealthIndicator cairnlogHealthIndicator(StoreProbe probe, ListenerLifecycle lifecycle) {
    return () -> {
      HealthReport report = HealthReport.of(probe, lifecycle);
      return Health.status(report.status()).withDetails(report.details()).build();
    };
  }
}
