package io.cairnlog.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;

/**
 * Calls a method of a bean for each job of a topic. The job is acknowledged when the method
 * returns, and retried if it throws.
 *
 * <p>The method returns {@code void}. It can have one parameter for the payload, and one of the
 * type {@link io.cairnlog.Delivery}. A job whose payload cannot be read is a dead letter at once.
 * In an orderly group, or for a field that the payload's class lacks, only the attempt fails.
 *
 * <p>Each text can have placeholders, such as <code>${mails.threads:8}</code>.
 *
 * <p>Listeners start when the application is ready, and keep it alive. Their threads are virtual
 * with {@code spring.threads.virtual.enabled}. If a listener is turned off, its group keeps its
 * jobs.
 */
@Documented
@Retention(RetentionPolicy.RUNTIME)
@Target(ElementType.METHOD)
public @interface CairnListener {
  /** The topic: 1 to 255 ASCII letters, digits, {@code %}, {@code -}, {@code _} and {@code |}. */
  String topic();

  /**
   * The consumer group. Each group of a topic gets each job. The default is the topic's name.
   *
   * <p>If you rename it, the new group begins with the unfinished jobs of the old one. The starter
   * pairs old and new listeners of a topic by their method, then by their id, and then takes the
   * only ones left. Without {@code spring.application.name}, the class must keep its name. A group
   * stays if another application has it, or if only the bean of its listener is missing.
   *
   * <p>The old group leaves the topic, unless its name came from a placeholder. It then keeps all
   * its jobs for another instance, and each start warns of them until you delete the group.
   *
   * <p>If the old group still has workers, or the pair is not clear, the start stops. If only the
   * value of a placeholder has changed, the new group then starts as an additional one instead. To
   * give each instance a group of its own, name its option {@code start-from}.
   */
  String group() default "";

  /** The name in properties and in {@link CairnListeners}. The default is the topic's name. */
  String id() default "";

  /** The number of threads. From 1 to 1024; default {@code cairnlog.listener.threads}. */
  String threads() default "";

  /** How many retries a job gets before it is a dead letter. Default 16, unless orderly. */
  String retries() default "";

  /**
   * The backoff: the delay before each retry, such as {@code {"30s", "5m"}}. The last one also
   * counts for all later retries. The default grows from 10 seconds to 2 hours.
   */
  String[] retryDelays() default {};

  /**
   * After this time, an attempt has failed, and its thread is interrupted. By default, it can take
   * as long as it needs.
   */
  String timeout() default "";

  /** The exceptions that make a job a dead letter at once. Subclasses and causes count. */
  Class<? extends Throwable>[] noRetryFor() default {};
}
