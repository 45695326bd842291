package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Objects;
import java.util.Optional;

/** A message that a consumer got. It stays valid, also after its attempt has ended. */
public final class Delivery {
  /** How the program has ended an attempt. */
  public enum Ending {
    /** With {@link Delivery#acknowledge()}, with or without a result. */
    ACKNOWLEDGED,
    /** With {@link Delivery#retryLater}. After the last attempt, the message is a dead letter. */
    FAILED,
    /** With {@link Delivery#giveUp}. */
    GIVEN_UP,
    /** With {@link Delivery#giveBack} or {@link Delivery#snooze}. */
    GIVEN_BACK
  }

  private final Consumer consumer;
  private final MessageBatch batch;
  private final int index;
  private final String topic;
  private final int reconsumeTimes;
  private final boolean isRedelivery;
  private volatile @Nullable Ending ending;

  /** Reads the fields in the order in which reading.rs writes them. */
  Delivery(Consumer consumer, MessageBatch batch, int index, String topic, ByteBuffer from) {
    this.consumer = consumer;
    this.batch = batch;
    this.index = index;
    this.topic = topic;
    this.reconsumeTimes = from.getInt();
    this.isRedelivery = Wire.readFlag(from);
  }

  Consumer consumer() {
    return consumer;
  }

  MessageBatch batch() {
    return batch;
  }

  int index() {
    return index;
  }

  void noteEnding(Ending accepted) {
    ending = accepted;
  }

  /** Returns the message. If it failed before, its own topic is the group's retry topic. */
  public MessageView message() {
    return batch.get(index);
  }

  /** Returns the topic to which the message was first appended. */
  public String topic() {
    return topic;
  }

  /**
   * Returns the id of the message, which is the same for each attempt. To make your processing
   * idempotent, record the id, and skip messages whose id you have recorded.
   */
  public String id() {
    return batch.deliveryId(index);
  }

  /** Returns the number of earlier attempts that failed. */
  public int reconsumeTimes() {
    return reconsumeTimes;
  }

  /**
   * Returns whether the group may have delivered the message before, for example to a worker that
   * then died. False means that it surely has not.
   *
   * <p>Retries and messages that were given back count, too. After a power failure, so does each
   * message that was in the store.
   */
  public boolean isRedelivery() {
    return isRedelivery;
  }

  /**
   * Returns the call of this delivery or its consumer that has ended the attempt. Empty if the
   * group has accepted no such call, for example because the attempt had timed out.
   */
  public Optional<Ending> ending() {
    return Optional.ofNullable(ending);
  }

  /**
   * Tells the group that the message is done. It works in a listener, too.
   *
   * @return false if the attempt has already ended
   */
  public boolean acknowledge() {
    return consumer.acknowledge(this);
  }

  /**
   * Stores the result of the job for {@link ConsumerGroups#result}, and acknowledges the message.
   * If the job has a result from an earlier run, that one stays. It works in a listener, too.
   *
   * <p>The store keeps the result for {@link ConsumerOptions.Builder#resultTtlMs}. The call waits
   * like an append, but can use the space that a full disk keeps for finishing jobs.
   *
   * @return false if the attempt has already ended
   * @throws CairnException as an append; {@link Status#UNSUPPORTED} on a cluster
   */
  public boolean acknowledgeWithResult(byte[] result) {
    Objects.requireNonNull(result, "result");
    return consumer.endWithAppend(
        this,
        Ending.ACKNOWLEDGED,
        (member, given, at) -> Native.batchAcknowledgeWithResult(given, at, result));
  }

  /**
   * Schedules the job again. This does not count as a failed attempt, and the job keeps its id,
   * priority, unique key and errors. An orderly queue waits for it. It works in a listener, too.
   *
   * @param delay the time from now, in milliseconds; at least zero
   * @return false if the attempt has already ended
   * @throws CairnException {@link Status#INVALID_ARGUMENT} for a broadcasting consumer; otherwise
   *     as {@link #retryLater}
   */
  public boolean snooze(Duration delay) {
    long delayMs = delay.toMillis();
    return consumer.endWithAppend(
        this, Ending.GIVEN_BACK, (member, given, at) -> Native.batchSnooze(given, at, delayMs));
  }

  /**
   * Tells the group that the message failed, and when its retry is due. Otherwise like {@link
   * Consumer#retryLater}. It works in a listener, too.
   *
   * <p>The delay is at most 100 years, and gets no jitter. The retry counts towards
   * {@code max_reconsume_times}.
   *
   * @param delay the time until the retry, in milliseconds; at least zero
   * @return false if the attempt has already ended
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if {@code delay} is negative; otherwise
   *     as {@link Consumer#retryLater}
   */
  public boolean retryLater(Duration delay) {
    long delayMs = delay.toMillis();
    return consumer.endWithAppend(
        this, Ending.FAILED, (member, given, at) -> Native.batchRetryAfter(given, at, delayMs));
  }

  /**
   * Makes the message a dead letter at once, with the text of {@link #noteError}. It works in a
   * listener, too.
   *
   * @return false if the attempt has already ended
   * @throws CairnException as {@link Consumer#retryLater}
   */
  public boolean giveUp() {
    return consumer.endWithAppend(
        this, Ending.GIVEN_UP, (member, given, at) -> Native.batchGiveUp(given, at));
  }

  /**
   * Gives the message back for immediate redelivery. This does not count as a failed attempt. It
   * works in a listener, too.
   *
   * <p>If all consumers give the message back, it is redelivered again and again without a pause.
   *
   * @return false if the attempt has already ended
   */
  public boolean giveBack() {
    return consumer.end(
        this, Ending.GIVEN_BACK, (member, given, at) -> Native.batchGiveBack(given, at));
  }

  /**
   * Sets the message's visibility timeout to this time from now on, in place of the time that is
   * left of {@link ConsumerOptions.Builder#consumeTimeout}. Call it again as often as you like. A
   * message without a visibility timeout still has none.
   *
   * <p>With {@link ConsumerOptions.Builder#autoExtend}, you need not call this.
   *
   * @param time at least zero
   * @return false if the attempt has already ended
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if {@code time} is negative
   */
  public boolean extend(Duration time) {
    return consumer.extend(this, time.toMillis());
  }

  /**
   * Tells the group whether work on the message has started. A message that has not started is not
   * blamed ({@code max_crashes}) if its process dies or its visibility timeout ends.
   *
   * @param started a delivery counts as started. If you poll messages ahead of their work, pass
   *     false after the poll, and true before the work
   * @return false if the attempt has already ended
   */
  public boolean setStarted(boolean started) {
    return consumer.callWith(
        this, (member, given, at) -> Native.batchSetStarted(given, at, started));
  }

  /**
   * Records why this attempt failed. Call it before you ask for a retry. An exception of a listener
   * is recorded without this call.
   *
   * @param text the retry or the dead letter has its first 1024 bytes, as the property {@code
   *     CAIRN_ERROR}
   */
  public void noteError(String text) {
    note(new Wire.Writer().putInt(1).putBytes(text.getBytes(UTF_8)).putInt(0).toBytes());
  }

  /** Like {@link #noteError(String)}, with the causes and the stack trace of an exception. */
  public void noteException(Throwable failure) {
    note(Failures.encode(failure));
  }

  /**
   * Returns whether the job was cancelled or purged since its delivery. Ask between the steps of
   * long work, and stop if it was. The job is not retried, however the attempt ends.
   *
   * <p>In a client of a shared store, this asks the leader each time. On a cluster it is false.
   */
  public boolean isCancelled() {
    return consumer.callWith(this, (member, given, at) -> Native.batchIsCancelled(given, at));
  }

  /**
   * Like {@link #isCancelled}, but only for {@link CairnStore#cancelJob}. After other cancellations
   * and purges, an acknowledgement still finishes the job.
   *
   * @hidden for the metrics of the Spring Boot starter
   */
  public boolean mustStop() {
    return consumer.callWith(this, (member, given, at) -> Native.batchMustStop(given, at));
  }

  private void note(byte[] bytes) {
    batch.callOr(
        given -> {
          Native.batchNoteError(given, index, bytes);
          return true;
        },
        () -> false);
  }

  @Override
  public String toString() {
    return "Delivery[topic=" + topic + ", message=" + message() + "]";
  }
}
