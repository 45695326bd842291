// Takes the steps of its arguments on a store, and exits with 0 if all succeed. loads.sh uses it.
//
//     load STORE OPTIONS STEP...
//
// A step can have a number, as in append=100. Each thread appends to its own queue, and each body
// follows from its queue offset. The program makes no system calls of its own that the library does
// not make, too. With ONLY_LOG, it has only the steps that the small library can take.
#define _GNU_SOURCE
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

#include "../c/check.h"

constexpr int THREADS = 16;
constexpr int SMALL_BYTES = 100;
constexpr int LARGE_BYTES = 20000;
constexpr int AT_ONCE = 64;

#define TOPIC CAIRN_STR("orders")

static cairn_str path;
static cairn_str options;
static cairn_store *store;
static thread_local cairn_error *error;

// The messages that the threads have flushed, and the end of each thread's last one.
static atomic_long flushed;
static _Atomic int64_t flushed_ends[THREADS];
static long flushes_of_thread;

static uint8_t byte_of(int64_t queue_offset, size_t index) {
    return (uint8_t)(1 + ((size_t)queue_offset + index) % 255);
}

static int64_t next_offset(int32_t queue_id) {
    int64_t next = -1;
    CHECK_OK(cairn_store_next_queue_offset(store, TOPIC, queue_id, &next, &error));
    return next;
}

// The message is valid until the thread calls this again.
static cairn_message message_at(int32_t queue_id, int64_t queue_offset, size_t bytes) {
    static const cairn_str key = {"pears", 5};
    static thread_local uint8_t body[LARGE_BYTES];
    for (size_t index = 0; index < bytes; index++) body[index] = byte_of(queue_offset, index);
    cairn_message message = CAIRN_MESSAGE_INIT;
    message.topic = TOPIC;
    message.queue_id = queue_id;
    message.keys = &key;
    message.key_count = 1;
    message.body = (cairn_bytes){body, bytes};
    return message;
}

// Returns the end of the last record.
static int64_t append(int32_t queue_id, long count, size_t bytes) {
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    int64_t first = next_offset(queue_id);
    for (long done = 0; done < count; done++) {
        cairn_message message = message_at(queue_id, first + done, bytes);
        CHECK_OK(cairn_store_append(store, &message, &result, &error));
    }
    return result.end_offset;
}

static void flush_groups(long groups, long messages, long pause_ms) {
    for (long done = 0; done < groups; done++) {
        append(0, messages, SMALL_BYTES);
        CHECK_OK(cairn_store_flush(store, &error));
        sleep_ms(pause_ms);
    }
}

static void count_result(cairn_status status, const cairn_append_result *result,
                         const cairn_error *failure, void *count) {
    CHECK(status == CAIRN_STATUS_OK && result != nullptr && failure == nullptr);
    ++*(atomic_long *)count;
}

static void append_with_callbacks(long count) {
    atomic_long results = 0;
    int64_t first = next_offset(0);
    for (long done = 0; done < count; done++) {
        cairn_message message = message_at(0, first + done, SMALL_BYTES);
        CHECK_OK(cairn_store_append_async(store, &message, count_result, &results, &error));
    }
    WAIT_UNTIL(results == count);
}

static void *flush_in_thread(void *number) {
    int32_t queue_id = (int32_t)(intptr_t)number;
    for (long done = 0; done < flushes_of_thread; done++) {
        int64_t end = append(queue_id, 1, done % 8 == 7 ? LARGE_BYTES : SMALL_BYTES);
        CHECK_OK(cairn_store_flush(store, &error));
        flushed_ends[queue_id] = end;
        flushed++;
    }
    return nullptr;
}

static void start_threads(pthread_t *threads, long flushes) {
    flushes_of_thread = flushes;
    for (intptr_t number = 0; number < THREADS; number++) {
        CHECK(pthread_create(&threads[number], nullptr, flush_in_thread, (void *)number) == 0);
    }
}

static void flush_in_threads(long flushes) {
    pthread_t threads[THREADS];
    start_threads(threads, flushes);
    for (int number = 0; number < THREADS; number++) {
        CHECK(pthread_join(threads[number], nullptr) == 0);
    }
}

// Prints how far the log is durable, and kills the process while its threads append and flush.
static void kill_after(long flushes) {
    pthread_t threads[THREADS];
    start_threads(threads, INT32_MAX);
    while (flushed < flushes) sleep_ms(1);
    int64_t durable = 0;
    for (int number = 0; number < THREADS; number++) {
        if (flushed_ends[number] > durable) durable = flushed_ends[number];
    }
    printf("%" PRId64 "\n", durable);
    fflush(stdout);
    raise(SIGKILL);
}

static void check_body(cairn_bytes body, int64_t queue_offset) {
    CHECK(body.length == SMALL_BYTES || body.length == LARGE_BYTES);
    for (size_t index = 0; index < body.length; index++) {
        CHECK(body.data[index] == byte_of(queue_offset, index));
    }
}

// What a cursor has read.
typedef struct progress {
    long messages;
    int64_t end_offset;
} progress;

// Checks all messages of the log. Waits for more until there are `awaited`.
static progress read_log(long awaited) {
    progress read = {0, 0};
    int64_t next[THREADS] = {};
    cairn_cursor *cursor = nullptr;
    CHECK_OK(cairn_cursor_open(store, 0, &cursor, &error));
    size_t count = 0;
    do {
        cairn_cursor_message messages[AT_ONCE];
        uint64_t timeout_ms = read.messages < awaited ? 10 * LONG_MS : 0;
        CHECK_OK(cairn_cursor_next(cursor, AT_ONCE, timeout_ms, messages, &count, &error));
        for (const cairn_cursor_message *it = messages; it < messages + count; it++) {
            // The first messages of a queue may have been removed.
            CHECK(next[it->queue_id] == 0 || next[it->queue_id] == it->queue_offset);
            check_body(it->body, it->queue_offset);
            next[it->queue_id] = it->queue_offset + 1;
            read.messages++;
            read.end_offset = it->end_offset;
        }
    } while (count > 0);
    cairn_cursor_free(cursor);
    return read;
}

static bool count_message(const cairn_message_view *message, void *count) {
    check_body(message->body, message->queue_offset);
    ++*(long *)count;
    return true;
}

static void scan(long expected) {
    long count = 0;
    CHECK_OK(cairn_store_scan(store, TOPIC, 0, 0, count_message, &count, &error));
    CHECK(count == expected);
}

static cairn_positions positions() {
    cairn_positions at = CAIRN_POSITIONS_INIT;
    CHECK_OK(cairn_store_positions(store, &at, &error));
    return at;
}

static void remove_old_files() {
    CHECK_OK(cairn_store_remove_before(store, positions().max_offset, nullptr, nullptr, &error));
    CHECK(positions().min_offset > 0);
}

// Tells another process that this one has come so far.
static void announce() {
    puts("ready");
    fflush(stdout);
}

#ifndef ONLY_LOG
static void tail_queue(long awaited) {
    cairn_tail *tail = nullptr;
    CHECK_OK(cairn_tail_open(store, TOPIC, 0, 0, nullptr, &tail, &error));
    while (cairn_tail_offset(tail) < awaited) {
        cairn_batch *batch = nullptr;
        CHECK_OK(cairn_tail_next(tail, AT_ONCE, 10 * LONG_MS, &batch, &error));
        for (size_t index = 0; index < cairn_batch_len(batch); index++) {
            cairn_message_view message = view_at(batch, index);
            check_body(message.body, message.queue_offset);
        }
        cairn_batch_free(batch);
    }
    cairn_tail_free(tail);
}

static void back_up() {
    CHECK_OK(cairn_backup(path, CAIRN_STR("backup"), nullptr, nullptr, nullptr, &error));
}
#endif

static void take_step(const char *step, long number) {
#define STEP(name, action) \
    if (strcmp(step, name) == 0) { \
        action; \
        return; \
    }
    STEP("open", CHECK_OK(cairn_store_open_with(path, options, &store, &error)))
    STEP("open_reader", CHECK_OK(cairn_store_open_reader(path, nullptr, &store, &error)))
    STEP("close", close_store(store))
    STEP("append", append(0, number, SMALL_BYTES))
    STEP("import", append(0, number, LARGE_BYTES))
    STEP("callbacks", append_with_callbacks(number))
    STEP("flush", CHECK_OK(cairn_store_flush(store, &error)))
    STEP("singles", flush_groups(number, 1, 0))
    STEP("groups", flush_groups(number, 3, 0))
    STEP("trickle", flush_groups(number, 3, 2))
    STEP("threads", flush_in_threads(number))
    STEP("idle", sleep_ms(number))
    STEP("kill_after", kill_after(number))
    STEP("kill", raise(SIGKILL))
    STEP("scan", scan(number))
    STEP("follow", CHECK(read_log(number).messages >= number))
    STEP("reaches", CHECK(read_log(0).end_offset >= number))
    STEP("stats", totals_of(store))
    STEP("remove", remove_old_files())
    STEP("announce", announce())
    STEP("pages_have", CHECK(sysconf(_SC_PAGESIZE) == number))
#ifndef ONLY_LOG
    STEP("tail", tail_queue(number))
    STEP("back_up", back_up())
    STEP("await_retention", WAIT_UNTIL(positions().min_offset > 0))
#endif
    CHECK(!"the step is known");
}

int main(int argc, char **argv) {
    // This call marks the end of the program's start in a trace.
    getppid();
    CHECK(argc > 3);
    path = cairn_str_from(argv[1]);
    options = cairn_str_from(argv[2]);
    for (int index = 3; index < argc; index++) {
        const char *step = strtok(argv[index], "=");
        const char *number = strtok(nullptr, "=");
        take_step(step, number == nullptr ? 0 : atol(number));
    }
    return 0;
}
