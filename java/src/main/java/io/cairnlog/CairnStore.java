package io.cairnlog;

import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;

/**
 * A store, open for reading and writing. Most programs need only these methods:
 *
 * <ul>
 * <li>{@link #open(Path, StoreOptions) open} and {@link #close close}
 * <li>{@link #append append}, {@link #appendAll appendAll} and {@link #appendAsync appendAsync}
 * <li>{@link #scan() scan}, {@link #read read} and {@link #tail tail}
 * <li>{@link ConsumerGroups#consumer consumer} and {@link
 * ConsumerGroups#pushConsumer(ConsumerOptions, MessageListener) pushConsumer} of {@link #groups}
 * </ul>
 *
 * <p>The others are for special needs:
 *
 * <ul>
 * <li>Appending: {@link #every(String, String, Message) every}, {@link #createTopic createTopic},
 * {@link #createPriorityTopic createPriorityTopic}, {@link #queue queue}, {@link #appendBatch
 * appendBatch}, {@link #appendInnerBatch appendInnerBatch}, {@link #beginTransaction
 * beginTransaction}, {@link #transactions transactions}
 * <li>Removing jobs: {@link #cancel(String, String, boolean) cancel}, {@link #purgeTopic
 * purgeTopic}, {@link #deleteTopic deleteTopic}
 * <li>Waiting: {@link #flush flush}, {@link #waitDurable waitDurable}, {@link #waitDispatched
 * waitDispatched}
 * <li>Old files and copies: {@link #removeExpired removeExpired}, {@link #removeConsumed
 * removeConsumed}, {@link #removeBefore removeBefore}, {@link #backup backup}, {@link #promote
 * promote}
 * <li>The state of the store: {@link #positions positions}, {@link #stats stats}, {@link #metrics
 * metrics}, {@link #recoveryReport recoveryReport}, {@link #dispatchError dispatchError}
 * <li>Finding messages, and reading in the order of the log: see {@link ReadableStore}
 * </ul>
 *
 * <p>Only one such object at a time can exist for a directory, in all processes together, unless
 * the store is {@link StoreOptions.Builder#shared shared}.
 *
 * <p>Close it when you are done. Otherwise it is closed when it is garbage collected, and failures
 * are then only logged. Messages that you have read stay valid after closing.
 */
public final class CairnStore extends ReadableStore {
  private final Executor completionExecutor;
  private final boolean syncs;

  private CairnStore(long store, Path directory, StoreOptions options) {
    super(store, directory, "store");
    this.completionExecutor = options.completionExecutor();
    this.syncs = options.syncs();
  }

  /**
   * Opens a store, and recovers it after a crash. Creates it if there is none.
   *
   * <p>With {@code Path.of("rocketmq://nameserver:9876")}, the store is a cluster of RocketMQ 5.
   * {@code docs/cluster.md} lists the calls that are weaker or refused there.
   *
   * @return the store, which you must close
   * @throws StoreLockedException if this or another process has the store open
   * @throws CorruptionException if a record or a file is damaged
   * @throws StorageException if the operating system refuses something
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if an option is outside its limits;
   *     {@link Status#STORE_NOT_FOUND} if there is no store and {@link
   *     StoreOptions.Builder#createIfMissing} is false
   * @throws UnsatisfiedLinkError if the native library cannot be loaded
   */
  public static CairnStore open(Path directory, StoreOptions options) {
    Objects.requireNonNull(directory, "directory");
    NativeLoader.load();
    byte[] request = options.openRequest(directory);
    long store =
        EngineThread.open(() -> Native.storeOpen(request, options.recoveryProgressListener()));
    return new CairnStore(store, directory, options);
  }

  /**
   * Opens a store with the default options.
   *
   * @return the store, which you must close
   * @throws CairnException as {@link #open(Path, StoreOptions)}
   */
  public static CairnStore open(Path directory) {
    return open(directory, StoreOptions.defaults());
  }

  /**
   * Opens a store for reading only, also while this or another process writes to it.
   *
   * @param options the options, of which only those for reading count: the paths of the log,
   *     {@code message_index_enable}, {@code max_open_queue_files}, {@code check_crc_on_read} and
   *     {@code sigbus_guard_enable}
   * @return the reader, which you must close
   * @throws CorruptionException if a file of the log is missing, or has a wrong name or size
   * @throws StorageException if a file cannot be read
   * @throws CairnException {@link Status#STORE_NOT_FOUND} if there is no store; {@link
   *     Status#INVALID_ARGUMENT} if an option is outside its limits
   * @throws UnsatisfiedLinkError if the native library cannot be loaded
   */
  public static StoreReader openReader(Path directory, StoreOptions options) {
    Objects.requireNonNull(directory, "directory");
    NativeLoader.load();
    byte[] request = options.openRequest(directory);
    long reader = EngineThread.open(() -> Native.storeOpenReader(request));
    return new StoreReader(reader, directory);
  }

  /**
   * Opens a store for reading only, with the default options.
   *
   * @return the reader, which you must close
   * @throws CairnException as {@link #openReader(Path, StoreOptions)}
   */
  public static StoreReader openReader(Path directory) {
    return openReader(directory, StoreOptions.defaults());
  }

  /**
   * Returns what opening a store would do. Only reads, takes no lock and changes nothing.
   *
   * @throws CairnException as {@link #open(Path, StoreOptions)}
   */
  public static RecoveryReport planRecovery(Path directory, StoreOptions options) {
    NativeLoader.load();
    byte[] request = options.openRequest(directory);
    return new RecoveryReport(
        EngineThread.during(
            () -> Native.storePlanRecovery(request, options.recoveryProgressListener())));
  }

  /**
   * Copies a store to another directory, also while this or another process writes to it.
   *
   * <p>The copy is a store of its own. It has all messages whose append had returned when the call
   * began, with topics and the positions of groups. If the destination has an older copy of the
   * store, only what is new is copied. If the call fails, or the process is killed, an older copy
   * stays usable. Call it again to resume.
   *
   * @param destination the directory of the copy, in which the log is in {@code commitlog}
   * @param options the options of the store, of which those count that name the paths of the log
   * @throws StoreLockedException if the copy is open
   * @throws StorageException if the operating system refuses something
   * @throws CairnException {@link Status#STORE_NOT_FOUND} if there is no store; {@link
   *     Status#INVALID_ARGUMENT} if the destination has other files, another store, or messages
   *     that the store does not have
   */
  public static BackupReport backup(Path directory, Path destination, StoreOptions options) {
    Objects.requireNonNull(directory, "directory");
    NativeLoader.load();
    byte[] request = options.openRequest(directory);
    byte[] destinationBytes = Wire.utf8(destination.toString());
    return new BackupReport(
        EngineThread.during(() -> Native.storeBackup(request, destinationBytes)));
  }

  /**
   * Appends a message. Returns when it is as safe as the store's {@link FlushMode} and {@link
   * Message.Builder#waitStoreOk} ask for.
   *
   * @return its position
   * @throws StoreFencedException if an earlier write or sync failed
   * @throws StorageException if the operating system refuses something; after {@link
   *     Status#DISK_FULL} nothing was stored
   * @throws CairnException {@link Status#FLUSH_TIMEOUT} if the sync took too long: the message is
   *     in the log, and {@link CairnException#appended()} has its position; otherwise the limit
   *     that the message exceeds
   */
  public AppendResult append(Message message) {
    if (waitsVirtually()) {
      return Appending.join(appendAsync(message));
    }
    long store = enter();
    try {
      return Appending.append(
          message,
          (scratch, length, capacity) -> Native.storeAppend(store, scratch, length, capacity));
    } finally {
      leave();
    }
  }

  /**
   * Creates a recurring job: appends a message at each time of a schedule. Topic and key name the
   * job: a call for the same ones with another schedule or message replaces it. The call is
   * idempotent: with the same arguments it changes nothing, and its result is {@link
   * AppendResult#repeated}. So a program can make this call at each start.
   *
   * <p>The first run is at the next time of the schedule. Runs that are missed while the store is
   * closed become one run after the next opening. {@link #cancel} with the key ends the recurring
   * job.
   *
   * @param schedule an interval of at least 1 second, such as {@code 10m} or {@code 1d}, or a cron
   *     expression of five fields, such as {@code 0 9 * * mon-fri}; a time zone can follow the
   *     fields, as in {@code 0 9 * * * Europe/Berlin}; without one, they mean the local time zone
   *     of this call
   * @param key the first key of each message
   * @param message the message, without a delay, a time and a unique key
   * @return the position of the scheduled message
   */
  public AppendResult every(String schedule, String key, Message message) {
    byte[] scheduleBytes = Wire.utf8(schedule);
    byte[] keyBytes = Wire.utf8(key);
    return call(
        store ->
            Appending.append(
                message,
                (scratch, length, capacity) ->
                    Native.storeEvery(
                        store, scratch, length, capacity, scheduleBytes, keyBytes)));
  }

  /**
   * Creates a recurring job with a fixed interval, as {@link #every(String, String, Message)} does.
   *
   * @param interval the interval, at least 1 second
   */
  public AppendResult every(Duration interval, String key, Message message) {
    return every(interval.toMillis() + "ms", key, message);
  }

  /** Whether an append here would block the thread that carries a virtual one. */
  boolean waitsVirtually() {
    return syncs && LentThreads.isVirtual();
  }

  /**
   * Appends a message and returns at once. The future completes when the message is as safe as
   * after {@link #append}.
   *
   * <p>All futures of one sync complete together, in one task on the executor of the options. If
   * one of your callbacks waits, the next futures wait, too: attach such a callback with an {@code
   * Async} method. Cancelling a future does not remove the message.
   *
   * @return completes with the position of the message, or with a {@link CairnException}
   * @throws CairnException if the message is refused, as {@link #append}
   */
  public CompletableFuture<AppendResult> appendAsync(Message message) {
    long store = enter();
    try {
      return Appending.appendAsync(
          message,
          completionExecutor,
          (scratch, length, capacity, token) ->
              Native.storeAppendAsync(store, scratch, length, capacity, token));
    } finally {
      leave();
    }
  }

  /**
   * Appends several messages in their order, and waits once for all of them. Stops at the first
   * message that it refuses.
   *
   * @return the position of each message
   * @throws CairnException as {@link #append}; {@link CairnException#appended()} has the positions
   *     of the messages that are in the log
   */
  public List<AppendResult> appendAll(List<Message> messages) {
    return LentThreads.call(() -> appendAllHere(messages));
  }

  private List<AppendResult> appendAllHere(List<Message> messages) {
    long results = (long) messages.size() * AppendResult.BYTES;
    long request = 4;
    for (Message message : messages) {
      request += message.encodedBytes();
    }
    long store = enter();
    try {
      Scratch scratch = Scratch.withCapacity(Math.max(request, results));
      scratch.buffer().putInt(messages.size());
      messages.forEach(message -> message.write(scratch.buffer()));
      Native.storeAppendAll(store, scratch.address(), scratch.length(), scratch.capacity());
      scratch.buffer().clear().limit((int) results);
      List<AppendResult> appended = AppendResult.readRemaining(scratch.buffer());
      scratch.release();
      return appended;
    } finally {
      leave();
    }
  }

  /**
   * Appends a batch as consecutive records: all of them or none.
   *
   * @return the position of the first record, and the number of messages
   * @throws CairnException {@link Status#BATCH_ILLEGAL} if the batch is not encoded correctly;
   *     otherwise as {@link #append}
   */
  public AppendResult appendBatch(EncodedBatch batch) {
    return LentThreads.call(() -> appendEncoded(batch, false));
  }

  /**
   * Appends a batch as one record that contains all its messages. A topic can have such records or
   * single messages, but not both.
   *
   * @return the position of the record, and the number of messages
   * @throws CairnException {@link Status#BATCH_ILLEGAL} if the batch is not encoded correctly, or
   *     if the topic has single messages; otherwise as {@link #append}
   */
  public AppendResult appendInnerBatch(EncodedBatch batch) {
    return LentThreads.call(() -> appendEncoded(batch, true));
  }

  private AppendResult appendEncoded(EncodedBatch batch, boolean inner) {
    long store = enter();
    try {
      Scratch scratch =
          Scratch.withCapacity(Math.max(batch.encodedBytes(), AppendResult.BYTES));
      batch.write(scratch.buffer());
      Native.storeAppendBatch(
          store, scratch.address(), scratch.length(), scratch.capacity(), inner);
      scratch.buffer().clear();
      AppendResult result = AppendResult.read(scratch.buffer());
      scratch.release();
      return result;
    } finally {
      leave();
    }
  }

  /**
   * Gives a topic a fixed number of queues, so that all consumers of a group get messages.
   *
   * <p>From now on, a message without {@link Message.Builder#queueId} goes to one of these queues:
   * messages with the same first key to the same queue, and all others in turn. The number stays
   * when the store is opened again, and a second call can change it.
   *
   * @param queueCount the number, from 1 to 1024
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the number is outside its limits;
   *     another status if the name of the topic is not allowed
   */
  public void createTopic(String topic, int queueCount) {
    byte[] topicBytes = Wire.utf8(topic);
    run(store -> Native.storeCreateTopic(store, topicBytes, queueCount));
  }

  /**
   * Gives a topic priorities, each with its own queue. All consumers of a group then read all these
   * queues, the highest one first.
   *
   * <p>The priorities stay when the store is opened again, and a second call can change their
   * number.
   *
   * @param priorities how many priorities messages can have, from 1 to 1024
   * @throws CairnException as {@link #createTopic}
   */
  public void createPriorityTopic(String topic, int priorities) {
    byte[] topicBytes = Wire.utf8(topic);
    run(store -> Native.storeCreatePriorityTopic(store, topicBytes, priorities));
  }

  /**
   * Prepares a topic and queue for appends. Appending through it is faster, because the topic is
   * checked only once.
   *
   * @param queueId the queue of the topic, from 0
   * @return the prepared queue, which you must close
   * @throws CairnException if the name of the topic or the number of the queue is not allowed
   */
  public QueueAppender queue(String topic, int queueId) {
    byte[] topicBytes = Wire.utf8(topic);
    long queue = call(store -> Native.queueOpen(store, topicBytes, queueId));
    return new QueueAppender(queue, this, topic, queueId, completionExecutor);
  }

  /**
   * Cancels the delayed messages of a topic that have this key and are not delivered yet. Consumers
   * never get them.
   *
   * @param key one of the message's keys, or {@link MessageView#offsetMessageId}
   * @return how many messages there were
   * @throws CairnException as {@link #append}
   */
  public long cancel(String topic, String key) {
    return cancel(topic, key, false);
  }

  /**
   * Cancels the jobs of a topic with this key or id, like {@link #cancel(String, String)}.
   *
   * @param ready whether to cancel also the jobs that are ready or wait for a retry, for all
   *     groups. A running job is not counted: it finishes, but is not retried. Dead letters stay
   * @return how many jobs there were
   */
  public long cancel(String topic, String key, boolean ready) {
    byte[] topicBytes = Wire.utf8(topic);
    byte[] keyBytes = Wire.utf8(key);
    return call(store -> Native.storeCancel(store, topicBytes, keyBytes, ready));
  }

  /**
   * Removes all jobs of a topic, for all groups: scheduled, ready and recurring ones, retries and
   * dead letters. Their unique keys are free again. Running jobs finish, but are not retried.
   *
   * @throws CairnException as {@link #append}
   */
  public void purgeTopic(String topic) {
    byte[] topicBytes = Wire.utf8(topic);
    run(store -> Native.storePurgeTopic(store, topicBytes));
  }

  /**
   * Purges a topic, and forgets it with its settings and the progress of its groups. A later append
   * creates it again.
   *
   * @return false if there was no such topic
   * @throws CairnException as {@link #append}
   */
  public boolean deleteTopic(String topic) {
    byte[] topicBytes = Wire.utf8(topic);
    return call(store -> Native.storeDeleteTopic(store, topicBytes));
  }

  /** Returns the consumer groups of this store. */
  public ConsumerGroups groups() {
    return new ConsumerGroups(this);
  }

  /**
   * Begins a transaction: consumers get its message only after {@link Transaction#commit}.
   *
   * @return the transaction, which rolls back when you close it without a commit
   * @throws CairnException as {@link Transactions#begin}
   */
  public Transaction beginTransaction(Message message) {
    return new Transaction(transactions(), transactions().begin(message));
  }

  /** Returns the transactions of this store. */
  public Transactions transactions() {
    return new Transactions(this);
  }

  /**
   * Deletes log files that are older than {@link StoreOptions.Builder#fileReservedTimeHours}, and
   * the oldest ones while the log is larger than {@link StoreOptions.Builder#maxTotalBytes}.
   *
   * <p>First syncs the log. Only whole files are deleted, the oldest first. The newest file stays,
   * and so do files with messages that are not yet dispatched. Messages that you have read stay
   * valid, and keep the disk space of their file in use.
   *
   * @throws StorageException if a file cannot be deleted; it stays, with all files after it
   * @throws StoreFencedException if an earlier write or sync failed
   */
  public RemovedFiles removeExpired() {
    return call(store -> new RemovedFiles(Native.storeRemoveExpired(store)));
  }

  /**
   * Deletes the log files whose messages all groups have consumed. A file stays if it has a message
   * of a topic that no group consumes. Otherwise like {@link #removeExpired}.
   */
  public RemovedFiles removeConsumed() {
    return call(store -> new RemovedFiles(Native.storeRemoveConsumed(store)));
  }

  /**
   * Deletes the log files that end at or before a physical offset. Otherwise like {@link
   * #removeExpired}.
   *
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} if the offset is after the end of the
   *     log
   */
  public RemovedFiles removeBefore(long physicalOffset) {
    return call(store -> new RemovedFiles(Native.storeRemoveBefore(store, physicalOffset)));
  }

  /**
   * Waits until everything before a physical offset is in the queues and the key index.
   *
   * @param endOffset the physical offset, from {@link AppendResult#endOffset()}
   * @param limit the longest time to wait
   * @return false if the time ran out
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues
   */
  public boolean waitDispatched(long endOffset, Duration limit) {
    return waitInSlices(limit, (store, ms) -> Native.storeWaitDispatched(store, endOffset, ms));
  }

  /**
   * Returns the physical offset before which everything is in the queues and the key index. In a
   * store without queues, this is the beginning of the log.
   */
  public long dispatchedOffset() {
    return call(Native::storeDispatchedOffset);
  }

  /**
   * Returns why new messages do not get into the queues, with {@link Status#DISPATCH_BLOCKED}.
   * Empty if they do. The store tries again every second.
   */
  public Optional<CairnException> dispatchError() {
    return Optional.ofNullable(call(Native::storeDispatchError))
        .map(Wire::reader)
        .map(described -> CairnException.read(described.getInt(), described, false));
  }

  /**
   * Waits until everything before a physical offset is durable, so that it survives a power
   * failure. With the role {@code sync_master}, also waits until enough slaves have it.
   *
   * @param endOffset the physical offset, from {@link AppendResult#endOffset()}
   * @param limit the longest time to wait
   * @return false if the time ran out
   * @throws CairnException if a sync failed
   */
  public boolean waitDurable(long endOffset, Duration limit) {
    return waitInSlices(limit, (store, ms) -> Native.storeWaitDurable(store, endOffset, ms));
  }

  /**
   * Makes all messages durable that were appended before the call.
   *
   * @throws StorageException if the sync failed; the store then refuses writes until it is opened
   *     again
   */
  public void flush() {
    LentThreads.call(
        () -> {
          run(Native::storeFlush);
          return null;
        });
  }

  /** Returns the positions of the log. */
  public StorePositions positions() {
    return call(store -> new StorePositions(Native.storePositions(store)));
  }

  /**
   * Returns the queue offset of the next message that is appended to a queue. 0 for an unknown
   * queue.
   */
  public long nextQueueOffset(String topic, int queueId) {
    byte[] topicBytes = Wire.utf8(topic);
    return call(store -> Native.storeNextQueueOffset(store, topicBytes, queueId));
  }

  /** Returns statistics of the store since it was opened. */
  public StoreStats stats() {
    return call(store -> new StoreStats(Native.storeStats(store)));
  }

  /**
   * Promotes a slave to master, for a failover after the permanent loss of its master. From now on
   * the store takes appends.
   *
   * <p>The next opening needs the role {@link Role#ASYNC_MASTER} or {@link Role#SYNC_MASTER}. Make
   * sure that the old master does not restart as a master.
   */
  public void promote() {
    promoteTo(Role.ASYNC_MASTER);
  }

  /**
   * Like {@link #promote}, and chooses the role. With {@link Role#SYNC_MASTER}, appends wait for
   * slaves, and fail until there are enough. A store that was promoted to an async master can
   * become a sync master later in this way.
   *
   * @param role {@link Role#ASYNC_MASTER} or {@link Role#SYNC_MASTER}
   */
  public void promoteTo(Role role) {
    byte[] name = Wire.utf8(role.name());
    run(store -> Native.storePromote(store, name));
  }

  /** Returns the result of opening the store. */
  public RecoveryReport recoveryReport() {
    return call(store -> new RecoveryReport(Native.storeRecoveryReport(store)));
  }

  /**
   * Closes the store: makes everything durable, completes all futures, and releases the lock. Other
   * threads that wait in a method of this store get a {@link StoreClosedException}.
   *
   * <p>Before that it waits for running calls of {@link MessageListener}s, for at most 10 seconds.
   * It does not wait for a call that ends the program with {@link System#exit}.
   *
   * @throws CairnException if the last messages may not be durable; the store is closed all the
   *     same. {@link Status#INVALID_ARGUMENT} in a {@link TransactionChecker}, because it would
   *     wait for itself; the store then stays open
   */
  @Override
  public void close() {
    Checks.refuseToWait();
    try {
      run(Native::storeStopListeners);
    } catch (StoreClosedException closed) {
      return;
    }
    Listeners.finish(this);
    Checks.releaseExiting();
    closeStore();
  }
}
