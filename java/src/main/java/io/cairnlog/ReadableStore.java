package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;

/** The methods for reading a store, for {@link CairnStore} and {@link StoreReader}. */
public abstract class ReadableStore extends NativeHandle {
  private final Path directory;
  /** What removes the metrics of this store from JMX. */
  private final Set<Runnable> metricsEnds = ConcurrentHashMap.newKeySet();

  ReadableStore(long store, Path directory, String name) {
    super(new State(store, EngineThread::release, name));
    this.directory = directory;
  }

  /** Closes the store, and removes its metrics from JMX. */
  final void closeStore() {
    try {
      closeWith(Native::storeClose);
    } finally {
      metricsEnds.forEach(this::endMetrics);
    }
  }

  private void endMetrics(Runnable end) {
    // After the first time, another store can have the name.
    if (metricsEnds.remove(end)) {
      end.run();
    }
  }

  /** Returns the directory with which the store was opened. */
  public final Path directory() {
    return directory;
  }

  /**
   * Reads the message whose record begins at a physical offset.
   *
   * @return a batch with this message
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} if the offset is outside the log;
   *     {@link Status#NOT_A_RECORD} if no record begins there
   * @throws CorruptionException if the record is damaged
   */
  public final MessageBatch readAt(long physicalOffset) {
    return call(store -> MessageBatch.take(Native.storeReadAt(store, physicalOffset)));
  }

  /**
   * Reads messages in the order of the log. Does not wait.
   *
   * @param from the physical offset of a record, or {@link MessageBatch#nextOffset()} of an earlier
   *     read
   * @param maxMessages the largest number of messages
   * @param maxBytes the largest size of all records together; at least one message is returned
   * @return the messages; none at the end of the log
   * @throws CairnException as {@link #readAt}
   */
  public final MessageBatch readLog(long from, int maxMessages, int maxBytes) {
    return call(
        store -> MessageBatch.take(Native.storeReadLog(store, from, maxMessages, maxBytes)));
  }

  /**
   * Returns an iterator over the messages of the log, from a physical offset on.
   *
   * @param from the physical offset of a record, for example {@link #minOffset()}
   * @return the iterator, for one thread
   */
  public final LogScan scan(long from) {
    return new LogScan(this, from);
  }

  /** Returns an iterator over the messages of the log, from the oldest one on. For one thread. */
  public final LogScan scan() {
    return scan(minOffset());
  }

  /**
   * Returns an iterator over a topic with all its queues, from the oldest message on.
   *
   * @return the iterator, for one thread, which must close it
   * @throws CairnException as {@link #follow(String, long, Filter)}
   */
  public final MessageTail follow(String topic) {
    return follow(topic, 0, Filter.all());
  }

  /**
   * Returns an iterator over a topic with all its queues. The messages come in the order in which
   * they got to their queues.
   *
   * @param physicalOffset where to begin: {@link MessageTail#offset} of an earlier iterator, {@link
   *     #maxOffset()} for new messages only, or 0 for the oldest message
   * @return the iterator, for one thread, which must close it
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} if the offset is negative, after
   *     the end of the log, or in a file that retention has removed; another status if the name of
   *     the topic is not allowed
   */
  public final MessageTail follow(String topic, long physicalOffset, Filter filter) {
    return openTail(topic, Message.ANY_QUEUE, physicalOffset, filter);
  }

  /**
   * Reads messages of a queue. Does not wait. If it finds nothing, {@link MessageBatch#outcome()}
   * gives the reason.
   *
   * <p>A store finds every message whose append has returned. With {@link FlushMode#SYNC} it must
   * also be durable, unless {@link StoreOptions.Builder#readUncommitted} is set.
   *
   * @return the messages, the outcome, and where to continue
   * @throws CairnException {@link Status#INVALID_ARGUMENT} for a negative limit, and in a store
   *     without queues
   * @throws CorruptionException if the queue points to something that is not its message
   * @throws StorageException if a file cannot be read
   */
  public final MessageBatch read(ReadRequest request) {
    byte[] encoded = request.toBytes();
    return call(store -> MessageBatch.take(Native.storeRead(store, encoded)));
  }

  /**
   * Returns an iterator over the messages of a queue, from a queue offset on.
   *
   * @param queueId the queue of the topic, which need not exist yet
   * @param offset the queue offset of the first message, at least 0
   * @return the iterator, for one thread, which must close it
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} for a negative queue offset; {@link
   *     Status#INVALID_ARGUMENT} in a store without queues; another status if the name of the topic
   *     or the number of the queue is not allowed
   */
  public final MessageTail tail(String topic, int queueId, long offset, Filter filter) {
    return openTail(topic, queueId, offset, filter);
  }

  private MessageTail openTail(String topic, int queueId, long offset, Filter filter) {
    Wire.Writer request = new Wire.Writer().putText(topic).putInt(queueId).putLong(offset);
    filter.write(request);
    return call(
        store ->
            new MessageTail(
                Native.tailOpen(store, request.toBytes()), this, topic, queueId, offset));
  }

  /**
   * Finds the newest messages of a topic with a key. The key is one of the message's keys, or the
   * unique key that a RocketMQ client gave it.
   *
   * @param from the earliest time at which the messages were stored
   * @param until the latest time at which the messages were stored
   * @param maxMessages the largest number of messages, at least 0
   * @return the messages in the order of the log
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues or without key
   *     index
   * @throws StorageException if a file cannot be read
   */
  public final MessageBatch queryKey(
      String topic, String key, Instant from, Instant until, int maxMessages) {
    Wire.Writer request = new Wire.Writer().putText(topic).putText(key);
    request.putLong(TimeBoundary.LOWER.millisecond(from));
    request.putLong(TimeBoundary.UPPER.millisecond(until)).putInt(maxMessages);
    return call(store -> MessageBatch.take(Native.storeQueryKey(store, request.toBytes())));
  }

  /**
   * Lists the scheduled messages: those with a delivery time or a delay level.
   *
   * @param maxMessages the largest number of messages in the list, at least 0
   * @throws StorageException if a file cannot be read
   */
  public final DelayedMessages delays(int maxMessages) {
    return delaysOf(null, null, maxMessages);
  }

  /**
   * Lists the scheduled messages for a topic.
   *
   * @param maxMessages the largest number of messages in the list, at least 0
   * @throws StorageException if a file cannot be read
   */
  public final DelayedMessages delays(String topic, int maxMessages) {
    return delaysOf(Objects.requireNonNull(topic, "topic"), null, maxMessages);
  }

  /**
   * Lists the scheduled messages for a topic that have a key. The key is one of the message's keys,
   * or its unique key.
   *
   * @param maxMessages the largest number of messages in the list, at least 0
   * @throws StorageException if a file cannot be read
   */
  public final DelayedMessages delays(String topic, String key, int maxMessages) {
    Objects.requireNonNull(key, "key");
    return delaysOf(Objects.requireNonNull(topic, "topic"), key, maxMessages);
  }

  private DelayedMessages delaysOf(String topic, String key, int maxMessages) {
    Wire.Writer request = new Wire.Writer().putOptionalText(topic).putOptionalText(key);
    request.putInt(maxMessages);
    return call(store -> new DelayedMessages(Native.storeDelays(store, request.toBytes())));
  }

  /**
   * Finds a message by its id: {@link MessageView#offsetMessageId()}, or the unique key that a
   * RocketMQ client gave it.
   *
   * @return the message; empty if there is none in this topic
   * @throws CairnException as {@link #queryKey}
   */
  public final Optional<MessageView> findByMessageId(String topic, String id) {
    byte[] topicBytes = Wire.utf8(topic);
    byte[] idBytes = Wire.utf8(id);
    MessageBatch found =
        call(
            store ->
                MessageBatch.take(Native.storeFindByMessageId(store, topicBytes, idBytes)));
    if (found.isEmpty()) {
      found.close();
      return Optional.empty();
    }
    return Optional.of(found.get(0));
  }

  /**
   * Returns the queue offsets at which a queue begins and ends. Empty if it has never had a
   * message.
   *
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues
   */
  public final Optional<QueueRange> queueRange(String topic, int queueId) {
    byte[] topicBytes = Wire.utf8(topic);
    return Optional.ofNullable(
            call(store -> Native.storeQueueRange(store, topicBytes, queueId)))
        .map(QueueRange::new);
  }

  /**
   * Finds the message of a queue that was stored around a time.
   *
   * @param time the time; the store's times have milliseconds
   * @param boundary whether to find the first message from this time on, or the last one up to it
   * @return its queue offset; empty if the queue has never had a message
   * @throws CairnException as {@link #read}
   */
  public final OptionalLong offsetAtTime(
      String topic, int queueId, Instant time, TimeBoundary boundary) {
    byte[] topicBytes = Wire.utf8(topic);
    long timeMs = boundary.millisecond(time);
    boolean upper = boundary == TimeBoundary.UPPER;
    long index =
        call(store -> Native.storeOffsetAtTime(store, topicBytes, queueId, timeMs, upper));
    return index < 0 ? OptionalLong.empty() : OptionalLong.of(index);
  }

  /**
   * Returns all topics that have had messages, sorted by name.
   *
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues
   */
  public final List<String> topics() {
    return Wire.readTexts(call(Native::storeTopics));
  }

  /**
   * Returns the queues of a topic that have had messages, in ascending order.
   *
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues
   */
  public final List<Integer> queuesOf(String topic) {
    byte[] topicBytes = Wire.utf8(topic);
    int[] queues = call(store -> Native.storeQueuesOf(store, topicBytes));
    return Arrays.stream(queues).boxed().collect(Collectors.toUnmodifiableList());
  }

  /**
   * Waits until there is a message at a queue offset that can be read.
   *
   * @param queueId the queue of the topic, which need not exist yet
   * @param offset the queue offset, at least 0
   * @param limit the longest time to wait
   * @return false if the time ran out
   * @throws CairnException as {@link #tail}
   */
  public final boolean waitMessage(String topic, int queueId, long offset, Duration limit) {
    byte[] topicBytes = Wire.utf8(topic);
    return waitInSlices(
        limit,
        (store, ms) -> Native.storeWaitMessage(store, topicBytes, queueId, offset, ms));
  }

  /**
   * Waits until there is a message at or after a physical offset that can be read.
   *
   * @param limit the longest time to wait
   * @return false if the time ran out
   */
  public final boolean waitReadable(long physicalOffset, Duration limit) {
    return waitInSlices(limit, (store, ms) -> Native.storeWaitReadable(store, physicalOffset, ms));
  }

  /** Like {@link #waitReadable}, but as one slice of a longer wait. */
  boolean isReadable(long physicalOffset, long milliseconds) {
    return call(store -> Native.storeWaitReadable(store, physicalOffset, milliseconds));
  }

  /** One slice of a wait in the engine, see {@link Waiting}. */
  interface Wait {
    boolean forMilliseconds(long store, long milliseconds);
  }

  final boolean waitInSlices(Duration limit, Wait wait) {
    Boolean happened =
        Waiting.inSlices(
            limit,
            milliseconds ->
                call(store -> wait.forMilliseconds(store, milliseconds) ? true : null));
    return happened != null;
  }

  /**
   * Returns the metrics since the store was opened: append and sync latency, messages per sync,
   * dispatch lag and consumer lag. For a {@link StoreReader}, this comes from the process that
   * writes the store.
   *
   * @return null if the store is open for reading only, and no process writes it with cairnlog
   */
  public final @Nullable StoreMetrics metrics() {
    byte[] metrics = call(Native::storeMetrics);
    return metrics == null ? null : new StoreMetrics(metrics);
  }

  /**
   * Returns the counts of {@link ConsumerGroups#backlog} for all groups and topics in the text
   * format of Prometheus, as the gauge {@code cairnlog_jobs}. You can add the text to that of
   * {@link StoreMetrics#toPrometheus}.
   *
   * @param name the label {@code store}
   */
  public final String backlogsToPrometheus(String name) {
    byte[] nameBytes = Wire.utf8(name);
    return new String(call(store -> Native.storeBacklogsToPrometheus(store, nameBytes)), UTF_8);
  }

  /**
   * Returns the role of the store in replication, and the lag of its slaves, or its own lag. For a
   * {@link StoreReader}, this comes from the process that writes the store, up to a second later.
   *
   * @return null if the store is open for reading only, and no process has it open with a role
   */
  public final @Nullable ReplicationStatus replicationStatus() {
    byte[] status = call(Native::storeReplication);
    return status == null ? null : new ReplicationStatus(status);
  }

  /**
   * Shows the metrics in JMX, as {@code io.cairnlog:type=Store,name="..."}.
   *
   * @return ends this when it runs; run it before you close the store
   * @throws IllegalArgumentException if JMX has a store of this name already
   */
  public final Runnable registerMetrics(String name) {
    Runnable end = call(store -> MetricsBean.register(this, name));
    metricsEnds.add(end);
    if (isClosed()) {
      endMetrics(end);
    }
    return () -> endMetrics(end);
  }

  /** Returns the size of a log file, in bytes. */
  public final long segmentSizeBytes() {
    return call(Native::storeSegmentSizeBytes);
  }

  /** Returns the physical offset at which the log begins. */
  public final long minOffset() {
    return range()[0];
  }

  /**
   * Returns the physical offset at which the log ends, or for a {@link StoreReader} the one after
   * the last readable byte.
   */
  public final long maxOffset() {
    return range()[1];
  }

  private long[] range() {
    return call(Native::storeRange);
  }

  @Override
  public String toString() {
    return getClass().getSimpleName() + "[" + directory + (isClosed() ? ", closed]" : ", open]");
  }
}
