// Shared by the C tests: checks that report their file and line, and short ways to build messages
// and options.
//
// Each test is a program. Its argument is an empty directory of its own. It exits with 0 on
// success.
#ifndef CAIRNLOG_TESTS_CHECK_H
#define CAIRNLOG_TESTS_CHECK_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>

#include "cairnlog.h"

// The limit of each wait that must end. It only guards against a hang.
constexpr int LONG_MS = 60000;

#define CHECK(condition) check_true((condition), #condition, __FILE__, __LINE__)

static inline void check_true(bool holds, const char *text, const char *file, int line) {
    if (!holds) {
        fprintf(stderr, "%s:%d: does not hold: %s\n", file, line, text);
        exit(1);
    }
}

// Requires that the call succeeds. A failing call leaves an error object in `error`.
#define CHECK_OK(call) check_ok((call), &error, #call, __FILE__, __LINE__)

static inline void check_ok(cairn_status status, cairn_error **error, const char *text,
                            const char *file, int line) {
    if (status != CAIRN_STATUS_OK || *error != nullptr) {
        fprintf(stderr, "%s:%d: %s gave %s: %s\n", file, line, text, cairn_status_name(status),
                cairn_error_message(*error));
        exit(1);
    }
}

// Requires that the call fails with this status, and that its error object has the same status.
#define CHECK_FAILS(expected, call) \
    check_fails((expected), (call), &error, #call, __FILE__, __LINE__)

static inline void check_fails(cairn_status expected, cairn_status status, cairn_error **error,
                               const char *text, const char *file, int line) {
    if (status != expected || cairn_error_status(*error) != expected ||
        strlen(cairn_error_message(*error)) == 0) {
        fprintf(stderr, "%s:%d: %s gave %s and not %s: %s\n", file, line, text,
                cairn_status_name(status), cairn_status_name(expected),
                cairn_error_message(*error));
        exit(1);
    }
    cairn_error_free(*error);
    *error = nullptr;
}

// Requires this status from a call that has no error object.
#define CHECK_STATUS(expected, call) check_status((expected), (call), #call, __FILE__, __LINE__)

static inline void check_status(cairn_status expected, cairn_status status, const char *text,
                                const char *file, int line) {
    if (status != expected) {
        fprintf(stderr, "%s:%d: %s gave %s and not %s\n", file, line, text,
                cairn_status_name(status), cairn_status_name(expected));
        exit(1);
    }
}

#define INVALID(call) CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT, call)
#define INVALID_STATUS(call) CHECK_STATUS(CAIRN_STATUS_INVALID_ARGUMENT, call)

static inline void sleep_ms(long ms) {
    struct timespec pause = {ms / 1000, ms % 1000 * 1000 * 1000};
    nanosleep(&pause, nullptr);
}

// Waits until another thread has made the condition true, for at least `LONG_MS`.
#define WAIT_UNTIL(condition) \
    do { \
        for (int waited_ms = 0; !(condition); waited_ms++) { \
            check_true(waited_ms < LONG_MS, #condition, __FILE__, __LINE__); \
            sleep_ms(1); \
        } \
    } while (0)

// Waits for a child process, which must end with success.
static inline void check_child(pid_t child) {
    int ended = -1;
    CHECK(waitpid(child, &ended, 0) == child && WIFEXITED(ended) && WEXITSTATUS(ended) == 0);
}

static inline bool same_text(cairn_str text, const char *expected) {
    return text.length == strlen(expected) && memcmp(text.data, expected, text.length) == 0;
}

static inline cairn_bytes bytes_of(const char *text) {
    cairn_bytes bytes = {(const uint8_t *)text, strlen(text)};
    return bytes;
}

static inline bool same_bytes(cairn_bytes bytes, const char *expected) {
    return bytes.length == strlen(expected) && memcmp(bytes.data, expected, bytes.length) == 0;
}

static inline cairn_message message_of(const char *topic, const char *body) {
    cairn_message message = CAIRN_MESSAGE_INIT;
    message.topic = cairn_str_from(topic);
    message.body = bytes_of(body);
    return message;
}

static inline void set_option(cairn_options *options, const char *name, const char *value) {
    cairn_error *error = nullptr;
    CHECK_OK(cairn_options_set(options, cairn_str_from(name), cairn_str_from(value), &error));
}

// Options for small files, so that tests fill several log files and use little disk. With them
// an append does not fail because the machine is slow.
static inline cairn_options *small_options() {
    cairn_options *options = cairn_options_new();
    CHECK(options != nullptr);
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_options_set_segment_size_bytes(options, 64 * 1024));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_options_set_reserve_ahead_bytes(options, 1 << 20));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_options_set_sync_flush_timeout_ms(options, LONG_MS));
    set_option(options, "page_cache_busy_timeout_ms", "60s");
    return options;
}

// Opens the store `name` in the directory that the test was given.
static inline cairn_store *open_with(const char *directory, const char *name,
                                     const cairn_options *options) {
    char path[4096];
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    snprintf(path, sizeof path, "%s/%s", directory, name);
    CHECK_OK(cairn_store_open(cairn_str_from(path), options, &store, &error));
    CHECK(store != nullptr);
    return store;
}

// Opens a store with small files. `option` is the name of another option, or NULL.
static inline cairn_store *open_set(const char *directory, const char *name, const char *option,
                                    const char *value) {
    cairn_options *options = small_options();
    if (option != nullptr) {
        set_option(options, option, value);
    }
    cairn_store *store = open_with(directory, name, options);
    cairn_options_free(options);
    return store;
}

static inline cairn_store *open_store(const char *directory, const char *name) {
    return open_set(directory, name, nullptr, nullptr);
}

// Opens a store that delivers retries without a delay.
static inline cairn_store *open_quick(const char *directory, const char *name) {
    return open_set(directory, name, "message_delay_level", "0s 0s 0s");
}

// Appends a message whose body is a number. Its tag says whether the number is even. Returns the
// end of its record.
static inline int64_t append_number(cairn_store *store, const char *topic, int32_t queue_id,
                                    int number) {
    char body[16];
    cairn_error *error = nullptr;
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    snprintf(body, sizeof body, "%d", number);
    cairn_message message = message_of(topic, body);
    message.queue_id = queue_id;
    message.tag = number % 2 == 0 ? CAIRN_STR("even") : CAIRN_STR("odd");
    CHECK_OK(cairn_store_append(store, &message, &result, &error));
    return result.end_offset;
}

static inline cairn_message_view view_at(const cairn_batch *batch, size_t index) {
    cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_batch_get(batch, index, &view));
    return view;
}

// Returns the number in the body of a message.
static inline int number_at(const cairn_batch *batch, size_t index) {
    char body[16] = {};
    cairn_message_view view = view_at(batch, index);
    CHECK(view.body.length < sizeof body);
    memcpy(body, view.body.data, view.body.length);
    return atoi(body);
}

// Options of a consumer that begins at the first message of a topic.
static inline cairn_consumer_options *from_first(const char *topic) {
    cairn_error *error = nullptr;
    cairn_consumer_options *options = cairn_consumer_options_new();
    CHECK_OK(cairn_consumer_options_subscribe(options, cairn_str_from(topic), nullptr, &error));
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_consumer_options_set_start_from(options, CAIRN_START_FROM_FIRST, 0));
    return options;
}

static inline cairn_store_stats totals_of(const cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_stats *stats = nullptr;
    cairn_store_stats totals = CAIRN_STORE_STATS_INIT;
    CHECK_OK(cairn_store_take_stats(store, &stats, &error));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_stats_totals(stats, &totals));
    cairn_stats_free(stats);
    return totals;
}

static inline void close_store(cairn_store *store) {
    cairn_error *error = nullptr;
    CHECK_OK(cairn_store_close(store, &error));
    cairn_store_free(store);
}

static inline const char *directory_argument(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        exit(2);
    }
    return argv[1];
}

#endif
