package io.cairnlog.spring;

import java.time.Duration;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.core.env.Environment;
import org.springframework.util.Assert;

/**
 * Divides Spring's time limit for a phase of the shutdown.
 *
 * @param finish how long running jobs can continue
 * @param unwind how long they then have to react to their interrupt
 */
record ShutdownTimes(Duration finish, Duration unwind) {
  private static final String PHASE = "spring.lifecycle.timeout-per-shutdown-phase";

  static ShutdownTimes of(CairnlogProperties properties, Environment environment) {
    Duration phase =
        Binder.get(environment).bind(PHASE, Duration.class).orElse(Duration.ofSeconds(30));
    Duration given = properties.listener().shutdownTimeout();
    Assert.state(
        given == null || !given.isNegative() && given.compareTo(phase) < 0,
        "cairnlog.listener.shutdown-timeout must be at least 0, and less than %s (%s), but is %s"
            .formatted(PHASE, phase, given));
    Duration finish = given != null ? given : phase.multipliedBy(4).dividedBy(5);
    return new ShutdownTimes(finish, phase.minus(finish).dividedBy(2));
  }
}
