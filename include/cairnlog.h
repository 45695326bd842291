// cairnlog: a durable message log that runs inside your program, in Apache RocketMQ's file format.
//
// To append, flush, and replay after a crash, you need these functions. The list of functions
// below begins with them:
//
//     cairn_store_open_with        opens a store or creates one, and recovers it after a crash
//     cairn_store_open             does the same, with the options in an object
//     cairn_store_append           appends a message
//     cairn_store_append_batch     appends several messages: all of them or none
//     cairn_store_flush            makes the appended messages durable
//     cairn_store_scan             passes the messages from an offset on to a function
//     cairn_store_remove_before    deletes the log files before an offset
//     cairn_store_close            makes everything durable, and closes the store
//     cairn_store_free             frees the store
//
// To follow a queue, begin with cairn_tail_open. To read many messages fast, begin with
// cairn_cursor_open. To work on jobs, begin with cairn_consumer_open or cairn_push_consumer_start.
//
// The small library cairnlog-lite has only the log. The comments of its functions name it.
//
// These rules hold for all functions. The comment of a function adds only what is special.
// docs/c.md has the common tasks, and docs/reference/c.md tells how to build a program.
//
// Errors
//
// * A function that can fail returns a cairn_status, 0 for success. The compiler warns if you
//   ignore it.
// * Its last parameter, cairn_error **out_error, can be NULL. Otherwise the function sets it to
//   NULL, and after a failure to an object with the details. Free that with cairn_error_free.
// * CAIRN_STATUS_INVALID_ARGUMENT means, among others, that a pointer is NULL that must not be,
//   that an enum has no such number, or that max_messages is 0.
// * After cairn_store_close, functions that append, read or wait give CAIRN_STATUS_STORE_CLOSED.
// * A function that returns a value cannot fail. For a NULL object it returns 0, false, NULL or an
//   empty text, unless its comment says otherwise.
// * After CAIRN_STATUS_INTERNAL, a bug of cairnlog, your process lives, but the store refuses
//   writes until you open it again.
// * The library prints nothing, unless it aborts as described next. To get its log, call
//   cairn_set_log_callback.
//
// When memory runs out
//
// * If an allocation on the heap fails, the library writes a line to stderr and aborts the process
//   with SIGABRT. No function returns NULL or a status for it. For the store this is a crash, from
//   which the next opening recovers.
// * If the system refuses to map a file, to lock memory or to start a thread, the call gives
//   CAIRN_STATUS_OUT_OF_MEMORY, and the process continues.
//
// Ownership
//
// * A parameter T **out_... gives you an object, or NULL after a failure. Free the object with the
//   function cairn_..._free for its type. These functions accept NULL.
// * The library uses your arguments only until the function returns. You can then free or change
//   them. Only a callback and its user_data must stay valid for as long as the callback is called.
// * A pointer inside an object, such as a text, is valid until you free the object.
// * Text and bytes are a pointer and a length, without a terminator. Text is UTF-8. A path has the
//   bytes that the operating system uses.
// * Initialize a struct that begins with struct_size with its CAIRN_..._INIT. Your program then
//   also works with a library that has more or fewer fields. In a language without the macros,
//   call cairn_struct_init. ffi/examples/README.md lists the functions that replace macros.
//
// Pointers
//
// * A pointer to an object is NULL or comes from this library, and the object is not freed yet.
// * A pointer to a struct or a value is NULL or points to memory of the right size, which no other
//   thread changes during the call. Text and bytes have at least the stated length.
//
// Threads
//
// * Any thread can call any function, also several at once with the same object. Exceptions are
//   cairn_options, cairn_consumer_options, cairn_batch_items and cairn_cursor: use them on one
//   thread at a time.
// * Free an object last: no other call may use it during or after the call that frees it. Objects
//   that you got from a store can be freed after the store.
// * After fork(), the child can still use a store that was opened with shared=true, but needs
//   consumers and a transaction checker of its own. Other inherited stores give
//   CAIRN_STATUS_FORKED. The child can open any store that its parent does not have open, and every
//   store for reading.
// * A callback gets the user_data that you passed with it. Its other arguments are valid only
//   until it returns. It must return normally: not by a C++ exception or longjmp.
// * No function is a cancellation point. After pthread_cancel, a call runs to its end, and the
//   thread ends at its next cancellation point. So wait with a limit, and call pthread_testcancel.
//   Do not call the library with PTHREAD_CANCEL_ASYNCHRONOUS, and do not cancel its own threads.
//
// Signal handlers
//
// * A signal handler must not call any function of this library, because they take locks and
//   allocate memory. Let the handler set a volatile sig_atomic_t or write to a pipe, and let a
//   thread that sees this close the store.
// * A signal ends no waiting call. Wait with a limit, and look at your flag in between, or call
//   cairn_consumer_interrupt on another thread.
//
// Offsets and times
//
// * A physical offset is a position in the log, in bytes. A queue offset is the index of a message
//   in its queue, from 0.
// * A function with timeout_ms waits at most so many milliseconds. 0 does not wait, and
//   CAIRN_WAIT_FOREVER has no limit.
//
// This file is generated: change ffi/src and run `make header`.


#ifndef CAIRNLOG_H
#define CAIRNLOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

// The compiler warns if you ignore the result of the function.
#if defined(__cplusplus) || (defined(__STDC_VERSION__) && __STDC_VERSION__ >= 202311L)
#define CAIRN_MUST_CHECK [[nodiscard]]
#elif defined(__GNUC__)
#define CAIRN_MUST_CHECK __attribute__((warn_unused_result))
#else
#define CAIRN_MUST_CHECK
#endif

// The version of this header; cairn_version_number() tells that of the loaded library.
#define CAIRN_VERSION_MAJOR 0
#define CAIRN_VERSION_MINOR 8
#define CAIRN_VERSION_PATCH 0
#define CAIRN_VERSION_NUMBER 8000
#define CAIRN_VERSION_STRING "0.8.0"

// The initial value of a struct with struct_size: the size, and 0 in all other fields.
#ifdef __cplusplus
// The header can be included inside `extern "C"`, where no template may be.
extern "C++" template <typename Struct> inline Struct cairn_init() {
    Struct value = Struct();
    value.struct_size = static_cast<uint32_t>(sizeof(Struct));
    return value;
}
#define CAIRN_INIT(type) (cairn_init<type>())
#else
#define CAIRN_INIT(type) {.struct_size = (uint32_t)sizeof(type)}
#endif
#define CAIRN_MESSAGE_INIT CAIRN_INIT(cairn_message)
#define CAIRN_APPEND_RESULT_INIT CAIRN_INIT(cairn_append_result)
#define CAIRN_POSITIONS_INIT CAIRN_INIT(cairn_positions)
#define CAIRN_READ_REQUEST_INIT CAIRN_INIT(cairn_read_request)
#define CAIRN_SCAN_OPTIONS_INIT CAIRN_INIT(cairn_scan_options)
#define CAIRN_MESSAGE_VIEW_INIT CAIRN_INIT(cairn_message_view)
#define CAIRN_ASSIGNED_QUEUE_INIT CAIRN_INIT(cairn_assigned_queue)
#define CAIRN_DELAY_INIT CAIRN_INIT(cairn_delay)
#define CAIRN_RECOVERY_PROGRESS_INIT CAIRN_INIT(cairn_recovery_progress)
#define CAIRN_REPLICATION_STATUS_INIT CAIRN_INIT(cairn_replication_status)
#define CAIRN_REPLICATION_PEER_INIT CAIRN_INIT(cairn_replication_peer)
#define CAIRN_DISTRIBUTION_INIT CAIRN_INIT(cairn_distribution)
#define CAIRN_TRANSACTION_CHECK_INIT CAIRN_INIT(cairn_transaction_check)
// `make generated` writes from here on, from tools/bindings/table.py.
#define CAIRN_BACKLOG_INIT CAIRN_INIT(cairn_backlog)
#define CAIRN_JOB_ERROR_INIT CAIRN_INIT(cairn_job_error)
#define CAIRN_JOB_INIT CAIRN_INIT(cairn_job)
#define CAIRN_SERIES_INIT CAIRN_INIT(cairn_series)
#define CAIRN_WORKER_INIT CAIRN_INIT(cairn_worker)
#define CAIRN_FOLLOWER_INIT CAIRN_INIT(cairn_follower)
#define CAIRN_QUEUE_PROGRESS_INIT CAIRN_INIT(cairn_queue_progress)
#define CAIRN_LISTENER_STATE_INIT CAIRN_INIT(cairn_listener_state)
#define CAIRN_RECOVERY_REPORT_INIT CAIRN_INIT(cairn_recovery_report)
#define CAIRN_TOPIC_STATS_INIT CAIRN_INIT(cairn_topic_stats)
#define CAIRN_STORE_STATS_INIT CAIRN_INIT(cairn_store_stats)
// `make generated` writes up to here.

// Makes a cairn_str from a string literal.
#ifdef __cplusplus
#define CAIRN_STR(literal) (cairn_str{"" literal, sizeof(literal) - 1})
#else
#define CAIRN_STR(literal) ((cairn_str){"" literal, sizeof(literal) - 1})
#endif

// Makes a cairn_bytes from a string literal, for example as a body.
#ifdef __cplusplus
#define CAIRN_BYTES(literal) (cairn_bytes{(const uint8_t *)"" literal, sizeof(literal) - 1})
#else
#define CAIRN_BYTES(literal) ((cairn_bytes){(const uint8_t *)"" literal, sizeof(literal) - 1})
// The initial value of a cairn_message with a topic and a body, both string literals.
#define CAIRN_MESSAGE(topic_literal, body_literal) \
    {.struct_size = (uint32_t)sizeof(cairn_message), \
     .topic = CAIRN_STR(topic_literal), \
     .body = CAIRN_BYTES(body_literal)}
#endif


// As the queue of a message: the store chooses the queue. Messages with the same first key get to
// the same queue, and all others take turns. Without `cairn_store_create_topic`, this is queue 0.
#define CAIRN_ANY_QUEUE -1

// The number of elements in `append_latency_counts`.
#define CAIRN_LATENCY_CLASSES 13

// The size of the id of a row, with its final zero.
#define CAIRN_OUTBOX_ID_SIZE 37

// The version of the ABI in this header. The upper 16 bits change only together with the soname.
// The lower 16 bits change with every added function, number or field.
#define CAIRN_ABI_VERSION 10

// A timeout in milliseconds that never ends.
#define CAIRN_WAIT_FOREVER 18446744073709551615ull

// The result of a call: 0 for success, otherwise the cause.
//
// 1 to 99: the call was wrong. 100 to 199: the state of the store does not allow it. 200 to 299:
// the operating system refused something. 300 to 399: data is damaged. 900: a bug of cairnlog.
// Numbers never change. Later versions can add some, so treat an unknown number by its range.
enum cairn_status
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // Success.
    CAIRN_STATUS_OK = 0,
    // An argument is outside its limits, or an option does not exist.
    CAIRN_STATUS_INVALID_ARGUMENT = 1,
    // The topic is empty.
    CAIRN_STATUS_TOPIC_EMPTY = 2,
    // The topic has more than 255 bytes.
    CAIRN_STATUS_TOPIC_TOO_LONG = 3,
    // The topic contains something other than ASCII letters, digits, `%`, `-`, `_` and `|`.
    CAIRN_STATUS_TOPIC_ILLEGAL = 4,
    // The body is empty.
    CAIRN_STATUS_BODY_EMPTY = 5,
    // The body is larger than `max_message_size_bytes`.
    CAIRN_STATUS_BODY_TOO_LARGE = 6,
    // The encoded properties have more than 32767 bytes.
    CAIRN_STATUS_PROPERTIES_TOO_LARGE = 7,
    // A property's name or value is empty, or contains a separator byte (0x01, 0x02) that it must
    // not contain.
    CAIRN_STATUS_PROPERTIES_ILLEGAL = 8,
    // The record or the batch does not fit into one log file.
    CAIRN_STATUS_MESSAGE_TOO_LARGE = 9,
    // The queue id is negative.
    CAIRN_STATUS_QUEUE_ID_ILLEGAL = 10,
    // The batch is not encoded correctly, or the topic does not take this kind of message or
    // batch.
    CAIRN_STATUS_BATCH_ILLEGAL = 11,
    // The physical offset is outside the readable part of the log, or the queue offset is after
    // the end of the queue.
    CAIRN_STATUS_OFFSET_OUT_OF_RANGE = 12,
    // No record begins at this physical offset.
    CAIRN_STATUS_NOT_A_RECORD = 13,
    // There is no store in this directory.
    CAIRN_STATUS_STORE_NOT_FOUND = 14,
    // The filter expression is wrong, or it uses something that filters do not support.
    CAIRN_STATUS_FILTER_ILLEGAL = 15,
    // The group name is empty, has more than 255 bytes, or contains an illegal character.
    CAIRN_STATUS_GROUP_ILLEGAL = 16,
    // No open transaction has its half message at this physical offset.
    CAIRN_STATUS_NO_SUCH_TRANSACTION = 17,
    // The store is closed.
    CAIRN_STATUS_STORE_CLOSED = 100,
    // This process or another one has the store open for writing.
    CAIRN_STATUS_STORE_LOCKED = 101,
    // A write or a sync failed. The store refuses writes until it is opened again.
    CAIRN_STATUS_FENCED = 102,
    // The store could not get space for the message in time, or it can create no more log files.
    CAIRN_STATUS_NOT_WRITEABLE = 103,
    // Another append has held the append lock for longer than `page_cache_busy_timeout_ms`. Try
    // again.
    CAIRN_STATUS_PAGE_CACHE_BUSY = 104,
    // The message is in the log, but its sync did not finish within `sync_flush_timeout_ms`, so it
    // may not be durable yet. The error has its position. Do not append it again.
    CAIRN_STATUS_FLUSH_TIMEOUT = 105,
    // The time ran out before the event that the call waits for.
    CAIRN_STATUS_WAIT_TIMEOUT = 106,
    // The call came from a child of `fork()`. Only the process that opened the store can use it.
    CAIRN_STATUS_FORKED = 107,
    // All transient pool buffers are in use, and `fast_fail_if_no_buffer` is set.
    CAIRN_STATUS_POOL_EXHAUSTED = 108,
    // The store is open for reading only.
    CAIRN_STATUS_READ_ONLY = 109,
    // A queue file or an index file cannot be written, so consumers do not get new messages. The
    // error has the cause. The store tries again every second.
    CAIRN_STATUS_DISPATCH_BLOCKED = 110,
    // The disk is fuller than `disk_space_warning_ratio`, has no room to finish more jobs, or the
    // log has reached its limit and `when_full` is `refuse`. The store refuses appends until there
    // is room.
    CAIRN_STATUS_DISK_USAGE_HIGH = 111,
    // The message is in the log, but too few slaves had it within `replica_timeout_ms`. The error
    // has its position. Do not append it again.
    CAIRN_STATUS_REPLICA_TIMEOUT = 112,
    // Too few slaves are connected, or they lack too much of the log. Nothing was stored.
    CAIRN_STATUS_NOT_ENOUGH_REPLICAS = 113,
    // The program has interrupted the poll. The consumer can poll again.
    CAIRN_STATUS_INTERRUPTED = 114,
    // A cluster lacks this call, or the store has the format of a later version. Nothing was
    // changed.
    CAIRN_STATUS_UNSUPPORTED = 115,
    // The answer of a broker was lost. The message may or may not be stored.
    CAIRN_STATUS_OUTCOME_UNKNOWN = 116,
    // A broker or all name servers were down or busy for `cluster_timeout_ms`. An append has
    // stored nothing.
    CAIRN_STATUS_BROKER_UNAVAILABLE = 117,
    // A broker has refused the request. The text has its reason.
    CAIRN_STATUS_BROKER_REFUSED = 118,
    // A conditional append would have got another queue offset than it names. Nothing was stored.
    // The offset of the error is the next queue offset of the queue.
    CAIRN_STATUS_CONFLICT = 119,
    // The job has no result, because it is a dead letter. The text has its last error.
    CAIRN_STATUS_JOB_DEAD = 120,
    // The job has no result, because it was cancelled, replaced, purged or deleted.
    CAIRN_STATUS_JOB_CANCELLED = 121,
    // The job has no result, because its TTL ended before a worker took it.
    CAIRN_STATUS_JOB_EXPIRED = 122,
    // The store has neither the job nor a result of it. It never had the job, retention has
    // deleted it, or the time to keep its result is over.
    CAIRN_STATUS_JOB_UNKNOWN = 123,
    // A system call failed. The error has the operating system's error number.
    CAIRN_STATUS_IO = 200,
    // The disk or the quota is full. Nothing was stored. Appends work again when there is room.
    CAIRN_STATUS_DISK_FULL = 201,
    // The operating system denies access to a file or directory.
    CAIRN_STATUS_PERMISSION_DENIED = 202,
    // There is not enough memory, not enough that can be locked, or no thread.
    CAIRN_STATUS_OUT_OF_MEMORY = 203,
    // The process or the machine has no free file descriptor. Calls work again when there is one.
    CAIRN_STATUS_TOO_MANY_OPEN_FILES = 204,
    // The file system is mounted read-only.
    CAIRN_STATUS_READ_ONLY_FILE_SYSTEM = 205,
    // A file would become larger than the process (`RLIMIT_FSIZE`) or the file system allows.
    CAIRN_STATUS_FILE_TOO_LARGE = 206,
    // A file or directory of the store does not exist: something removed it.
    CAIRN_STATUS_PATH_NOT_FOUND = 207,
    // Data is damaged: a record, a queue or a file in `config/`.
    CAIRN_STATUS_CORRUPTION = 300,
    // A file or directory in the store's directory does not belong to a store.
    CAIRN_STATUS_FOREIGN_FILE = 301,
    // A file has a size that it cannot have in a store.
    CAIRN_STATUS_WRONG_FILE_SIZE = 302,
    // A file of the log is missing.
    CAIRN_STATUS_MISSING_FILE = 303,
    // A bug of cairnlog. Please report it.
    CAIRN_STATUS_INTERNAL = 900,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_status cairn_status;
#else
typedef int32_t cairn_status;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// How threads wait for the append lock.
enum cairn_append_lock
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // They sleep. The default.
    CAIRN_APPEND_LOCK_MUTEX = 0,
    // They spin and never sleep. Use it only with more cores than appending threads.
    CAIRN_APPEND_LOCK_SPIN = 1,
    // They spin for a time that adapts to how long the lock is held, then they sleep.
    CAIRN_APPEND_LOCK_ADAPTIVE = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_append_lock cairn_append_lock;
#else
typedef int32_t cairn_append_lock;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// How an append compresses a body.
//
// RocketMQ's client in Java reads both methods from version 4.9.4 on. Most of its other clients
// read neither, and some of them give the program the compressed bytes without an error.
enum cairn_compression
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // The body is stored as it is. The default.
    CAIRN_COMPRESSION_NONE = 0,
    // LZ4, which is faster.
    CAIRN_COMPRESSION_LZ4 = 1,
    // Zstandard, whose result is smaller.
    CAIRN_COMPRESSION_ZSTD = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_compression cairn_compression;
#else
typedef int32_t cairn_compression;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// Which members of a group get a message.
enum cairn_consume_mode
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // One of them. The store keeps the group's offsets. The default.
    CAIRN_CONSUME_MODE_CLUSTERING = 0,
    // All of them. Each begins where `cairn_consumer_options_set_start_from` says, because the
    // store keeps no offsets. Messages that a member cannot process are dropped.
    CAIRN_CONSUME_MODE_BROADCASTING = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_consume_mode cairn_consume_mode;
#else
typedef int32_t cairn_consume_mode;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// Whether a consumer gets the next message of a queue before it has acknowledged the last one.
enum cairn_consume_order
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // Yes. The default.
    CAIRN_CONSUME_ORDER_CONCURRENT = 0,
    // No. The messages of a queue are processed in their order.
    CAIRN_CONSUME_ORDER_ORDERLY = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_consume_order cairn_consume_order;
#else
typedef int32_t cairn_consume_order;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The result of a `cairn_consume_callback`.
enum cairn_consume_status
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // All messages are done.
    CAIRN_CONSUME_STATUS_SUCCESS = 0,
    // The messages failed. The group redelivers them after the backoff, as after
    // `cairn_delivery_retry_later`.
    CAIRN_CONSUME_STATUS_RETRY_LATER = 1,
    // Your program stops before the work is done. The group redelivers the messages at once, as
    // after `cairn_delivery_give_back`. This does not count as a failed attempt.
    CAIRN_CONSUME_STATUS_GIVE_BACK = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_consume_status cairn_consume_status;
#else
typedef int32_t cairn_consume_status;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// What opening does with a damaged record that has good records after it.
enum cairn_damage_policy
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // It fails with `CAIRN_STATUS_CORRUPTION` and does not change the log. The default.
    CAIRN_DAMAGE_POLICY_REFUSE = 0,
    // It copies everything from the damaged record on to `lost+found/`, and cuts the log there.
    CAIRN_DAMAGE_POLICY_TRUNCATE = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_damage_policy cairn_damage_policy;
#else
typedef int32_t cairn_damage_policy;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// When an append returns.
enum cairn_flush_mode
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // When the record is in the page cache. It then survives a crash of the process, and after the
    // next flush also a power failure. RocketMQ's `ASYNC_FLUSH`. The default.
    CAIRN_FLUSH_MODE_ASYNC = 0,
    // When the record is synced to the device. It then survives a power failure. RocketMQ's
    // `SYNC_FLUSH`.
    CAIRN_FLUSH_MODE_SYNC = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_flush_mode cairn_flush_mode;
#else
typedef int32_t cairn_flush_mode;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// Some of the jobs that a group has in a topic. Those with the name of a state have its number.
enum cairn_job_set
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // Those that wait for their time or for a retry.
    CAIRN_JOB_SET_SCHEDULED = 1,
    // Those that a consumer can get now.
    CAIRN_JOB_SET_READY = 2,
    // Those that consumers have not acknowledged yet.
    CAIRN_JOB_SET_RUNNING = 3,
    // The dead letters.
    CAIRN_JOB_SET_DEAD = 5,
    // Those that have failed, and are scheduled or ready for another attempt.
    CAIRN_JOB_SET_RETRYING = 100,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_job_set cairn_job_set;
#else
typedef int32_t cairn_job_set;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The state of one job in one group.
enum cairn_job_state
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // The store never had the job, or retention has deleted it.
    CAIRN_JOB_STATE_UNKNOWN = 0,
    // The job is scheduled: it waits for its time or for a retry.
    CAIRN_JOB_STATE_SCHEDULED = 1,
    // The job is ready: a consumer can get it now.
    CAIRN_JOB_STATE_READY = 2,
    // The job is running: a consumer has it, and has not acknowledged it.
    CAIRN_JOB_STATE_RUNNING = 3,
    // The group has acknowledged or skipped the job, or its dead letter was deleted.
    CAIRN_JOB_STATE_FINISHED = 4,
    // The job is a dead letter.
    CAIRN_JOB_STATE_DEAD = 5,
    // The job was cancelled, replaced or purged.
    CAIRN_JOB_STATE_CANCELLED = 6,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_job_state cairn_job_state;
#else
typedef int32_t cairn_job_state;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// How important a diagnostic message is. Higher numbers are less important.
enum cairn_log_level
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // No messages. Only for `max_level`.
    CAIRN_LOG_LEVEL_OFF = 0,
    // Something failed, and an operator must act.
    CAIRN_LOG_LEVEL_ERROR = 1,
    // Something is wrong, but the store continues to work.
    CAIRN_LOG_LEVEL_WARN = 2,
    // A step that an operator wants to know, such as opening, recovery and closing.
    CAIRN_LOG_LEVEL_INFO = 3,
    // Details for finding faults.
    CAIRN_LOG_LEVEL_DEBUG = 4,
    // Everything.
    CAIRN_LOG_LEVEL_TRACE = 5,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_log_level cairn_log_level;
#else
typedef int32_t cairn_log_level;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The kinds of values that a store measures.
enum cairn_measured
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // Messages, by the time that their append took, with the wait for a sync. If a store waits for
    // no sync, one append in 16 is measured, and counts for those before it.
    CAIRN_MEASURED_APPEND = 0,
    // Appends that had to wait for others, by the time they waited.
    CAIRN_MEASURED_LOCK_WAIT = 1,
    // Syncs of the log, by the time they took.
    CAIRN_MEASURED_SYNC = 2,
    // Syncs of the log, by the number of messages that they made durable.
    CAIRN_MEASURED_GROUP_SIZE = 3,
    // Messages, by the time from their append until their queue had them.
    CAIRN_MEASURED_DISPATCH_LAG = 4,
    // Messages, by the time from their append until a consumer of a group got them.
    CAIRN_MEASURED_CONSUMER_LAG = 5,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_measured cairn_measured;
#else
typedef int32_t cairn_measured;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// What a scan does when it meets damage.
enum cairn_on_damage
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // It gives `CAIRN_STATUS_CORRUPTION`, and stays there.
    CAIRN_ON_DAMAGE_FAIL = 0,
    // It continues with the next intact record, and verifies all CRCs for that. It reports the
    // damaged range, logs a warning, and counts the range in the metrics. A batch beside the range
    // can be incomplete. A file that is missing or cannot be read is still an error.
    CAIRN_ON_DAMAGE_SKIP = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_on_damage cairn_on_damage;
#else
typedef int32_t cairn_on_damage;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The defaults of a store and its consumers.
enum cairn_preset
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // Those of a log. The default.
    CAIRN_PRESET_NONE = 0,
    // Those of a job queue, which docs/concepts.md lists.
    CAIRN_PRESET_JOBS = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_preset cairn_preset;
#else
typedef int32_t cairn_preset;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The outcome of a read. To find nothing is not an error. The numbers below 100 are RocketMQ's.
//
// docs/reference/c.md lists the next offset for each outcome.
enum cairn_read_outcome
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // The batch has at least one message.
    CAIRN_READ_OUTCOME_FOUND = 0,
    // The filter wants none of the messages that were read, or no message has the key or the id.
    // Continue at the batch's next offset.
    CAIRN_READ_OUTCOME_NO_MATCHED_MESSAGE = 1,
    // Retention has removed these messages. Continue at the batch's next offset.
    CAIRN_READ_OUTCOME_MESSAGE_WAS_REMOVING = 2,
    // The queue has no file for this queue offset. Continue at the batch's next offset. In a
    // reader beside the writer that can be the same queue offset: then the log still has these
    // messages, and the writer is about to build the file again. Wait for it.
    CAIRN_READ_OUTCOME_OFFSET_FOUND_NULL = 3,
    // The queue offset is after the end of the queue. The next offset is the end.
    CAIRN_READ_OUTCOME_OFFSET_OVERFLOW_BADLY = 4,
    // The queue offset is the end of the queue. The next message will be there. A tail or a
    // consumer whose time runs out gives this, too.
    CAIRN_READ_OUTCOME_OFFSET_OVERFLOW_ONE = 5,
    // The queue offset is before the first message of the queue, which is the next offset.
    CAIRN_READ_OUTCOME_OFFSET_TOO_SMALL = 6,
    // There is no such queue.
    CAIRN_READ_OUTCOME_NO_MATCHED_LOGIC_QUEUE = 7,
    // The queue has never had a message.
    CAIRN_READ_OUTCOME_NO_MESSAGE_IN_QUEUE = 8,
    // A read of the log found no message, because the physical offset is the end of the log.
    CAIRN_READ_OUTCOME_END_OF_LOG = 100,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_read_outcome cairn_read_outcome;
#else
typedef int32_t cairn_read_outcome;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The phases of opening a store, in their order.
enum cairn_recovery_phase
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // It reads and checks the records, to find the end of the log.
    CAIRN_RECOVERY_PHASE_LOG = 0,
    // It copies the positions of records to the queues and the key index.
    CAIRN_RECOVERY_PHASE_QUEUES = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_recovery_phase cairn_recovery_phase;
#else
typedef int32_t cairn_recovery_phase;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// Where a group begins in a queue for which it has no offset yet.
enum cairn_start_from
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // With the first message that is appended after the consumer has joined.
    CAIRN_START_FROM_LAST = 0,
    // With the first message of the queue.
    CAIRN_START_FROM_FIRST = 1,
    // With the first message that was stored at or after a time.
    CAIRN_START_FROM_TIMESTAMP = 2,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_start_from cairn_start_from;
#else
typedef int32_t cairn_start_from;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// Which message `cairn_store_offset_at_time` finds.
enum cairn_time_boundary
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // The first one stored at or after the time. If there is none, the end of the queue.
    CAIRN_TIME_BOUNDARY_LOWER = 0,
    // The last one stored at or before the time. If there is none, the first message.
    CAIRN_TIME_BOUNDARY_UPPER = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_time_boundary cairn_time_boundary;
#else
typedef int32_t cairn_time_boundary;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// The answer of a transaction checker about an open transaction.
enum cairn_transaction_answer
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // Not known yet. The store asks again later.
    CAIRN_TRANSACTION_ANSWER_UNKNOWN = 0,
    // Commit it: consumers get its message.
    CAIRN_TRANSACTION_ANSWER_COMMIT = 1,
    // Roll it back: consumers never get its message.
    CAIRN_TRANSACTION_ANSWER_ROLLBACK = 2,
    // Not known, because the program is being stopped. The store asks again later, and this call
    // does not count towards `transaction_check_max`.
    CAIRN_TRANSACTION_ANSWER_STOPPED = 3,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_transaction_answer cairn_transaction_answer;
#else
typedef int32_t cairn_transaction_answer;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// Whether an append waits for the sync, with `CAIRN_FLUSH_MODE_SYNC`.
enum cairn_wait_mode
#if defined(__cplusplus) || __STDC_VERSION__ >= 202311L
  : int32_t
#endif // defined(__cplusplus) || __STDC_VERSION__ >= 202311L
 {
    // It waits. When it returns, the message survives a power failure. The default.
    CAIRN_WAIT_MODE_STORE_OK = 0,
    // It does not wait. When it returns, the message survives a crash of the process. RocketMQ's
    // property `WAIT` with the value `false`.
    CAIRN_WAIT_MODE_NONE = 1,
};
#ifndef __cplusplus
#if __STDC_VERSION__ >= 202311L
typedef enum cairn_wait_mode cairn_wait_mode;
#else
typedef int32_t cairn_wait_mode;
#endif // __STDC_VERSION__ >= 202311L
#endif // __cplusplus

// A list of the queues that were assigned to a consumer. Later changes do not change it.
typedef struct cairn_assigned_queues cairn_assigned_queues;

// Messages that were read. They point into the mapped log files, and stay valid until you free the
// batch, also after the store is closed or freed.
typedef struct cairn_batch cairn_batch;

// Messages in the encoding of RocketMQ's clients, for `cairn_store_append_batch` and
// `cairn_store_append_packed`.
typedef struct cairn_batch_items cairn_batch_items;

// A member of a consumer group that polls for messages.
typedef struct cairn_consumer cairn_consumer;

// The options of a consumer. Opening a consumer copies them, so you can free them afterwards or
// open more consumers with them.
typedef struct cairn_consumer_options cairn_consumer_options;

// Reads the log, a topic or a queue, without an allocation or a call for each message. Use it on
// one thread at a time.
typedef struct cairn_cursor cairn_cursor;

// Scheduled messages, which wait for their time or their delay level. Later changes of the store
// do not change it. It keeps the log files of its messages mapped until you free it.
typedef struct cairn_delays cairn_delays;

// Why a call failed. Free it with `cairn_error_free`.
//
// It has a status, a message that names the file, the offset, the expected and the found value,
// and the position of the record if that was appended although the call failed.
typedef struct cairn_error cairn_error;

// A filter for messages. You can use it for any number of reads, of any store, on any number of
// threads at once. You can free it while tails or consumers still use it.
typedef struct cairn_filter cairn_filter;

// A list of `cairn_follower`. Later changes of the store do not change it.
typedef struct cairn_follower_list cairn_follower_list;

// The progress of a group in each queue. Later changes of the store do not change it.
typedef struct cairn_group_progress cairn_group_progress;

// A list of consumer groups. Later changes of the store do not change it.
typedef struct cairn_groups cairn_groups;

// A list of `cairn_job`. Later changes of the store do not change it. It keeps the log files of
// its messages mapped until you free it.
typedef struct cairn_job_list cairn_job_list;

// The metrics of a store since it was opened. Later changes of the store do not change it.
typedef struct cairn_metrics cairn_metrics;

// A list of open transactions. Later changes of the store do not change it.
typedef struct cairn_open_transactions cairn_open_transactions;

// The options of a store. Opening a store copies them, so you can free them afterwards or open
// more stores with them.
typedef struct cairn_options cairn_options;

// A table in your database, whose rows become jobs. A job is appended if and only if its
// transaction commits, and once. cairnlog makes the statements, and your callback runs them.
typedef struct cairn_outbox cairn_outbox;

// A member of a consumer group that calls a function for its messages, on its own threads.
typedef struct cairn_push_consumer cairn_push_consumer;

// A topic and queue to append to. Appending through it is faster, because the topic is checked
// only once.
typedef struct cairn_queue cairn_queue;

// A list of the queues of a topic. Later changes of the store do not change it.
typedef struct cairn_queue_ids cairn_queue_ids;

// A message in a batch or cursor, for the functions that take a `cairn_message_view`.
typedef struct cairn_record cairn_record;

// What opening a store found and did.
typedef struct cairn_recovery cairn_recovery;

// The state of a store's replication. Later changes do not change this object.
typedef struct cairn_replication cairn_replication;

// A list of `cairn_series`. Later changes of the store do not change it.
typedef struct cairn_series_list cairn_series_list;

// A statement with its parameters. It exists only during a `cairn_sql_callback`.
typedef struct cairn_statement cairn_statement;

// The statistics of a store. Later changes of the store do not change them.
typedef struct cairn_stats cairn_stats;

// A store. `cairn_store_open` opens it for reading and writing, `cairn_store_open_reader` for
// reading only. The comments call the second kind a reader.
typedef struct cairn_store cairn_store;

// Reads a queue message by message, and waits for new ones. If several threads use one tail, each
// message goes to one of them.
typedef struct cairn_tail cairn_tail;

// A list of topics. Later changes of the store do not change it.
typedef struct cairn_topics cairn_topics;

// A list of `cairn_worker`. Later changes of the store do not change it.
typedef struct cairn_worker_list cairn_worker_list;

// Text in UTF-8, without a terminator. `CAIRN_STR` and `cairn_str_from` make one.
typedef struct cairn_str {
    // The first byte. NULL if there is no text.
    const char *data;
    // The number of bytes.
    size_t length;
} cairn_str;

// The positions of the log, as physical offsets. They never decrease.
typedef struct cairn_positions {
    // Set by `CAIRN_POSITIONS_INIT`.
    uint32_t struct_size;
    // Always 0.
    uint32_t reserved;
    // The first byte that is still in the log.
    int64_t min_offset;
    // The end of the log: one past its last byte.
    int64_t max_offset;
    // Everything before this is in the page cache. It can be read and survives a crash of the
    // process.
    int64_t committed_offset;
    // Everything before this is synced to the device and survives a power failure. -1 in a reader.
    int64_t durable_offset;
    // Everything before this is in the queues and the key index. `min_offset` in a store without
    // queues. -1 in a reader.
    int64_t dispatched_offset;
} cairn_positions;

// The progress of opening a store. A newer library can add fields at the end.
typedef struct cairn_recovery_progress {
    // The size of this struct in the library, at least as large as in your header.
    uint32_t struct_size;
    // A `cairn_recovery_phase`.
    int32_t phase;
    // The bytes of the log that are done in this phase.
    uint64_t bytes_done;
    // The bytes of the log in this phase. It equals `bytes_done` in the last call of a phase, and
    // is larger before. In the last call of `CAIRN_RECOVERY_PHASE_LOG` it can be smaller than
    // before, because free space at the end of the log counts until then.
    uint64_t bytes_total;
} cairn_recovery_progress;

// Gets the progress of opening a store: at most ten times a second, and at the end of each phase.
//
// It runs on the thread that opens the store, and opening waits for it. It must not change or free
// the options with which the store is opened.
typedef void (*cairn_recovery_progress_callback)(const struct cairn_recovery_progress *progress,
                                                 void *user_data);

// Frees the `user_data` of a callback that is not called again. It runs exactly once, on any
// thread.
typedef void (*cairn_release_callback)(void *user_data);

// Bytes, without a terminator. `CAIRN_BYTES` and `cairn_bytes_from` make them from a text.
typedef struct cairn_bytes {
    // The first byte. NULL if there are no bytes.
    const uint8_t *data;
    // The number of bytes.
    size_t length;
} cairn_bytes;

// A property of a message. Name and value must not be empty. The name must not contain the bytes
// 0x01 and 0x02, the value not 0x02.
typedef struct cairn_property {
    // The name.
    struct cairn_str name;
    // The value.
    struct cairn_str value;
} cairn_property;

// The address of a producer or a store.
typedef struct cairn_host {
    // The IP address in network byte order. IPv4 uses the first four bytes.
    uint8_t address[16];
    // 4 for IPv4, 16 for IPv6, 0 for no address.
    uint32_t address_length;
    // The port, from 0 to 65535.
    uint32_t port;
} cairn_host;

// A message to append. Fields that you leave at 0 have their defaults; topic and body are
// required.
typedef struct cairn_message {
    // Set by `CAIRN_MESSAGE_INIT`.
    uint32_t struct_size;
    // The queue of the topic, from 0, or `CAIRN_ANY_QUEUE`.
    //
    // The default is queue 0. With `CAIRN_ANY_QUEUE`, in a topic with several queues, messages
    // with the same first key go to the same queue, and all others to the queues in turn.
    int32_t queue_id;
    // The topic: 1 to 255 ASCII letters, digits, `%`, `-`, `_` and `|`.
    struct cairn_str topic;
    // The body: 1 byte to 4 MiB, unless you raise the option `max_message_size_bytes`.
    struct cairn_bytes body;
    // The tag, by which consumers can filter (property `TAGS`). Empty for none.
    struct cairn_str tag;
    // The keys, by which the message can be found (property `KEYS`). A key must not be empty or
    // contain a space.
    const struct cairn_str *keys;
    // The number of keys.
    size_t key_count;
    // More properties. With the tag and the keys, they have at most 32767 bytes. An append
    // refuses the names on which RocketMQ acts, such as `WAIT` and `DELAY`. The prefix `CAIRN_`
    // belongs to the store. A tag and keys replace the properties `TAGS` and `KEYS`.
    const struct cairn_property *properties;
    // The number of these properties.
    size_t property_count;
    // A number for your own use. The store ignores it.
    int32_t flag;
    // RocketMQ's system flags. The store sets 0x10 and 0x20 from the addresses, and refuses 0xC0.
    // With 0x1, an append refuses the body unless it decompresses to at most
    // `max_message_size_bytes`.
    int32_t sys_flag;
    // The producer's clock, in milliseconds since the Unix epoch. 0 for the store's clock.
    int64_t born_timestamp_ms;
    // The producer's address. The store's address if `address_length` is 0.
    struct cairn_host born_host;
    // The number of earlier attempts that failed.
    int32_t reconsume_times;
    // A `cairn_wait_mode`.
    int32_t wait_mode;
    // For a committed transaction, the physical offset of its half message. Otherwise 0.
    int64_t prepared_transaction_offset;
    // The delay after which consumers get the message: a level of the option
    // `message_delay_level`, from 1. 0 for no delay. A number above the last level means the last
    // level. An append refuses a number above 2147483647, because C makes it from a negative one.
    //
    // The result of the append then has the position in the topic `SCHEDULE_TOPIC_XXXX`, where the
    // message waits.
    uint32_t delay_level;
    // Must be 0.
    uint32_t reserved;
    // The time to wait before consumers get the message, in milliseconds and as long as you like.
    // 0 for no delay.
    //
    // Set only one of `delay_level`, `delay_ms` and `deliver_at_ms`, and none of them for a batch
    // or a transaction. The result of the append has the position in the topic
    // `rmq_sys_wheel_timer`, where the message waits.
    //
    // A delay keeps its length if the clock is set, unless this happens while the machine is off
    // or a RocketMQ broker has the store.
    uint64_t delay_ms;
    // The time at which consumers get the message, in milliseconds since the Unix epoch. 0 for no
    // such time. A time in the past means at once.
    //
    // The time follows the machine's clock, also if the clock is set.
    int64_t deliver_at_ms;
    // A key against duplicates (property `UNIQ_KEY`). Empty for none.
    //
    // If the topic got a message with this key within the option `dedup_window_ms`, nothing is
    // appended. The result then has the position of that message, and its `repeated` is 1.
    // Messages of a batch or a transaction cannot have such a key.
    //
    // By default the key counts for one hour, also after the job is finished and deleted.
    // Cancelling the job frees the key.
    struct cairn_str unique_key;
    // The TTL: how long consumers can get the message, in milliseconds from the time at which it
    // is due. After that they skip it. 0 for no limit. Messages of a batch or a transaction
    // cannot have one.
    //
    // A job that a consumer has taken in time never expires, unless a power failure makes the
    // group forget that.
    uint64_t expires_ms;
    // How urgent the message is, in a topic of `cairn_store_create_priority_topic`. Consumers get
    // messages with a higher number first. If it is not 0, it takes the place of `queue_id`.
    // Messages of a batch or a transaction must have 0.
    //
    // A retry or a delayed job keeps its priority. Jobs of other topics count as priority 0.
    uint64_t priority;
    // A key with which this message replaces the scheduled job of the topic that was appended with
    // the same `debounce_key`. A job that is ready stays. Empty for none. It needs an empty
    // `unique_key`.
    //
    // While new jobs arrive faster than their delay, none of them runs.
    struct cairn_str debounce_key;
    // 1 if `unique_key` counts until the job is finished, dead or cancelled, and not for
    // `dedup_window_ms`. Otherwise 0.
    //
    // If you repeat an append whose answer was lost, and its job is finished by then, the job runs
    // twice. A group that has stopped for good holds the keys of its unfinished jobs until you
    // delete it.
    uint32_t unique_until_finished;
    // For `cairn_store_every`: 1 to skip a run while the last one is unfinished. Otherwise 0.
    uint32_t no_overlap;
    // A `cairn_compression`. A body that does not shrink is stored as it is.
    // `max_message_size_bytes` applies before the compression. Reads give the original body.
    //
    // A batch must have 0. To compress it, call `cairn_store_append_packed`.
    int32_t compression;
    // Must be 0.
    uint32_t reserved_2;
} cairn_message;

// The position of an appended message or batch, in the log and in its queue.
typedef struct cairn_append_result {
    // Set by `CAIRN_APPEND_RESULT_INIT`.
    uint32_t struct_size;
    // The size of all records of this call, in bytes.
    uint32_t size_bytes;
    // The physical offset of the first record.
    int64_t physical_offset;
    // The physical offset after the last record. `cairn_store_wait_durable` takes it.
    int64_t end_offset;
    // The queue offset of the first message. 0 if `sys_flag` marks the message as a prepared or
    // rolled back transaction.
    int64_t queue_offset;
    // The queue of the topic.
    int32_t queue_id;
    // The number of messages.
    uint32_t message_count;
    // The store's clock at the append, in milliseconds since the Unix epoch. It never decreases
    // along the log.
    int64_t store_timestamp_ms;
    // The store's address in the record.
    struct cairn_host store_host;
    // 1 if nothing was appended, because an earlier message has the same `unique_key`. The
    // position is that of the earlier one. Otherwise 0.
    uint32_t repeated;
    // Always 0.
    uint32_t reserved;
} cairn_append_result;

// Gets the result of an asynchronous append, exactly once. It is not called if the append function
// itself failed.
//
// `result` is the position of the message, or NULL if that is not known. `error` is NULL if
// `status` is `CAIRN_STATUS_OK`.
//
// All calls for a store run one after the other, on one thread of the store. The callback can
// read, and can append if it does not wait for the result. It must not wait for durability, call
// `cairn_store_flush`, or close or free the store.
typedef void (*cairn_append_callback)(cairn_status status,
                                      const struct cairn_append_result *result,
                                      const struct cairn_error *error,
                                      void *user_data);

// A message that was read. Its pointers are valid until `cairn_batch_free`. Those from a cursor
// are valid until the next `cairn_cursor_next` or `cairn_cursor_free`.
typedef struct cairn_message_view {
    // Set by `CAIRN_MESSAGE_VIEW_INIT`.
    uint32_t struct_size;
    // The queue of the topic.
    int32_t queue_id;
    // The message in its batch or cursor. For the library's own use.
    const struct cairn_record *record;
    // The stored bytes of the record, `record_length` of them.
    const uint8_t *record_data;
    // The physical offset of the record.
    int64_t physical_offset;
    // The physical offset after the record.
    int64_t end_offset;
    // The queue offset of the message.
    int64_t queue_offset;
    // The store's clock at the append, in milliseconds since the Unix epoch.
    int64_t store_timestamp_ms;
    // The producer's clock, in milliseconds since the Unix epoch.
    int64_t born_timestamp_ms;
    // For a committed transaction, the physical offset of its half message. Otherwise 0.
    int64_t prepared_transaction_offset;
    // The topic.
    struct cairn_str topic;
    // The body that was appended. If it is stored compressed, the call that fills the view
    // decompresses it. If that fails, `data` is NULL, and the call fills all other fields and
    // gives `CAIRN_STATUS_CORRUPTION`. The other messages stay readable.
    struct cairn_bytes body;
    // The tag. Empty if there is none.
    struct cairn_str tag;
    // The keys, separated by spaces. Empty if there are none.
    struct cairn_str keys;
    // The properties in their stored form, without the CRC of the record.
    struct cairn_bytes properties;
    // The size of the record in bytes.
    uint32_t record_length;
    // The record's magic number: -626843481 (V1) or -626843477 (V2).
    int32_t magic;
    // The stored CRC-32 of the body, without its highest bit.
    uint32_t body_crc;
    // The producer's own number.
    int32_t flag;
    // RocketMQ's system flags, without the bits of a compression. So you can append them with
    // `body`.
    int32_t sys_flag;
    // The number of earlier attempts that failed.
    int32_t reconsume_times;
    // The producer's address.
    struct cairn_host born_host;
    // The store's address.
    struct cairn_host store_host;
    // Set it to 1 before the view is filled, if you may not need the body. A compressed one is
    // then NULL in `body`, and `cairn_message_view_body` decompresses it.
    uint32_t lazy_body;
    // Always 0.
    uint32_t reserved;
} cairn_message_view;

// A request to read from a queue. Only the topic is required.
typedef struct cairn_read_request {
    // Set by `CAIRN_READ_REQUEST_INIT`.
    uint32_t struct_size;
    // The queue of the topic.
    int32_t queue_id;
    // The topic.
    struct cairn_str topic;
    // The queue offset of the first message to read.
    int64_t offset;
    // The largest number of messages. 0 for 32.
    size_t max_messages;
    // The largest size of all records together, in bytes. At least one message is returned. 0 for
    // 128 MiB.
    size_t max_bytes;
    // A filter, or NULL for all messages.
    const struct cairn_filter *filter;
} cairn_read_request;

// The position of a cursor or a tail, which you can save anywhere, such as in your database. One
// that begins there gives `CAIRN_STATUS_CORRUPTION` if the log before it is no longer the same, as
// after a restore or a power failure. It needs no initial value, and later versions add no fields.
typedef struct cairn_bookmark {
    // ASCII text, which ends with a NUL byte.
    char text[64];
} cairn_bookmark;

// Gets a message of `cairn_store_scan`. Returns whether the scan continues.
typedef bool (*cairn_scan_callback)(const struct cairn_message_view *message, void *user_data);

// Which messages a scan returns, and in which order. With its initial value it returns all, from
// the oldest one on. The pointers are needed only during the call that takes the options.
typedef struct cairn_scan_options {
    // Set by `CAIRN_SCAN_OPTIONS_INIT`.
    uint32_t struct_size;
    // A `cairn_on_damage`.
    int32_t on_damage;
    // The physical offset at which the scan begins, such as a `cairn_cursor_offset`. Forwards,
    // NULL and 0 mean the oldest message. A reverse scan returns the messages before this offset,
    // and NULL means the end of the log.
    const int64_t *from_offset;
    // The physical offset at which the scan ends for good, or NULL. Forwards, it returns the
    // messages that begin before this offset. A reverse scan returns those that begin at or after
    // it.
    const int64_t *until;
    // Only messages of this topic, from all its queues. Empty for all topics.
    struct cairn_str topic;
    // A filter, or NULL for all messages.
    const struct cairn_filter *filter;
    // If this is not 0, the newest message comes first. Such a scan cannot wait. Without `until`,
    // it ends at the oldest message that the log still has.
    uint32_t reverse;
    // If this is not 0, the scan ends where the log is synced, in each flush mode. It asks the
    // writer for no sync. If no writer lives, it syncs the files itself.
    uint32_t durable;
    // A scan returns the messages of a pack or an inner batch one by one in any case, unless
    // `whole_packs` is set. If this is not 0, each record also comes without its compression, and
    // so does each message of a pack that has fewer bytes than messages. Version 0.6 can have
    // stored such a pack. Its messages share one physical offset, so a scan that continues there
    // repeats them.
    uint32_t unpack;
    // Must be 0.
    uint32_t reserved;
    // Only messages whose store time is this one or later, in milliseconds since the Unix epoch.
    // It is the earlier limit in a reverse scan, too. NULL for no limit.
    const int64_t *from_time;
    // Only messages whose store time is this one or earlier, in the same unit. NULL for no limit.
    // A scan that waits ends for good once the newest message of the log is later, unless RocketMQ
    // writes the log.
    const int64_t *until_time;
    // Only messages with this key, or with this unique key. It has no space. Empty for all
    // messages.
    struct cairn_str key;
    // The name under which the store keeps the position of a cursor, which `cairn_cursor_commit`
    // saves. It has 1 to 127 letters, digits, `%`, `-`, `_` and `|`. Empty for none.
    //
    // The cursor begins at the saved position, and with a new name at the oldest message. A
    // `from_offset` that is not NULL replaces the position at once, and so does a bookmark.
    // Without these, the call gives `CAIRN_STATUS_INVALID_ARGUMENT` if the name has had another
    // topic, key or filter.
    //
    // The cursor returns only durable messages, and cannot be a reverse one. It holds the name
    // until it is freed or its store is closed. Meanwhile, others get `CAIRN_STATUS_STORE_LOCKED`.
    struct cairn_str name;
    // If this is not 0, the scan returns each pack or inner batch as one message, and cannot begin
    // inside one. `unpack` must then be 0.
    uint32_t whole_packs;
    // Must be 0.
    uint32_t reserved_2;
    // The text of the `cairn_bookmark` at which the scan begins. Empty for none. The scan cannot
    // be a reverse one, or have another `from_offset` than 0.
    struct cairn_str bookmark;
    // The physical offset at which a new name begins, such as the end of the log, or NULL. It does
    // not move a name that has a position. Without a name, it counts if the scan has neither a
    // bookmark nor a `from_offset`.
    const int64_t *initial_offset;
} cairn_scan_options;

// Gets a damaged range of the log that `cairn_store_scan_with` has skipped: the physical offset of
// its first byte, and that after its last one.
typedef void (*cairn_skipped_callback)(int64_t begin_offset, int64_t end_offset, void *user_data);

// The main fields of a message from a cursor. `cairn_cursor_get` gives all of them. The pointers
// are valid until the next `cairn_cursor_next` or `cairn_cursor_free`. It needs no initial value,
// and later versions add no fields.
typedef struct cairn_cursor_message {
    // The topic.
    struct cairn_str topic;
    // The body that was appended, also if it is stored compressed.
    struct cairn_bytes body;
    // The physical offset of the message. Message number i of a pack has that of the pack plus i.
    int64_t physical_offset;
    // The physical offset at which a scan continues after the message.
    int64_t end_offset;
    // The queue offset of the message. The cursor of a queue gives the one in that queue.
    int64_t queue_offset;
    // The store's clock at the append, in milliseconds since the Unix epoch.
    int64_t store_timestamp_ms;
    // The queue of the topic.
    int32_t queue_id;
    // RocketMQ's system flags, without the bits of a compression.
    int32_t sys_flag;
} cairn_cursor_message;

// When and where a message will be delivered.
typedef struct cairn_delay {
    // Set by `CAIRN_DELAY_INIT`.
    uint32_t struct_size;
    // The queue of the topic.
    int32_t queue_id;
    // The topic. Valid until you free the `cairn_delays`.
    struct cairn_str topic;
    // The time in milliseconds since the Unix epoch.
    int64_t deliver_at_ms;
    // The schedule of a message from `cairn_store_every`. Otherwise empty. Valid as long as
    // `topic`.
    struct cairn_str every;
} cairn_delay;

// A queue that is assigned to a consumer.
typedef struct cairn_assigned_queue {
    // Set by `CAIRN_ASSIGNED_QUEUE_INIT`.
    uint32_t struct_size;
    // The queue of the topic.
    int32_t queue_id;
    // The topic. Valid until you free the list.
    struct cairn_str topic;
} cairn_assigned_queue;

// Processes messages of one queue, in their order. Returns one `cairn_consume_status` for all of
// them. Any other number means `CAIRN_CONSUME_STATUS_RETRY_LATER`. The status does not count for
// a message after `cairn_delivery_acknowledge_with_result`, `cairn_delivery_retry_after`,
// `cairn_delivery_snooze`, `cairn_delivery_give_up` or `cairn_delivery_give_back`.
//
// It runs on threads of the push consumer, on several at once if there are several. A message can
// be redelivered. Do not free `batch`.
//
// The callback can append and wait. It must not close or free a store or a push consumer.
typedef int32_t (*cairn_consume_callback)(const struct cairn_batch *batch, void *user_data);

// What the threads of a listener are doing.
typedef struct cairn_listener_state {
    // Set by `CAIRN_LISTENER_STATE_INIT`.
    uint32_t struct_size;
    // Whether the listener gets no more messages. 1 or 0.
    uint32_t stopped;
    // The number of threads that have not ended.
    uint64_t threads;
    // The number of threads that are in a call of the listener.
    uint64_t busy_threads;
    // The age of the oldest running call, or zero. In microseconds.
    uint64_t oldest_call_us;
} cairn_listener_state;

// The progress of a consumer group in one queue.
typedef struct cairn_queue_progress {
    // Set by `CAIRN_QUEUE_PROGRESS_INIT`.
    uint32_t struct_size;
    // The queue of the topic.
    int32_t queue_id;
    // The topic. Valid until you free the object from which you have the struct.
    struct cairn_str topic;
    // The queue offset at which the group resumes.
    int64_t committed;
    // The queue offset of the queue's first message.
    int64_t min_offset;
    // The queue offset after the queue's last message.
    int64_t max_offset;
    // The number of messages that the group has not consumed. Messages that retention has deleted
    // do not count.
    uint64_t lag;
} cairn_queue_progress;

// How many jobs of one topic a group has in each state. Two are equal if these counts are.
typedef struct cairn_backlog {
    // Set by `CAIRN_BACKLOG_INIT`.
    uint32_t struct_size;
    // Always 0.
    uint32_t reserved;
    // The number of jobs that a consumer can get now. Jobs that the group's filters or a TTL will
    // skip count, too.
    uint64_t ready;
    // The number of jobs that consumers have not acknowledged yet.
    uint64_t running;
    // The number of jobs that wait for their time or for a retry. A series counts as one.
    uint64_t scheduled;
    // The number of dead letters that were neither retried nor deleted.
    uint64_t dead;
    // The time for which the oldest ready job has been ready, or zero without one. In
    // microseconds.
    uint64_t oldest_ready_age_us;
    // Whether the group is paused, or this topic of it. 1 or 0.
    uint32_t paused;
    // Always 0.
    uint32_t reserved_2;
} cairn_backlog;

// A job in one group.
typedef struct cairn_job {
    // Set by `CAIRN_JOB_INIT`.
    uint32_t struct_size;
    // The state. A `cairn_job_state`.
    int32_t state;
    // The id, which is the same for each attempt. Valid until you free the object from which you
    // have the struct.
    struct cairn_str id;
    // The topic to which the job was first appended. Valid until you free the object from which
    // you have the struct.
    struct cairn_str topic;
    // The number of attempts that have failed.
    uint32_t attempts;
    // The number of times that its worker has died, or has let it time out, if consumers have
    // `max_crashes`.
    uint32_t crashes;
    // The time at which a scheduled job is due. For others, that at which they became ready, or a
    // dead letter. In milliseconds since the Unix epoch.
    int64_t due_ms;
    // The error of the last attempt, or empty. Valid until you free the object from which you have
    // the struct.
    struct cairn_str error;
    // The number of elements that `cairn_job_list_errors` has.
    uint64_t errors_count;
    // The schedule for the next run of a series, or empty. Valid until you free the object from
    // which you have the struct.
    struct cairn_str schedule;
    // The time at which its process got it, or that of the last failover, or -1. In milliseconds
    // since the Unix epoch.
    int64_t running_since_ms;
    // The id of the process that runs the job, or 0. A reader does not know it.
    uint32_t process;
    // Whether it was cancelled or purged. It can still be running. 1 or 0.
    uint32_t cancelled;
} cairn_job;

// Why one attempt of a job has failed.
typedef struct cairn_job_error {
    // Set by `CAIRN_JOB_ERROR_INIT`.
    uint32_t struct_size;
    // The number of the attempt, from 1. It begins again when a dead letter is retried.
    uint32_t attempt;
    // The time of the failure. In milliseconds since the Unix epoch.
    int64_t time_ms;
    // The exception with its causes, or the text that the program noted. Valid until you free the
    // object from which you have the struct.
    struct cairn_str text;
    // The traceback of the exception, or empty. Only the newest error of a job keeps it. Valid
    // until you free the object from which you have the struct.
    struct cairn_str traceback;
} cairn_job_error;

// A recurring job.
typedef struct cairn_series {
    // Set by `CAIRN_SERIES_INIT`.
    uint32_t struct_size;
    // Whether a run is delivered although the last one is unfinished. 1 or 0.
    uint32_t overlap;
    // The topic of its runs. Valid until you free the object from which you have the struct.
    struct cairn_str topic;
    // The key that names it in this topic. Valid until you free the object from which you have the
    // struct.
    struct cairn_str key;
    // The schedule, with its time zone. Valid until you free the object from which you have the
    // struct.
    struct cairn_str schedule;
    // The time of the next run. In milliseconds since the Unix epoch.
    int64_t next_run_ms;
    // The id of the next run. Valid until you free the object from which you have the struct.
    struct cairn_str id;
} cairn_series;

// A present consumer or listener of a group.
typedef struct cairn_worker {
    // Set by `CAIRN_WORKER_INIT`.
    uint32_t struct_size;
    // The id of its process.
    uint32_t process;
    // The number of elements that `cairn_worker_list_topics` has.
    uint64_t topics_count;
    // The number of elements that `cairn_worker_list_running` has.
    uint64_t running_count;
} cairn_worker;

// A name under which a program scans the log.
typedef struct cairn_follower {
    // Set by `CAIRN_FOLLOWER_INIT`.
    uint32_t struct_size;
    // Whether a scan holds the name. 1 or 0.
    uint32_t is_open;
    // The name. Valid until you free the object from which you have the struct.
    struct cairn_str name;
    // The only topic that it reads, or empty. Valid until you free the object from which you have
    // the struct.
    struct cairn_str topic;
    // What it selects, such as `topic=orders filter=paid`, or `*` for all messages. A long text is
    // shortened. It is empty until a scan of version 0.8.0 or later has opened the name. Valid
    // until you free the object from which you have the struct.
    struct cairn_str selection;
    // The physical offset that it has committed.
    int64_t offset;
    // The size of the log after that offset, in bytes.
    uint64_t lag_bytes;
    // The reason why no scan can continue at that offset, or empty. Valid until you free the
    // object from which you have the struct.
    struct cairn_str problem;
} cairn_follower;

// An open transaction about which the store asks. A newer library can add fields at the end.
typedef struct cairn_transaction_check {
    // The size of this struct in the library, at least as large as in your header.
    uint32_t struct_size;
    // How often the store has asked about this transaction, this time included.
    uint32_t times;
    // The physical offset of the half message. `cairn_store_commit_transaction` takes it.
    int64_t half_offset;
    // The half message. Its own topic is the one of all half messages. Do not free this batch.
    const struct cairn_batch *batch;
    // The topic to which a commit appends the message.
    struct cairn_str topic;
    // The unique key of the message (property `UNIQ_KEY`), which is RocketMQ's id of the
    // transaction. Empty if there is none.
    struct cairn_str id;
    // The queue to which a commit appends the message.
    int32_t queue_id;
    // Always 0.
    uint32_t reserved;
} cairn_transaction_check;

// Decides what to do with an open transaction. Returns a `cairn_transaction_answer`. Any other
// number means `CAIRN_TRANSACTION_ANSWER_UNKNOWN`, and an error goes to the log callback.
//
// All calls for a store run one after the other, on one thread of the store. The callback can
// append, wait, and end this or other transactions. It must not close or free a store.
typedef int32_t (*cairn_transaction_callback)(const struct cairn_transaction_check *check,
                                              void *user_data);

// Runs a statement in your database, and gives each row that it returns to
// `cairn_statement_add_row`. Returns false if that has failed. The call of cairnlog then gives
// `CAIRN_STATUS_IO`.
typedef bool (*cairn_sql_callback)(struct cairn_statement *statement, void *user_data);

// The role of a store, and the end of its log.
typedef struct cairn_replication_status {
    // Set by `CAIRN_REPLICATION_STATUS_INIT`.
    uint32_t struct_size;
    // Always 0.
    uint32_t reserved;
    // `none`, `async_master`, `sync_master` or `slave`, as the option `role` has it.
    struct cairn_str role;
    // Where a master listens for slaves; for a slave the address of its master.
    struct cairn_str address;
    // Why a slave has no master at present. Absent if it has one.
    struct cairn_str failure;
    // The physical offset after the last byte of this log.
    int64_t end;
    // The number of connected slaves of a master. 1 for a slave that is connected with its master.
    uint64_t peers;
} cairn_replication_status;

// A machine with which the store is connected.
typedef struct cairn_replication_peer {
    // Set by `CAIRN_REPLICATION_PEER_INIT`.
    uint32_t struct_size;
    // Always 0.
    uint32_t reserved;
    // Its address. Absent if it is unknown. Valid until you free the `cairn_replication`.
    struct cairn_str address;
    // The physical offset after the last byte that it has.
    int64_t end;
    // How many bytes the slave lacks.
    uint64_t lag_bytes;
    // How old the newest message is that the slave has, in milliseconds. 0 if it has them all.
    uint64_t lag_ms;
} cairn_replication_peer;

// What opening a store has found and done, or would do.
typedef struct cairn_recovery_report {
    // Set by `CAIRN_RECOVERY_REPORT_INIT`.
    uint32_t struct_size;
    // Whether there was no store before. 1 or 0.
    uint32_t created;
    // Whether the last use of the store ended with a clean shutdown. 1 or 0.
    uint32_t clean_stop;
    // Always 0.
    uint32_t reserved;
    // The number of log files.
    uint64_t files;
    // The number of records that recovery read.
    uint64_t records;
    // The physical offset at which the log begins.
    int64_t min_offset;
    // The physical offset after the last good record.
    int64_t end_offset;
    // The number of bytes that recovery removed from the end of the log, after copying them to
    // `lost+found/`.
    uint64_t bytes_set_aside;
    // The number of log files that recovery deleted after the end of the log.
    uint64_t files_removed;
    // The duration of the recovery. In microseconds.
    uint64_t duration_us;
    // The file in `lost+found/` with the removed bytes, or empty if there are none. Valid until
    // you free the object from which you have the struct.
    struct cairn_str set_aside;
    // What was wrong at the end of the log, or empty. Valid until you free the object from which
    // you have the struct.
    struct cairn_str damage;
} cairn_recovery_report;

// Statistics of a store since it was opened.
typedef struct cairn_store_stats {
    // Set by `CAIRN_STORE_STATS_INIT`.
    uint32_t struct_size;
    // Always 0.
    uint32_t reserved;
    // The number of appended messages.
    uint64_t messages;
    // The size of their records, in bytes.
    uint64_t bytes;
    // The number of calls that appended nothing, because they failed.
    uint64_t refused;
    // The number of syncs of log files.
    uint64_t syncs;
    // The duration of the longest append, in milliseconds. If a message has only a body and waits
    // for nothing, one append in 16 is measured.
    uint64_t append_latency_max_ms;
    // The number of appends by duration, including the wait for the sync. The buckets are
    // RocketMQ's: up to 0, 10, 50, 100, 200, 500 ms, 1, 2, 3, 4, 5, 10 s, and longer.
    uint64_t append_latency_counts[CAIRN_LATENCY_CLASSES];
    // The number of delayed messages that the store has put into their queues.
    uint64_t delayed_delivered;
    // The number of delayed messages that the store has given up when they were due: they are
    // damaged, retention has deleted them, or their topic or queue cannot exist.
    uint64_t delayed_undeliverable;
    // The number of messages that consumers skipped, because their TTL had passed. Each group
    // counts.
    uint64_t expired;
} cairn_store_stats;

// Statistics of one topic since the store was opened.
typedef struct cairn_topic_stats {
    // Set by `CAIRN_TOPIC_STATS_INIT`.
    uint32_t struct_size;
    // Always 0.
    uint32_t reserved;
    // The topic. Valid until you free the object from which you have the struct.
    struct cairn_str topic;
    // The number of appended messages.
    uint64_t messages;
    // The size of their records, in bytes.
    uint64_t bytes;
} cairn_topic_stats;

// How values are distributed. Times are in nanoseconds. Except for `count` and `max`, the values
// can be up to a quarter too high.
typedef struct cairn_distribution {
    // Set by `CAIRN_DISTRIBUTION_INIT`.
    uint32_t struct_size;
    // Always 0.
    uint32_t reserved;
    // The number of measured values.
    uint64_t count;
    // The sum of the values.
    uint64_t sum;
    // The highest value.
    uint64_t max;
    // The median (p50): half of the values do not exceed this.
    uint64_t p50;
    // The 90th percentile (p90).
    uint64_t p90;
    // The 99th percentile (p99).
    uint64_t p99;
    // The 99.9th percentile (p99.9).
    uint64_t p999;
} cairn_distribution;

// Gets diagnostic messages, on any thread, and on several threads at once.
//
// `level` is a `cairn_log_level`, `target` the part of the library, and `message` one line. The
// callback must not call `cairn_set_log_callback`, or close or free a store. Messages from calls
// that it makes itself are dropped.
typedef void (*cairn_log_callback)(int32_t level,
                                   struct cairn_str target,
                                   struct cairn_str message,
                                   void *user_data);

#ifdef __cplusplus
extern "C" {
#endif // __cplusplus

// ---- Append, flush and replay ----

// Opens a store like `cairn_store_open`, with its options in a text, such as `"flush_mode=sync"`.
// Each line of the text has one option: its name in docs/reference/options.md, `=`, and the
// value. As in a configuration file, a line that begins with `#` or `!` is a comment. Blanks can
// come before that sign. A `#` later in a line belongs to the value.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an unknown name or an impossible value.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_open_with(struct cairn_str path,
                                   struct cairn_str options,
                                   struct cairn_store **out_store,
                                   struct cairn_error **out_error);

// Opens a store for reading and writing. Creates it if there is none. `path` can also be the
// address of a cluster, such as `rocketmq://nameserver:9876`; see `docs/rocketmq.md`.
//
// `options` can be NULL for all defaults. Opening recovers the store after a crash. It can fail
// with `CAIRN_STATUS_STORE_LOCKED` (the message names the process that has the store open),
// `CAIRN_STATUS_CORRUPTION`, `CAIRN_STATUS_FOREIGN_FILE`, `CAIRN_STATUS_WRONG_FILE_SIZE`,
// `CAIRN_STATUS_MISSING_FILE`, `CAIRN_STATUS_STORE_NOT_FOUND`, `CAIRN_STATUS_UNSUPPORTED` (the
// store has the format of a later version) and the statuses from 200 on. If it fails, it removes
// the files and directories of a new store again.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_open(struct cairn_str path,
                              const struct cairn_options *options,
                              struct cairn_store **out_store,
                              struct cairn_error **out_error);

// Appends a message. Returns when it is as safe as the option `flush_mode` and the message's
// `wait_mode` ask for.
//
// `out_result` can be NULL. After a failure the message is not in the log, unless
// `cairn_error_appended` gives its position, as after `CAIRN_STATUS_FLUSH_TIMEOUT`.
//
// After `CAIRN_STATUS_FLUSH_TIMEOUT` or `CAIRN_STATUS_REPLICA_TIMEOUT`, do not append the message
// again. Pass the `end_offset` of that position to `cairn_store_wait_durable`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_append(struct cairn_store *store,
                                const struct cairn_message *message,
                                struct cairn_append_result *out_result,
                                struct cairn_error **out_error);

// Appends an encoded batch as consecutive records: all of them or none.
//
// This also holds for readers in other processes, and after a crash of this one or a power
// failure.
//
// `items` comes from `cairn_batch_items_bytes` or a RocketMQ client. `shared` has what all
// messages have in common: topic, queue, system flags, addresses, tag, keys and properties. Its
// body is ignored. Its flag must be 0, or that of an item. An item must not have another tag,
// other keys or another value of a property than `shared`, and no reserved property such as
// `TIMER_DELAY_SEC`. `out_result` can be NULL.
//
// If `shared` has `CAIRN_ANY_QUEUE` and no keys, and all items have the same first key, the batch
// goes to the queue of this key.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_append_batch(struct cairn_store *store,
                                      const struct cairn_message *shared,
                                      struct cairn_bytes items,
                                      struct cairn_append_result *out_result,
                                      struct cairn_error **out_error);

// Makes all messages durable that were appended before the call.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_flush(struct cairn_store *store,
                               struct cairn_error **out_error);

// Calls `callback` on this thread for each message of a topic, from all its queues, in the order
// in which they got there. At the end it waits for more. It returns when none arrives for
// `timeout_ms`, or when the callback returns false.
//
// An empty `topic` means all topics. `from_offset` is a physical offset: 0 for the oldest message,
// or `end_offset` of the last one that you had.
//
// If retention has removed the message there, gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE`. If the
// store is closed during the wait, gives `CAIRN_STATUS_STORE_CLOSED`. The callback must not free
// the store.
//
// If a body cannot be decompressed, the callback gets its message with NULL in `body.data`. The
// scan continues, and gives `CAIRN_STATUS_CORRUPTION` when it returns.
//
// A delayed message appears when it is due, and that of a transaction at its commit. Retries, dead
// letters and the store's own records appear only if you name their topic. `cairn_store_read_log`
// gives all records.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_scan(const struct cairn_store *store,
                              struct cairn_str topic,
                              int64_t from_offset,
                              uint64_t timeout_ms,
                              cairn_scan_callback callback,
                              void *user_data,
                              struct cairn_error **out_error);

// Deletes the log files that end at or before a physical offset. Otherwise like
// `cairn_store_remove_expired`.
//
// This call also deletes unfinished jobs, whatever the retention rule is.
//
// `offset` is a physical offset. `*out_files` is the number of deleted log files. `*out_bytes` is
// the size of the deleted log files, in bytes. The pointers can be NULL. Gives
// `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` if the offset is after the end of the log.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_remove_before(struct cairn_store *store,
                                       int64_t offset,
                                       uint64_t *out_files,
                                       uint64_t *out_bytes,
                                       struct cairn_error **out_error);

// Closes a store: makes everything durable, runs all callbacks that are due, and releases the
// lock. You must still call `cairn_store_free`.
//
// If it fails, the store is closed, but the last messages may not be durable. A second call
// returns the same status. Do not call it from a callback: it would wait for itself. The callback
// of `cairn_store_set_transaction_checker` gets `CAIRN_STATUS_INVALID_ARGUMENT`.
//
// It first waits for running callbacks of push consumers, for at most 10 seconds. The jobs of
// longer calls are redelivered.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_close(struct cairn_store *store,
                               struct cairn_error **out_error);

// Frees a store. Closes it first if necessary; only the log callback then learns of a failure. Do
// not call it from a callback. Objects that you got from the store stay valid until you free them.
//
// Also in cairnlog-lite.
void cairn_store_free(struct cairn_store *store);

// ---- Opening and closing ----

// Opens a store for reading only, also while this or another process writes to it. Needs only
// permission to read the directory, takes no lock and changes nothing.
//
// All functions that read messages work on it, also `cairn_tail_open`, and so do
// `cairn_store_take_metrics` and `cairn_store_take_replication`. Functions that append, flush or
// delete, and those for groups, transactions, statistics and dispatch, give
// `CAIRN_STATUS_READ_ONLY`.
//
// - New messages appear when the writer has dispatched them, and in the log as soon as their
//   records are complete. A waiting call looks for them at least every 50 ms.
// - The writer can close the store, crash, and open it again. The reader follows it.
// - Messages that retention deletes can be read for up to one second more. Batches stay valid.
// - If the writer cuts damaged records off the log, reading there gives `CAIRN_STATUS_CORRUPTION`.
//   Then open the reader again.
//
// `options` can be NULL. Only these options count: the paths of the log, `message_index_enable`,
// `max_open_queue_files`, `check_crc_on_read` and `sigbus_guard_enable`. It fails with
// `CAIRN_STATUS_STORE_NOT_FOUND` if there is no store, otherwise like `cairn_store_open`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_open_reader(struct cairn_str path,
                                     const struct cairn_options *options,
                                     struct cairn_store **out_store,
                                     struct cairn_error **out_error);

// Returns whether the store was opened by `cairn_store_open_reader`.
//
// Also in cairnlog-lite.
bool cairn_store_is_reader(const struct cairn_store *store);

// Returns the path with which the store was opened.
//
// Also in cairnlog-lite.
struct cairn_str cairn_store_path(const struct cairn_store *store);

// Returns the size of a log file in bytes.
//
// Also in cairnlog-lite.
uint64_t cairn_store_segment_size_bytes(const struct cairn_store *store);

// Returns what opening found and did. Do not free it: it belongs to the store. NULL for a reader.
//
// Also in cairnlog-lite.
const struct cairn_recovery *cairn_store_recovery(const struct cairn_store *store);

// Gives the positions of the log. `durable_offset` is never above `committed_offset`, and that
// never above `max_offset`, also while other threads append.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_positions(const struct cairn_store *store,
                                   struct cairn_positions *out_positions,
                                   struct cairn_error **out_error);

// Waits until everything before a physical offset is durable. Pass the `end_offset` of a
// `cairn_append_result`. With the role `sync_master`, also waits until enough slaves have it.
//
// Gives `CAIRN_STATUS_WAIT_TIMEOUT` when the time runs out, `CAIRN_STATUS_FENCED` if a sync
// failed, and `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` for an offset after the end of the log.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_wait_durable(const struct cairn_store *store,
                                      int64_t physical_offset,
                                      uint64_t timeout_ms,
                                      struct cairn_error **out_error);

// Returns whether the store is closed. NULL gives true.
//
// Also in cairnlog-lite.
bool cairn_store_is_closed(const struct cairn_store *store);

// Makes options with all defaults.
//
// Also in cairnlog-lite.
struct cairn_options *cairn_options_new(void);

// Makes options from the text of RocketMQ's `broker.conf`, which it reads as a broker does.
// Options that the text does not name have their defaults. A text with `storePathRootDir` and
// `storePathCommitLog` gives options for that store only.
//
// Names that are not options of a store are ignored. `cairn_options_unknown_name` lists them.
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if an option has an impossible value.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_from_properties(struct cairn_str text,
                                           struct cairn_options **out_options,
                                           struct cairn_error **out_error);

// Returns how many names `cairn_options_from_properties` ignored.
//
// Also in cairnlog-lite.
size_t cairn_options_unknown_count(const struct cairn_options *options);

// Returns one of the names that `cairn_options_from_properties` ignored, in the order of the text.
// `index` counts from 0. After the last name the result is empty.
//
// Also in cairnlog-lite.
struct cairn_str cairn_options_unknown_name(const struct cairn_options *options, size_t index);

// Sets any option by its name, with a value as text. docs/reference/options.md lists them.
// RocketMQ's names work, too: `flush_mode` is also `flushDiskType`.
//
// Sizes and counts are decimal and can end in `K`, `M`, `G` or `T` (powers of 1024). Times can end
// in `ms`, `s`, `min`, `h` or `d`. Booleans are `true` and `false`. Several paths are separated by
// commas.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT`, and changes nothing, if the option does not exist or
// cannot have this value. This also holds for the functions below that set one option.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set(struct cairn_options *options,
                               struct cairn_str name,
                               struct cairn_str value,
                               struct cairn_error **out_error);

// Chooses the defaults for all options that you do not set. A `cairn_preset`. The store remembers
// it, so other programs need not repeat it.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_preset(struct cairn_options *options,
                                      int32_t value);

// Sets the size of a log file in bytes for a new store. An existing store keeps its size. A
// multiple of 4096 from 65536 to 1073741824; default 1073741824.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_segment_size_bytes(struct cairn_options *options,
                                                  uint64_t value);

// Sets when an append returns. A `cairn_flush_mode`; default `CAIRN_FLUSH_MODE_ASYNC`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_flush_mode(struct cairn_options *options,
                                          int32_t value);

// Sets how threads wait for the append lock. A `cairn_append_lock`; default
// `CAIRN_APPEND_LOCK_MUTEX`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_append_lock(struct cairn_options *options,
                                           int32_t value);

// Sets what opening does with damage in the middle of the log. A `cairn_damage_policy`; default
// `CAIRN_DAMAGE_POLICY_REFUSE`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_damage_policy(struct cairn_options *options,
                                             int32_t value);

// Sets whether opening creates a store if there is none. 0 or 1; default 1.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_create_if_missing(struct cairn_options *options,
                                                 int32_t value);

// Sets how long an append with `CAIRN_FLUSH_MODE_SYNC` waits for its sync, in milliseconds. At
// least 1; default 5000.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_sync_flush_timeout_ms(struct cairn_options *options,
                                                     uint64_t value);

// Sets the time between two flushes with `CAIRN_FLUSH_MODE_ASYNC`, in milliseconds. At least 1;
// default 500.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_flush_interval_ms(struct cairn_options *options,
                                                 uint64_t value);

// Sets the size of the largest body, in bytes. At least 1; default 4194304.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_max_message_size_bytes(struct cairn_options *options,
                                                      uint32_t value);

// Sets how much disk space the store reserves, and how much memory it populates, ahead of the end
// of the log, in bytes. From 1048576 to 1073741824; default 33554432.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_reserve_ahead_bytes(struct cairn_options *options,
                                                   uint64_t value);

// Sets whether appends first go to private, locked buffers. With `CAIRN_FLUSH_MODE_ASYNC`, a crash
// of the process then loses the messages that are not yet in the page cache. 0 or 1; default 0.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_transient_store_pool_enable(struct cairn_options *options,
                                                           int32_t value);

// Sets whether each new record has a CRC over header, body and properties. RocketMQ before 5.2
// reads such records, but takes the CRC for a property. 0 or 1; default 1.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_append_record_crc(struct cairn_options *options,
                                                 int32_t value);

// Sets whether opening checks the CRC of every record that it reads. 0 or 1; default 1.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_check_crc_on_recover(struct cairn_options *options,
                                                    int32_t value);

// Sets whether the store has queues. Without them you can read the log only by physical offset,
// and opening after a crash reads all of the log. 0 or 1; default 1.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_consume_queue_enable(struct cairn_options *options,
                                                    int32_t value);

// Sets whether the store has a key index, which `cairn_store_query_key` needs. 0 or 1; default 1.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_message_index_enable(struct cairn_options *options,
                                                    int32_t value);

// Sets whether consumers get messages before they are durable, with `CAIRN_FLUSH_MODE_SYNC`. 0 or
// 1; default 0.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_read_uncommitted(struct cairn_options *options,
                                                int32_t value);

// Sets the function that gets the progress of opening a store. It replaces an earlier one. NULL
// for none.
//
// `cairn_plan_recovery` has only `CAIRN_RECOVERY_PHASE_LOG`. `cairn_store_open_reader` does not
// call the function.
//
// `release` can be NULL. It is called when `callback` is not called again, because another one was
// set or the options were freed. It is not called if this function fails, or if `callback` is
// NULL.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_options_set_recovery_progress(struct cairn_options *options,
                                                 cairn_recovery_progress_callback callback,
                                                 cairn_release_callback release,
                                                 void *user_data);

// Frees options.
//
// Also in cairnlog-lite.
void cairn_options_free(struct cairn_options *options);

// ---- Appending ----

// Appends a message only if it gets `queue_offset`, so only if no other message was appended to
// its queue since you have read it. An empty queue has the queue offset 0.
//
// Otherwise this gives `CAIRN_STATUS_CONFLICT` and stores nothing. `cairn_error_offset` then has
// the next queue offset of the queue.
//
// The message can have no delay, and cannot belong to a transaction. In a topic with several
// queues, it needs a queue id or a key. A cluster gives `CAIRN_STATUS_UNSUPPORTED`. The rest is as
// in `cairn_store_append`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_append_if(struct cairn_store *store,
                                   const struct cairn_message *message,
                                   int64_t queue_offset,
                                   struct cairn_append_result *out_result,
                                   struct cairn_error **out_error);

// Appends a recurring message, at the times of a schedule. Topic and `key` name the series. A call
// for the same ones with another schedule or message replaces it. A call with the same ones
// changes nothing, and sets `repeated` of the result to 1. So a program can make this call at each
// start.
//
// The schedule is an interval of at least 1 second, such as `10m` or `1d`, or a cron expression of
// five fields, such as `0 9 * * mon-fri`. A time zone can follow the fields, as in
// `0 9 * * * Europe/Berlin`. Without one, they mean the local time zone of this call.
//
// The first message is due at the next time of the schedule. If the store is closed at some of
// these times, it delivers one message for all of them after the next opening.
// `cairn_store_cancel` with the key ends the series. `out_result` is the position of the scheduled
// message. It can be NULL.
//
// With five fields, a day must match either day field, or both if one of them begins with `*`. A
// cron expression can also have six fields, with the second first, as in Spring and Quartz. One
// day field must then be `*` or `?`, and days of the week need their names. `@hourly`, `@daily`,
// `@weekly`, `@monthly` and `@yearly` mean the beginning of each.
//
// A time that daylight saving skips is due right after the gap, and a time that exists twice is
// due the first time. If the second, minute or hour begins with `*`, the job follows the real time
// instead. The call fails if the machine does not know the time zone, which needs the system's
// package `tzdata`.
CAIRN_MUST_CHECK
cairn_status cairn_store_every(struct cairn_store *store,
                               struct cairn_str schedule,
                               struct cairn_str key,
                               const struct cairn_message *message,
                               struct cairn_append_result *out_result,
                               struct cairn_error **out_error);

// Appends several messages in their order, and waits once for all of them. Stops at the first
// message that it refuses. The messages before it stay in the log.
//
// `*out_appended` is their number, also after a failure. As many elements of `out_results` are
// set; it can be NULL. All elements of an array must have the same `struct_size`.
//
// Both arrays have `count` elements.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_append_many(struct cairn_store *store,
                                     const struct cairn_message *messages,
                                     size_t count,
                                     struct cairn_append_result *out_results,
                                     size_t *out_appended,
                                     struct cairn_error **out_error);

// Appends a message and returns at once. `callback` gets the result.
//
// If this succeeds, the callback is called exactly once: at the latest during `cairn_store_close`,
// and possibly before this function returns. You can free the message when this function returns.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_append_async(struct cairn_store *store,
                                      const struct cairn_message *message,
                                      cairn_append_callback callback,
                                      void *user_data,
                                      struct cairn_error **out_error);

// Like `cairn_store_append_batch`, but the keys of the items do not choose the queue.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_append_batch_in_turn(struct cairn_store *store,
                                              const struct cairn_message *shared,
                                              struct cairn_bytes items,
                                              struct cairn_append_result *out_result,
                                              struct cairn_error **out_error);

// Like `cairn_store_append_batch`, but only if the first message gets `queue_offset`. Otherwise it
// fails as `cairn_store_append_if` does.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_append_batch_if(struct cairn_store *store,
                                         const struct cairn_message *shared,
                                         struct cairn_bytes items,
                                         int64_t queue_offset,
                                         struct cairn_append_result *out_result,
                                         struct cairn_error **out_error);

// Appends an encoded batch as one compressed message: a pack. Any topic takes it. `compression` is
// a `cairn_compression`. The other arguments are those of `cairn_store_append_batch`.
//
// The pack has the fields of `shared`, also a delay or a unique key. Scans and look-ups return
// the messages in it one by one. Queues, consumers and RocketMQ see one message with these fields,
// which `cairn_message_view_unpack` takes apart.
//
// Gives `CAIRN_STATUS_BODY_TOO_LARGE` if `items` has more than `max_message_size_bytes`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_append_packed(struct cairn_store *store,
                                       const struct cairn_message *shared,
                                       struct cairn_bytes items,
                                       int32_t compression,
                                       struct cairn_append_result *out_result,
                                       struct cairn_error **out_error);

// Appends an encoded batch as one record that contains all messages (RocketMQ's inner batch). The
// arguments are those of `cairn_store_append_batch`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_append_inner_batch(struct cairn_store *store,
                                            const struct cairn_message *shared,
                                            struct cairn_bytes items,
                                            struct cairn_append_result *out_result,
                                            struct cairn_error **out_error);

// Writes the message id of the first record to `out_text`, with a terminator. This is RocketMQ's
// `offsetMsgId`: 32 or 56 upper-case hexadecimal digits.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if `capacity` is less than 57, or if the result has no
// address.
//
// `out_text` has room for `capacity` bytes.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_append_result_message_id(const struct cairn_append_result *result,
                                            char *out_text,
                                            size_t capacity);

// Prepares a topic and queue for appends.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_queue_open(struct cairn_store *store,
                              struct cairn_str topic,
                              int32_t queue_id,
                              struct cairn_queue **out_queue,
                              struct cairn_error **out_error);

// Appends a message to the prepared queue, like `cairn_store_append`. Ignores the topic and the
// queue of the message.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_queue_append(struct cairn_queue *queue,
                                const struct cairn_message *message,
                                struct cairn_append_result *out_result,
                                struct cairn_error **out_error);

// Appends a message to the prepared queue, like `cairn_store_append_async`. Ignores the topic and
// the queue of the message.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_queue_append_async(struct cairn_queue *queue,
                                      const struct cairn_message *message,
                                      cairn_append_callback callback,
                                      void *user_data,
                                      struct cairn_error **out_error);

// Frees a prepared queue. The messages stay in the store.
//
// Also in cairnlog-lite.
void cairn_queue_free(struct cairn_queue *queue);

// Makes an empty batch.
//
// Also in cairnlog-lite.
struct cairn_batch_items *cairn_batch_items_new(void);

// Adds a message, with a copy of its body and properties. `properties` has the stored form: name,
// byte 0x01, value, byte 0x02, and so on. It can be empty. To give a tag and keys through
// fields, call `cairn_store_add_to_batch` or `cairn_store_add_to_pack`.
//
// Gives `CAIRN_STATUS_BATCH_ILLEGAL` for more than 2147483647 bytes of body or 32767 bytes of
// properties, and for properties that ask for a delay: a batch cannot be delayed. You can pass the
// properties of a stored message that was delayed.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_batch_items_add(struct cairn_batch_items *items,
                                   int32_t flag,
                                   struct cairn_bytes body,
                                   struct cairn_bytes properties,
                                   struct cairn_error **out_error);

// Adds a message to a batch for this store: its body, flag, tag, keys and properties. Pass its
// topic, queue and `wait_mode` to the append, which refuses another topic, and another queue
// unless that of the message is 0 or `CAIRN_ANY_QUEUE`.
//
// Gives `CAIRN_STATUS_BATCH_ILLEGAL` if the message has another topic or queue than an earlier
// one, or any other field, such as a delay or a born time, and soon after the batch has passed
// `max_message_size_bytes`. After a failure, `items` is as it was.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_add_to_batch(struct cairn_store *store,
                                      struct cairn_batch_items *items,
                                      const struct cairn_message *message,
                                      struct cairn_error **out_error);

// Like `cairn_store_add_to_batch`, for `cairn_store_append_packed`. A pack that is too large gives
// `CAIRN_STATUS_BODY_TOO_LARGE`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_add_to_pack(struct cairn_store *store,
                                     struct cairn_batch_items *items,
                                     const struct cairn_message *message,
                                     struct cairn_error **out_error);

// Returns the encoded batch. It is valid until you add a message or free the batch.
//
// Also in cairnlog-lite.
struct cairn_bytes cairn_batch_items_bytes(const struct cairn_batch_items *items);

// Frees a batch.
//
// Also in cairnlog-lite.
void cairn_batch_items_free(struct cairn_batch_items *items);

// ---- Reading ----

// Returns the name of a read outcome, for example `"FOUND"`, or `"UNKNOWN"`. The text is never
// freed.
//
// Also in cairnlog-lite.
const char *cairn_read_outcome_name(int32_t outcome);

// Reads the message that has a physical offset, also one in a pack.
//
// Gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE`, `CAIRN_STATUS_NOT_A_RECORD` or
// `CAIRN_STATUS_CORRUPTION` if there is none.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_read_at(const struct cairn_store *store,
                                 int64_t physical_offset,
                                 struct cairn_batch **out_batch,
                                 struct cairn_error **out_error);

// Reads messages in the order of the log, from a physical offset at which a record begins. If
// there is none yet, waits for the first one.
//
// Returns at most `max_messages` and at most `max_bytes` of records, but at least one message.
// Begin with `min_offset` of `cairn_store_positions`, and continue with `cairn_batch_next_offset`.
// When the time runs out or another thread closes the store, the batch is empty with
// `CAIRN_READ_OUTCOME_END_OF_LOG`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_read_log(const struct cairn_store *store,
                                  int64_t from_offset,
                                  size_t max_messages,
                                  size_t max_bytes,
                                  uint64_t timeout_ms,
                                  struct cairn_batch **out_batch,
                                  struct cairn_error **out_error);

// Returns what the read found, a `cairn_read_outcome`. NULL gives `CAIRN_READ_OUTCOME_END_OF_LOG`.
//
// Also in cairnlog-lite.
int32_t cairn_batch_outcome(const struct cairn_batch *batch);

// Returns the number of messages.
//
// Also in cairnlog-lite.
size_t cairn_batch_len(const struct cairn_batch *batch);

// Returns where to continue reading: a queue offset, or a physical offset after
// `cairn_store_read_log` and `cairn_store_read_at`. -1 for messages found by key or id, and for
// those of a consumer.
//
// Also in cairnlog-lite.
int64_t cairn_batch_next_offset(const struct cairn_batch *batch);

// Returns where the queue began when it was read: the queue offset of its first message. After
// `cairn_store_read_log` and `cairn_store_read_at`, the physical offset at which the log began. -1
// for messages found by key or id, and for those of a consumer.
//
// Also in cairnlog-lite.
int64_t cairn_batch_min_offset(const struct cairn_batch *batch);

// Returns where the queue ended when it was read: the queue offset after its last message. After
// `cairn_store_read_log` and `cairn_store_read_at`, the physical offset at which the readable log
// ended. -1 for messages found by key or id, and for those of a consumer.
//
// Also in cairnlog-lite.
int64_t cairn_batch_max_offset(const struct cairn_batch *batch);

// Gives a message of the batch. `index` counts from 0.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last message, and
// `CAIRN_STATUS_CORRUPTION` if the body of this message cannot be decompressed.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_batch_get(const struct cairn_batch *batch,
                             size_t index,
                             struct cairn_message_view *out_view);

// Finds a property by its name. Returns false, and sets `*out_value` to an empty text, if there is
// none. If the name occurs twice, the last value counts.
//
// The pointers of `view` are still valid.
//
// Also in cairnlog-lite.
bool cairn_message_view_property(const struct cairn_message_view *view,
                                 struct cairn_str key,
                                 struct cairn_str *out_value);

// Gives the properties one by one, in their stored order, to append a message with the same ones.
// Set `*cursor` to 0 first, then call this until it returns false.
//
// It leaves out `DELAY`, `WAIT` and `INNER_MULTI_QUEUE_OFFSET`, which would act on the new
// message, too. `cairn_message_view_property` finds them, and the field `properties` has them.
//
// The pointers of `view` are still valid.
//
// Also in cairnlog-lite.
bool cairn_message_view_next_property(const struct cairn_message_view *view,
                                      size_t *cursor,
                                      struct cairn_property *out_property);

// Like `cairn_message_view_body`, but gives a copy. Free it with `cairn_bytes_free`.
//
// The pointers of `view` are still valid.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_message_view_content(const struct cairn_message_view *view,
                                        struct cairn_bytes *out_content,
                                        struct cairn_error **out_error);

// Gives the messages in a pack or an inner batch, as a scan returns them. Any other
// message gives itself, without its compression. The batch has no next offset.
//
// Gives `CAIRN_STATUS_CORRUPTION` if the message cannot be taken apart.
//
// The pointers of `view` are still valid.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_message_view_unpack(const struct cairn_message_view *view,
                                       struct cairn_batch **out_batch,
                                       struct cairn_error **out_error);

// Frees the bytes that `cairn_message_view_content`, `cairn_store_result` or
// `cairn_store_backlogs_text` gave.
//
// Also in cairnlog-lite.
void cairn_bytes_free(struct cairn_bytes bytes);

// Writes the message id to `out_text`, with a terminator. This is RocketMQ's `offsetMsgId`: 32 or
// 56 upper-case hexadecimal digits.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if `capacity` is less than 57, or if the library has not
// filled the view.
//
// The pointers of `view` are still valid, and `out_text` has room for `capacity` bytes.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_message_view_message_id(const struct cairn_message_view *view,
                                           char *out_text,
                                           size_t capacity);

// Frees a batch and all that its messages point to.
//
// Also in cairnlog-lite.
void cairn_batch_free(struct cairn_batch *batch);

// Gives the body of a message, also if the view has `lazy_body`. It is valid as long as the other
// pointers of the view, so do not free it.
//
// Gives `CAIRN_STATUS_CORRUPTION` if the body cannot be decompressed, and the error says why.
//
// The pointers of `view` are still valid.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_message_view_body(const struct cairn_message_view *view,
                                     struct cairn_bytes *out_body,
                                     struct cairn_error **out_error);

// Makes a filter for messages that have one of several tags, for example `A || B || C`. `*` or an
// empty text is a filter for all messages. An expression that compares something, for example
// `weight > 5`, is a condition as for `cairn_filter_from_sql`.
//
// Such a condition also selects the messages that have its whole text as their tag.
//
// Gives `CAIRN_STATUS_FILTER_ILLEGAL` if the expression names no tag, compares something but is no
// correct condition, is longer than 64 KiB, or is not UTF-8.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_filter_from_tags(struct cairn_str expression,
                                    struct cairn_filter **out_filter,
                                    struct cairn_error **out_error);

// Makes a filter for messages whose properties meet an SQL92 condition, for example `price BETWEEN
// 10 AND 20 AND region IN ('north', 'west')`.
//
// The condition can use `AND`, `OR`, `NOT`, `= <> > >= < <=`, `BETWEEN`, `IN`, `CONTAINS`,
// `STARTSWITH`, `ENDSWITH`, `IS NULL`, numbers, `'text'`, `TRUE` and `FALSE`. `TAGS` and `KEYS`
// are the tag and the keys. A message does not match if it lacks a property that the condition
// needs, or if the values cannot be compared.
//
// Gives `CAIRN_STATUS_FILTER_ILLEGAL` if the condition is wrong, longer than 64 KiB, or not UTF-8.
// `cairn_error_offset` then gives the position of the fault, in bytes.
//
// No comparison is true for a missing property, not even `price <> 5`. Numbers are compared by
// their value, so `price < 15` finds `9.99`. Write parentheses after `NOT`, because
// `NOT price = 5` means `(NOT price) = 5`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_filter_from_sql(struct cairn_str expression,
                                   struct cairn_filter **out_filter,
                                   struct cairn_error **out_error);

// Returns whether a message matches a filter. Use it for messages that you read by physical
// offset. A NULL filter matches all messages.
//
// The batch of `view` is not freed yet.
//
// Also in cairnlog-lite.
bool cairn_filter_matches(const struct cairn_filter *filter, const struct cairn_message_view *view);

// Frees a filter.
//
// Also in cairnlog-lite.
void cairn_filter_free(struct cairn_filter *filter);

// Reads messages of a queue from a queue offset on. Does not wait. If it finds nothing, the batch
// is empty: `cairn_batch_outcome` gives the reason, and `cairn_batch_next_offset` where to
// continue.
//
// Fewer messages than `max_messages` do not mean the end of the queue. One call looks at no more
// than 800 messages, or `max_messages` if that is more, and at one file of the queue.
//
// A store finds every message whose append has returned. With `CAIRN_FLUSH_MODE_SYNC` it must also
// be durable, unless `read_uncommitted` is set.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` in a store without queues, and `CAIRN_STATUS_CORRUPTION`
// in a reader of such a store, or if the queue points to something that is not its message.
CAIRN_MUST_CHECK
cairn_status cairn_store_read(const struct cairn_store *store,
                              const struct cairn_read_request *request,
                              struct cairn_batch **out_batch,
                              struct cairn_error **out_error);

// Finds the newest messages of a topic with a key, at most `max_messages`, in the order of the
// log. With `SIZE_MAX`, it finds all. The key is one of the message's keys, or the unique key that
// a RocketMQ client gave it.
//
// The messages were stored from `begin_ms` to `end_ms`, both included, in milliseconds since the
// Unix epoch. If there are none, the batch is empty with `CAIRN_READ_OUTCOME_NO_MATCHED_MESSAGE`.
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if `max_messages` is 0, or if the store has no queues or
// no key index.
CAIRN_MUST_CHECK
cairn_status cairn_store_query_key(const struct cairn_store *store,
                                   struct cairn_str topic,
                                   struct cairn_str key,
                                   int64_t begin_ms,
                                   int64_t end_ms,
                                   size_t max_messages,
                                   struct cairn_batch **out_batch,
                                   struct cairn_error **out_error);

// Finds a message by its id: the one that `cairn_message_view_message_id` and
// `cairn_append_result_message_id` write, or the unique key that a RocketMQ client gave it.
//
// If there is none in this topic, the batch is empty with `CAIRN_READ_OUTCOME_NO_MATCHED_MESSAGE`.
// Fails like `cairn_store_query_key`.
CAIRN_MUST_CHECK
cairn_status cairn_store_find_by_message_id(const struct cairn_store *store,
                                            struct cairn_str topic,
                                            struct cairn_str message_id,
                                            struct cairn_batch **out_batch,
                                            struct cairn_error **out_error);

// Waits until there is a message at a queue offset that can be read. The queue need not exist yet.
//
// Gives `CAIRN_STATUS_WAIT_TIMEOUT` when the time runs out, and `CAIRN_STATUS_STORE_CLOSED` if
// another thread closes the store.
CAIRN_MUST_CHECK
cairn_status cairn_store_wait_message(const struct cairn_store *store,
                                      struct cairn_str topic,
                                      int32_t queue_id,
                                      int64_t queue_offset,
                                      uint64_t timeout_ms,
                                      struct cairn_error **out_error);

// Waits until everything before a physical offset is in the queues and the key index. Pass the
// `end_offset` of a `cairn_append_result`.
//
// Gives `CAIRN_STATUS_WAIT_TIMEOUT` when the time runs out, and `CAIRN_STATUS_STORE_CLOSED` if
// another thread closes the store. If it takes long, `cairn_store_check_dispatch` can name a
// reason.
CAIRN_MUST_CHECK
cairn_status cairn_store_wait_dispatched(const struct cairn_store *store,
                                         int64_t physical_offset,
                                         uint64_t timeout_ms,
                                         struct cairn_error **out_error);

// Gives the queue offset of the first message of a queue, and the queue offset after its last
// message. Both are 0 if the queue has never had a message.
CAIRN_MUST_CHECK
cairn_status cairn_store_queue_range(const struct cairn_store *store,
                                     struct cairn_str topic,
                                     int32_t queue_id,
                                     int64_t *out_first,
                                     int64_t *out_next,
                                     struct cairn_error **out_error);

// Gives the queue offset of the message that was stored around a time, in milliseconds since the
// Unix epoch. `boundary` is a `cairn_time_boundary`. The result is -1 if the queue has never had a
// message.
//
// After the clock was set back, new messages get the store time of the newest message, until the
// clock has reached it. A search finds such a message for each time since its born time.
CAIRN_MUST_CHECK
cairn_status cairn_store_offset_at_time(const struct cairn_store *store,
                                        struct cairn_str topic,
                                        int32_t queue_id,
                                        int64_t timestamp_ms,
                                        int32_t boundary,
                                        int64_t *out_offset,
                                        struct cairn_error **out_error);

// Lists all topics that have had messages, sorted by name.
CAIRN_MUST_CHECK
cairn_status cairn_store_topics(const struct cairn_store *store,
                                struct cairn_topics **out_topics,
                                struct cairn_error **out_error);

// Returns the number of topics.
size_t cairn_topics_len(const struct cairn_topics *topics);

// Returns the name of a topic. `index` counts from 0. After the last topic the result is empty.
struct cairn_str cairn_topics_get(const struct cairn_topics *topics, size_t index);

// Frees a list of topics.
void cairn_topics_free(struct cairn_topics *topics);

// Lists the queues of a topic that have had messages, in ascending order.
CAIRN_MUST_CHECK
cairn_status cairn_store_queues_of(const struct cairn_store *store,
                                   struct cairn_str topic,
                                   struct cairn_queue_ids **out_queue_ids,
                                   struct cairn_error **out_error);

// Returns the number of queues.
size_t cairn_queue_ids_len(const struct cairn_queue_ids *queue_ids);

// Returns a queue of the list. `index` counts from 0. After the last queue the result is -1.
int32_t cairn_queue_ids_get(const struct cairn_queue_ids *queue_ids, size_t index);

// Frees a list of queues.
void cairn_queue_ids_free(struct cairn_queue_ids *queue_ids);

// Makes a tail that begins at a queue offset. The queue need not exist yet. `filter` can be NULL
// for all messages.
//
// Except on a cluster or in the store of a broker, the tail returns only durable messages. It asks
// for their sync and waits for it, also with a timeout of 0: in a reader, for at most 3 seconds.
// `read_uncommitted` turns that off.
//
// If messages that the tail has not returned are gone, this call or `cairn_tail_next` gives
// `CAIRN_STATUS_OFFSET_OUT_OF_RANGE`, unless `strict_tail` is off. So does this call if the
// queue ends before `from_offset`, as in a restored backup. `from_offset` 0 is the oldest message.
CAIRN_MUST_CHECK
cairn_status cairn_tail_open(const struct cairn_store *store,
                             struct cairn_str topic,
                             int32_t queue_id,
                             int64_t from_offset,
                             const struct cairn_filter *filter,
                             struct cairn_tail **out_tail,
                             struct cairn_error **out_error);

// Makes a tail that follows all queues of a topic, in the order in which messages got there. All
// its offsets are physical offsets. `from_offset` 0 is the oldest message. It needs no consume
// queues.
//
// Like the tail of a queue, it returns only durable messages, and gives
// `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` if messages that it has not returned are gone. Without
// queues, each removed message counts as one of these.
CAIRN_MUST_CHECK
cairn_status cairn_tail_open_topic(const struct cairn_store *store,
                                   struct cairn_str topic,
                                   int64_t from_offset,
                                   const struct cairn_filter *filter,
                                   struct cairn_tail **out_tail,
                                   struct cairn_error **out_error);

// Like `cairn_tail_open_topic`, from the text of a `cairn_bookmark` on. The empty text means the
// oldest message.
//
// Gives `CAIRN_STATUS_CORRUPTION` if the log before the bookmark is no longer the same, and
// `CAIRN_STATUS_INVALID_ARGUMENT` if the text is no bookmark.
CAIRN_MUST_CHECK
cairn_status cairn_tail_open_bookmark(const struct cairn_store *store,
                                      struct cairn_str topic,
                                      struct cairn_str bookmark,
                                      const struct cairn_filter *filter,
                                      struct cairn_tail **out_tail,
                                      struct cairn_error **out_error);

// Reads the next messages, at most `max_messages`. If there is none yet, waits for the first one
// only.
//
// When the time runs out, or another thread closes the store while the tail waits at its end, the
// batch is empty with `CAIRN_READ_OUTCOME_OFFSET_OVERFLOW_ONE`. A close that leaves messages
// unread gives `CAIRN_STATUS_STORE_CLOSED`, and so do all calls on a closed store.
CAIRN_MUST_CHECK
cairn_status cairn_tail_next(const struct cairn_tail *tail,
                             size_t max_messages,
                             uint64_t timeout_ms,
                             struct cairn_batch **out_batch,
                             struct cairn_error **out_error);

// Returns the queue offset at which the next call continues. Keep it to open a tail there after a
// restart. Never waits: during a call of `cairn_tail_next` it gives the offset from before that
// call. NULL gives -1.
int64_t cairn_tail_offset(const struct cairn_tail *tail);

// Gives the position after all messages that the tail has returned or filtered out, for
// `cairn_tail_open_bookmark`. If another thread reads the tail, this waits for the end of its
// call.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for the tail of a queue, and `CAIRN_STATUS_STORE_CLOSED`
// if its store is closed.
CAIRN_MUST_CHECK
cairn_status cairn_tail_bookmark(const struct cairn_tail *tail,
                                 struct cairn_bookmark *out_bookmark,
                                 struct cairn_error **out_error);

// Frees a tail. Its batches stay valid.
void cairn_tail_free(struct cairn_tail *tail);

// Like `cairn_store_scan`, with options: for a time span, a key or a filter, up to an offset,
// backwards, only durable messages, or past damage. It also returns when it has passed `until` or
// `until_time`.
//
// `skipped` gets each damaged range that the scan skips, before the next message. It can be NULL.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for a reverse scan whose `timeout_ms` is not 0, whose
// `until` is after its `from_offset`, or whose `from_time` is after its `until_time`. It also
// refuses a key with a space, a time that can only be in seconds, and a name.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_scan_with(const struct cairn_store *store,
                                   const struct cairn_scan_options *options,
                                   uint64_t timeout_ms,
                                   cairn_scan_callback callback,
                                   cairn_skipped_callback skipped,
                                   void *user_data,
                                   struct cairn_error **out_error);

// Makes a cursor over the whole log, which has the same messages as `cairn_store_scan` without a
// topic. `from_offset` is a physical offset: 0 for the oldest message, or `end_offset` of the last
// one that you had.
//
// If retention has removed the message there, gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE`. So does
// `cairn_cursor_next` if retention removes the next log file before the cursor gets there.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_open(const struct cairn_store *store,
                               int64_t from_offset,
                               struct cairn_cursor **out_cursor,
                               struct cairn_error **out_error);

// Makes a cursor over the log, which has the same messages as `cairn_store_scan_with`. With
// `reverse`, `cairn_cursor_next` gives `CAIRN_STATUS_INVALID_ARGUMENT` unless its `timeout_ms` is
// 0. After `until` or `until_time`, it never waits.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_open_with(const struct cairn_store *store,
                                    const struct cairn_scan_options *options,
                                    struct cairn_cursor **out_cursor,
                                    struct cairn_error **out_error);

// Makes a cursor over all queues of a topic. Arguments, messages and errors are those of
// `cairn_tail_open_topic`, so `from_offset` is a physical offset.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_open_topic(const struct cairn_store *store,
                                     struct cairn_str topic,
                                     int64_t from_offset,
                                     const struct cairn_filter *filter,
                                     struct cairn_cursor **out_cursor,
                                     struct cairn_error **out_error);

// Like `cairn_cursor_open_topic`, from a bookmark on. Arguments and errors are those of
// `cairn_tail_open_bookmark`.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_open_bookmark(const struct cairn_store *store,
                                        struct cairn_str topic,
                                        struct cairn_str bookmark,
                                        const struct cairn_filter *filter,
                                        struct cairn_cursor **out_cursor,
                                        struct cairn_error **out_error);

// Makes a cursor over one queue. Arguments, messages and errors are those of `cairn_tail_open`, so
// `from_offset` is a queue offset.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_open_queue(const struct cairn_store *store,
                                     struct cairn_str topic,
                                     int32_t queue_id,
                                     int64_t from_offset,
                                     const struct cairn_filter *filter,
                                     struct cairn_cursor **out_cursor,
                                     struct cairn_error **out_error);

// Writes the next messages to `out_messages`, at most `max_messages`, and their number to
// `*out_count`. If there is none yet, waits for the first one only. The number is 0 if the time
// runs out, and after a failure. An array of 64 is enough for the full speed.
//
// The messages are valid until the next call of this function or of `cairn_cursor_free` with this
// cursor, also if the store is closed or retention deletes their file.
//
// If a record is damaged, the call returns the messages before it. The next call gives
// `CAIRN_STATUS_CORRUPTION`, and the cursor stays at that record. If the store is closed before or
// during the wait, gives `CAIRN_STATUS_STORE_CLOSED`. In a forked child, a cursor of the parent
// gives `CAIRN_STATUS_FORKED`, also in a shared store.
//
// The call decompresses bodies, and returns fewer messages if these take more than 4 MiB. If one
// cannot be decompressed, it returns the messages before it. The next call gives
// `CAIRN_STATUS_CORRUPTION`, and the call after that continues after this message.
//
// `out_messages` has room for `max_messages` elements.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_next(struct cairn_cursor *cursor,
                               size_t max_messages,
                               uint64_t timeout_ms,
                               struct cairn_cursor_message *out_messages,
                               size_t *out_count,
                               struct cairn_error **out_error);

// Says whether `cairn_cursor_next` leaves compressed bodies as they are, for a program that needs
// few bodies. Such a message then has NULL in `body.data`, and `cairn_cursor_get` decompresses it.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK cairn_status cairn_cursor_set_lazy_body(struct cairn_cursor *cursor, bool is_lazy);

// Gives all fields of a message of the last `cairn_cursor_next`, such as its tag and properties.
// `index` counts from 0. The view is valid as long as the message.
//
// Its errors are those of `cairn_batch_get`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_get(const struct cairn_cursor *cursor,
                              size_t index,
                              struct cairn_message_view *out_view);

// Makes a batch of `count` messages of the last `cairn_cursor_next`, from the index `first` on.
// These stay valid until you free the batch. Its offsets are -1.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_keep(const struct cairn_cursor *cursor,
                               size_t first,
                               size_t count,
                               struct cairn_batch **out_batch,
                               struct cairn_error **out_error);

// Returns the offset at which the next read continues, after all messages that the cursor has
// returned. It is a queue offset after `cairn_cursor_open_queue`, and otherwise a physical offset.
// To resume after a restart, `cairn_cursor_bookmark` is safer. NULL gives -1.
//
// Also in cairnlog-lite.
int64_t cairn_cursor_offset(const struct cairn_cursor *cursor);

// Gives the position after all messages that the cursor has returned or filtered out. To resume
// there, pass its text in `cairn_scan_options`, or to `cairn_cursor_open_bookmark`. With
// `until_time`, it is before the first later message.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for a reverse cursor and for that of a queue, and
// `CAIRN_STATUS_STORE_CLOSED` if its store is closed.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_bookmark(const struct cairn_cursor *cursor,
                                   struct cairn_bookmark *out_bookmark,
                                   struct cairn_error **out_error);

// Like `cairn_cursor_bookmark`, only for the messages before a physical offset, such as the
// `end_offset` of the last one that you have handled. It refuses the same offsets as
// `cairn_cursor_commit_to`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_bookmark_at(const struct cairn_cursor *cursor,
                                      int64_t offset,
                                      struct cairn_bookmark *out_bookmark,
                                      struct cairn_error **out_error);

// Saves the position of a cursor with a name, and syncs it. The next cursor with that name begins
// after the messages that this one has returned or filtered out.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the cursor has no name, and
// `CAIRN_STATUS_STORE_CLOSED` if its store is closed. Gives `CAIRN_STATUS_CORRUPTION` if a repair
// has cut the log since the cursor was opened, or its file was deleted.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_commit(const struct cairn_cursor *cursor,
                                 struct cairn_error **out_error);

// Like `cairn_cursor_commit`, only for the messages before a physical offset, such as the
// `end_offset` of the last one that you have handled. It never moves the position back.
//
// Gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` for an offset after `cairn_cursor_offset`, and
// `CAIRN_STATUS_NOT_A_RECORD` for one inside a record.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_cursor_commit_to(const struct cairn_cursor *cursor,
                                    int64_t offset,
                                    struct cairn_error **out_error);

// Gives a damaged range that the cursor has skipped with `CAIRN_ON_DAMAGE_SKIP`: the physical
// offset of its first byte, and that after its last one. `index` counts from 0, in the order in
// which the cursor has met them. Returns false if it has skipped no more than `index` ranges.
//
// A call of `cairn_cursor_next` skips ranges only before its first message.
//
// Also in cairnlog-lite.
bool cairn_cursor_skipped(const struct cairn_cursor *cursor,
                          size_t index,
                          int64_t *out_begin_offset,
                          int64_t *out_end_offset);

// Frees a cursor and all that its messages point to.
//
// Also in cairnlog-lite.
void cairn_cursor_free(struct cairn_cursor *cursor);

// Lists the scheduled messages, sorted by their time: at most `max_messages`, and only those of a
// topic or with a key, if these are not empty. The key is one of the message's keys or its id
// (property `UNIQ_KEY`).
CAIRN_MUST_CHECK
cairn_status cairn_store_delays(const struct cairn_store *store,
                                struct cairn_str topic,
                                struct cairn_str key,
                                size_t max_messages,
                                struct cairn_delays **out_delays,
                                struct cairn_error **out_error);

// Returns the number of all messages that match, also of those after `max_messages`.
uint64_t cairn_delays_count(const struct cairn_delays *delays);

// Returns the number of messages in the list.
size_t cairn_delays_len(const struct cairn_delays *delays);

// Gives a message of the list, and when it will be delivered. `index` counts from 0. Both are
// valid until `cairn_delays_free`.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last message.
CAIRN_MUST_CHECK
cairn_status cairn_delays_get(const struct cairn_delays *delays,
                              size_t index,
                              struct cairn_delay *out_delay,
                              struct cairn_message_view *out_message);

// Frees a list of scheduled messages.
void cairn_delays_free(struct cairn_delays *delays);

// ---- Consumer groups ----

// Makes options with all defaults and without a topic.
struct cairn_consumer_options *cairn_consumer_options_new(void);

// Adds a topic, or sets another filter for it. At least one topic is required. `filter` can be
// NULL for all messages. All consumers of a group should have the same topics and filters.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_subscribe(struct cairn_consumer_options *options,
                                              struct cairn_str topic,
                                              const struct cairn_filter *filter,
                                              struct cairn_error **out_error);

// Sets any option except the topics by its name, from text, for example `max_per_second` to `10`.
// docs/reference/options.md lists them. Counts and times have the units of `cairn_options_set`.
// `retry_delays` is the backoff: a list of times with units, as in `30s,5m,1h`, and replaces all
// earlier delays. `group_rate` is a count and a time, as in `10/m`.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT`, and changes nothing, if the option does not exist or
// cannot have this value.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_set(struct cairn_consumer_options *options,
                                        struct cairn_str name,
                                        struct cairn_str value,
                                        struct cairn_error **out_error);

// Sets which members of a group get a message. A `cairn_consume_mode`; default
// `CAIRN_CONSUME_MODE_CLUSTERING`.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_set_mode(struct cairn_consumer_options *options,
                                             int32_t mode);

// Sets whether the messages of a queue are processed in their order. A `cairn_consume_order`;
// default `CAIRN_CONSUME_ORDER_CONCURRENT`.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_set_order(struct cairn_consumer_options *options,
                                              int32_t order);

// Sets where the group begins with a topic that it never consumed. A `cairn_start_from`. By
// default, it begins with the first message, or in a job queue where the last group has left the
// topic. A broadcasting consumer begins at the end.
//
// `timestamp_ms` is a time in milliseconds since the Unix epoch, and counts only for
// `CAIRN_START_FROM_TIMESTAMP`.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_set_start_from(struct cairn_consumer_options *options,
                                                   int32_t start_from,
                                                   int64_t timestamp_ms);

// Sets how many unacknowledged messages of one queue the consumer can have. A message counts from
// the poll until it is acknowledged or sent back, or until its visibility timeout ends. At least
// 1; default 1000.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_set_max_in_hand(struct cairn_consumer_options *options,
                                                    size_t messages);

// Sets how many unacknowledged messages the consumer can have in all its queues together. 0 means
// no limit, which is the default.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_set_max_in_flight(struct cairn_consumer_options *options,
                                                      size_t messages);

// Sets how many messages the consumer gets in any second at most. It gets the others later. 0
// means no limit, which is the default.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_set_max_per_second(struct cairn_consumer_options *options,
                                                       size_t messages);

// Sets the visibility timeout: how long a message can stay unacknowledged, in milliseconds. Then
// the group redelivers it. For a push consumer, this counts as a failed attempt. 0 means no limit.
// By default it is 15 minutes, and spares the messages of a running listener and of the last poll.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_set_consume_timeout_ms(struct cairn_consumer_options *options,
                                                           uint64_t timeout_ms);

// Sets how many retries a failed message gets before it goes to the dead-letter topic `%DLQ%`
// followed by the group's name. The default -1 means 16, and with
// `CAIRN_CONSUME_ORDER_ORDERLY` no limit.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_set_max_reconsume_times(struct cairn_consumer_options *options,
                                                            int32_t times);

// Adds a delay to the backoff, in milliseconds. The first delay follows the first failed attempt,
// the second one the second, and the last one all later attempts. With
// `CAIRN_CONSUME_ORDER_ORDERLY`, the queue pauses for so long. Without any, the delays are those
// of RocketMQ, from 10 seconds to 2 hours.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_add_retry_delay_ms(struct cairn_consumer_options *options,
                                                       uint64_t delay_ms);

// Sets how long a queue pauses after a message has failed, with `CAIRN_CONSUME_ORDER_ORDERLY`, in
// milliseconds. Default 1000.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_options_set_suspend_queue_ms(struct cairn_consumer_options *options,
                                                         uint64_t pause_ms);

// Frees options.
void cairn_consumer_options_free(struct cairn_consumer_options *options);

// Joins a group as a new member. The members share the queues of their topics. The queues are
// divided again whenever a member joins or leaves.
//
// In a shared store, a group can have members in several processes. Gives
// `CAIRN_STATUS_GROUP_ILLEGAL` or `CAIRN_STATUS_TOPIC_ILLEGAL` for a wrong name, and
// `CAIRN_STATUS_INVALID_ARGUMENT` if the options have no topic or the store has no queues.
//
// A consumer is stalled if it has done nothing for its visibility timeout, and all its
// unacknowledged messages have timed out. It then loses its queues to the other consumers with the
// same filter, until its next poll or seek.
//
// Close or free the consumer, or close its store, before your program ends. Otherwise its
// unacknowledged messages count a crash (`max_crashes`).
CAIRN_MUST_CHECK
cairn_status cairn_consumer_open(const struct cairn_store *store,
                                 struct cairn_str group,
                                 const struct cairn_consumer_options *options,
                                 struct cairn_consumer **out_consumer,
                                 struct cairn_error **out_error);

// Gives the next messages of one of the consumer's queues, at most `max_messages`. If there is
// none yet, waits for the first one only. The messages are then unacknowledged: call
// `cairn_delivery_acknowledge` or `cairn_delivery_retry_later` for each.
//
// When the time runs out, or another thread closes the consumer or the store, the batch is empty
// with `CAIRN_READ_OUTCOME_OFFSET_OVERFLOW_ONE`. Later calls do the same at once on a closed
// consumer, and give `CAIRN_STATUS_STORE_CLOSED` on a closed store.
//
// Gives `CAIRN_STATUS_INTERRUPTED` after `cairn_consumer_interrupt`.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_poll(const struct cairn_consumer *consumer,
                                 size_t max_messages,
                                 uint64_t timeout_ms,
                                 struct cairn_batch **out_batch,
                                 struct cairn_error **out_error);

// Ends the calls of `cairn_consumer_poll` that wait, with `CAIRN_STATUS_INTERRUPTED`. If none
// waits, the next call gives this status. The consumer stays usable, and keeps its unacknowledged
// messages.
//
// If several threads share the consumer, one that is busy with a job can miss the interrupt. Let
// them check a flag of your own, too. A signal handler must not call this function.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_interrupt(const struct cairn_consumer *consumer,
                                      struct cairn_error **out_error);

// Gives a file descriptor for an event loop. It is readable when a poll may find messages, or when
// the consumer or the store is closed. Then call `cairn_consumer_poll` with a timeout of 0 until
// it finds nothing, which makes the descriptor unreadable.
//
// Do not read or close the descriptor. It is valid until `cairn_consumer_free`.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_descriptor(const struct cairn_consumer *consumer,
                                       int *out_descriptor,
                                       struct cairn_error **out_error);

// Returns the topic to which a message was first appended. A message that failed before comes from
// the topic `%RETRY%` followed by the group's name, so its own topic differs. Empty if the batch
// does not come from a consumer. Valid until you free the batch.
struct cairn_str cairn_delivery_topic(const struct cairn_batch *batch, size_t index);

// Returns the id of a message, which is the same for each attempt. To make your work idempotent,
// record the id, and skip messages whose id you have recorded. Empty if the batch does not come
// from a consumer. Valid until you free the batch.
struct cairn_str cairn_delivery_id(const struct cairn_batch *batch, size_t index);

// Returns whether the group may have delivered a message before, for example to a worker that then
// died. False means that it surely has not.
//
// Retries and messages that were given back count, too. After a power failure, so does each
// message that was in the store.
bool cairn_delivery_is_redelivery(const struct cairn_batch *batch, size_t index);

// Tells the group that a message is done. `index` is its index in the batch, which must come from
// `consumer`.
//
// `*out_done` is false if the consumer no longer holds the message, because its visibility timeout
// ended or it was acknowledged before. `out_done` can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_acknowledge(const struct cairn_consumer *consumer,
                                        const struct cairn_batch *batch,
                                        size_t index,
                                        bool *out_done,
                                        struct cairn_error **out_error);

// Tells the group that a message failed. The group redelivers it through its retry topic, after a
// backoff that grows with each attempt. After `max_reconsume_times` retries the message goes to
// the dead-letter topic.
//
// With `CAIRN_CONSUME_ORDER_ORDERLY`, the queue pauses and then begins again with this message.
// With `CAIRN_CONSUME_MODE_BROADCASTING`, the message is dropped. The arguments are those of
// `cairn_delivery_acknowledge`. If this call fails, the message stays unacknowledged.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_retry_later(const struct cairn_consumer *consumer,
                                        const struct cairn_batch *batch,
                                        size_t index,
                                        bool *out_done,
                                        struct cairn_error **out_error);

// Lets the visibility timeout of a message end after this time from now, in place of the time that
// is left of `consume_timeout_ms`. Call it again as often as you like. A message without a
// visibility timeout still has none.
//
// `index` is the index of the message in the batch, which comes from `cairn_consumer_poll` or is
// the argument of a `cairn_consume_callback`. `*out_done` is false if the consumer no longer holds
// the message, or was closed. `out_done` can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_extend(const struct cairn_batch *batch,
                                   size_t index,
                                   uint64_t time_ms,
                                   bool *out_done,
                                   struct cairn_error **out_error);

// Tells the group whether work on a message has started. A message that has not started is not
// blamed (`max_crashes`) if its process dies or its visibility timeout ends. A delivery counts as
// started. If you poll messages ahead of their work, pass false after the poll, and true before
// the work. The other arguments are those of `cairn_delivery_extend`.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_set_started(const struct cairn_batch *batch,
                                        size_t index,
                                        bool is_started,
                                        bool *out_done,
                                        struct cairn_error **out_error);

// Tells whether a job was cancelled or purged since its delivery. Ask between the steps of long
// work, and stop if it was. The job is not retried, however the attempt ends. `batch` and `index`
// are those of `cairn_delivery_extend`.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_is_cancelled(const struct cairn_batch *batch,
                                         size_t index,
                                         bool *out_cancelled,
                                         struct cairn_error **out_error);

// Notes why this attempt of a message fails. Call it before you ask for a retry. The retry or the
// dead letter then has the first 1024 bytes of `text`, as the property `CAIRN_ERROR`. `batch` and
// `index` are those of `cairn_delivery_extend`.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_note_error(const struct cairn_batch *batch,
                                       size_t index,
                                       struct cairn_str text,
                                       struct cairn_error **out_error);

// Tells the group that a message failed, and that its retry is due in `delay_ms` milliseconds.
// Otherwise like `cairn_delivery_retry_later`. The other arguments are those of
// `cairn_delivery_extend`.
//
// The delay is at most 100 years, and gets no jitter. The retry counts towards
// `max_reconsume_times`.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_retry_after(const struct cairn_batch *batch,
                                        size_t index,
                                        uint64_t delay_ms,
                                        bool *out_done,
                                        struct cairn_error **out_error);

// Schedules a job again, for `delay_ms` milliseconds from now. This does not count as a failed
// attempt, and the job keeps its id, priority, unique key and errors. An orderly queue waits for
// it. Otherwise like `cairn_delivery_retry_after`.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for a broadcasting consumer.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_snooze(const struct cairn_batch *batch,
                                   size_t index,
                                   uint64_t delay_ms,
                                   bool *out_done,
                                   struct cairn_error **out_error);

// Stores the result of a job for `cairn_store_result`, and acknowledges its message. If the job
// has a result from an earlier run, that one stays. The other arguments are those of
// `cairn_delivery_extend`.
//
// The result can be empty. The store keeps it for the consumer's `result_ttl_ms`. The call waits
// and fails like an append, but can use the space that a full disk keeps for finishing jobs. A
// cluster gives `CAIRN_STATUS_UNSUPPORTED`.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_acknowledge_with_result(const struct cairn_batch *batch,
                                                    size_t index,
                                                    struct cairn_bytes result,
                                                    bool *out_done,
                                                    struct cairn_error **out_error);

// Makes a message a dead letter at once, with the text of `cairn_delivery_note_error`. The
// arguments are those of `cairn_delivery_extend`. If this call fails, the message stays
// unacknowledged.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_give_up(const struct cairn_batch *batch,
                                    size_t index,
                                    bool *out_done,
                                    struct cairn_error **out_error);

// Lets the group redeliver a message at once, for example because your program stops before the
// work is done. This does not count as a failed attempt. The arguments are those of
// `cairn_delivery_acknowledge`. In a `cairn_consume_callback`, pass NULL as `consumer`.
//
// If all consumers give the message back, it is redelivered again and again without a pause.
CAIRN_MUST_CHECK
cairn_status cairn_delivery_give_back(const struct cairn_consumer *consumer,
                                      const struct cairn_batch *batch,
                                      size_t index,
                                      bool *out_done,
                                      struct cairn_error **out_error);

// Sets the queue offset at which the group resumes, forwards or backwards. The consumer then no
// longer holds its unacknowledged messages of this queue.
//
// `*out_moved` is false, and nothing changes, if the queue is not assigned to this consumer or the
// offset is after the end of the queue. `out_moved` can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_seek(const struct cairn_consumer *consumer,
                                 struct cairn_str topic,
                                 int32_t queue_id,
                                 int64_t offset,
                                 bool *out_moved,
                                 struct cairn_error **out_error);

// Writes the offsets of all groups to disk at once. The store does this by itself every
// `flush_consumer_offset_interval_ms`.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_commit(const struct cairn_consumer *consumer,
                                   struct cairn_error **out_error);

// Lists the queues that are assigned to the consumer.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_assigned(const struct cairn_consumer *consumer,
                                     struct cairn_assigned_queues **out_queues,
                                     struct cairn_error **out_error);

// Returns the number of queues.
size_t cairn_assigned_queues_len(const struct cairn_assigned_queues *queues);

// Gives a queue of the list. `index` counts from 0.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last queue.
CAIRN_MUST_CHECK
cairn_status cairn_assigned_queues_get(const struct cairn_assigned_queues *queues,
                                       size_t index,
                                       struct cairn_assigned_queue *out_queue);

// Frees a list of queues.
void cairn_assigned_queues_free(struct cairn_assigned_queues *queues);

// Leaves the group. Calls of `cairn_consumer_poll` that wait return. Other consumers get the
// unacknowledged messages. If the group has no other consumer, the next one begins each queue with
// the oldest of these messages. You must still call `cairn_consumer_free`.
CAIRN_MUST_CHECK
cairn_status cairn_consumer_close(const struct cairn_consumer *consumer,
                                  struct cairn_error **out_error);

// Returns whether the consumer is closed. NULL gives true.
bool cairn_consumer_is_closed(const struct cairn_consumer *consumer);

// Frees a consumer. Closes it first if necessary. Its batches stay valid.
void cairn_consumer_free(struct cairn_consumer *consumer);

// Joins a group like `cairn_consumer_open`, and calls `callback` for its messages.
//
// `threads` is the number of threads, at most 1024; 0 for 4. `max_batch` is the largest number of
// messages in a call; 0 for 1. With `CAIRN_CONSUME_ORDER_ORDERLY`, there is only one call at a
// time for each queue. Each thread has a stack of the size that `ulimit -s` says, at least 2 MiB.
//
// It fails like `cairn_consumer_open`, or with `CAIRN_STATUS_OUT_OF_MEMORY` if a thread cannot be
// started.
//
// A call that outlasts its visibility timeout is a failed attempt, and a warning names its job.
// The call continues, and an idle thread gets the retry. So the retry can overlap the call that
// hangs: guard the data that both use. A job never gets a third thread, nor the last one that
// does not hang. Its attempt then waits, and can time out, too.
CAIRN_MUST_CHECK
cairn_status cairn_push_consumer_start(const struct cairn_store *store,
                                       struct cairn_str group,
                                       const struct cairn_consumer_options *options,
                                       cairn_consume_callback callback,
                                       void *user_data,
                                       size_t threads,
                                       size_t max_batch,
                                       struct cairn_push_consumer **out_push,
                                       struct cairn_error **out_error);

// Waits for calls of the callback that are running, ends the threads, and leaves the group. The
// callback is not called again. You must still call `cairn_push_consumer_free`.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT`, and does nothing, in a callback of a push consumer: it
// would wait for itself.
CAIRN_MUST_CHECK
cairn_status cairn_push_consumer_close(const struct cairn_push_consumer *push,
                                       struct cairn_error **out_error);

// Like `cairn_push_consumer_close`, but waits at most `timeout_ms`.
//
// Gives `CAIRN_STATUS_WAIT_TIMEOUT` if calls of the callback still run. The consumer has left the
// group then, too, so their messages are redelivered. `cairn_push_consumer_free` waits for them.
CAIRN_MUST_CHECK
cairn_status cairn_push_consumer_close_within(const struct cairn_push_consumer *push,
                                              uint64_t timeout_ms,
                                              struct cairn_error **out_error);

// Begins no further call of the callback, and returns at once. The consumer leaves the group after
// the last running call. The callback itself can call this.
CAIRN_MUST_CHECK
cairn_status cairn_push_consumer_stop(const struct cairn_push_consumer *push,
                                      struct cairn_error **out_error);

// Gives what the threads of a push consumer are doing.
CAIRN_MUST_CHECK
cairn_status cairn_push_consumer_state(const struct cairn_push_consumer *push,
                                       struct cairn_listener_state *out_state,
                                       struct cairn_error **out_error);

// Frees a push consumer. Closes it first if necessary. Do not call it from a callback.
void cairn_push_consumer_free(struct cairn_push_consumer *push);

// Lists all groups that have an offset, sorted by name.
CAIRN_MUST_CHECK
cairn_status cairn_store_groups(const struct cairn_store *store,
                                struct cairn_groups **out_groups,
                                struct cairn_error **out_error);

// Returns the number of groups.
size_t cairn_groups_len(const struct cairn_groups *groups);

// Returns the name of a group. `index` counts from 0. After the last group the result is empty.
struct cairn_str cairn_groups_get(const struct cairn_groups *groups, size_t index);

// Frees a list of groups.
void cairn_groups_free(struct cairn_groups *groups);

// Gives the progress of a group in each queue for which it has an offset. There are none if the
// group is not known.
CAIRN_MUST_CHECK
cairn_status cairn_store_group_progress(const struct cairn_store *store,
                                        struct cairn_str group,
                                        struct cairn_group_progress **out_progress,
                                        struct cairn_error **out_error);

// Returns the number of queues.
size_t cairn_group_progress_len(const struct cairn_group_progress *progress);

// Returns how many messages wait for the group: the sum of `lag` over all queues.
uint64_t cairn_group_progress_lag(const struct cairn_group_progress *progress);

// Gives the progress of the group in one queue. `index` counts from 0.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last queue.
CAIRN_MUST_CHECK
cairn_status cairn_group_progress_get(const struct cairn_group_progress *progress,
                                      size_t index,
                                      struct cairn_queue_progress *out_queue);

// Frees the progress of a group.
void cairn_group_progress_free(struct cairn_group_progress *progress);

// ---- Control of topics, jobs, groups and old files ----

// Looks up the end of a queue.
//
// `*out_offset` is the queue offset of the next message that is appended to it; 0 for an unknown
// queue.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_next_queue_offset(const struct cairn_store *store,
                                           struct cairn_str topic,
                                           int32_t queue_id,
                                           int64_t *out_offset,
                                           struct cairn_error **out_error);

// Lists the names under which programs scan the log, sorted by name, each with its selection,
// position and lag.
//
// Free the list with `cairn_follower_list_free`. The store can be open for reading only.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_followers(const struct cairn_store *store,
                                   struct cairn_follower_list **out_list,
                                   struct cairn_error **out_error);

// Deletes a name, so that it no longer keeps log files.
//
// `name` is the name of a scan. `*out_found` says whether there was such a name. The pointer can
// be NULL. The store can be open for reading only. Gives `CAIRN_STATUS_STORE_LOCKED` if a scan
// holds the name.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_delete_follower(const struct cairn_store *store,
                                         struct cairn_str name,
                                         bool *out_found,
                                         struct cairn_error **out_error);

// Tells why the store is fenced: it then refuses writes until it is opened again. A shared store
// opens itself again, so it is fenced only for a moment.
//
// Gives the failure of a write or a sync, or `CAIRN_STATUS_OK` if the store is not fenced.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_failure(const struct cairn_store *store,
                                 struct cairn_error **out_error);

// Gives a topic a fixed number of queues, so that all consumers of a group get messages.
//
// From now on, a message without a queue of its own goes to one of these: messages with the same
// first key to the same queue, and all others in turn. The number stays when the store is opened
// again, and a second call can change it.
//
// `queue_count` is from 1 to 1024. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the number is outside
// its limits.
CAIRN_MUST_CHECK
cairn_status cairn_store_create_topic(struct cairn_store *store,
                                      struct cairn_str topic,
                                      uint32_t queue_count,
                                      struct cairn_error **out_error);

// Gives a topic priorities, each with its own queue. All consumers of a group then read all these
// queues, the highest one first.
//
// The priorities stay when the store is opened again, and a second call can change their number.
//
// For a message of a batch or a transaction, name the queue instead of the priority.
//
// `priorities` is how many priorities messages can have, from 1 to 1024. Gives
// `CAIRN_STATUS_INVALID_ARGUMENT` if the number is outside its limits.
CAIRN_MUST_CHECK
cairn_status cairn_store_create_priority_topic(struct cairn_store *store,
                                               struct cairn_str topic,
                                               uint32_t priorities,
                                               struct cairn_error **out_error);

// Removes all jobs of a topic, for all groups: scheduled, ready and recurring ones, retries and
// dead letters. Their unique keys are free again. Running jobs finish, but are not retried.
//
// Reads that belong to no group return the messages until retention deletes them.
CAIRN_MUST_CHECK
cairn_status cairn_store_purge_topic(struct cairn_store *store,
                                     struct cairn_str topic,
                                     struct cairn_error **out_error);

// Purges a topic, and forgets it with its number of queues, its priorities, its pauses and the
// progress of its groups. A later append creates it again.
//
// `*out_found` says whether there was such a topic. The pointer can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_store_delete_topic(struct cairn_store *store,
                                      struct cairn_str topic,
                                      bool *out_found,
                                      struct cairn_error **out_error);

// Counts the jobs of a topic that a group has in each state. A retry counts for the topic to which
// the job was first appended. A group that has had no consumer yet counts from the first message,
// and this call does not create it.
//
// A job that changes its state during the call can count twice, but it is never missed. The call
// reads the group's retries and dead letters, and for a new group the retries of the others. Its
// time does not depend on the number of ready jobs.
//
// The store can be open for reading only.
CAIRN_MUST_CHECK
cairn_status cairn_store_backlog(const struct cairn_store *store,
                                 struct cairn_str group,
                                 struct cairn_str topic,
                                 struct cairn_backlog *out_backlog,
                                 struct cairn_error **out_error);

// Looks up the state of a job in a group.
//
// Any id of the job works: that of its append or of a delivery, and the message id of a retry or a
// dead letter. The state is unknown once retention has deleted the job.
//
// `id` is the id of the job, from the result of its append or from a delivery. `*out_state` is a
// `cairn_job_state`. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the id is malformed.
CAIRN_MUST_CHECK
cairn_status cairn_store_job_state(const struct cairn_store *store,
                                   struct cairn_str group,
                                   struct cairn_str id,
                                   int32_t *out_state,
                                   struct cairn_error **out_error);

// Lists jobs that a group has in a topic. Scheduled jobs are in the order of their times, and
// include the next run of each series. Retrying ones have failed, and the ready ones of them come
// before the scheduled ones. Others are in the order of the log. A job that changes meanwhile can
// be in two pages.
//
// The time of the call does not depend on the number of jobs. So a page ends early, and can be
// empty, when it has passed 10,000 jobs of other topics. It also ends after 8 MiB.
//
// `state` is ready, running, scheduled, retrying or dead. `cursor` is that of the page before, or
// empty for the first page. `limit` is how many jobs to return at most, from 1 to 10,000. The
// state is a `cairn_job_set`. Free the list with `cairn_job_list_free`. The store can be open for
// reading only. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the limit is outside its limits, or the
// cursor is none.
CAIRN_MUST_CHECK
cairn_status cairn_store_job_page(const struct cairn_store *store,
                                  struct cairn_str group,
                                  struct cairn_str topic,
                                  int32_t state,
                                  struct cairn_str cursor,
                                  uint32_t limit,
                                  struct cairn_job_list **out_list,
                                  struct cairn_error **out_error);

// Lists only those jobs that have a key among their keys. Otherwise this is
// `cairn_store_job_page`. A page also ends when it has passed 10,000 jobs with other keys.
//
// `state` is ready, running, scheduled, retrying or dead. `key` is one key, without spaces.
// `cursor` is that of the page before, or empty for the first page. `limit` is how many jobs to
// return at most, from 1 to 10,000. The state is a `cairn_job_set`. Free the list with
// `cairn_job_list_free`. The store can be open for reading only. Gives
// `CAIRN_STATUS_INVALID_ARGUMENT` if the key, the limit or the cursor is wrong.
CAIRN_MUST_CHECK
cairn_status cairn_store_job_page_with_key(const struct cairn_store *store,
                                           struct cairn_str group,
                                           struct cairn_str topic,
                                           int32_t state,
                                           struct cairn_str key,
                                           struct cairn_str cursor,
                                           uint32_t limit,
                                           struct cairn_job_list **out_list,
                                           struct cairn_error **out_error);

// Looks up a job in a group, with its errors, and with the process that runs it.
//
// An orderly job has no retry that could store its errors. So until it is dead, only the process
// that writes the store has them.
//
// `id` is the id of the job, from the result of its append or from a delivery. `*out_list` is the
// job, or an empty list if its state is unknown. Free the list with `cairn_job_list_free`. The
// store can be open for reading only. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the id is
// malformed.
CAIRN_MUST_CHECK
cairn_status cairn_store_job(const struct cairn_store *store,
                             struct cairn_str group,
                             struct cairn_str id,
                             struct cairn_job_list **out_list,
                             struct cairn_error **out_error);

// Lists the recurring jobs, sorted by topic and key.
//
// `topic` is one topic, or empty for all. Free the list with `cairn_series_list_free`. The store
// can be open for reading only.
CAIRN_MUST_CHECK
cairn_status cairn_store_series(const struct cairn_store *store,
                                struct cairn_str topic,
                                struct cairn_series_list **out_list,
                                struct cairn_error **out_error);

// Lists the present consumers and listeners of a group in all processes, sorted by process.
//
// Readers and the web page have only the files, which do not tell which process runs which job.
//
// Free the list with `cairn_worker_list_free`. The store can be open for reading only.
CAIRN_MUST_CHECK
cairn_status cairn_store_workers(const struct cairn_store *store,
                                 struct cairn_str group,
                                 struct cairn_worker_list **out_list,
                                 struct cairn_error **out_error);

// Lets a group get no more jobs, until `cairn_store_resume`. Its consumers stay, and their running
// jobs finish. The pause holds in all processes, and is durable when this returns.
//
// Scheduled jobs, retries and the runs of series still become ready, and TTLs still pass.
//
// Jobs that a worker has prefetched still run, and appends continue. Deleting the group ends the
// pause. If the group has had no consumer, the call logs a warning.
//
// `topic` is one topic, or empty for all.
CAIRN_MUST_CHECK
cairn_status cairn_store_pause(struct cairn_store *store,
                               struct cairn_str group,
                               struct cairn_str topic,
                               struct cairn_error **out_error);

// Ends the pause of one topic, or all pauses of a group. Without one, does nothing.
//
// `topic` is one topic, or empty for all. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if a topic is
// named, but the whole group is paused.
CAIRN_MUST_CHECK
cairn_status cairn_store_resume(struct cairn_store *store,
                                struct cairn_str group,
                                struct cairn_str topic,
                                struct cairn_error **out_error);

// Makes a scheduled job or a waiting retry ready now. A job that has not run yet becomes ready in
// all groups of its topic. For the next run of a series, this is `cairn_store_run_series_now`.
//
// `id` is the id of the job, from the result of its append or from a delivery. `*out_found` says
// whether the job was waiting in this group. The pointer can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_store_run_now(struct cairn_store *store,
                                 struct cairn_str group,
                                 struct cairn_str id,
                                 bool *out_found,
                                 struct cairn_error **out_error);

// Delivers one extra run of a series now. Its next run keeps its time.
//
// `key` is the key of the series. `*out_found` says whether there is such a series. The pointer
// can be NULL. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the runs must not overlap, and the last
// one is unfinished.
CAIRN_MUST_CHECK
cairn_status cairn_store_run_series_now(struct cairn_store *store,
                                        struct cairn_str topic,
                                        struct cairn_str key,
                                        bool *out_found,
                                        struct cairn_error **out_error);

// Cancels the next run of a series, which continues with the run after it.
//
// `id` is the id of the next run, as the list of series has it. `*out_found` says whether a run
// with this id was waiting. The pointer can be NULL. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the
// id is malformed.
CAIRN_MUST_CHECK
cairn_status cairn_store_skip_run(struct cairn_store *store,
                                  struct cairn_str id,
                                  bool *out_found,
                                  struct cairn_error **out_error);

// Makes jobs ready that a group has waiting in a topic. The next poll finds them.
//
// Dead letters get their full number of retries. Retrying jobs skip the rest of their backoff.
// Scheduled jobs are these, and also those with a delay or a time, which become ready in all
// groups. Series keep their times.
//
// `state` is dead, retrying or scheduled. The state is a `cairn_job_set`. `*out_count` is how many
// there were. The pointer can be NULL. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if jobs in this state
// do not wait.
CAIRN_MUST_CHECK
cairn_status cairn_store_retry_jobs(struct cairn_store *store,
                                    struct cairn_str group,
                                    struct cairn_str topic,
                                    int32_t state,
                                    uint64_t *out_count,
                                    struct cairn_error **out_error);

// Makes only those waiting jobs ready that have a key among their keys, such as the dead letters
// of one customer. Otherwise this is `cairn_store_retry_jobs`.
//
// `state` is dead, retrying or scheduled. `key` is one key, without spaces. The state is a
// `cairn_job_set`. `*out_count` is how many there were. The pointer can be NULL. Gives
// `CAIRN_STATUS_INVALID_ARGUMENT` if the key or the state is wrong.
CAIRN_MUST_CHECK
cairn_status cairn_store_retry_jobs_with_key(struct cairn_store *store,
                                             struct cairn_str group,
                                             struct cairn_str topic,
                                             int32_t state,
                                             struct cairn_str key,
                                             uint64_t *out_count,
                                             struct cairn_error **out_error);

// Deletes some of the jobs that a group has in a topic, durably. Series stay, and other groups
// keep their jobs.
//
// A scheduled job is cancelled. Any other one counts as finished, so a unique key with a time
// limit still counts.
//
// `state` is ready, scheduled, retrying or dead. The state is a `cairn_job_set`. `*out_count` is
// how many there were. The pointer can be NULL. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the state
// is running; or it is ready, and the group has never consumed the topic; or it is scheduled, and
// another group has.
CAIRN_MUST_CHECK
cairn_status cairn_store_delete_jobs(struct cairn_store *store,
                                     struct cairn_str group,
                                     struct cairn_str topic,
                                     int32_t state,
                                     uint64_t *out_count,
                                     struct cairn_error **out_error);

// Deletes only those jobs that have a key among their keys. Otherwise this is
// `cairn_store_delete_jobs`. The call reads each job in the state.
//
// `state` is ready, scheduled, retrying or dead. `key` is one key, without spaces. The state is a
// `cairn_job_set`. `*out_count` is how many there were. The pointer can be NULL. Gives
// `CAIRN_STATUS_INVALID_ARGUMENT` if the key or the state is wrong.
CAIRN_MUST_CHECK
cairn_status cairn_store_delete_jobs_with_key(struct cairn_store *store,
                                              struct cairn_str group,
                                              struct cairn_str topic,
                                              int32_t state,
                                              struct cairn_str key,
                                              uint64_t *out_count,
                                              struct cairn_error **out_error);

// Cancels a job in all groups, also if it is running. Nothing interrupts its worker, which can ask
// its delivery whether it is cancelled. The job is neither retried nor redelivered. It ends as
// cancelled, and its unique key is free when the attempt has ended.
//
// If the job is the next run of a series, the series ends. `cairn_store_skip_run` lets it
// continue.
//
// `id` is the id of the job, from the result of its append or from a delivery. `*out_found` says
// whether the job was unfinished. The pointer can be NULL. Gives `CAIRN_STATUS_INVALID_ARGUMENT`
// if the id is malformed.
CAIRN_MUST_CHECK
cairn_status cairn_store_cancel_job(struct cairn_store *store,
                                    struct cairn_str id,
                                    bool *out_found,
                                    struct cairn_error **out_error);

// Cancels the scheduled jobs of a topic that have a key. Consumers never get them.
//
// A debounce key works, too. The key of a series ends it. So does the id of any of its runs, until
// retention deletes that run.
//
// `key` is one of the job's keys, its unique key, or its id. `*out_count` is how many there were.
// The pointer can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_store_cancel(struct cairn_store *store,
                                struct cairn_str topic,
                                struct cairn_str key,
                                uint64_t *out_count,
                                struct cairn_error **out_error);

// Like `cairn_store_cancel`, also for jobs that are ready or wait for a retry, in all groups.
//
// A running job is not counted. It finishes, but is not retried. Dead letters stay.
//
// A group that begins later does not get the jobs either, but reads that belong to no group return
// them. The id of a run that is no longer scheduled cancels only this run, and its series
// continues. To find jobs by key, the call needs `message_index_enable`. An id always works.
//
// `key` is one of the job's keys, its unique key, or its id. `*out_count` is how many there were.
// The pointer can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_store_cancel_ready(struct cairn_store *store,
                                      struct cairn_str topic,
                                      struct cairn_str key,
                                      uint64_t *out_count,
                                      struct cairn_error **out_error);

// Retries the dead letters of a group, each with its full number of retries. Other groups do not
// get them.
//
// A dead letter stays while an unfinished job has its unique key. So does the run of a series
// without overlap, while another run is unfinished. The store then logs a warning.
//
// `*out_count` is how many there were since the last call. The pointer can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_store_retry_dead_letters(struct cairn_store *store,
                                            struct cairn_str group,
                                            uint64_t *out_count,
                                            struct cairn_error **out_error);

// Retries one dead letter of a group, with its full number of retries.
//
// `id` is the id of the job, from the result of its append or from a delivery. `*out_found` says
// whether the group had such a dead letter. The pointer can be NULL. Gives
// `CAIRN_STATUS_INVALID_ARGUMENT` if an unfinished job has its unique key.
CAIRN_MUST_CHECK
cairn_status cairn_store_retry_dead_letter(struct cairn_store *store,
                                           struct cairn_str group,
                                           struct cairn_str id,
                                           bool *out_found,
                                           struct cairn_error **out_error);

// Deletes one dead letter of a group.
//
// `id` is the id of the job, from the result of its append or from a delivery. `*out_found` says
// whether the group had such a dead letter. The pointer can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_store_delete_dead_letter(struct cairn_store *store,
                                            struct cairn_str group,
                                            struct cairn_str id,
                                            bool *out_found,
                                            struct cairn_error **out_error);

// Looks up where a group resumes in a queue.
//
// `*out_offset` is the queue offset, or -1 if the group has none.
CAIRN_MUST_CHECK
cairn_status cairn_store_consumer_offset(const struct cairn_store *store,
                                         struct cairn_str group,
                                         struct cairn_str topic,
                                         int32_t queue_id,
                                         int64_t *out_offset,
                                         struct cairn_error **out_error);

// Sets the queue offset at which a group resumes. Use it if your program reads queues itself. If
// the offset is before that of the group, the messages from there on are redelivered to its
// consumers.
//
// The offset is durable within `flush_consumer_offset_interval_ms`, or after
// `cairn_store_persist_offsets`.
//
// Jobs that retention has moved count as the beginning of their queue. A group that begins there
// or goes back there gets those that another group has not finished, and a later offset skips
// them. If the queue is empty, 0 is its beginning, and `cairnlog groups --reset-to last` skips
// them.
//
// `offset` is the queue offset, at least 0. Gives `CAIRN_STATUS_OFFSET_OUT_OF_RANGE` if the offset
// is after the end of the queue.
CAIRN_MUST_CHECK
cairn_status cairn_store_commit_offset(struct cairn_store *store,
                                       struct cairn_str group,
                                       struct cairn_str topic,
                                       int32_t queue_id,
                                       int64_t offset,
                                       struct cairn_error **out_error);

// Makes the offsets of all groups and the list of topics durable now.
CAIRN_MUST_CHECK
cairn_status cairn_store_persist_offsets(struct cairn_store *store,
                                         struct cairn_error **out_error);

// Forgets a group. If a group with this name joins later, it is new. An unknown group is no error.
//
// Its dead letters stay. In a job queue, its unfinished jobs wait for the next group, unless
// another group of their topic has got them. In other stores, its retries are deleted.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the group has consumers.
CAIRN_MUST_CHECK
cairn_status cairn_store_delete_group(struct cairn_store *store,
                                      struct cairn_str group,
                                      struct cairn_error **out_error);

// Takes a topic away from a group. The group forgets its positions, filters and pause there, and
// loses its retries of the topic. Its dead letters stay. For a later consumer of the group, the
// topic is new.
//
// In a job queue, its unfinished jobs wait for the next group, unless another group of the topic
// has got them.
//
// `*out_found` says whether the group had the topic. The pointer can be NULL. Gives
// `CAIRN_STATUS_INVALID_ARGUMENT` if a consumer of the group subscribes to the topic.
CAIRN_MUST_CHECK
cairn_status cairn_store_unsubscribe(struct cairn_store *store,
                                     struct cairn_str group,
                                     struct cairn_str topic,
                                     bool *out_found,
                                     struct cairn_error **out_error);

// Rolls a transaction back: consumers never get its message.
//
// `half_offset` is the physical offset of its half message. Gives
// `CAIRN_STATUS_NO_SUCH_TRANSACTION` if no open transaction has its half message there.
CAIRN_MUST_CHECK
cairn_status cairn_store_rollback_transaction(struct cairn_store *store,
                                              int64_t half_offset,
                                              struct cairn_error **out_error);

// Deletes log files that are older than `file_reserved_time_hours`, and the oldest ones while the
// log is larger than `max_total_bytes`. It does this at any hour, also without `retention_enable`.
// The queues then begin later.
//
// An age applies if you have named one. With `retention_enable` and without a size, it is 72 hours
// by default. The call fails if the options have no rule at all.
//
// First syncs the log. Only whole files are deleted, the oldest first. The newest file stays, and
// so do files with messages that are not yet dispatched. Messages that you have read stay valid.
// If a file cannot be deleted, the call fails, and this file and all after it stay.
//
// With the `retention_rule` `jobs`, which the preset `jobs` chooses, age and size do not count.
// The call then deletes the files whose jobs are finished, and moves the messages that are still
// needed. If only `when_full` has chosen that rule, it does so only if their room is needed.
//
// The documentation of the option `retention_rule` says how messages move. With that rule, a log
// that is larger than `max_total_bytes` loses no job. A master keeps the files that a slave has
// not copied, for up to an hour after the slave has disconnected. A slave deletes a file after its
// master has.
//
// `*out_files` is the number of deleted log files. `*out_bytes` is the size of the deleted log
// files, in bytes. The pointers can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_store_remove_expired(struct cairn_store *store,
                                        uint64_t *out_files,
                                        uint64_t *out_bytes,
                                        struct cairn_error **out_error);

// Deletes the log files whose messages all groups have consumed. A file stays if it has a message
// of a topic that no group consumes. Otherwise like `cairn_store_remove_expired`.
//
// `*out_files` is the number of deleted log files. `*out_bytes` is the size of the deleted log
// files, in bytes. The pointers can be NULL.
CAIRN_MUST_CHECK
cairn_status cairn_store_remove_consumed(struct cairn_store *store,
                                         uint64_t *out_files,
                                         uint64_t *out_bytes,
                                         struct cairn_error **out_error);

// Tells why new messages do not get into the queues or the key index. No message is lost: the
// store tries again every second.
//
// Gives an error with the status `DISPATCH_BLOCKED`, or `CAIRN_STATUS_OK` if they do.
CAIRN_MUST_CHECK
cairn_status cairn_store_check_dispatch(const struct cairn_store *store,
                                        struct cairn_error **out_error);

// Returns the name of a `cairn_job_state`, for example `"READY"`, or `"UNKNOWN"`. The text is
// never freed.
const char *cairn_job_state_name(int32_t state);

// Waits until a group has finished a job, and sets `out_result` to what its worker has given to
// `cairn_delivery_acknowledge_with_result`. Free the bytes with `cairn_bytes_free`. Their `data`
// is NULL if the job has finished without a result.
//
// `id` is that of the append, of a delivery, or of a row of an outbox. All callers get the same
// result, also if the job runs twice.
//
// Gives `CAIRN_STATUS_WAIT_TIMEOUT` when the time runs out. Gives `CAIRN_STATUS_JOB_DEAD`,
// `CAIRN_STATUS_JOB_CANCELLED` or `CAIRN_STATUS_JOB_EXPIRED` as soon as the job has ended in this
// way, and `CAIRN_STATUS_JOB_UNKNOWN` if the store has neither the job nor its result.
CAIRN_MUST_CHECK
cairn_status cairn_store_result(const struct cairn_store *store,
                                struct cairn_str group,
                                struct cairn_str id,
                                uint64_t timeout_ms,
                                struct cairn_bytes *out_result,
                                struct cairn_error **out_error);

// Returns the number of elements in the list.
size_t cairn_job_list_len(const struct cairn_job_list *list);

// Gives an element of the list. `index` counts from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if
// there is none.
CAIRN_MUST_CHECK
cairn_status cairn_job_list_get(const struct cairn_job_list *list,
                                size_t index,
                                struct cairn_job *out_value);

// Gives this part of the element at `index`: the last five errors, the oldest first. The newest
// has at most 1024 bytes, and 2 KiB of its traceback. The others have at most 256 bytes. `part`
// says which one, from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none.
CAIRN_MUST_CHECK
cairn_status cairn_job_list_errors(const struct cairn_job_list *list,
                                   size_t index,
                                   size_t part,
                                   struct cairn_job_error *out_value);

// Gives this part of the element at `index`: the message. Its own topic can be one of the store.
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none. Gives `CAIRN_STATUS_CORRUPTION` if the
// body cannot be decompressed.
CAIRN_MUST_CHECK
cairn_status cairn_job_list_message(const struct cairn_job_list *list,
                                    size_t index,
                                    struct cairn_message_view *out_value);

// Returns the cursor of the next page. It is empty after the last page.
struct cairn_str cairn_job_list_cursor(const struct cairn_job_list *list);

// Frees the list.
void cairn_job_list_free(struct cairn_job_list *list);

// Returns the number of elements in the list.
size_t cairn_series_list_len(const struct cairn_series_list *list);

// Gives an element of the list. `index` counts from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if
// there is none.
CAIRN_MUST_CHECK
cairn_status cairn_series_list_get(const struct cairn_series_list *list,
                                   size_t index,
                                   struct cairn_series *out_value);

// Frees the list.
void cairn_series_list_free(struct cairn_series_list *list);

// Returns the number of elements in the list.
size_t cairn_worker_list_len(const struct cairn_worker_list *list);

// Gives an element of the list. `index` counts from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if
// there is none.
CAIRN_MUST_CHECK
cairn_status cairn_worker_list_get(const struct cairn_worker_list *list,
                                   size_t index,
                                   struct cairn_worker *out_value);

// Gives this part of the element at `index`: the topics, sorted by name. `part` says which one,
// from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none.
CAIRN_MUST_CHECK
cairn_status cairn_worker_list_topics(const struct cairn_worker_list *list,
                                      size_t index,
                                      size_t part,
                                      struct cairn_str *out_value);

// Gives this part of the element at `index`: the ids of its running jobs. `part` says which one,
// from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none.
CAIRN_MUST_CHECK
cairn_status cairn_worker_list_running(const struct cairn_worker_list *list,
                                       size_t index,
                                       size_t part,
                                       struct cairn_str *out_value);

// Frees the list.
void cairn_worker_list_free(struct cairn_worker_list *list);

// Returns the number of elements in the list.
//
// Also in cairnlog-lite.
size_t cairn_follower_list_len(const struct cairn_follower_list *list);

// Gives an element of the list. `index` counts from 0. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if
// there is none.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_follower_list_get(const struct cairn_follower_list *list,
                                     size_t index,
                                     struct cairn_follower *out_value);

// Frees the list.
//
// Also in cairnlog-lite.
void cairn_follower_list_free(struct cairn_follower_list *list);

// ---- Transactions ----

// Begins a transaction: stores a message that consumers get only after
// `cairn_store_commit_transaction`. This is the half message. Commit and rollback take its
// `physical_offset` from `out_half`.
//
// The transaction stays open until one of them, also after the store is closed and opened again. A
// delay level begins with the commit. The transaction type in `sys_flag` is ignored.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` in a store without queues. Otherwise it fails like
// `cairn_store_append`.
CAIRN_MUST_CHECK
cairn_status cairn_store_begin_transaction(struct cairn_store *store,
                                           const struct cairn_message *message,
                                           struct cairn_append_result *out_half,
                                           struct cairn_error **out_error);

// Commits a transaction: appends its message to its topic and queue. `out_result` can be NULL.
//
// Gives `CAIRN_STATUS_NO_SUCH_TRANSACTION` if no open transaction has its half message at this
// physical offset. After other failures the transaction is still open, unless
// `cairn_error_appended` gives the position of the message. In that case it is committed, but
// after a crash it can be open again.
CAIRN_MUST_CHECK
cairn_status cairn_store_commit_transaction(struct cairn_store *store,
                                            int64_t half_offset,
                                            struct cairn_append_result *out_result,
                                            struct cairn_error **out_error);

// Lists the open transactions, the oldest first, by the physical offsets of their half messages.
// `cairn_store_read_at` reads a half message.
CAIRN_MUST_CHECK
cairn_status cairn_store_open_transactions(const struct cairn_store *store,
                                           struct cairn_open_transactions **out_transactions,
                                           struct cairn_error **out_error);

// Returns the number of transactions.
size_t cairn_open_transactions_len(const struct cairn_open_transactions *transactions);

// Returns the physical offset of a half message. `index` counts from 0. After the last one the
// result is -1.
int64_t cairn_open_transactions_get(const struct cairn_open_transactions *transactions,
                                    size_t index);

// Frees a list of transactions.
void cairn_open_transactions_free(struct cairn_open_transactions *transactions);

// Sets the function that decides about transactions that stay open. It replaces an earlier one.
//
// The store asks first when the message is older than the option `transaction_timeout_ms`, or than
// the seconds in its property `CHECK_IMMUNITY_TIME_IN_SECONDS`. While the answer is unknown, it
// asks again every `transaction_check_interval_ms`. If you name `transaction_check_max`, it asks
// at most so many times, also across openings. Then it ends the transaction and puts the half
// message into queue 0 of the topic `TRANS_CHECK_MAX_TIME_TOPIC`.
//
// `release` can be NULL. It is called when `callback` is not called again, because another one was
// set or the store was closed. It is not called if this function fails.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` in a store without queues.
//
// By default, the store asks after 6 seconds, and then every 30 seconds. A shared store asks in
// any process that has a checker.
CAIRN_MUST_CHECK
cairn_status cairn_store_set_transaction_checker(struct cairn_store *store,
                                                 cairn_transaction_callback callback,
                                                 cairn_release_callback release,
                                                 void *user_data,
                                                 struct cairn_error **out_error);

// ---- Jobs that commit with the rows of a database ----

// Describes an outbox. `dialect` is `sqlite`, `postgresql` or `mariadb`. An empty `table` means
// `cairnlog_outbox`. Free it with `cairn_outbox_free`.
CAIRN_MUST_CHECK
cairn_status cairn_outbox_new(struct cairn_str dialect,
                              struct cairn_str table,
                              struct cairn_outbox **out_outbox,
                              struct cairn_error **out_error);

// Calls `run` with the statements that create the tables if they are missing.
CAIRN_MUST_CHECK
cairn_status cairn_outbox_create_tables(const struct cairn_outbox *outbox,
                                        cairn_sql_callback run,
                                        void *user_data,
                                        struct cairn_error **out_error);

// Checks a job, and calls `run` with the statement that inserts it. Run that inside your
// transaction. The delay and the TTL of the job begin now.
//
// `out_id` can be NULL. Otherwise it has room for `CAIRN_OUTBOX_ID_SIZE` bytes, and gets the id
// that names the job once it is relayed. Fails like `cairn_store_append` for a wrong message.
CAIRN_MUST_CHECK
cairn_status cairn_outbox_append(const struct cairn_outbox *outbox,
                                 struct cairn_store *store,
                                 const struct cairn_message *message,
                                 cairn_sql_callback run,
                                 void *user_data,
                                 char *out_id,
                                 struct cairn_error **out_error);

// Moves the committed rows to the store. `out_count` gets their number, and can be NULL. A row
// that the store refuses stays, with its error. After a failure, the rows wait for the next call.
//
// `run` must commit each statement, on a connection of its own. In PostgreSQL and MariaDB, give
// that the isolation level `READ COMMITTED`. `run` must not close or free the store. Any number of
// processes may do this at the same time, but with one `outbox` only one thread.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the table belongs to another store.
CAIRN_MUST_CHECK
cairn_status cairn_outbox_relay(const struct cairn_outbox *outbox,
                                struct cairn_store *store,
                                cairn_sql_callback run,
                                void *user_data,
                                uint64_t *out_count,
                                struct cairn_error **out_error);

// Returns how long to wait before the next `cairn_outbox_relay`: from 5 ms after a job, to 1000 in
// a quiet time.
uint64_t cairn_outbox_pause_ms(const struct cairn_outbox *outbox);

// Counts the rows that wait and those that are refused, and gives the age of the oldest waiting
// one. This reads the whole table.
CAIRN_MUST_CHECK
cairn_status cairn_outbox_metrics(const struct cairn_outbox *outbox,
                                  cairn_sql_callback run,
                                  void *user_data,
                                  uint64_t *out_waiting,
                                  uint64_t *out_refused,
                                  uint64_t *out_oldest_age_ms,
                                  struct cairn_error **out_error);

// Frees an outbox.
void cairn_outbox_free(struct cairn_outbox *outbox);

// Returns the SQL, which has a `?` for each parameter and no other one.
const char *cairn_statement_sql(const struct cairn_statement *statement);

// Returns the number of parameters.
size_t cairn_statement_parameter_count(const struct cairn_statement *statement);

// Returns a parameter. `index` counts from 0. Numbers are decimal text.
struct cairn_bytes cairn_statement_parameter(const struct cairn_statement *statement, size_t index);

// Returns whether to bind a parameter as a blob. Otherwise it is text in UTF-8.
bool cairn_statement_is_binary(const struct cairn_statement *statement, size_t index);

// Adds a row that the statement has returned, and copies its columns. Give numbers as decimal
// text, and NULL as no bytes.
CAIRN_MUST_CHECK
cairn_status cairn_statement_add_row(struct cairn_statement *statement,
                                     const struct cairn_bytes *columns,
                                     size_t count,
                                     struct cairn_error **out_error);

// ---- Copies of a store ----

// Takes the state of the replication. Free it with `cairn_replication_free`.
//
// Gives NULL for a reader if no process has the store open with a `role`.
CAIRN_MUST_CHECK
cairn_status cairn_store_take_replication(const struct cairn_store *store,
                                          struct cairn_replication **out_replication,
                                          struct cairn_error **out_error);

// Gives the role of the store and the end of its log.
CAIRN_MUST_CHECK
cairn_status cairn_replication_totals(const struct cairn_replication *replication,
                                      struct cairn_replication_status *out_status);

// Gives a machine with which the store is connected. `index` counts from 0.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last one.
CAIRN_MUST_CHECK
cairn_status cairn_replication_peer_at(const struct cairn_replication *replication,
                                       size_t index,
                                       struct cairn_replication_peer *out_peer);

// Frees the state of a replication.
void cairn_replication_free(struct cairn_replication *replication);

// Makes a slave the master, because its old master is gone for good. From now on the store takes
// appends.
//
// The next opening needs the role `async_master` or `sync_master`. Make sure that the old master
// does not come back as one. Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the store is not a slave.
CAIRN_MUST_CHECK
cairn_status cairn_store_promote(struct cairn_store *store,
                                 struct cairn_error **out_error);

// Like `cairn_store_promote`, and chooses the role: `async_master` or `sync_master`. Appends of a
// `sync_master` wait for slaves, and fail until there are enough.
//
// A store that was promoted to an async master can become a sync master later in this way.
CAIRN_MUST_CHECK
cairn_status cairn_store_promote_to(struct cairn_store *store,
                                    struct cairn_str role,
                                    struct cairn_error **out_error);

// Copies the store in directory `path` to directory `destination`, also while this or another
// process writes to it. Changes nothing in `path`.
//
// The copy is a store of its own. It has all messages whose append had returned when the call
// began, with topics and the positions of groups. If `destination` has an older copy of the store,
// only what is new is copied. If the call fails, or the process is killed, an older copy stays
// usable. Call again to resume.
//
// `options` can be NULL for all defaults. Pass those of the store if its log has directories of
// its own. In the copy, the log is in `commitlog`. `*out_end_offset` is the physical offset at
// which the log of the copy ends, and `*out_bytes_copied` the number of bytes that were copied.
// Both can be NULL, and do not change after a failure.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if `destination` has other files, another store, or
// messages that the store does not have. Gives `CAIRN_STATUS_STORE_LOCKED` if the copy is open.
CAIRN_MUST_CHECK
cairn_status cairn_backup(struct cairn_str path,
                          struct cairn_str destination,
                          const struct cairn_options *options,
                          int64_t *out_end_offset,
                          uint64_t *out_bytes_copied,
                          struct cairn_error **out_error);

// ---- Recovery, statistics and diagnostics ----

// Gives what opening a store would do. Only reads, takes no lock and changes nothing. `options`
// can be NULL for all defaults. Fails like `cairn_store_open`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_plan_recovery(struct cairn_str path,
                                 const struct cairn_options *options,
                                 struct cairn_recovery **out_recovery,
                                 struct cairn_error **out_error);

// Gives the numbers of a recovery.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_recovery_get(const struct cairn_recovery *recovery,
                                struct cairn_recovery_report *out_report);

// Frees the result of `cairn_plan_recovery`, but not that of `cairn_store_recovery`.
//
// Also in cairnlog-lite.
void cairn_recovery_free(struct cairn_recovery *recovery);

// Takes the statistics of a store.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_take_stats(const struct cairn_store *store,
                                    struct cairn_stats **out_stats,
                                    struct cairn_error **out_error);

// Gives the statistics of the whole store.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_stats_totals(const struct cairn_stats *stats,
                                struct cairn_store_stats *out_totals);

// Returns the number of topics.
//
// Also in cairnlog-lite.
size_t cairn_stats_topic_count(const struct cairn_stats *stats);

// Gives the statistics of a topic. `index` counts from 0.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` for an index after the last topic.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_stats_topic(const struct cairn_stats *stats,
                               size_t index,
                               struct cairn_topic_stats *out_topic);

// Frees statistics.
//
// Also in cairnlog-lite.
void cairn_stats_free(struct cairn_stats *stats);

// Takes what a store has measured. With a store that is open for reading only, it is what the
// writing process has measured.
//
// `name` becomes the label `store` in `cairn_metrics_text`.
//
// Gives `CAIRN_STATUS_STORE_NOT_FOUND` if the store is open for reading only and no process writes
// to it with cairnlog.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_store_take_metrics(const struct cairn_store *store,
                                      struct cairn_str name,
                                      struct cairn_metrics **out_metrics,
                                      struct cairn_error **out_error);

// Gives the distribution of one kind of values. `measured` is a `cairn_measured`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_metrics_distribution(const struct cairn_metrics *metrics,
                                        int32_t measured,
                                        struct cairn_distribution *out_distribution);

// Returns all metrics in the text format of Prometheus. The text is valid until you free the
// metrics. It ends with a NUL byte, which the length does not count.
//
// Also in cairnlog-lite.
struct cairn_str cairn_metrics_text(const struct cairn_metrics *metrics);

// Frees metrics.
//
// Also in cairnlog-lite.
void cairn_metrics_free(struct cairn_metrics *metrics);

// Gives the counts of `cairn_store_backlog` for all groups and topics in the text format of
// Prometheus, as the gauges `cairnlog_jobs`, `cairnlog_oldest_ready_job_seconds` and
// `cairnlog_paused`. You can add the text to that of `cairn_metrics_text`. `name` becomes the
// label `store`. Free the text with `cairn_bytes_free`.
CAIRN_MUST_CHECK
cairn_status cairn_store_backlogs_text(const struct cairn_store *store,
                                       struct cairn_str name,
                                       struct cairn_bytes *out_lines,
                                       struct cairn_error **out_error);

// Sets the function that gets the diagnostic messages of all stores in the process. It replaces an
// earlier one. NULL for none. Without a function there are no messages: the library never prints.
//
// When this returns, the earlier function does not run and is not called again. `max_level` is the
// least important `cairn_log_level` that you want. Gives `CAIRN_STATUS_INVALID_ARGUMENT` in a log
// callback.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_set_log_callback(cairn_log_callback callback,
                                    void *user_data,
                                    int32_t max_level);

// ---- Errors, texts, structs and versions ----

// Returns the status that the failed call returned. NULL gives `CAIRN_STATUS_OK`.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK cairn_status cairn_error_status(const struct cairn_error *error);

// Returns the error number (`errno`) of the system call that failed, or 0 if none failed.
//
// Also in cairnlog-lite.
int32_t cairn_error_os_code(const struct cairn_error *error);

// Returns the message in UTF-8, with a terminator. NULL gives an empty text.
//
// Also in cairnlog-lite.
const char *cairn_error_message(const struct cairn_error *error);

// Returns the file or directory that the error is about, as the operating system spells it. Empty
// if there is none.
//
// Also in cairnlog-lite.
struct cairn_str cairn_error_path(const struct cairn_error *error);

// Returns the offset that the error is about, or -1 if there is none. For the log this is a
// physical offset. Otherwise it is a position in the file or in the argument, in bytes. After
// `CAIRN_STATUS_CONFLICT`, it is the next queue offset of the queue.
//
// Also in cairnlog-lite.
int64_t cairn_error_offset(const struct cairn_error *error);

// Returns whether the record is in the log although the call failed, for example after
// `CAIRN_STATUS_FLUSH_TIMEOUT`.
//
// Also in cairnlog-lite.
bool cairn_error_has_appended(const struct cairn_error *error);

// Gives the position of a record that is in the log although the call failed.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if there is none.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_error_appended(const struct cairn_error *error,
                                  struct cairn_append_result *out_result);

// Frees an error.
//
// Also in cairnlog-lite.
void cairn_error_free(struct cairn_error *error);

// Returns the name of a status, for example `"STORE_LOCKED"`, or `"UNKNOWN"`. The text is never
// freed.
//
// Also in cairnlog-lite.
const char *cairn_status_name(int32_t status);

// Makes a `cairn_str` from a text that ends with a zero byte, such as an element of `argv`. NULL
// gives an empty text.
//
// `text` stays valid for as long as you use the result, which points into it.
//
// Also in cairnlog-lite.
struct cairn_str cairn_str_from(const char *text);

// Makes a `cairn_bytes` from a text that ends with a zero byte, which is not included. NULL gives
// no bytes. For binary data, set `data` and `length` yourself.
//
// `text` stays valid for as long as you use the result, which points into it. Do not pass the
// result to `cairn_bytes_free`.
//
// Also in cairnlog-lite.
struct cairn_bytes cairn_bytes_from(const char *text);

// Initializes any struct that begins with `struct_size`, like its macro `CAIRN_..._INIT`. Sets
// `struct_size` to `size`, and all other bytes to 0.
//
// `size` is the size of the struct in your program, in bytes. Gives
// `CAIRN_STATUS_INVALID_ARGUMENT`, and writes nothing, if it is not from 4 to 4096.
//
// `out_struct` has room for `size` bytes.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_struct_init(void *out_struct,
                               size_t size,
                               struct cairn_error **out_error);

// Initializes a message with a topic and a body, like the macro `CAIRN_MESSAGE`. All other fields
// get their defaults. The message points to `topic` and `body`, so keep both until the append
// returns. The append checks their content.
//
// `size` is the size of `cairn_message` in your program, in bytes. Gives
// `CAIRN_STATUS_INVALID_ARGUMENT`, and writes nothing, if it leaves no room for the field `body`
// or is above 4096.
//
// `out_message` has room for `size` bytes.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK
cairn_status cairn_message_init(struct cairn_message *out_message,
                                size_t size,
                                struct cairn_str topic,
                                struct cairn_bytes body,
                                struct cairn_error **out_error);

// Returns the version of the loaded library, to compare with `CAIRN_VERSION_NUMBER`: major times
// 1000000, plus minor times 1000, plus patch.
//
// Also in cairnlog-lite.
uint32_t cairn_version_number(void);

// Returns the version of the loaded library, for example `"0.8.0"`. The text is never freed.
//
// Also in cairnlog-lite.
const char *cairn_version_string(void);

// Returns the `CAIRN_ABI_VERSION` of the loaded library, for example for an error message.
//
// Do not pass it to `cairn_abi_check`, because that check could never fail. A program without the
// header passes the number of the header from which it took its declarations.
//
// Also in cairnlog-lite.
uint32_t cairn_abi_version(void);

// Checks that the loaded library fits this header. Pass `CAIRN_ABI_VERSION`.
//
// Gives `CAIRN_STATUS_INVALID_ARGUMENT` if the upper 16 bits differ, or if the library is older
// than the header.
//
// Also in cairnlog-lite.
CAIRN_MUST_CHECK cairn_status cairn_abi_check(uint32_t header_abi_version);

#ifdef __cplusplus
}  // extern "C"
#endif  // __cplusplus

#endif  /* CAIRNLOG_H */
