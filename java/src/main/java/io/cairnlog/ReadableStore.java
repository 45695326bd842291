package io.cairnlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.lang.ref.WeakReference;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/** The methods for reading a store, for {@link CairnStore} and {@link StoreReader}. */
public abstract class ReadableStore extends NativeHandle {
  /** For messages, which must not keep their store from being garbage collected. */
  final WeakReference<ReadableStore> weakly = new WeakReference<>(this);

  final Parking.Parked parked = new Parking.Parked();

  private final Path directory;
  /** What removes the metrics of this store from JMX. */
  private final Set<Runnable> metricsEnds = ConcurrentHashMap.newKeySet();

  /** Limits the platform threads that virtual ones have in calls of this store. */
  private final Semaphore lentThreads = new Semaphore(256);

  /**
   * The same for reads and polls. They have threads of their own, so that appends which wait for a
   * stalled leader do not keep them beyond their limit of time.
   */
  private final Semaphore briefThreads = new Semaphore(256);

  /** Limits the parked threads that look at the same time, because one message wakes them all. */
  private final Semaphore looks = new Semaphore(16);

  ReadableStore(long store, Path directory, String name) {
    super(new State(store, EngineThread::release, name));
    this.directory = directory;
  }

  /** Makes a call that can wait. For a virtual thread, a platform thread makes it. */
  @Override
  final <T> T call(Call<T> call) {
    return Thread.currentThread().isVirtual()
        ? LentThreads.call(() -> callHere(call), lentThreads)
        : callHere(call);
  }

  /** Makes a call that waits only if it must ask another process. */
  final <T> T callBriefly(Call<T> call) {
    return needsLentThread()
        ? LentThreads.call(() -> callHere(call), briefThreads)
        : callHere(call);
  }

  /** Whether this thread is virtual, and the store is a client of a shared store or a cluster. */
  final boolean needsLentThread() {
    return Thread.currentThread().isVirtual() && callOr(Native::storeIsRemote, () -> false);
  }

  /**
   * Makes a look of {@link Parking}. If that needs a platform thread, it first waits for a permit,
   * but not beyond its limit, because a stalled leader holds up the others.
   */
  final <T> T look(long limitNanos, Supplier<T> look) throws InterruptedException {
    boolean hasPermit =
        needsLentThread()
            && !Thread.currentThread().isInterrupted()
            && looks.tryAcquire(limitNanos, TimeUnit.NANOSECONDS);
    try {
      return look.get();
    } finally {
      if (hasPermit) {
        looks.release();
      }
    }
  }

  /** Closes the store, and removes its metrics from JMX. */
  final void closeStore() {
    try {
      LentThreads.run(() -> closeWith(this::wakeAndClose));
    } finally {
      metricsEnds.forEach(this::endMetrics);
    }
  }

  private void wakeAndClose(long store) {
    parked.wakeAll();
    Native.storeClose(store);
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
    return callBriefly(store -> take(Native.storeReadAt(store, physicalOffset)));
  }

  private MessageBatch take(byte[] given) {
    return MessageBatch.take(given, this);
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
    return callBriefly(store -> take(Native.storeReadLog(store, from, maxMessages, maxBytes)));
  }

  /**
   * Returns an iterator over the messages of the log, from a physical offset on.
   *
   * @param from the physical offset of a record, for example {@link #minOffset()}
   * @return the iterator, for one thread
   */
  public final LogScan scan(long from) {
    return new LogScan(new RecordSource(this, from));
  }

  /**
   * Returns an iterator over the messages of the log, from the oldest one on. For one thread.
   *
   * @throws CorruptionException {@link Status#MISSING_FILE} if the oldest log file is lost
   */
  public final LogScan scan() {
    return scan(oldestOffset());
  }

  /** Like {@link #minOffset()}, but throws if messages before it are lost. */
  private long oldestOffset() {
    return new ScanReads(this, ScanOptions.defaults()).start();
  }

  /**
   * Returns an iterator over the messages of the log, with options: for one topic, a time span or a
   * key, up to an offset, backwards, only durable messages, or past damage.
   *
   * @return the iterator, for one thread
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} if the scan would begin after the end
   *     of the log, or forwards at a message that was removed; {@link Status#INVALID_ARGUMENT} if a
   *     reverse scan would end after the offset at which it begins, if its times are in the wrong
   *     order, if no message can have the key, or if a time can only be in seconds; another status
   *     if the name of the topic is not allowed
   */
  public final LogScan scan(ScanOptions options) {
    return new LogScan(new RecordSource(this, new ScanReads(this, options)));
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
   * <p>Like {@linkplain #tail the tail of a queue}, it returns only durable messages, and fails if
   * messages that it has not returned are gone. Without queues, each removed message counts as one
   * of these.
   *
   * @param physicalOffset where to begin, such as {@link #maxOffset()} for new messages only, or 0
   *     for the oldest message
   * @return the iterator, for one thread, which must close it
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} if the offset is negative or after
   *     the end of the log, or if it is not 0 and messages of the tail after it are gone;
   *     another status if the name of the topic is not allowed
   */
  public final MessageTail follow(String topic, long physicalOffset, Filter filter) {
    return openTail(topic, Message.ANY_QUEUE, physicalOffset, null, filter);
  }

  /**
   * Like {@link #follow(String, long, Filter)}, from a bookmark on.
   *
   * @param bookmark {@link MessageTail#bookmark} of an earlier iterator, or null for the oldest
   *     message
   * @throws CorruptionException if the log before the bookmark is no longer the same, as after a
   *     restore
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the text is no bookmark
   */
  public final MessageTail follow(String topic, @Nullable String bookmark, Filter filter) {
    return openTail(topic, Message.ANY_QUEUE, 0, bookmark, filter);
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
    return callBriefly(store -> take(Native.storeRead(store, encoded)));
  }

  /**
   * Returns an iterator over the messages of a queue, from a queue offset on.
   *
   * <p>Except on a cluster or in the store of a broker, the tail returns only durable messages. It
   * asks for their sync and waits for it, also with a limit of zero: in a reader, for at most 3
   * seconds. {@link StoreOptions.Builder#readUncommitted} turns that off.
   *
   * @param queueId the queue of the topic, which need not exist yet
   * @param offset the queue offset of the first message; 0 for the oldest one
   * @return the iterator, for one thread, which must close it
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} for a negative queue offset, if it
   *     is not 0 and messages from there on are gone, or if the queue ends before it, as in a
   *     restored backup; {@link Status#INVALID_ARGUMENT} in a store without queues; another status
   *     if the name of the topic or the number of the queue is not allowed
   */
  public final MessageTail tail(String topic, int queueId, long offset, Filter filter) {
    return openTail(topic, queueId, offset, null, filter);
  }

  /** Like {@link #scan()}, but allocates nothing for a message. */
  public final MessageCursor cursor() {
    return cursor(oldestOffset());
  }

  /** Like {@link #scan(long)}, but allocates nothing for a message. */
  public final MessageCursor cursor(long from) {
    return new MessageCursor(new RecordSource(this, from), null);
  }

  /** Like {@link #scan(ScanOptions)}, but allocates nothing for a message. */
  public final MessageCursor cursor(ScanOptions options) {
    return new MessageCursor(new RecordSource(this, new ScanReads(this, options)), null);
  }

  /** Like {@link #follow(String, long, Filter)}, but allocates nothing for a message. */
  public final MessageCursor cursor(String topic, long physicalOffset, Filter filter) {
    return follow(topic, physicalOffset, filter).toCursor();
  }

  /** Like {@link #follow(String, String, Filter)}, but allocates nothing for a message. */
  public final MessageCursor cursor(String topic, @Nullable String bookmark, Filter filter) {
    return follow(topic, bookmark, filter).toCursor();
  }

  /** Like {@link #tail}, but allocates nothing for a message. */
  public final MessageCursor cursor(String topic, int queueId, long offset, Filter filter) {
    return tail(topic, queueId, offset, filter).toCursor();
  }

  private MessageTail openTail(
      String topic, int queueId, long offset, @Nullable String bookmark, Filter filter) {
    Wire.Writer request = new Wire.Writer().putText(topic).putInt(queueId).putLong(offset);
    filter.write(request.putOptionalText(bookmark));
    return callBriefly(
        store -> {
          long tail = Native.tailOpen(store, request.toBytes());
          long from = queueId == Message.ANY_QUEUE ? Native.tailOffset(tail) : offset;
          return new MessageTail(tail, this, topic, queueId, from);
        });
  }

  /**
   * Finds all messages of a topic with a key. The key is one of the message's keys, or the unique
   * key that a RocketMQ client gave it.
   *
   * @return the messages in the order of the log
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues or without key
   *     index
   * @throws StorageException if a file cannot be read
   */
  public final MessageBatch queryKey(String topic, String key) {
    return queryKey(topic, key, Instant.EPOCH, Instant.MAX, Integer.MAX_VALUE);
  }

  /**
   * Finds the newest messages of a topic with a key. The key is one of the message's keys, or the
   * unique key that a RocketMQ client gave it.
   *
   * @param from the earliest time at which the messages were stored; it includes its millisecond
   * @param until the latest time at which the messages were stored; it includes its millisecond
   * @param maxMessages the largest number of messages, at least 0
   * @return the messages in the order of the log
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues or without key
   *     index
   * @throws StorageException if a file cannot be read
   */
  public final MessageBatch queryKey(
      String topic, String key, Instant from, Instant until, int maxMessages) {
    Wire.Writer request = new Wire.Writer().putText(topic).putText(key);
    request.putLong(Wire.millisecond(from));
    request.putLong(Wire.millisecond(until)).putInt(maxMessages);
    return call(store -> take(Native.storeQueryKey(store, request.toBytes())));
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
        call(store -> take(Native.storeFindByMessageId(store, topicBytes, idBytes)));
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
   * <p>After the clock was set back, new messages get the store time of the newest message, until
   * the clock has reached it. A search finds such a message for each time since its born time.
   *
   * @param time the time; it includes its millisecond
   * @param boundary whether to find the first message from this time on, or the last one up to it
   * @return its queue offset; empty if the queue has never had a message
   * @throws CairnException as {@link #read}
   */
  public final OptionalLong offsetAtTime(
      String topic, int queueId, Instant time, TimeBoundary boundary) {
    byte[] topicBytes = Wire.utf8(topic);
    long timeMs = Wire.millisecond(time);
    boolean upper = Objects.requireNonNull(boundary, "boundary") == TimeBoundary.UPPER;
    long index =
        call(store -> Native.storeOffsetAtTime(store, topicBytes, queueId, timeMs, upper));
    return index < 0 ? OptionalLong.empty() : OptionalLong.of(index);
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
    Steps.Step step =
        (leftNanos, state) ->
            callBriefly(
                store ->
                    Native.storeStepToMessage(
                        store, topicBytes, queueId, offset, leftNanos, state));
    return new Steps(this, parked, step, () -> callHere(store -> null)).run(limit) == Steps.READ;
  }

  /**
   * Waits until there is a message at or after a physical offset that can be read.
   *
   * @param limit the longest time to wait
   * @return false if the time ran out
   */
  public final boolean waitReadable(long physicalOffset, Duration limit) {
    return await(
        limit,
        (store, ms) -> Native.storeWaitReadable(store, physicalOffset, ms),
        store -> Native.storeWaitReadableAsync(store, physicalOffset));
  }

  /** One slice of a wait in the engine, see {@link Waiting}. */
  interface WaitSlice {
    boolean forMilliseconds(long store, long milliseconds);
  }

  /**
   * Waits in slices, or on a virtual thread for a {@link Wait}. Returns false if the time ran out.
   *
   * @param begin returns the handle of that wait
   */
  final boolean await(Duration limit, WaitSlice slice, Call<Long> begin) {
    if (!Waiting.parks(limit)) {
      return waitInSlices(limit, slice);
    }
    Parking.Look<Boolean> look =
        wait ->
            callBriefly(
                store -> {
                  if (slice.forMilliseconds(store, 0)) {
                    return true;
                  }
                  wait.accept(begin.with(store));
                  return null;
                });
    return Parking.until(this, parked, limit, look) != null;
  }

  final boolean waitInSlices(Duration limit, WaitSlice wait) {
    Boolean happened =
        Waiting.inSlices(
            limit,
            milliseconds ->
                callBriefly(store -> wait.forMilliseconds(store, milliseconds) ? true : null));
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
    Runnable end = callHere(store -> MetricsBean.register(this, name));
    metricsEnds.add(end);
    if (isClosed()) {
      endMetrics(end);
    }
    return () -> endMetrics(end);
  }

  /** Returns the size of a log file, in bytes. */
  public final long segmentSizeBytes() {
    return callBriefly(Native::storeSegmentSizeBytes);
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
    return callBriefly(Native::storeRange);
  }

  /**
   * Returns the jobs that a group has in a topic, from all pages of {@link #jobPage}. An iterator
   * reads each page when it gets there.
   */
  public final Iterable<JobInfo> jobs(String group, String topic, JobSet state) {
    return () -> new AllJobs(cursor -> jobPage(group, topic, state, cursor, 1000));
  }

  /** Returns the jobs with a key, from all pages of {@link #jobPageWithKey}. */
  public final Iterable<JobInfo> jobsWithKey(String group, String topic, JobSet state, String key) {
    return () -> new AllJobs(cursor -> jobPageWithKey(group, topic, state, key, cursor, 1000));
  }

  // `make generated` writes from here on, from tools/bindings/table.py.

  /**
   * Lists the topics that have had messages, sorted by name.
   *
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the store has no queues
   */
  public final List<String> topics() {
    byte[] result = call(Native::storeTopics);
    return Wire.readList(Wire.reader(result), Wire::readText);
  }

  /**
   * Lists the queues of a topic that have had messages, in ascending order.
   *
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the store has no queues
   */
  public final List<Integer> queuesOf(String topic) {
    byte[] topicBytes = Wire.utf8(topic);
    byte[] result = call(handle -> Native.storeQueuesOf(handle, topicBytes));
    return Wire.readList(Wire.reader(result), one -> one.getInt());
  }

  /**
   * Lists jobs that a group has in a topic. Scheduled jobs are in the order of their times, and
   * include the next run of each series. Retrying ones have failed, and the ready ones of them come
   * before the scheduled ones. Others are in the order of the log. A job that changes meanwhile can
   * be in two pages.
   *
   * <p>The time of the call does not depend on the number of jobs. So a page ends early, and can be
   * empty, when it has passed 10,000 jobs of other topics. It also ends after 8 MiB.
   *
   * @param state ready, running, scheduled, retrying or dead
   * @param cursor that of the page before, or null for the first page
   * @param limit how many jobs to return at most, from 1 to 10,000
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the limit is outside its limits, or
   *     the cursor is none
   */
  public final JobPage jobPage(
      String group, String topic, JobSet state, @Nullable String cursor, int limit) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    byte[] stateBytes = Wire.utf8(state.name());
    byte[] cursorBytes = cursor == null ? null : Wire.utf8(cursor);
    byte[] result = call(
        handle ->
            Native.storeJobPage(
                handle, groupBytes, topicBytes, stateBytes, cursorBytes, limit));
    return new JobPage(Wire.reader(result));
  }

  /** Calls {@link #jobPage(String, String, JobSet, String, int)} with {@code limit} 100. */
  public final JobPage jobPage(String group, String topic, JobSet state, @Nullable String cursor) {
    return jobPage(group, topic, state, cursor, 100);
  }

  /**
   * Calls {@link #jobPage(String, String, JobSet, String, int)} with {@code cursor} null and {@code
   * limit} 100.
   */
  public final JobPage jobPage(String group, String topic, JobSet state) {
    return jobPage(group, topic, state, null, 100);
  }

  /**
   * Lists only those jobs that have a key among their keys. Otherwise this is {@link
   * ReadableStore#jobPage}. A page also ends when it has passed 10,000 jobs with other keys.
   *
   * @param state ready, running, scheduled, retrying or dead
   * @param key one key, without spaces
   * @param cursor that of the page before, or null for the first page
   * @param limit how many jobs to return at most, from 1 to 10,000
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the key, the limit or the cursor is
   *     wrong
   */
  public final JobPage jobPageWithKey(
      String group, String topic, JobSet state, String key, @Nullable String cursor, int limit) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    byte[] stateBytes = Wire.utf8(state.name());
    byte[] keyBytes = Wire.utf8(key);
    byte[] cursorBytes = cursor == null ? null : Wire.utf8(cursor);
    byte[] result = call(
        handle ->
            Native.storeJobPageWithKey(
                handle, groupBytes, topicBytes, stateBytes, keyBytes, cursorBytes, limit));
    return new JobPage(Wire.reader(result));
  }

  /**
   * Calls {@link #jobPageWithKey(String, String, JobSet, String, String, int)} with {@code limit}
   * 100.
   */
  public final JobPage jobPageWithKey(
      String group, String topic, JobSet state, String key, @Nullable String cursor) {
    return jobPageWithKey(group, topic, state, key, cursor, 100);
  }

  /**
   * Calls {@link #jobPageWithKey(String, String, JobSet, String, String, int)} with {@code cursor}
   * null and {@code limit} 100.
   */
  public final JobPage jobPageWithKey(String group, String topic, JobSet state, String key) {
    return jobPageWithKey(group, topic, state, key, null, 100);
  }

  /**
   * Looks up a job in a group, with its errors, and with the process that runs it.
   *
   * <p>An orderly job has no retry that could store its errors. So until it is dead, only the
   * process that writes the store has them.
   *
   * @param id the id of the job, from the result of its append or from a delivery
   * @return the job, or empty if its state is unknown
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the id is malformed
   */
  public final Optional<JobInfo> job(String group, String id) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] idBytes = Wire.utf8(id);
    byte[] result = call(handle -> Native.storeJob(handle, groupBytes, idBytes));
    return Wire.readList(Wire.reader(result), JobInfo::new).stream().findFirst();
  }

  /**
   * Lists the recurring jobs, sorted by topic and key.
   *
   * @param topic one topic, or null for all
   */
  public final List<SeriesInfo> series(@Nullable String topic) {
    byte[] topicBytes = topic == null ? null : Wire.utf8(topic);
    byte[] result = call(handle -> Native.storeSeries(handle, topicBytes));
    return Wire.readList(Wire.reader(result), SeriesInfo::new);
  }

  /** Calls {@link #series(String)} with {@code topic} null. */
  public final List<SeriesInfo> series() {
    return series(null);
  }

  /**
   * Lists the present consumers and listeners of a group in all processes, sorted by process.
   *
   * <p>Readers and the web page have only the files, which do not tell which process runs which
   * job.
   */
  public final List<WorkerInfo> workers(String group) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] result = call(handle -> Native.storeWorkers(handle, groupBytes));
    return Wire.readList(Wire.reader(result), WorkerInfo::new);
  }

  /**
   * Lists the names under which programs scan the log, sorted by name, each with its selection,
   * position and lag.
   */
  public final List<FollowerInfo> followers() {
    byte[] result = call(Native::storeFollowers);
    return Wire.readList(Wire.reader(result), FollowerInfo::new);
  }

  /**
   * Deletes a name, so that it no longer keeps log files.
   *
   * @param name the name of a scan
   * @return whether there was such a name
   * @throws CairnException {@link Status#STORE_LOCKED} if a scan holds the name
   */
  public final boolean deleteFollower(String name) {
    byte[] nameBytes = Wire.utf8(name);
    byte[] result = call(handle -> Native.storeDeleteFollower(handle, nameBytes));
    return Wire.readFlag(Wire.reader(result));
  }

  // `make generated` writes up to here.

  @Override
  public String toString() {
    return getClass().getSimpleName() + "[" + directory + (isClosed() ? ", closed]" : ", open]");
  }
}
