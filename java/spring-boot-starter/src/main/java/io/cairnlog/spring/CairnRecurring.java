package io.cairnlog.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Gives a {@link CairnListener} without a payload a job at each time of a schedule. Only one of the
 * application's processes gets each run.
 *
 * <p>The store keeps the series under {@code spring.application.name}, which must be set. If you
 * remove the annotation, the series ends at the next start of the application with listeners.
 *
 * <p>Each application on a store needs its own name. Before you rename an application, end its
 * series. A series stays if its listener is only turned off, or if its bean is missing in a
 * profile. No other listener may have the topic of a series.
 *
 * <p>Each text can have placeholders.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface CairnRecurring {
  /**
   * An interval, such as {@code 10m} or {@code PT10M}, or a cron expression of five or six fields.
   * {@code -} ends the series.
   *
   * <p>Spring's expressions work: with six fields, the weekday 1 is Monday, and a day must match
   * both day fields. Five fields, which Spring does not have, mean what they do in {@link
   * io.cairnlog.CairnStore#every}.
   */
  String schedule();

  /** The time zone of a cron expression. The default is that of the JVM. */
  String zone() default "";

  /** Whether a run is delivered although the last one is unfinished. A cluster needs true. */
  boolean overlap() default false;
}
