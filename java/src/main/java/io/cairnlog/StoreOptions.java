package io.cairnlog;

import java.net.InetSocketAddress;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Executor;
import java.util.stream.Collectors;

/** The options of a store. They take effect when the store is opened. */
public final class StoreOptions {
  private final Map<String, String> values;
  private final @Nullable Executor completionExecutor;
  private final boolean hasExitHook;
  private final RecoveryProgressListener recoveryProgressListener;

  private StoreOptions(Builder builder) {
    values = new LinkedHashMap<>(builder.values);
    completionExecutor = builder.completionExecutor;
    hasExitHook = builder.hasExitHook;
    recoveryProgressListener = builder.recoveryProgressListener;
  }

  /** Returns the default options. */
  public static StoreOptions defaults() {
    return builder().build();
  }

  /** Starts building options. */
  public static Builder builder() {
    return new Builder();
  }

  @Nullable Executor completionExecutor() {
    return completionExecutor;
  }

  boolean hasExitHook() {
    return hasExitHook;
  }

  boolean namesFlushMode() {
    return values.containsKey("flush_mode") || values.containsKey("flushDiskType");
  }

  /** The listener for the progress of opening, or null. */
  RecoveryProgressListener recoveryProgressListener() {
    return recoveryProgressListener;
  }

  /** The request to open a directory, as store.rs reads it. */
  byte[] openRequest(Path directory) {
    Wire.Writer writer = new Wire.Writer();
    writer.putText(directory.toString()).putInt(values.size());
    values.forEach((name, value) -> writer.putText(name).putText(value));
    return writer.toBytes();
  }

  @Override
  public String toString() {
    Map<String, String> shown = new LinkedHashMap<>(values);
    shown.replace("secret_key", "(hidden)");
    return "StoreOptions" + shown.entrySet();
  }

  /**
   * Builds {@link StoreOptions}. For one thread at a time. Opening the store checks the limits.
   *
   * <p>A <i>sync store</i> has {@link FlushMode#SYNC}, an <i>async store</i> has {@link
   * FlushMode#ASYNC}.
   */
  public static final class Builder {
    private final Map<String, String> values = new LinkedHashMap<>();
    private @Nullable Executor completionExecutor;
    private boolean hasExitHook = true;
    private RecoveryProgressListener recoveryProgressListener;

    private Builder() {}

    /**
     * Sets any option by its name. cairnlog's and RocketMQ's names work.
     *
     * @param name the name, for example {@code flush_interval_ms} or {@code flushIntervalCommitLog}
     * @param value the value. Sizes and counts are decimal and can end in {@code K}, {@code M},
     *     {@code G} or {@code T}; times can end in {@code ms}, {@code s}, {@code min}, {@code h} or
     *     {@code d}. Booleans are {@code true} and {@code false}. Several paths are separated by
     *     commas
     */
    public Builder set(String name, String value) {
      values.put(Objects.requireNonNull(name, "name"), Objects.requireNonNull(value, "value"));
      return this;
    }

    /**
     * Sets an option that is a time, for example {@code flush_interval_ms}.
     *
     * @param name the name, as for {@link #set(String, String)}
     * @param value the time, in whole milliseconds
     */
    public Builder set(String name, Duration value) {
      return set(name, value.toMillis() + "ms");
    }

    /**
     * Sets whether a shutdown hook stops the listeners of the store, and waits for their calls.
     * Turn it off if your program or its framework closes the store in its own order. The jobs of
     * consumers that you leave open then count a crash. Default true.
     */
    public Builder exitHook(boolean value) {
      hasExitHook = value;
      return this;
    }

    private Builder set(String name, Object value) {
      return set(name, value.toString());
    }

    private Builder set(String name, Path[] paths) {
      for (Path path : paths) {
        if (path.toString().contains(",")) {
          throw new IllegalArgumentException("a path of the log cannot have a comma: " + path);
        }
      }
      return set(name, Arrays.stream(paths).map(Path::toString).collect(Collectors.joining(",")));
    }

    private Builder set(String name, InetSocketAddress host) {
      if (host.isUnresolved()) {
        throw new CairnException.Failure(
                Status.INVALID_ARGUMENT, "the store's address is not resolved: " + host)
            .toException();
      }
      String address = host.getAddress().getHostAddress();
      String shown = address.indexOf(':') < 0 ? address : "[" + address + "]";
      return set(name, shown + ":" + host.getPort());
    }

    /**
     * Sets where the futures of {@link CairnStore#appendAsync} and {@link CairnStore#flushAsync}
     * complete. Futures that are ready together complete in one task. So if one of your callbacks
     * waits, the next futures wait, too: attach such a callback with an {@code Async} method.
     *
     * @param executor by default, and if it refuses a task, daemon threads of cairnlog complete the
     *     futures
     */
    public Builder completionExecutor(Executor executor) {
      completionExecutor = Objects.requireNonNull(executor, "executor");
      return this;
    }

    /**
     * Sets a listener for the progress of opening. It replaces an earlier one. {@link
     * CairnStore#planRecovery} has only {@link RecoveryPhase#LOG}, and {@link
     * CairnStore#openReader} does not call it.
     *
     * @param listener the listener; default none
     */
    public Builder onRecoveryProgress(RecoveryProgressListener listener) {
      recoveryProgressListener = Objects.requireNonNull(listener, "listener");
      return this;
    }

    /** Makes the options. */
    public StoreOptions build() {
      return new StoreOptions(this);
    }

    // The rest is written by `make generated`.

    /**
     * Creates the store if there is none. With {@code false}, opening then fails with {@code
     * STORE_NOT_FOUND}. Default true.
     */
    public Builder createIfMissing(boolean value) {
      return set("create_if_missing", value);
    }

    /**
     * How long opening waits while the store is in use. Then it fails with {@code STORE_LOCKED}.
     * With 0 it does not wait. Default 0 ms.
     */
    public Builder lockTimeoutMs(long value) {
      return set("lock_timeout_ms", value);
    }

    /**
     * With {@code jobs}, the store and its consumers get the defaults of a job queue: it is shared,
     * has small files, and deletes finished jobs. Later openings inherit it, until one names {@code
     * none}. None or jobs; default none.
     */
    public Builder preset(Preset value) {
      return set("preset", value);
    }

    /**
     * Lets other processes write to the store and consume from it, too. Each of them must open it
     * with this option, unless the store has the preset {@code jobs}. Default false.
     */
    public Builder shared(boolean value) {
      return set("shared", value);
    }

    /**
     * The directories of the log, which take new files in turn, as long as their disk is not full.
     * Without this option it is {@code commitlog} in the store's directory. Relative paths begin at
     * the current directory of the process. Default none.
     */
    public Builder commitLogPaths(Path... value) {
      return set("commit_log_paths", value);
    }

    /**
     * More directories with files of the log. The store reads these files, but never writes or
     * deletes them. Default none.
     */
    public Builder readOnlyCommitLogPaths(Path... value) {
      return set("read_only_commit_log_paths", value);
    }

    /**
     * The size of a log file in a new store, a multiple of 4096 from 64 KiB to 1 GiB. With {@code
     * max_total_bytes} below 8 GiB, the default is about an eighth of that, and at least 8 times
     * {@code max_message_size_bytes}. Default 1 GiB.
     */
    public Builder segmentSizeBytes(long value) {
      return set("segment_size_bytes", value);
    }

    /**
     * When an append returns: with {@code async}, when the message is in the page cache; with
     * {@code sync}, when it is durable. RocketMQ's {@code ASYNC_FLUSH} and {@code SYNC_FLUSH} work,
     * too. Async or sync; default async.
     */
    public Builder flushMode(FlushMode value) {
      return set("flush_mode", value);
    }

    /**
     * How long an append waits for its sync. Then it fails with {@code FLUSH_TIMEOUT}, although the
     * message is in the log and can still become durable. At least 1 ms; default 5000 ms.
     */
    public Builder syncFlushTimeoutMs(long value) {
      return set("sync_flush_timeout_ms", value);
    }

    /**
     * With async flush: how often the store checks if there is enough to sync. At least 1 ms;
     * default 500 ms.
     */
    public Builder flushIntervalMs(long value) {
      return set("flush_interval_ms", value);
    }

    /**
     * With async flush: how many new pages of 4096 bytes are enough for a sync. Default 4.
     */
    public Builder flushLeastPages(int value) {
      return set("flush_least_pages", value);
    }

    /**
     * With async flush: after this time the store syncs even a single message. Default 10000 ms.
     */
    public Builder flushThoroughIntervalMs(long value) {
      return set("flush_thorough_interval_ms", value);
    }

    /**
     * Keeps {@code flush_interval_ms} even if appends ask for a sync. {@code flush} and {@code
     * wait_durable} never wait for it. Default true.
     */
    public Builder flushTimed(boolean value) {
      return set("flush_timed", value);
    }

    /**
     * Without {@code flush_timed}, each append asks for a sync. With it, this has no effect.
     * Default false.
     */
    public Builder wakeFlushWhenAppend(boolean value) {
      return set("wake_flush_when_append", value);
    }

    /**
     * Appends first go to locked private buffers. With async flush, a crash of the process then
     * loses the messages that are not yet copied to the page cache. Default false.
     */
    public Builder transientStorePoolEnable(boolean value) {
      return set("transient_store_pool_enable", value);
    }

    /**
     * The number of these buffers, with {@code fast_fail_if_no_buffer} at least 2. Each is as large
     * as a log file. The store locks them in memory as they fill: with the defaults up to 5 GiB. 1
     * to 64; default 5.
     */
    public Builder transientStorePoolSize(int value) {
      return set("transient_store_pool_size", value);
    }

    /**
     * If no buffer is free, an append fails with {@code POOL_EXHAUSTED}. With {@code false} it
     * writes to the mapped file. Default false.
     */
    public Builder fastFailIfNoBuffer(boolean value) {
      return set("fast_fail_if_no_buffer", value);
    }

    /**
     * How often the store copies messages from the buffers to the page cache. At least 1 ms;
     * default 200 ms.
     */
    public Builder commitIntervalMs(long value) {
      return set("commit_interval_ms", value);
    }

    /**
     * How many new pages of 4096 bytes are enough to copy them to the page cache. Default 4.
     */
    public Builder commitLeastPages(int value) {
      return set("commit_least_pages", value);
    }

    /**
     * After this time the store copies even a single message to the page cache. Default 200 ms.
     */
    public Builder commitThoroughIntervalMs(long value) {
      return set("commit_thorough_interval_ms", value);
    }

    /**
     * Each append wakes the thread that copies messages to the page cache. Default true.
     */
    public Builder wakeCommitWhenAppend(boolean value) {
      return set("wake_commit_when_append", value);
    }

    /**
     * The size of the largest body. Header, topic and properties may add 64 KiB. The message must
     * also fit into a log file. A shared store keeps it. At least 1 B; default 4 MiB.
     */
    public Builder maxMessageSizeBytes(long value) {
      return set("max_message_size_bytes", value);
    }

    /**
     * How threads wait for each other: busy ({@code spin}), asleep ({@code mutex}), or first busy
     * and then asleep ({@code adaptive}). RocketMQ's switches {@code
     * useReentrantLockWhenPutMessage} and {@code useABSLock} set it, too. Spin, mutex or adaptive;
     * default mutex.
     */
    public Builder appendLock(AppendLockKind value) {
      return set("append_lock", value);
    }

    /**
     * If one append blocks the others for longer than this, new appends fail with {@code
     * PAGE_CACHE_BUSY}. Default 1000 ms.
     */
    public Builder pageCacheBusyTimeoutMs(long value) {
      return set("page_cache_busy_timeout_ms", value);
    }

    /**
     * Prepares each new log file as a whole and locks it in memory, until six seconds after it is
     * full. The disk must have room for such a reserve. Default false.
     */
    public Builder warmMappedFileEnable(boolean value) {
      return set("warm_mapped_file_enable", value);
    }

    /**
     * How much disk space the store reserves for the next messages, so that appends do not wait. It
     * prepares up to this much memory, too. As a log file fills, the store reserves up to four
     * times as much. While it gets more than 64 MiB each second, it may reserve the rest of the
     * file and the next one. 1 MiB to 1 GiB; default 32 MiB.
     */
    public Builder reserveAheadBytes(long value) {
      return set("reserve_ahead_bytes", value);
    }

    /**
     * Installs a handler for {@code SIGBUS}, so that a call fails, and the process lives, if
     * another program shortens a log file. The handler stays, and passes on all other signals. Set
     * this to {@code false} to keep your own handler. Default true.
     */
    public Builder sigbusGuardEnable(boolean value) {
      return set("sigbus_guard_enable", value);
    }

    /**
     * Adds a CRC of the whole record, in the property {@code __CRC32#}. Without it, only the body
     * has a CRC. RocketMQ shows this property to its consumers. A shared store keeps it. Default
     * true.
     */
    public Builder appendRecordCrc(boolean value) {
      return set("append_record_crc", value);
    }

    /**
     * Marks the records of {@code append_batch}, so that a power failure leaves all of a batch or
     * none. After a crash of the process, this is so in any case. A master always marks its
     * batches, so that a slave has none in part. A shared store keeps it. Default true.
     */
    public Builder appendBatchMark(boolean value) {
      return set("append_batch_mark", value);
    }

    /**
     * Verifies the CRCs of the records that recovery reads. Default true.
     */
    public Builder checkCrcOnRecover(boolean value) {
      return set("check_crc_on_recover", value);
    }

    /**
     * Verifies the CRC of each message that the store returns. {@code read_at} verifies it in any
     * case. Default true.
     */
    public Builder checkCrcOnRead(boolean value) {
      return set("check_crc_on_read", value);
    }

    /**
     * How many microseconds a scan spins before it sleeps, while it waits for another process. It
     * then gets a message sooner, and keeps a processor busy. At most 60000000; default 0.
     */
    public Builder readerSpinUs(int value) {
      return set("reader_spin_us", value);
    }

    /**
     * Lets a tail fail with {@code OFFSET_OUT_OF_RANGE} if messages that it has not returned are
     * gone, or if it begins after the end of its queue. With {@code false} it continues with the
     * oldest one that is left, or begins at the end of a queue that is not empty. Default true.
     */
    public Builder strictTail(boolean value) {
      return set("strict_tail", value);
    }

    /**
     * How opening treats a damaged record that has good records after it. {@code refuse} leaves it
     * to the read that meets it, if the log is known to be durable beyond it. Otherwise it fails
     * with {@code CORRUPTION} and changes nothing. {@code truncate} ends the log at the first
     * damage that opening meets, or before its marked batch, and keeps the removed bytes in {@code
     * lost+found/}. Refuse or truncate; default refuse.
     */
    public Builder damagePolicy(DamagePolicy value) {
      return set("damage_policy", value);
    }

    /**
     * Keeps queues; without them there are no reads by queue, groups, delays, transactions or
     * search by key. A shared store keeps it. Default true.
     */
    public Builder consumeQueueEnable(boolean value) {
      return set("consume_queue_enable", value);
    }

    /**
     * The size of a queue file, rounded up to a multiple of 20. Existing queues keep theirs. A
     * shared store keeps it. 20 B to 1 GiB; default 6000000 B.
     */
    public Builder consumeQueueFileSizeBytes(long value) {
      return set("consume_queue_file_size_bytes", value);
    }

    /**
     * The size of a file of a queue with inner batches, rounded up to a multiple of 46. Existing
     * queues keep theirs. A shared store keeps it. 46 B to 1 GiB; default 13800000 B.
     */
    public Builder batchConsumeQueueFileSizeBytes(long value) {
      return set("batch_consume_queue_file_size_bytes", value);
    }

    /**
     * How many queue files the store keeps open at most. All stores and readers of a process
     * together keep up to half of its descriptors ({@code ulimit -n}). At least 1; default 512.
     */
    public Builder maxOpenQueueFiles(int value) {
      return set("max_open_queue_files", value);
    }

    /**
     * How often the store syncs the queues and records in {@code checkpoint} how far they are
     * durable. Crash recovery resumes there. At least 1 ms; default 1000 ms.
     */
    public Builder flushConsumeQueueIntervalMs(long value) {
      return set("flush_consume_queue_interval_ms", value);
    }

    /**
     * Keeps the index, which finds messages by key. A shared store keeps it. Default true.
     */
    public Builder messageIndexEnable(boolean value) {
      return set("message_index_enable", value);
    }

    /**
     * Hash slots of a new index file, from 1 to 2147483647. Existing files keep theirs. A shared
     * store keeps it. Default 5000000.
     */
    public Builder maxHashSlotNum(int value) {
      return set("max_hash_slot_num", value);
    }

    /**
     * Entries of a new index file, from 2 to 2147483647. One of them stays unused. Existing files
     * keep theirs. A shared store keeps it. Default 20000000.
     */
    public Builder maxIndexNum(int value) {
      return set("max_index_num", value);
    }

    /**
     * How soon the store writes the positions of groups, and new topics, to their files. At least 1
     * ms; default 5000 ms.
     */
    public Builder flushConsumerOffsetIntervalMs(long value) {
      return set("flush_consumer_offset_interval_ms", value);
    }

    /**
     * Lets tails return messages before they are durable, so that they ask for no sync. With sync
     * flush, consumers and reads get them, too. A reader needs it in its own options. In this name,
     * "uncommitted" means "not yet durable". Default false.
     */
    public Builder readUncommitted(boolean value) {
      return set("read_uncommitted", value);
    }

    /**
     * The delay of each level, as numbers with {@code s}, {@code m}, {@code h} or {@code d}. The
     * first is level 1. A change does not affect scheduled messages. A shared store keeps it.
     * Default 1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h.
     */
    public Builder messageDelayLevel(String value) {
      return set("message_delay_level", value);
    }

    /**
     * Deduplication window: how long a unique key blocks duplicates in a topic. A shared store
     * keeps it. Default 3600000 ms.
     */
    public Builder dedupWindowMs(long value) {
      return set("dedup_window_ms", value);
    }

    /**
     * Delivers delayed messages when they are due. With {@code false} they wait until a program
     * opens the store with {@code true}. Default true.
     */
    public Builder scheduleEnable(boolean value) {
      return set("schedule_enable", value);
    }

    /**
     * How soon the store records for a broker which messages with a delay level it has delivered.
     * At least 1 ms; default 10000 ms.
     */
    public Builder flushDelayOffsetIntervalMs(long value) {
      return set("flush_delay_offset_interval_ms", value);
    }

    /**
     * The age at which the store first asks the transaction checker about an open transaction. A
     * shared store keeps it. At least 1 ms; default 6000 ms.
     */
    public Builder transactionTimeoutMs(long value) {
      return set("transaction_timeout_ms", value);
    }

    /**
     * How many checks one transaction gets, by default without a limit. After the last one, the
     * store moves its message to the topic {@code TRANS_CHECK_MAX_TIME_TOPIC}. A shared store keeps
     * it. At least 1; default 4294967295.
     */
    public Builder transactionCheckMax(int value) {
      return set("transaction_check_max", value);
    }

    /**
     * The time between two checks of one transaction. A shared store keeps it. At least 1 ms;
     * default 30000 ms.
     */
    public Builder transactionCheckIntervalMs(long value) {
      return set("transaction_check_interval_ms", value);
    }

    /**
     * Deletes old log files while the store is open, and refuses appends when the disk is too full.
     * A shared store keeps it. Default false.
     */
    public Builder retentionEnable(boolean value) {
      return set("retention_enable", value);
    }

    /**
     * {@code age} deletes log files by their age and by the size of the log. {@code jobs} deletes
     * them when their jobs are finished: no age, size or full disk deletes an unfinished job. A
     * shared store keeps it. Age or jobs; default age.
     */
    public Builder retentionRule(RetentionRule value) {
      return set("retention_rule", value);
    }

    /**
     * With the rule {@code jobs}: how long the store keeps the messages that wait for a group, by
     * default without a limit for jobs. A shared store keeps it. At most 8760000 hours; default
     * 8760000 hours.
     */
    public Builder keepUnconsumedHours(int value) {
      return set("keep_unconsumed_hours", value);
    }

    /**
     * With the rule {@code jobs}: how long the store keeps a dead letter that is not retried or
     * deleted. A shared store keeps it. At most 8760000 hours; default 720 hours.
     */
    public Builder keepDeadLettersHours(int value) {
      return set("keep_dead_letters_hours", value);
    }

    /**
     * The age at which a log file expires, by default only with {@code retention_enable} and
     * without a size. Its newest message counts, so a copy of the store does not become younger. A
     * shared store keeps it. At most 8760000 hours; default 72 hours.
     */
    public Builder fileReservedTimeHours(int value) {
      return set("file_reserved_time_hours", value);
    }

    /**
     * The hours of the day, in local time, in which the store deletes files that are old enough: 0
     * to 23, separated by {@code ;}. Empty means never. A shared store keeps it. Default 04.
     */
    public Builder deleteWhen(String value) {
      return set("delete_when", value);
    }

    /**
     * The log's size limit, or 0 for none. It needs {@code retention_enable} or {@code when_full}.
     * Above it the oldest files are deleted at any hour, but never the newest. With the rule {@code
     * jobs}, the store only logs a warning, unless {@code when_full} is {@code refuse}. A shared
     * store keeps it. Default 0 B.
     */
    public Builder maxTotalBytes(long value) {
      return set("max_total_bytes", value);
    }

    /**
     * What happens at {@code max_total_bytes}. With {@code delete}, retention follows its rule.
     * With {@code refuse}, appends fail with {@code DISK_USAGE_HIGH} until workers and followers
     * have caught up. A shared store keeps it. Delete or refuse; default delete.
     */
    public Builder whenFull(WhenFull value) {
      return set("when_full", value);
    }

    /**
     * How many files the store deletes at most each time. A shared store keeps it. At least 1;
     * default 10.
     */
    public Builder deleteFileBatchMax(int value) {
      return set("delete_file_batch_max", value);
    }

    /**
     * The delay between two deletions. A shared store keeps it. Default 100 ms.
     */
    public Builder deleteCommitLogFilesIntervalMs(long value) {
      return set("delete_commit_log_files_interval_ms", value);
    }

    /**
     * How often the store measures the disk and deletes files. It also does so when a log file
     * begins and when it closes, unless this is more than 10 seconds. A shared store keeps it. At
     * least 1 ms; default 10000 ms.
     */
    public Builder cleanResourceIntervalMs(long value) {
      return set("clean_resource_interval_ms", value);
    }

    /**
     * Lets a full disk delete log files of any age. Without it, appends fail there, and young files
     * stay. A shared store keeps it. Default false.
     */
    public Builder cleanFileForciblyEnable(boolean value) {
      return set("clean_file_forcibly_enable", value);
    }

    /**
     * If the disk is fuller than this, expired files are deleted at any hour. A shared store keeps
     * it. 10% to 95%; default 75%.
     */
    public Builder diskMaxUsedSpaceRatio(int value) {
      return set("disk_max_used_space_ratio", value);
    }

    /**
     * With {@code clean_file_forcibly_enable}: if the disk is fuller than this, the oldest files
     * are deleted at any age, if this can bring it below the limit. A shared store keeps it. 30% to
     * 85%; default 85%.
     */
    public Builder diskSpaceCleanForciblyRatio(int value) {
      return set("disk_space_clean_forcibly_ratio", value);
    }

    /**
     * If the disk is fuller than this, appends and new transactions fail with {@code
     * DISK_USAGE_HIGH}. Open transactions can still end. With the rule {@code jobs}, appends work
     * while 1 GiB is free. A shared store keeps it. 35% to 90%; default 90%.
     */
    public Builder diskSpaceWarningRatio(int value) {
      return set("disk_space_warning_ratio", value);
    }

    /**
     * The address in the field "store host" of each record, and so in its message id, or {@code
     * 0.0.0.0:0} to draw one at each opening. A shared store keeps it. Default 0.0.0.0:0.
     */
    public Builder storeHost(InetSocketAddress value) {
      return set("store_host", value);
    }

    /**
     * Copies the log to other machines or from one. Without a role, the other options for
     * replication have no effect, even if a {@code broker.conf} sets them. None, async_master,
     * sync_master or slave; default none.
     */
    public Builder role(Role value) {
      return set("role", value);
    }

    /**
     * For a slave: host and port on which its master sends the log, as in {@code 10.0.0.1:10912}.
     * Without this option, the slave asks its master on {@code master_address}. Default none.
     */
    public Builder haMasterAddress(String value) {
      return set("ha_master_address", value);
    }

    /**
     * For a slave: host and port on which its master answers about topics and groups, as in {@code
     * 10.0.0.1:10911}. Without this option it is the port before that of {@code ha_master_address}.
     * Default none.
     */
    public Builder masterAddress(String value) {
      return set("master_address", value);
    }

    /**
     * For a master: the IP address on which it listens for slaves. They need no password, so let
     * only your own machines reach it. Default 127.0.0.1.
     */
    public Builder haListenAddress(String value) {
      return set("ha_listen_address", value);
    }

    /**
     * For a master: the port on which it sends its log. On the port before, it answers about topics
     * and groups. 0 stands for 10912. At most 65535; default 10912.
     */
    public Builder haListenPort(int value) {
      return set("ha_listen_port", value);
    }

    /**
     * For a master: the IP addresses that may connect, separated by commas. {@code readers} admits
     * only the users of this machine who may read the store, from 127.0.0.1. Default readers.
     */
    public Builder replicationPeers(String value) {
      return set("replication_peers", value);
    }

    /**
     * For a master: host and port of a slave broker that serves the store to RocketMQ's consumers,
     * as in {@code 127.0.0.1:10921}. The store tells it of new topics, and takes back failed
     * messages. Default none.
     */
    public Builder stockSlaveAddress(String value) {
      return set("stock_slave_address", value);
    }

    /**
     * For a {@code sync_master}: how many machines must have a message before its append returns,
     * with this one. 1 to 16; default 2.
     */
    public Builder inSyncReplicas(int value) {
      return set("in_sync_replicas", value);
    }

    /**
     * For a {@code sync_master}: how long an append waits for slaves and for its own sync. Then it
     * fails with {@code REPLICA_TIMEOUT} or {@code FLUSH_TIMEOUT}, although the message is in the
     * log. At least 1 ms; default 3000 ms.
     */
    public Builder replicaTimeoutMs(long value) {
      return set("replica_timeout_ms", value);
    }

    /**
     * For a cluster: how long a call waits for a broker that is down, busy or silent. 100 ms to
     * 3600000 ms; default 10000 ms.
     */
    public Builder clusterTimeoutMs(long value) {
      return set("cluster_timeout_ms", value);
    }

    /**
     * For a cluster: how soon the jobs of a dead worker are redelivered. A living worker renews
     * this time for its jobs. 2000 ms to 3600000 ms; default 30000 ms.
     */
    public Builder clusterLeaseMs(long value) {
      return set("cluster_lease_ms", value);
    }

    /**
     * For a cluster: the name of the programs that answer for each other's transactions.
     * Transactions need one. Default none.
     */
    public Builder producerGroup(String value) {
      return set("producer_group", value);
    }

    /**
     * For a cluster: the name of the user. If it is empty, {@code ROCKETMQ_ACCESS_KEY} in the
     * environment counts. Default none.
     */
    public Builder accessKey(String value) {
      return set("access_key", value);
    }

    /**
     * For a cluster: the password of the user. If it is empty, {@code ROCKETMQ_SECRET_KEY} in the
     * environment counts. Default none.
     */
    public Builder secretKey(String value) {
      return set("secret_key", value);
    }
  }
}
