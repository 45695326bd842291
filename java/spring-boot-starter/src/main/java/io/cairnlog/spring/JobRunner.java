package io.cairnlog.spring;

import io.cairnlog.ConsumeStatus;
import io.cairnlog.Delivery;
import io.cairnlog.MessageListener;
import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.ReceiverContext;
import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.stream.Stream;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.slf4j.MDC;

/** Runs the jobs of one listener, each in its trace and with its MDC, and ends their attempts. */
final class JobRunner implements MessageListener {
  private static final Log LOG = LogFactory.getLog(CairnListener.class);
  private static final ThreadLocal<Boolean> IS_IN_JOB = ThreadLocal.withInitial(() -> false);

  /** The causes of an exception can form a circle. */
  private static final int MAX_CAUSES = 100;

  /** The values of the tag {@code outcome}. */
  private enum Outcome {
    SUCCESS(ConsumeStatus.SUCCESS),
    FAILURE(ConsumeStatus.RETRY_LATER),
    /** A dead letter at once. After {@link Delivery#giveUp}, the status has no effect. */
    REJECTED(ConsumeStatus.RETRY_LATER),
    INTERRUPTED(ConsumeStatus.GIVE_BACK);

    final ConsumeStatus status;

    Outcome(ConsumeStatus status) {
      this.status = status;
    }
  }

  private final ListenerDefinition listener;
  private final PayloadMapper mapper;
  private final ObservationRegistry observations;
  private final List<Class<? extends Throwable>> noRetryFor;
  private volatile boolean isAbandoned;

  JobRunner(ListenerDefinition listener, PayloadMapper mapper, ObservationRegistry observations) {
    this.listener = listener;
    this.mapper = mapper;
    this.observations = observations;
    this.noRetryFor = List.of(listener.method().listener().noRetryFor());
  }

  /** Returns whether the current thread runs a job. */
  static boolean isInJob() {
    return IS_IN_JOB.get();
  }

  /**
   * Gives running jobs back, however they end. Call it before interrupting them, because a method
   * can catch the interrupt, and return with its work half done.
   */
  void abandon() {
    isAbandoned = true;
  }

  @Override
  public ConsumeStatus consume(List<Delivery> jobs) {
    Delivery job = jobs.get(0);
    IS_IN_JOB.set(true);
    try {
      MdcProperties.restore(job.message());
      return observe(job).status;
    } finally {
      MDC.clear();
      IS_IN_JOB.remove();
    }
  }

  private Outcome observe(Delivery job) {
    Observation observation =
        Observation.createNotStarted("cairnlog.job", () -> contextOf(job), observations)
            .contextualName(listener.topic() + " process")
            .lowCardinalityKeyValue("topic", listener.topic())
            .lowCardinalityKeyValue("group", listener.group())
            .highCardinalityKeyValue("job.id", job.id())
            .start();
    Outcome outcome = Outcome.FAILURE;
    try {
      outcome = observation.scoped(() -> run(job, observation));
      return outcome;
    } finally {
      observation.lowCardinalityKeyValue("outcome", outcome.name().toLowerCase(Locale.ROOT)).stop();
    }
  }

  private static ReceiverContext<Delivery> contextOf(Delivery job) {
    ReceiverContext<Delivery> context =
        new ReceiverContext<>((carrier, name) -> carrier.message().property(name).orElse(null));
    context.setCarrier(job);
    return context;
  }

  private Outcome run(Delivery job, Observation observation) {
    if (isAbandoned) {
      return Outcome.INTERRUPTED;
    }
    Object[] arguments;
    try {
      arguments = listener.method().arguments(job, mapper);
    } catch (IOException | RuntimeException unreadable) {
      return fail(job, observation, unreadable, true);
    }
    try {
      listener.method().invoke(arguments);
      return isAbandoned ? Outcome.INTERRUPTED : Outcome.SUCCESS;
    } catch (Throwable failure) {
      return fail(job, observation, failure, needsNoRetry(failure));
    }
  }

  private Outcome fail(Delivery job, Observation observation, Throwable failure, boolean isFinal) {
    if (isAbandoned) {
      return Outcome.INTERRUPTED;
    }
    observation.error(failure);
    LOG.error(
        "attempt %d of job %s of the topic %s has failed%s"
            .formatted(
                job.reconsumeTimes() + 1, job.id(), job.topic(), isFinal ? ", without retry" : ""),
        failure);
    job.noteException(failure);
    if (!isFinal) {
      return Outcome.FAILURE;
    }
    job.giveUp();
    return Outcome.REJECTED;
  }

  private boolean needsNoRetry(Throwable failure) {
    return Stream.iterate(failure, Objects::nonNull, Throwable::getCause)
        .limit(MAX_CAUSES)
        .anyMatch(cause -> noRetryFor.stream().anyMatch(type -> type.isInstance(cause)));
  }
}
