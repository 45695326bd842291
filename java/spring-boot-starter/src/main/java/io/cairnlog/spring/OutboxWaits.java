package io.cairnlog.spring;

import java.time.Duration;

/**
 * How long the {@link DefaultOutbox} may hold the application up. The starter's tests define a bean
 * with longer limits, so that they hold on a slow machine.
 *
 * @param forTables the limit of the wait for the first attempt to open the outbox
 * @param forPass the limit of a wait for the relay, whose leader can be stopped
 */
record OutboxWaits(Duration forTables, Duration forPass) {
  static final OutboxWaits USUAL = new OutboxWaits(Duration.ofSeconds(10), Duration.ofSeconds(3));
}
