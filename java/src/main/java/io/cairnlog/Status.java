package io.cairnlog;

/**
 * The result of a call: {@link #OK}, or the cause of a failure. Each has a number, which is the
 * same in every language.
 *
 * <p>1 to 99: the call was wrong. 100 to 199: the state of the store does not allow it. 200 to 299:
 * the operating system refused something. 300 to 399: data is damaged. 900: a bug of cairnlog.
 */
public enum Status {
  // These are written by `make generated`.

  /** Success. */
  OK(0),
  /** An argument is outside its limits, or an option does not exist. */
  INVALID_ARGUMENT(1),
  /** The topic is empty. */
  TOPIC_EMPTY(2),
  /** The topic has more than 255 bytes. */
  TOPIC_TOO_LONG(3),
  /**
   * The topic contains something other than ASCII letters, digits, {@code %}, {@code -}, {@code _}
   * and {@code |}.
   */
  TOPIC_ILLEGAL(4),
  /** The body is empty. */
  BODY_EMPTY(5),
  /** The body is larger than {@code max_message_size_bytes}. */
  BODY_TOO_LARGE(6),
  /** The encoded properties have more than 32767 bytes. */
  PROPERTIES_TOO_LARGE(7),
  /**
   * A property's name or value is empty, or contains a separator byte (0x01, 0x02) that it must not
   * contain.
   */
  PROPERTIES_ILLEGAL(8),
  /** The record or the batch does not fit into one log file. */
  MESSAGE_TOO_LARGE(9),
  /** The queue id is negative. */
  QUEUE_ID_ILLEGAL(10),
  /**
   * The batch is not encoded correctly, or the topic does not take this kind of message or batch.
   */
  BATCH_ILLEGAL(11),
  /**
   * The physical offset is outside the readable part of the log, or the queue offset is after the
   * end of the queue.
   */
  OFFSET_OUT_OF_RANGE(12),
  /** No record begins at this physical offset. */
  NOT_A_RECORD(13),
  /** There is no store in this directory. */
  STORE_NOT_FOUND(14),
  /** The filter expression is wrong, or it uses something that filters do not support. */
  FILTER_ILLEGAL(15),
  /** The group name is empty, has more than 255 bytes, or contains an illegal character. */
  GROUP_ILLEGAL(16),
  /** No open transaction has its half message at this physical offset. */
  NO_SUCH_TRANSACTION(17),
  /** The store is closed. */
  STORE_CLOSED(100),
  /** This process or another one has the store open for writing. */
  STORE_LOCKED(101),
  /** A write or a sync failed. The store refuses writes until it is opened again. */
  FENCED(102),
  /** The store could not get space for the message in time, or it can create no more log files. */
  NOT_WRITEABLE(103),
  /**
   * Another append has held the append lock for longer than {@code page_cache_busy_timeout_ms}. Try
   * again.
   */
  PAGE_CACHE_BUSY(104),
  /**
   * The message is in the log, but its sync did not finish within {@code sync_flush_timeout_ms}, so
   * it may not be durable yet. The error has its position. Do not append it again.
   */
  FLUSH_TIMEOUT(105),
  /** The time ran out before the event that the call waits for. */
  WAIT_TIMEOUT(106),
  /**
   * The call came from a child of {@code fork()}. Only the process that opened the store can use
   * it.
   */
  FORKED(107),
  /** All transient pool buffers are in use, and {@code fast_fail_if_no_buffer} is set. */
  POOL_EXHAUSTED(108),
  /** The store is open for reading only. */
  READ_ONLY(109),
  /**
   * A queue file or an index file cannot be written, so consumers do not get new messages. The
   * error has the cause. The store tries again every second.
   */
  DISPATCH_BLOCKED(110),
  /**
   * The disk is fuller than {@code disk_space_warning_ratio}, has no room to finish more jobs, or
   * the log has reached its limit and {@code when_full} is {@code refuse}. The store refuses
   * appends until there is room.
   */
  DISK_USAGE_HIGH(111),
  /**
   * The message is in the log, but too few slaves had it within {@code replica_timeout_ms}. The
   * error has its position. Do not append it again.
   */
  REPLICA_TIMEOUT(112),
  /** Too few slaves are connected, or they lack too much of the log. Nothing was stored. */
  NOT_ENOUGH_REPLICAS(113),
  /** The program has interrupted the poll. The consumer can poll again. */
  INTERRUPTED(114),
  /**
   * A cluster lacks this call, or the store has the format of a later version. Nothing was changed.
   */
  UNSUPPORTED(115),
  /** The answer of a broker was lost. The message may or may not be stored. */
  OUTCOME_UNKNOWN(116),
  /**
   * A broker or all name servers were down or busy for {@code cluster_timeout_ms}. An append has
   * stored nothing.
   */
  BROKER_UNAVAILABLE(117),
  /** A broker has refused the request. The text has its reason. */
  BROKER_REFUSED(118),
  /**
   * A conditional append would have got another queue offset than it names. Nothing was stored. The
   * offset of the error is the next queue offset of the queue.
   */
  CONFLICT(119),
  /** The job has no result, because it is a dead letter. The text has its last error. */
  JOB_DEAD(120),
  /** The job has no result, because it was cancelled, replaced, purged or deleted. */
  JOB_CANCELLED(121),
  /** The job has no result, because its TTL ended before a worker took it. */
  JOB_EXPIRED(122),
  /**
   * The store has neither the job nor a result of it. It never had the job, retention has deleted
   * it, or the time to keep its result is over.
   */
  JOB_UNKNOWN(123),
  /** A system call failed. The error has the operating system's error number. */
  IO(200),
  /** The disk or the quota is full. Nothing was stored. Appends work again when there is room. */
  DISK_FULL(201),
  /** The operating system denies access to a file or directory. */
  PERMISSION_DENIED(202),
  /** There is not enough memory, not enough that can be locked, or no thread. */
  OUT_OF_MEMORY(203),
  /** The process or the machine has no free file descriptor. Calls work again when there is one. */
  TOO_MANY_OPEN_FILES(204),
  /** The file system is mounted read-only. */
  READ_ONLY_FILE_SYSTEM(205),
  /**
   * A file would become larger than the process ({@code RLIMIT_FSIZE}) or the file system allows.
   */
  FILE_TOO_LARGE(206),
  /** A file or directory of the store does not exist: something removed it. */
  PATH_NOT_FOUND(207),
  /** Data is damaged: a record, a queue or a file in {@code config/}. */
  CORRUPTION(300),
  /** A file or directory in the store's directory does not belong to a store. */
  FOREIGN_FILE(301),
  /** A file has a size that it cannot have in a store. */
  WRONG_FILE_SIZE(302),
  /** A file of the log is missing. */
  MISSING_FILE(303),
  /** A bug of cairnlog. Please report it. */
  INTERNAL(900);

  private final int code;

  Status(int code) {
    this.code = code;
  }

  /** Returns the number of the status, which never changes. */
  public int code() {
    return code;
  }

  /**
   * Returns the status with a number, or {@link #INTERNAL} if this version does not know the
   * number.
   */
  public static Status fromCode(int code) {
    for (Status status : values()) {
      if (status.code == code) {
        return status;
      }
    }
    return INTERNAL;
  }
}
