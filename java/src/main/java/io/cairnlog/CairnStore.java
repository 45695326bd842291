package io.cairnlog;

import java.nio.file.Path;
import java.time.Duration;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;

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
 * {@link #createPriorityTopic createPriorityTopic}, {@link #queue queue}, {@link #appendIf
 * appendIf}, {@link #appendBatch appendBatch}, {@link #appendBatchIf appendBatchIf}, {@link
 * #appendPacked(List, Compression) appendPacked},
 * {@link #appendInnerBatch appendInnerBatch}, {@link #beginTransaction beginTransaction}, {@link
 * #transactions transactions}
 * <li>Removing jobs: {@link #cancel(String, String, boolean) cancel}, {@link #purgeTopic
 * purgeTopic}, {@link #deleteTopic deleteTopic}
 * <li>Waiting: {@link #flush flush}, {@link #flushAsync flushAsync}, {@link #waitDurable
 * waitDurable}, {@link #waitDispatched waitDispatched}
 * <li>Old files and copies: {@link #removeExpired removeExpired}, {@link #removeConsumed
 * removeConsumed}, {@link #removeBefore removeBefore}, {@link #backup backup}, {@link #promote
 * promote}
 * <li>The state of the store: {@link #positions positions}, {@link #stats stats}, {@link #metrics
 * metrics}, {@link #recoveryReport recoveryReport}, {@link #dispatchError dispatchError},
 * {@link #failure failure}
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
  /**
   * Stops the relays of outboxes. This class must not name theirs, because they need the optional
   * module java.sql.
   */
  final Set<Runnable> beforeClose = ConcurrentHashMap.newKeySet();

  private final Completer completer;
  private final boolean hasExitHook;
  private final boolean namesFlushMode;

  /** Limits the platform threads on which virtual ones close consumers. */
  private final Semaphore closingThreads = new Semaphore(16);

  private CairnStore(long store, Path directory, StoreOptions options) {
    super(store, directory, "store");
    this.completer = Completer.of(options.completionExecutor());
    this.hasExitHook = options.hasExitHook();
    this.namesFlushMode = options.namesFlushMode();
  }

  /**
   * Opens a store, and recovers it after a crash. Creates it if there is none.
   *
   * <p>With {@code Path.of("rocketmq://nameserver:9876")}, the store is a cluster of RocketMQ 5.
   * The manual's page on RocketMQ lists the calls that are weaker or refused there.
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
    return open(directory, options, false);
  }

  /**
   * Like {@link #open(Path, StoreOptions)}, with {@link Preset#JOBS} unless the options name a
   * preset. Refuses to give it to a store that has messages.
   *
   * @hidden for the Spring Boot starter
   */
  public static CairnStore openForJobs(Path directory, StoreOptions options) {
    return open(directory, options, true);
  }

  private static CairnStore open(Path directory, StoreOptions options, boolean isForJobs) {
    Objects.requireNonNull(directory, "directory");
    NativeLoader.load();
    byte[] request = options.openRequest(directory);
    RecoveryProgressListener listener = options.recoveryProgressListener();
    long store = EngineThread.open(() -> Native.storeOpen(request, listener, isForJobs));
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
    RecoveryProgressListener listener = options.recoveryProgressListener();
    return new RecoveryReport(
        Wire.reader(EngineThread.during(() -> Native.storePlanRecovery(request, listener))));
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
        Wire.reader(EngineThread.during(() -> Native.storeBackup(request, destinationBytes))));
  }

  /**
   * Appends a message. Returns when it is as safe as the store's {@link FlushMode} and {@link
   * Message.Builder#waitStoreOk} ask for.
   *
   * <p>After {@link Status#FLUSH_TIMEOUT} or {@link Status#REPLICA_TIMEOUT}, do not append the
   * message again. Pass the end offset from {@link CairnException#appended()} to
   * {@link #waitDurable}.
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
    if (appendBlocksCarrier()) {
      return needsLentThread()
          ? Appending.append(this, message, Appending.on(this, Native::storeAppend))
          : Appending.appendAndPark(this, message, this::submit);
    }
    long store = enter();
    try {
      return Appending.append(
          this,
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
   * <p>With five fields, a day must match either day field, or both if one of them begins with
   * {@code *}. A cron expression can also have six fields, with the second first, as in Spring and
   * Quartz. One day field must then be {@code *} or {@code ?}, and days of the week need their
   * names. {@code @hourly}, {@code @daily}, {@code @weekly}, {@code @monthly} and {@code @yearly}
   * mean the beginning of each.
   *
   * <p>A time that daylight saving skips is due right after the gap, and a time that exists twice
   * is due the first time. If the second, minute or hour begins with {@code *}, the job follows the
   * real time instead. The call fails if the machine does not know the time zone, which needs the
   * system's package {@code tzdata}.
   *
   * @param schedule an interval of at least 1 second, such as {@code 10m} or {@code 1d}, or a cron
   *     expression of five fields, such as {@code 0 9 * * mon-fri}; a time zone can follow the
   *     fields, as in {@code 0 9 * * * Europe/Berlin}; without one, they mean {@link
   *     ZoneId#systemDefault} at this call
   * @param key the first key of each message
   * @param message the message, without a delay, a time and a unique key
   * @return the position of the scheduled message
   */
  public AppendResult every(String schedule, String key, Message message) {
    return every(schedule, ZoneId.systemDefault(), key, message);
  }

  /**
   * Creates a recurring job with a fixed interval, as {@link #every(String, String, Message)} does.
   *
   * @param interval the interval, at least 1 second
   */
  public AppendResult every(Duration interval, String key, Message message) {
    return every(interval.toMillis() + "ms", key, message);
  }

  /**
   * Creates a recurring job, as {@link #every(String, String, Message)} does.
   *
   * @param zone the time zone of a cron expression that names none
   */
  public AppendResult every(String schedule, ZoneId zone, String key, Message message) {
    byte[] scheduleBytes = Wire.utf8(schedule);
    byte[] zoneBytes = Wire.utf8(nameOf(zone));
    byte[] keyBytes = Wire.utf8(key);
    Appending.AppendTo every =
        (store, scratch, length, capacity) ->
            Native.storeEvery(store, scratch, length, capacity, scheduleBytes, zoneBytes, keyBytes);
    return Appending.append(this, message, Appending.on(this, every));
  }

  /** The name of a zone for the store. The database names whole hours, with the other sign. */
  private static String nameOf(ZoneId zone) {
    ZoneId plain = zone.normalized();
    if (!(plain instanceof ZoneOffset offset)) {
      return zone.getId();
    }
    int seconds = offset.getTotalSeconds();
    int hours = seconds / 3600;
    if (seconds % 3600 != 0 || hours < -12 || hours > 14) {
      return plain.getId();
    }
    // The name of the machine's UTC stays, so that a series of an earlier version is the same.
    if (hours == 0) {
      return zone.getId().startsWith("Etc/") ? zone.getId() : "UTC";
    }
    return "Etc/GMT" + (hours > 0 ? "-" : "+") + Math.abs(hours);
  }

  /** Whether this thread is virtual, and an append waits for a sync, slaves or another process. */
  boolean appendBlocksCarrier() {
    return Thread.currentThread().isVirtual() && callOr(Native::storeAppendsWait, () -> false);
  }

  /** Closes a consumer. This does not wait for other calls, which a stalled leader can hold up. */
  void closeConsumer(Runnable close) {
    LentThreads.run(close, closingThreads);
  }

  boolean hasExitHook() {
    return hasExitHook;
  }

  /**
   * Appends a message and returns at once. The future completes when the message is as safe as
   * after {@link #append}.
   *
   * <p>The future completes on a daemon thread of cairnlog, unless you set {@link
   * StoreOptions.Builder#completionExecutor}. Its callbacks may wait, and may use the store: later
   * futures then complete on other threads, and can overtake it. Cancelling a future does
   * not remove the message.
   *
   * @return completes with the position of the message, or with a {@link CairnException} if the
   *     sync fails. That is the cause of the exception from {@link CompletableFuture#join}
   * @throws CairnException if the message is refused, as {@link #append}
   */
  public CompletableFuture<AppendResult> appendAsync(Message message) {
    return Appending.appendAsync(this, message, completer, this::submit);
  }

  private void submit(long scratch, int length, int capacity, long token) {
    if (needsLentThread()) {
      run(store -> Native.storeAppendAsync(store, scratch, length, capacity, token));
      return;
    }
    long store = enter();
    try {
      Native.storeAppendAsync(store, scratch, length, capacity, token);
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
    return Appending.appendAll(this, messages);
  }

  /**
   * Appends a batch as consecutive records: all of them or none. If the batch names neither a queue
   * nor keys, and all its messages have the same first key, it goes to the queue of this key.
   *
   * @return the position of the first record, and the number of messages
   * @throws CairnException {@link Status#BATCH_ILLEGAL} if the batch is not encoded correctly, or
   *     if a message has another tag, other keys or another value of a property than the batch;
   *     otherwise as {@link #append}
   */
  public AppendResult appendBatch(EncodedBatch batch) {
    return appendEncoded(batch, false);
  }

  /**
   * Appends a message only if it gets this queue offset, so only if no other message was appended
   * to its queue since you have read it. An empty queue has the queue offset 0.
   *
   * @param message the message, without a delay; in a topic with several queues, it needs a queue
   *     id or a key
   * @return its position
   * @throws ConflictException if the queue is at another queue offset; nothing was stored
   * @throws CairnException {@link Status#UNSUPPORTED} on a cluster; otherwise as {@link #append}
   */
  public AppendResult appendIf(Message message, long queueOffset) {
    return Appending.append(this, message, conditional(false, queueOffset));
  }

  /**
   * Appends a batch as {@link #appendBatch} does, but only if its first message gets this queue
   * offset.
   *
   * @return the position of the first record, and the number of messages
   * @throws ConflictException if the queue is at another queue offset; nothing was stored
   */
  public AppendResult appendBatchIf(EncodedBatch batch, long queueOffset) {
    return Appending.append(this, batch, false, conditional(true, queueOffset));
  }

  private Appending.Append conditional(boolean isBatch, long queueOffset) {
    return Appending.on(
        this,
        (store, scratch, length, capacity) ->
            Native.storeAppendIf(store, scratch, length, capacity, isBatch, queueOffset));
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
    return appendEncoded(batch, true);
  }

  /**
   * Appends a batch as one compressed message: a pack. Any topic takes it.
   *
   * <p>The pack has the fields that the batch shares, also a delay or a unique key. Scans and
   * look-ups return the messages in it one by one. Queues, consumers and RocketMQ see one message
   * with these fields, which {@link MessageView#unpack()} takes apart.
   *
   * @return the position of the pack
   * @throws CairnException {@link Status#BATCH_ILLEGAL} if the batch is empty or not encoded
   *     correctly; {@link Status#BODY_TOO_LARGE} if it is too large before its compression;
   *     otherwise as {@link #append}
   */
  public AppendResult appendPacked(EncodedBatch batch, Compression compression) {
    int method = compression.ordinal();
    Appending.AppendTo append =
        (store, scratch, length, capacity) ->
            Native.storeAppendPacked(store, scratch, length, capacity, method);
    return Appending.append(this, batch, true, Appending.on(this, append));
  }

  /**
   * Appends messages of one topic as a pack without fields of its own.
   *
   * @return the position of the pack
   * @throws CairnException as {@link EncodedBatch#of(List)} and {@link #appendPacked(EncodedBatch,
   *     Compression)}
   */
  public AppendResult appendPacked(List<Message> messages, Compression compression) {
    return appendPacked(EncodedBatch.of(messages), compression);
  }

  private AppendResult appendEncoded(EncodedBatch batch, boolean inner) {
    Appending.AppendTo append =
        (store, scratch, length, capacity) ->
            Native.storeAppendBatch(store, scratch, length, capacity, inner);
    return Appending.append(this, batch, false, Appending.on(this, append));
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
    return new QueueAppender(queue, this, topic, queueId, completer);
  }

  /**
   * Cancels the jobs of a topic with this key or id, like {@link #cancel(String, String)}.
   *
   * @param ready whether to cancel also the jobs that are ready or wait for a retry, for all
   *     groups. A running job is not counted: it finishes, but is not retried. Dead letters stay
   * @return how many jobs there were
   */
  public long cancel(String topic, String key, boolean ready) {
    return ready ? cancelReady(topic, key) : cancel(topic, key);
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
   * Waits until everything before a physical offset is in the queues and the key index.
   *
   * @param endOffset the physical offset, from {@link AppendResult#endOffset()}
   * @param limit the longest time to wait
   * @return false if the time ran out
   * @throws CairnException {@link Status#INVALID_ARGUMENT} in a store without queues
   */
  public boolean waitDispatched(long endOffset, Duration limit) {
    WaitSlice slice = (store, ms) -> Native.storeWaitDispatched(store, endOffset, ms);
    // No broker tells when it has dispatched, so a thread must ask.
    return isCluster()
        ? waitInSlices(limit, slice)
        : await(limit, slice, store -> Native.storeWaitDispatchedAsync(store, endOffset));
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
    return await(
        limit,
        (store, ms) -> Native.storeWaitDurable(store, endOffset, ms),
        store -> Native.storeWaitDurableAsync(store, endOffset));
  }

  /**
   * Makes all messages durable that were appended before the call.
   *
   * @throws StorageException if the sync failed; the store then refuses writes until it is opened
   *     again
   */
  public void flush() {
    run(Native::storeFlush);
  }

  /**
   * Starts a {@link #flush} and returns at once. No thread waits for the sync, and flushes that
   * overlap share one.
   *
   * <p>The future completes on the same threads as that of {@link #appendAsync}, also if the store
   * is closed meanwhile. Cancelling it does not stop the sync.
   *
   * @return completes when all messages are durable that were appended before the call, or with a
   *     {@link CairnException} if the sync fails. That is the cause of the exception from {@link
   *     CompletableFuture#join}
   * @throws StoreFencedException if an earlier write or sync failed
   * @throws StoreClosedException if the store is closed
   */
  public CompletableFuture<Void> flushAsync() {
    return AsyncFlush.of(new Wait(callHere(Native::storeFlushAsync)), completer);
  }

  /**
   * Returns whether the store was opened with {@link StoreOptions.Builder#flushMode}. If not, a
   * framework decides which of its appends it flushes.
   */
  public boolean namesFlushMode() {
    return namesFlushMode;
  }

  /** Returns the positions of the log. */
  public StorePositions positions() {
    return callBriefly(store -> new StorePositions(Native.storePositions(store)));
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
    return new RecoveryReport(Wire.reader(callHere(Native::storeRecoveryReport)));
  }

  // `make generated` writes from here on, from tools/bindings/table.py.

  /**
   * Gives a topic a fixed number of queues, so that all consumers of a group get messages.
   *
   * <p>From now on, a message without a queue of its own goes to one of these: messages with the
   * same first key to the same queue, and all others in turn. The number stays when the store is
   * opened again, and a second call can change it.
   *
   * @param queueCount from 1 to 1024
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the number is outside its limits
   */
  public void createTopic(String topic, int queueCount) {
    byte[] topicBytes = Wire.utf8(topic);
    run(handle -> Native.storeCreateTopic(handle, topicBytes, queueCount));
  }

  /**
   * Gives a topic priorities, each with its own queue. All consumers of a group then read all these
   * queues, the highest one first.
   *
   * <p>The priorities stay when the store is opened again, and a second call can change their
   * number.
   *
   * <p>For a message of a batch or a transaction, name the queue instead of the priority.
   *
   * @param priorities how many priorities messages can have, from 1 to 1024
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the number is outside its limits
   */
  public void createPriorityTopic(String topic, int priorities) {
    byte[] topicBytes = Wire.utf8(topic);
    run(handle -> Native.storeCreatePriorityTopic(handle, topicBytes, priorities));
  }

  /**
   * Looks up the end of a queue.
   *
   * @return the queue offset of the next message that is appended to it; 0 for an unknown queue
   */
  public long nextQueueOffset(String topic, int queueId) {
    byte[] topicBytes = Wire.utf8(topic);
    byte[] result = call(handle -> Native.storeNextQueueOffset(handle, topicBytes, queueId));
    return Wire.reader(result).getLong();
  }

  /**
   * Removes all jobs of a topic, for all groups: scheduled, ready and recurring ones, retries and
   * dead letters. Their unique keys are free again. Running jobs finish, but are not retried.
   *
   * <p>Reads that belong to no group return the messages until retention deletes them.
   */
  public void purgeTopic(String topic) {
    byte[] topicBytes = Wire.utf8(topic);
    run(handle -> Native.storePurgeTopic(handle, topicBytes));
  }

  /**
   * Purges a topic, and forgets it with its number of queues, its priorities, its pauses and the
   * progress of its groups. A later append creates it again.
   *
   * @return whether there was such a topic
   */
  public boolean deleteTopic(String topic) {
    byte[] topicBytes = Wire.utf8(topic);
    byte[] result = call(handle -> Native.storeDeleteTopic(handle, topicBytes));
    return Wire.readFlag(Wire.reader(result));
  }

  /**
   * Lets a group get no more jobs, until {@link CairnStore#resume}. Its consumers stay, and their
   * running jobs finish. The pause holds in all processes, and is durable when this returns.
   *
   * <p>Scheduled jobs, retries and the runs of series still become ready, and TTLs still pass.
   *
   * <p>Jobs that a worker has prefetched still run, and appends continue. Deleting the group ends
   * the pause. If the group has had no consumer, the call logs a warning.
   *
   * @param topic one topic, or null for all
   */
  public void pause(String group, @Nullable String topic) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = topic == null ? null : Wire.utf8(topic);
    run(handle -> Native.storePause(handle, groupBytes, topicBytes));
  }

  /** Calls {@link #pause(String, String)} with {@code topic} null. */
  public void pause(String group) {
    pause(group, null);
  }

  /**
   * Ends the pause of one topic, or all pauses of a group. Without one, does nothing.
   *
   * @param topic one topic, or null for all
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if a topic is named, but the whole group
   *     is paused
   */
  public void resume(String group, @Nullable String topic) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = topic == null ? null : Wire.utf8(topic);
    run(handle -> Native.storeResume(handle, groupBytes, topicBytes));
  }

  /** Calls {@link #resume(String, String)} with {@code topic} null. */
  public void resume(String group) {
    resume(group, null);
  }

  /**
   * Makes a scheduled job or a waiting retry ready now. A job that has not run yet becomes ready in
   * all groups of its topic. For the next run of a series, this is {@link CairnStore#runSeriesNow}.
   *
   * @param id the id of the job, from the result of its append or from a delivery
   * @return whether the job was waiting in this group
   */
  public boolean runNow(String group, String id) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] idBytes = Wire.utf8(id);
    byte[] result = call(handle -> Native.storeRunNow(handle, groupBytes, idBytes));
    return Wire.readFlag(Wire.reader(result));
  }

  /**
   * Delivers one extra run of a series now. Its next run keeps its time.
   *
   * @param key the key of the series
   * @return whether there is such a series
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the runs must not overlap, and the
   *     last one is unfinished
   */
  public boolean runSeriesNow(String topic, String key) {
    byte[] topicBytes = Wire.utf8(topic);
    byte[] keyBytes = Wire.utf8(key);
    byte[] result = call(handle -> Native.storeRunSeriesNow(handle, topicBytes, keyBytes));
    return Wire.readFlag(Wire.reader(result));
  }

  /**
   * Cancels the next run of a series, which continues with the run after it.
   *
   * @param id the id of the next run, as the list of series has it
   * @return whether a run with this id was waiting
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the id is malformed
   */
  public boolean skipRun(String id) {
    byte[] idBytes = Wire.utf8(id);
    byte[] result = call(handle -> Native.storeSkipRun(handle, idBytes));
    return Wire.readFlag(Wire.reader(result));
  }

  /**
   * Makes jobs ready that a group has waiting in a topic. The next poll finds them.
   *
   * <p>Dead letters get their full number of retries. Retrying jobs skip the rest of their backoff.
   * Scheduled jobs are these, and also those with a delay or a time, which become ready in all
   * groups. Series keep their times.
   *
   * @param state dead, retrying or scheduled
   * @return how many there were
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if jobs in this state do not wait
   */
  public long retryJobs(String group, String topic, JobSet state) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    byte[] stateBytes = Wire.utf8(state.name());
    byte[] result = call(
        handle -> Native.storeRetryJobs(handle, groupBytes, topicBytes, stateBytes));
    return Wire.reader(result).getLong();
  }

  /**
   * Makes only those waiting jobs ready that have a key among their keys, such as the dead letters
   * of one customer. Otherwise this is {@link CairnStore#retryJobs}.
   *
   * @param state dead, retrying or scheduled
   * @param key one key, without spaces
   * @return how many there were
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the key or the state is wrong
   */
  public long retryJobsWithKey(String group, String topic, JobSet state, String key) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    byte[] stateBytes = Wire.utf8(state.name());
    byte[] keyBytes = Wire.utf8(key);
    byte[] result = call(
        handle ->
            Native.storeRetryJobsWithKey(
                handle, groupBytes, topicBytes, stateBytes, keyBytes));
    return Wire.reader(result).getLong();
  }

  /**
   * Deletes some of the jobs that a group has in a topic, durably. Series stay, and other groups
   * keep their jobs.
   *
   * <p>A scheduled job is cancelled. Any other one counts as finished, so a unique key with a time
   * limit still counts.
   *
   * @param state ready, scheduled, retrying or dead
   * @return how many there were
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the state is running; or it is ready,
   *     and the group has never consumed the topic; or it is scheduled, and another group has
   */
  public long deleteJobs(String group, String topic, JobSet state) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    byte[] stateBytes = Wire.utf8(state.name());
    byte[] result = call(
        handle -> Native.storeDeleteJobs(handle, groupBytes, topicBytes, stateBytes));
    return Wire.reader(result).getLong();
  }

  /**
   * Deletes only those jobs that have a key among their keys. Otherwise this is {@link
   * CairnStore#deleteJobs}. The call reads each job in the state.
   *
   * @param state ready, scheduled, retrying or dead
   * @param key one key, without spaces
   * @return how many there were
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the key or the state is wrong
   */
  public long deleteJobsWithKey(String group, String topic, JobSet state, String key) {
    byte[] groupBytes = Wire.utf8(group);
    byte[] topicBytes = Wire.utf8(topic);
    byte[] stateBytes = Wire.utf8(state.name());
    byte[] keyBytes = Wire.utf8(key);
    byte[] result = call(
        handle ->
            Native.storeDeleteJobsWithKey(
                handle, groupBytes, topicBytes, stateBytes, keyBytes));
    return Wire.reader(result).getLong();
  }

  /**
   * Cancels a job in all groups, also if it is running. Nothing interrupts its worker, which can
   * ask its delivery whether it is cancelled. The job is neither retried nor redelivered. It ends
   * as cancelled, and its unique key is free when the attempt has ended.
   *
   * <p>If the job is the next run of a series, the series ends. {@link CairnStore#skipRun} lets it
   * continue.
   *
   * @param id the id of the job, from the result of its append or from a delivery
   * @return whether the job was unfinished
   * @throws CairnException {@link Status#INVALID_ARGUMENT} if the id is malformed
   */
  public boolean cancelJob(String id) {
    byte[] idBytes = Wire.utf8(id);
    byte[] result = call(handle -> Native.storeCancelJob(handle, idBytes));
    return Wire.readFlag(Wire.reader(result));
  }

  /**
   * Cancels the scheduled jobs of a topic that have a key. Consumers never get them.
   *
   * <p>A debounce key works, too. The key of a series ends it. So does the id of any of its runs,
   * until retention deletes that run.
   *
   * @param key one of the job's keys, its unique key, or its id
   * @return how many there were
   */
  public long cancel(String topic, String key) {
    byte[] topicBytes = Wire.utf8(topic);
    byte[] keyBytes = Wire.utf8(key);
    byte[] result = call(handle -> Native.storeCancel(handle, topicBytes, keyBytes));
    return Wire.reader(result).getLong();
  }

  /**
   * Like {@link CairnStore#cancel}, also for jobs that are ready or wait for a retry, in all
   * groups.
   *
   * <p>A running job is not counted. It finishes, but is not retried. Dead letters stay.
   *
   * <p>A group that begins later does not get the jobs either, but reads that belong to no group
   * return them. The id of a run that is no longer scheduled cancels only this run, and its series
   * continues. To find jobs by key, the call needs {@code message_index_enable}. An id always
   * works.
   *
   * @param key one of the job's keys, its unique key, or its id
   * @return how many there were
   */
  public long cancelReady(String topic, String key) {
    byte[] topicBytes = Wire.utf8(topic);
    byte[] keyBytes = Wire.utf8(key);
    byte[] result = call(handle -> Native.storeCancelReady(handle, topicBytes, keyBytes));
    return Wire.reader(result).getLong();
  }

  /**
   * Deletes log files that are older than {@code file_reserved_time_hours}, and the oldest ones
   * while the log is larger than {@code max_total_bytes}. It does this at any hour, also without
   * {@code retention_enable}. The queues then begin later.
   *
   * <p>An age applies if you have named one. With {@code retention_enable} and without a size, it
   * is 72 hours by default. The call fails if the options have no rule at all.
   *
   * <p>First syncs the log. Only whole files are deleted, the oldest first. The newest file stays,
   * and so do files with messages that are not yet dispatched. Messages that you have read stay
   * valid. If a file cannot be deleted, the call fails, and this file and all after it stay.
   *
   * <p>With the {@code retention_rule} {@code jobs}, which the preset {@code jobs} chooses, age and
   * size do not count. The call then deletes the files whose jobs are finished, and moves the
   * messages that are still needed. If only {@code when_full} has chosen that rule, it does so only
   * if their room is needed.
   *
   * <p>The documentation of the option {@code retention_rule} says how messages move. With that
   * rule, a log that is larger than {@code max_total_bytes} loses no job. A master keeps the files
   * that a slave has not copied, for up to an hour after the slave has disconnected. A slave
   * deletes a file after its master has.
   */
  public RemovedFiles removeExpired() {
    byte[] result = call(Native::storeRemoveExpired);
    return new RemovedFiles(Wire.reader(result));
  }

  /**
   * Deletes the log files whose messages all groups have consumed. A file stays if it has a message
   * of a topic that no group consumes. Otherwise like {@link CairnStore#removeExpired}.
   */
  public RemovedFiles removeConsumed() {
    byte[] result = call(Native::storeRemoveConsumed);
    return new RemovedFiles(Wire.reader(result));
  }

  /**
   * Deletes the log files that end at or before a physical offset. Otherwise like {@link
   * CairnStore#removeExpired}.
   *
   * <p>This call also deletes unfinished jobs, whatever the retention rule is.
   *
   * @param offset a physical offset
   * @throws CairnException {@link Status#OFFSET_OUT_OF_RANGE} if the offset is after the end of the
   *     log
   */
  public RemovedFiles removeBefore(long offset) {
    byte[] result = call(handle -> Native.storeRemoveBefore(handle, offset));
    return new RemovedFiles(Wire.reader(result));
  }

  /** Takes the statistics of the store since it was opened. */
  public StoreStats stats() {
    byte[] result = call(Native::storeStats);
    return new StoreStats(Wire.reader(result));
  }

  /**
   * Tells how far the log is dispatched, so that consumers and look-ups by key find it.
   *
   * @return a physical offset; in a store without queues, the beginning of the log
   */
  public long dispatchedOffset() {
    byte[] result = call(Native::storeDispatchedOffset);
    return Wire.reader(result).getLong();
  }

  /**
   * Tells why new messages do not get into the queues or the key index. No message is lost: the
   * store tries again every second.
   *
   * @return an error with the status {@code DISPATCH_BLOCKED}, or empty if they do
   */
  public Optional<CairnException> dispatchError() {
    byte[] result = call(Native::storeDispatchError);
    return CairnException.readOptional(Wire.reader(result));
  }

  /**
   * Tells why the store is fenced: it then refuses writes until it is opened again. A shared store
   * opens itself again, so it is fenced only for a moment.
   *
   * @return the failure of a write or a sync, or empty if the store is not fenced
   */
  public Optional<CairnException> failure() {
    byte[] result = call(Native::storeFailure);
    return CairnException.readOptional(Wire.reader(result));
  }

  // `make generated` writes up to here.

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
      // This does not wait for the threads of other calls, which may all wait for a stalled leader.
      LentThreads.run(() -> run(Native::storeStopListeners));
    } catch (StoreClosedException closed) {
      return;
    }
    Listeners.finish(this);
    beforeClose.forEach(Runnable::run);
    Checks.releaseExiting();
    closeStore();
  }

  boolean isCluster() {
    return directory().startsWith("rocketmq:");
  }
}
