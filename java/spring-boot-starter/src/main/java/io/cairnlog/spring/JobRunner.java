package io.cairnlog.spring;

import io.cairnlog.ConsumeStatus;
import io.cairnlog.Delivery;
import io.cairnlog.MessageListener;
import io.cairnlog.MessageView;
import io.cairnlog.StoreClosedException;
import io.micrometer.observation.Observation;
import io.micrometer.observation.ObservationRegistry;
import io.micrometer.observation.transport.ReceiverContext;
import java.io.IOException;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.slf4j.MDC;

/** Runs the jobs of one listener, each in its trace and with its MDC, and ends their attempts. */
final class JobRunner implements MessageListener {
  private static final Log LOG = LogFactory.getLog(CairnListener.class);
  private static final ThreadLocal<MessageView> CURRENT = new ThreadLocal<>();

  /** The causes of an exception can form a circle. */
  private static final int MAX_CAUSES = 100;

  /** The values of the tag {@code outcome}. */
  private enum Outcome {
    SUCCESS,
    FAILURE,
    REJECTED,
    INTERRUPTED,
    CANCELLED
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

  /** Returns the job that this thread runs. */
  static Optional<MessageView> current() {
    return Optional.ofNullable(CURRENT.get());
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
    Delivery job = jobs.getFirst();
    CURRENT.set(job.message());
    try {
      MdcProperties.restore(job.message());
      return observe(job);
    } finally {
      MDC.clear();
      CURRENT.remove();
    }
  }

  private ConsumeStatus observe(Delivery job) {
    Observation observation =
        Observation.createNotStarted("cairnlog.job", () -> contextOf(job), observations)
            .contextualName(listener.topic() + " process")
            .lowCardinalityKeyValue("topic", listener.topic())
            .lowCardinalityKeyValue("group", listener.group())
            .highCardinalityKeyValue("job.id", job.id())
            .start();
    Outcome outcome = Outcome.FAILURE;
    try {
      ConsumeStatus status = observation.scoped(() -> run(job, observation));
      if (!observation.isNoop()) {
        outcome = askOutcome(job, status, observation);
      }
      return status;
    } finally {
      observation.lowCardinalityKeyValue("outcome", outcome.name().toLowerCase(Locale.ROOT)).stop();
    }
  }

  /** Only the store knows whether an attempt has timed out, or whether its job was cancelled. */
  private static Outcome askOutcome(Delivery job, ConsumeStatus status, Observation observation) {
    // An interrupt for the method must not end the wait for the store's answer.
    Thread.interrupted();
    try {
      if (status == ConsumeStatus.SUCCESS && job.ending().isEmpty() && !job.acknowledge()) {
        observation.error(new TimeoutException("the attempt ended before its method returned"));
      }
      if (status == ConsumeStatus.GIVE_BACK) {
        return Outcome.INTERRUPTED;
      }
      if (job.mustStop()) {
        return Outcome.CANCELLED;
      }
    } catch (StoreClosedException closed) {
      return job.ending().map(JobRunner::outcomeOf).orElse(Outcome.INTERRUPTED);
    }
    return job.ending().map(JobRunner::outcomeOf).orElse(Outcome.FAILURE);
  }

  private static Outcome outcomeOf(Delivery.Ending ending) {
    return switch (ending) {
      case ACKNOWLEDGED -> Outcome.SUCCESS;
      case FAILED -> Outcome.FAILURE;
      case GIVEN_UP -> Outcome.REJECTED;
      case GIVEN_BACK -> Outcome.INTERRUPTED;
    };
  }

  private static ReceiverContext<Delivery> contextOf(Delivery job) {
    ReceiverContext<Delivery> context =
        new ReceiverContext<>((carrier, name) -> carrier.message().property(name).orElse(null));
    context.setCarrier(job);
    return context;
  }

  private ConsumeStatus run(Delivery job, Observation observation) {
    if (isAbandoned) {
      return ConsumeStatus.GIVE_BACK;
    }
    Object[] arguments;
    try {
      arguments = listener.method().arguments(job, mapper);
    } catch (UnknownFieldException ofAnotherVersion) {
      return fail(job, observation, ofAnotherVersion, false);
    } catch (IOException | RuntimeException unreadable) {
      return fail(job, observation, unreadable, !listener.isOrderly());
    }
    try {
      listener.method().invoke(arguments);
      return isAbandoned ? ConsumeStatus.GIVE_BACK : ConsumeStatus.SUCCESS;
    } catch (Throwable failure) {
      return fail(job, observation, failure, needsNoRetry(failure));
    }
  }

  private ConsumeStatus fail(
      Delivery job, Observation observation, Throwable failure, boolean isFinal) {
    if (isAbandoned) {
      return ConsumeStatus.GIVE_BACK;
    }
    observation.error(failure);
    LOG.error(
        "attempt %d of job %s of the topic %s has failed%s"
            .formatted(
                job.reconsumeTimes() + 1, job.id(), job.topic(), isFinal ? ", without retry" : ""),
        failure);
    job.noteException(failure);
    if (isFinal) {
      job.giveUp();
    }
    return ConsumeStatus.RETRY_LATER;
  }

  private boolean needsNoRetry(Throwable failure) {
    return Stream.iterate(failure, Objects::nonNull, Throwable::getCause)
        .limit(MAX_CAUSES)
        .anyMatch(cause -> noRetryFor.stream().anyMatch(type -> type.isInstance(cause)));
  }
}
