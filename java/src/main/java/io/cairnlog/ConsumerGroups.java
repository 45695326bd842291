package io.cairnlog;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * The consumer groups of a store, from {@link CairnStore#groups()}. The members of a group can be
 * in several processes if the store is shared.
 */
public final class ConsumerGroups {
  private final CairnStore store;

  ConsumerGroups(CairnStore store) {
    this.store = store;
  }

  /**
   * Joins a group as a new member that polls for messages. The members share the queues of their
   * topics, which are divided again whenever a member joins or leaves.
   *
   * @return the consumer, which you must close
   * @throws CairnException {@link Status#GROUP_ILLEGAL} if the name of the group is not allowed;
   *     {@link Status#INVALID_ARGUMENT} if an option is outside its limits, if there is no topic,
   *     or in a store without queues; another status if the name of a topic is not allowed
   */
  public Consumer consumer(ConsumerOptions options) {
    byte[] request = options.toBytes();
    long consumer = store.call(handle -> Native.consumerOpen(handle, request));
    return new Consumer(consumer, store, options);
  }

  /**
   * Joins a group as a new member whose messages go to a listener, on 4 threads and one by one.
   *
   * @return the consumer, which you must close
   * @throws CairnException as {@link #consumer}
   */
  public PushConsumer pushConsumer(ConsumerOptions options, MessageListener listener) {
    return pushConsumer(options, PushOptions.defaults(), listener);
  }

  /**
   * Joins a group as a new member whose messages go to a listener.
   *
   * @param push the number of threads, and of messages in a call
   * @return the consumer, which you must close
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the number of threads or messages is
   *     outside its limits; otherwise as {@link #consumer}
   */
  public PushConsumer pushConsumer(
      ConsumerOptions options, PushOptions push, MessageListener listener) {
    return PushConsumer.start(store, options, push, listener);
  }

  /**
   * Waits until a group has finished a job, and returns what its worker has given to {@link
   * Delivery#acknowledgeWithResult}. All callers get the same result, also if the job runs twice.
   *
   * @param id the id of the job, from the result of its append, a delivery or an outbox
   * @param limit the longest time to wait
   * @return empty if the job has finished without a result
   * @throws CairnException {@link Status#WAIT_TIMEOUT} if the time runs out; {@link
   *     Status#INTERRUPTED} if the thread is interrupted; {@link Status#JOB_DEAD}, {@link
   *     Status#JOB_CANCELLED} or {@link Status#JOB_EXPIRED} as soon as the job has ended in this
   *     way; {@link Status#JOB_UNKNOWN} if the store has neither the job nor its result
   */
  public Optional<byte[]> result(String group, String id, Duration limit) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] idBytes = Wire.utf8(id);
    Parking.Look<ByteBuffer> look =
        wait -> {
          byte[] given =
              store.callBriefly(handle -> Native.storePollResult(handle, groupBytes, idBytes));
          ByteBuffer polled = Wire.reader(given);
          long unfinished = polled.getLong();
          if (unfinished == 0) {
            return polled;
          }
          wait.accept(unfinished);
          return null;
        };
    ByteBuffer result = Parking.until(store, store.parked, limit, look);
    if (result == null) {
      boolean isInterrupted = Thread.currentThread().isInterrupted();
      Status status = isInterrupted ? Status.INTERRUPTED : Status.WAIT_TIMEOUT;
      String why = isInterrupted ? "the thread was interrupted" : "the time ran out";
      throw new CairnException.Failure(status, why + " before job " + id + " was finished")
          .toException();
    }
    return Wire.readFlag(result) ? Optional.of(Wire.readBytes(result)) : Optional.empty();
  }

  // `make generated` writes from here on, from tools/bindings/table.py.

  /**
   * Counts the jobs of a topic that a group has in each state. A retry counts for the topic to
   * which the job was first appended. A group that has had no consumer yet counts from the first
   * message, and this call does not create it.
   *
   * <p>A job that changes its state during the call can count twice, but it is never missed. The
   * call reads the group's retries and dead letters, and for a new group the retries of the others.
   * Its time does not depend on the number of ready jobs.
   */
  public Backlog backlog(String group, String topic) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    byte[] result = store.call(handle -> Native.storeBacklog(handle, groupBytes, topicBytes));
    return new Backlog(Wire.reader(result));
  }

  /**
   * Looks up the state of a job in a group.
   *
   * <p>Any id of the job works: that of its append or of a delivery, and the message id of a retry
   * or a dead letter. The state is unknown once retention has deleted the job.
   *
   * @param id the id of the job, from the result of its append or from a delivery
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the id is malformed
   */
  public JobState jobState(String group, String id) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] idBytes = Wire.utf8(id);
    byte[] result = store.call(handle -> Native.storeJobState(handle, groupBytes, idBytes));
    return JobState.valueOf(Wire.readText(Wire.reader(result)));
  }

  /**
   * Retries the dead letters of a group, each with its full number of retries. Other groups do not
   * get them.
   *
   * <p>A dead letter stays while an unfinished job has its unique key. So does the run of a series
   * without overlap, while another run is unfinished. The store then logs a warning.
   *
   * @return how many there were since the last call
   */
  public long retryDeadLetters(String group) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] result = store.call(handle -> Native.storeRetryDeadLetters(handle, groupBytes));
    return Wire.reader(result).getLong();
  }

  /**
   * Retries one dead letter of a group, with its full number of retries.
   *
   * @param id the id of the job, from the result of its append or from a delivery
   * @return whether the group had such a dead letter
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if an unfinished job has its unique key
   */
  public boolean retryDeadLetter(String group, String id) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] idBytes = Wire.utf8(id);
    byte[] result = store.call(handle -> Native.storeRetryDeadLetter(handle, groupBytes, idBytes));
    return Wire.readFlag(Wire.reader(result));
  }

  /**
   * Deletes one dead letter of a group.
   *
   * @param id the id of the job, from the result of its append or from a delivery
   * @return whether the group had such a dead letter
   */
  public boolean deleteDeadLetter(String group, String id) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] idBytes = Wire.utf8(id);
    byte[] result = store.call(handle -> Native.storeDeleteDeadLetter(handle, groupBytes, idBytes));
    return Wire.readFlag(Wire.reader(result));
  }

  /**
   * Lists the groups that have an offset, sorted by name.
   *
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the store has no queues
   */
  public List<String> names() {
    byte[] result = store.call(Native::storeGroups);
    return Wire.readList(Wire.reader(result), Wire::readText);
  }

  /**
   * Lists the progress of a group in each queue for which it has an offset. An unknown group has
   * none.
   *
   * <p>The lag counts the messages from the oldest unacknowledged one on, also if some of them are
   * finished. The group's retry topic has a lag, too, which includes the scheduled retries.
   */
  public List<GroupProgress> progress(String group) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] result = store.call(handle -> Native.storeGroupProgress(handle, groupBytes));
    return Wire.readList(Wire.reader(result), GroupProgress::new);
  }

  /**
   * Looks up where a group resumes in a queue.
   *
   * @return the queue offset, or empty if the group has none
   */
  public OptionalLong consumerOffset(String group, String topic, int queueId) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    byte[] result = store.call(
        handle -> Native.storeConsumerOffset(handle, groupBytes, topicBytes, queueId));
    return Wire.readOptionalLong(Wire.reader(result));
  }

  /**
   * Sets the queue offset at which a group resumes. Use it if your program reads queues itself. If
   * the offset is before that of the group, the messages from there on are redelivered to its
   * consumers.
   *
   * <p>The offset is durable within {@code flush_consumer_offset_interval_ms}, or after {@link
   * ConsumerGroups#persistOffsets}.
   *
   * <p>Jobs that retention has moved count as the beginning of their queue. A group that begins
   * there or goes back there gets those that another group has not finished, and a later offset
   * skips them. If the queue is empty, 0 is its beginning, and {@code cairnlog groups --reset-to
   * last} skips them.
   *
   * @param offset the queue offset, at least 0
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} if the offset is after the end of the
   *     queue
   */
  public void commitOffset(String group, String topic, int queueId, long offset) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    store.run(handle -> Native.storeCommitOffset(handle, groupBytes, topicBytes, queueId, offset));
  }

  /** Makes the offsets of all groups and the list of topics durable now. */
  public void persistOffsets() {
    store.run(Native::storePersistOffsets);
  }

  /**
   * Forgets a group. If a group with this name joins later, it is new. An unknown group is no
   * error.
   *
   * <p>Its dead letters stay. In a job queue, its unfinished jobs wait for the next group, unless
   * another group of their topic has got them. In other stores, its retries are deleted.
   *
   * @return whether there was such a group
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the group has consumers
   */
  public boolean delete(String group) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] result = store.call(handle -> Native.storeDeleteGroup(handle, groupBytes));
    return Wire.readFlag(Wire.reader(result));
  }

  /**
   * Takes a topic away from a group. The group forgets its positions, filters and pause there, and
   * loses its retries of the topic. Its dead letters stay. For a later consumer of the group, the
   * topic is new.
   *
   * <p>In a job queue, its unfinished jobs wait for the next group, unless another group of the
   * topic has got them.
   *
   * @return whether the group had the topic
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if a consumer of the group subscribes to
   *     the topic
   */
  public boolean unsubscribe(String group, String topic) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    byte[] result = store.call(handle -> Native.storeUnsubscribe(handle, groupBytes, topicBytes));
    return Wire.readFlag(Wire.reader(result));
  }

  // `make generated` writes up to here.

  @Override
  public String toString() {
    return "ConsumerGroups[" + store.directory() + "]";
  }
}
