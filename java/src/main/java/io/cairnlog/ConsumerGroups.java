package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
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
    return consumer(options, false);
  }

  /** Joins a group. With {@code forListener}, an expired visibility timeout is a failed attempt. */
  Consumer consumer(ConsumerOptions options, boolean forListener) {
    byte[] request = options.toBytes();
    long consumer = store.call(handle -> Native.consumerOpen(handle, request, forListener));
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
   * Returns all groups that have an offset, sorted by name.
   *
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues
   */
  public List<String> names() {
    return Wire.readTexts(store.call(Native::storeGroups));
  }

  /**
   * Returns how many jobs of a topic a group has in each state. A retry counts for the topic to
   * which the job was first appended. A group that has had no consumer yet counts from the first
   * message, and this call does not create it.
   *
   * @throws CairnException as {@link #names}; another status if a name is not allowed
   */
  public Backlog backlog(String group, String topic) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    return new Backlog(
        Wire.reader(store.call(handle -> Native.storeBacklog(handle, groupBytes, topicBytes))));
  }

  /**
   * Returns the state of a job in a group.
   *
   * @param id {@link AppendResult#offsetMessageId} or {@link Delivery#id}
   * @throws CairnException {@link Status#INVALID_ARGUMENT} for a malformed id; otherwise as {@link
   *     #backlog}
   */
  public JobState jobState(String group, String id) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] idBytes = Wire.utf8(id);
    byte[] name = store.call(handle -> Native.storeJobState(handle, groupBytes, idBytes));
    return JobState.valueOf(new String(name, UTF_8));
  }

  /**
   * Returns the progress of a group in each queue for which it has an offset. An unknown group has
   * none.
   *
   * @throws CairnException as {@link #names}
   */
  public List<GroupProgress> progress(String group) {
    byte[] groupBytes = Wire.utf8(group);
    ByteBuffer described =
        Wire.reader(store.call(handle -> Native.storeGroupProgress(handle, groupBytes)));
    List<GroupProgress> queues = new ArrayList<>();
    for (int left = described.getInt(); left > 0; left--) {
      queues.add(new GroupProgress(described));
    }
    return Collections.unmodifiableList(queues);
  }

  /**
   * Returns the queue offset at which a group resumes. Empty if the group has none.
   *
   * @throws CairnException as {@link #names}
   */
  public OptionalLong consumerOffset(String group, String topic, int queueId) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    long index =
        store.call(handle -> Native.storeConsumerOffset(handle, groupBytes, topicBytes, queueId));
    return index < 0 ? OptionalLong.empty() : OptionalLong.of(index);
  }

  /**
   * Sets the queue offset at which a group resumes. Use it if your program reads queues itself. If
   * the offset is before that of the group, the messages from there on are redelivered to its
   * consumers.
   *
   * @param offset the queue offset, at least 0. It is on disk within 5 seconds, or after {@link
   *     #persistOffsets}
   * @throws CairnException {@link Status#GROUP_ILLEGAL} if the name of the group is not allowed;
   *     {@link Status#OFFSET_OUT_OF_RANGE} if the offset is after the end of the queue; otherwise
   *     as {@link #names}
   */
  public void commitOffset(String group, String topic, int queueId, long offset) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    store.run(handle -> Native.storeCommitOffset(handle, groupBytes, topicBytes, queueId, offset));
  }

  /**
   * Retries the dead letters of a group, each with its full number of retries. Other groups do not
   * get them.
   *
   * @return how many there were since the last call
   * @throws CairnException as {@link #names}, and as {@link CairnStore#append}
   */
  public long retryDeadLetters(String group) {
    byte[] groupBytes = Wire.utf8(group);
    return store.call(handle -> Native.storeRetryDeadLetters(handle, groupBytes));
  }

  /**
   * Retries one dead letter of a group, with its full number of retries.
   *
   * @param id the id of the job, as for {@link #jobState}
   * @return false if the group has no such dead letter
   * @throws CairnException as {@link #retryDeadLetters}
   */
  public boolean retryDeadLetter(String group, String id) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] idBytes = Wire.utf8(id);
    return store.call(handle -> Native.storeRetryDeadLetter(handle, groupBytes, idBytes));
  }

  /**
   * Deletes one dead letter.
   *
   * @param id the id of the job, as for {@link #jobState}
   * @return false if the group has no such dead letter
   * @throws CairnException as {@link #retryDeadLetters}
   */
  public boolean deleteDeadLetter(String group, String id) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] idBytes = Wire.utf8(id);
    return store.call(handle -> Native.storeDeleteDeadLetter(handle, groupBytes, idBytes));
  }

  /**
   * Forgets a group with its positions, retries and moved jobs. If a group with this name joins
   * later, it is new.
   *
   * @return false if there was no such group
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the group has consumers; otherwise as
   *     {@link #persistOffsets}
   */
  public boolean delete(String group) {
    byte[] groupBytes = Wire.utf8(group);
    return store.call(handle -> Native.storeDeleteGroup(handle, groupBytes));
  }

  /**
   * Writes the offsets of all groups and the list of topics to disk at once.
   *
   * @throws StorageException if a file cannot be written
   * @throws CairnException as {@link #names}
   */
  public void persistOffsets() {
    store.run(Native::storePersistOffsets);
  }

  @Override
  public String toString() {
    return "ConsumerGroups[" + store.directory() + "]";
  }
}
