// Runs the tails of test_tails.py. With LITE, it has only the scans of the small library.
//
//     tail tail|cursor OPTION=VALUE...
#define _POSIX_C_SOURCE 200809L

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cairnlog.h"

enum { MAX_MESSAGES = 512 };

static char **given_options;
static char path[4096];
// The tails belong to `readable`, which is the store or the reader beside it.
static cairn_store *leader, *store, *beside, *readable;
static cairn_bookmark bookmark;
static cairn_cursor *cursor;
static pthread_t other;
static char later_step[16];

static bool is(const char *word, const char *wanted) {
    return strcmp(word, wanted) == 0;
}

static cairn_status open_store(bool is_shared, cairn_store **out) {
    cairn_options *options = cairn_options_new();
    cairn_status status = CAIRN_STATUS_OK;
    if (is_shared) {
        status = cairn_options_set(options, CAIRN_STR("shared"), CAIRN_STR("true"), nullptr);
    }
    for (char **option = given_options; *option && status == CAIRN_STATUS_OK; option++) {
        const cairn_str name = {*option, strcspn(*option, "=")};
        const cairn_str value = cairn_str_from(*option + name.length + 1);
        status = cairn_options_set(options, name, value, nullptr);
    }
    if (status == CAIRN_STATUS_OK) {
        status = cairn_store_open(cairn_str_from(path), options, out, nullptr);
    }
    cairn_options_free(options);
    return status;
}

static cairn_status append(const char *topic, size_t bytes) {
    static const uint8_t zeros[4096];
    cairn_message message = CAIRN_MESSAGE_INIT;
    message.topic = cairn_str_from(topic);
    message.body = (cairn_bytes){zeros, bytes};
    return cairn_store_append(store, &message, nullptr, nullptr);
}

static void *later([[maybe_unused]] void *nothing) {
    nanosleep(&(struct timespec){.tv_nsec = 50'000'000}, nullptr);
    cairn_store *builder = nullptr;
    const cairn_status status = is(later_step, "append")  ? append("t", 1)
                                : is(later_step, "close") ? cairn_store_close(store, nullptr)
                                                          : open_store(false, &builder);
    cairn_store_free(builder);
    if (status != CAIRN_STATUS_OK) {
        abort();
    }
    return nullptr;
}

#ifndef LITE
static bool uses_tails;
static cairn_tail *tail;

static cairn_status begin_tail(const char *kind, const char *start) {
    const cairn_str topic = CAIRN_STR("t");
    const int64_t from = atoll(start);
    if (is(start, "mark")) {
        const cairn_str text = cairn_str_from(bookmark.text);
        return uses_tails
                   ? cairn_tail_open_bookmark(readable, topic, text, nullptr, &tail, nullptr)
                   : cairn_cursor_open_bookmark(readable, topic, text, nullptr, &cursor, nullptr);
    }
    if (is(kind, "queue")) {
        return uses_tails
                   ? cairn_tail_open(readable, topic, 0, from, nullptr, &tail, nullptr)
                   : cairn_cursor_open_queue(readable, topic, 0, from, nullptr, &cursor, nullptr);
    }
    return uses_tails ? cairn_tail_open_topic(readable, topic, from, nullptr, &tail, nullptr)
                      : cairn_cursor_open_topic(readable, topic, from, nullptr, &cursor, nullptr);
}
#endif

static void free_tail(void) {
#ifndef LITE
    cairn_tail_free(tail);
    tail = nullptr;
#endif
    cairn_cursor_free(cursor);
    cursor = nullptr;
}

static cairn_status begin(const char *kind, const char *start) {
    free_tail();
#ifndef LITE
    if (is(kind, "queue") || is(kind, "topic")) {
        return begin_tail(kind, start);
    }
#endif
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    options.topic = cairn_str_from(is(start, "other") ? "other" : "t");
    options.name = cairn_str_from(is(kind, "named") ? "uplink" : "");
    options.bookmark = cairn_str_from(is(start, "mark") ? bookmark.text : "");
    cairn_positions positions = CAIRN_POSITIONS_INIT;
    if (is(start, "end") && cairn_store_positions(store, &positions, nullptr) == CAIRN_STATUS_OK) {
        options.initial_offset = &positions.max_offset;
    }
    return cairn_cursor_open_with(readable, &options, &cursor, nullptr);
}

static cairn_status mark(void) {
#ifndef LITE
    if (tail) {
        return cairn_tail_bookmark(tail, &bookmark, nullptr);
    }
#endif
    return cairn_cursor_bookmark(cursor, &bookmark, nullptr);
}

static cairn_status names(char *answer, size_t room) {
    cairn_follower_list *list = nullptr;
    cairn_follower first = CAIRN_FOLLOWER_INIT;
    cairn_status status = cairn_store_followers(readable, &list, nullptr);
    if (status == CAIRN_STATUS_OK) {
        status = cairn_follower_list_get(list, 0, &first);
    }
    if (status == CAIRN_STATUS_OK) {
        snprintf(answer, room, "%.*s %.*s%s", (int)first.name.length, first.name.data,
                 (int)first.selection.length, first.selection.data, first.lag_bytes ? " lags" : "");
    }
    cairn_follower_list_free(list);
    return status;
}

static cairn_status read_batch(size_t most, uint64_t timeout_ms, cairn_batch **out) {
#ifndef LITE
    if (tail) {
        return cairn_tail_next(tail, most, timeout_ms, out, nullptr);
    }
#endif
    cairn_cursor_message messages[MAX_MESSAGES];
    size_t count = 0;
    const cairn_status status =
        cairn_cursor_next(cursor, most, timeout_ms, messages, &count, nullptr);
    return status == CAIRN_STATUS_OK ? cairn_cursor_keep(cursor, 0, count, out, nullptr) : status;
}

static cairn_status next(size_t most, uint64_t timeout_ms, char *answer, size_t room) {
    cairn_batch *batch = nullptr;
    cairn_status status = read_batch(most, timeout_ms, &batch);
    size_t used = (size_t)snprintf(answer, room, "got");
    for (size_t index = 0; status == CAIRN_STATUS_OK && index < cairn_batch_len(batch); index++) {
        cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
        status = cairn_batch_get(batch, index, &view);
        used += (size_t)snprintf(answer + used, room - used, " %" PRId64, view.queue_offset);
    }
    cairn_batch_free(batch);
    return status;
}

static cairn_status end(void) {
    if (later_step[0] != 0) {
        pthread_join(other, nullptr);
        later_step[0] = 0;
    }
    free_tail();
    cairn_store_free(beside);
    cairn_store_free(store);
    cairn_store_free(leader);
    leader = store = beside = nullptr;
    return CAIRN_STATUS_OK;
}

static cairn_status open_row(const char *verb) {
    if (is(verb, "reader")) {
        return cairn_store_open_reader(cairn_str_from(path), nullptr, &store, nullptr);
    }
    const bool is_shared = is(verb, "client");
    cairn_status status = is_shared ? open_store(true, &leader) : CAIRN_STATUS_OK;
    status = status == CAIRN_STATUS_OK ? open_store(is_shared, &store) : status;
    if (status == CAIRN_STATUS_OK && is(verb, "beside")) {
        return cairn_store_open_reader(cairn_str_from(path), nullptr, &beside, nullptr);
    }
    return status;
}

static cairn_status take(const char *verb, const char *first, const char *second, char *answer,
                         size_t room) {
    if (is(verb, "open") || is(verb, "client") || is(verb, "reader") || is(verb, "beside")) {
        snprintf(path, sizeof path, "%s", first);
        const cairn_status status = open_row(verb);
        readable = beside ? beside : store;
        return status;
    }
    if (is(verb, "queue") || is(verb, "topic") || is(verb, "scan") || is(verb, "named")) {
        return begin(verb, first);
    }
    if (is(verb, "mark")) {
        return mark();
    }
    if (is(verb, "names")) {
        return names(answer, room);
    }
    if (is(verb, "next")) {
        return next((size_t)atoll(first), (uint64_t)atoll(second), answer, room);
    }
    if (is(verb, "commit")) {
        return cairn_cursor_commit(cursor, nullptr);
    }
    if (is(verb, "append")) {
        return append(first, (size_t)atoll(second));
    }
    if (is(verb, "flush")) {
        return cairn_store_flush(store, nullptr);
    }
    if (is(verb, "close")) {
        return cairn_store_close(store, nullptr);
    }
    if (is(verb, "later")) {
        snprintf(later_step, sizeof later_step, "%.15s", first);
        const bool is_started = pthread_create(&other, nullptr, later, nullptr) == 0;
        return is_started ? CAIRN_STATUS_OK : CAIRN_STATUS_OUT_OF_MEMORY;
    }
    if (is(verb, "end")) {
        return end();
    }
    cairn_positions positions = CAIRN_POSITIONS_INIT;
    const cairn_status status = cairn_store_positions(store, &positions, nullptr);
    if (status == CAIRN_STATUS_OK && is(verb, "remove")) {
        return cairn_store_remove_before(store, positions.max_offset, nullptr, nullptr, nullptr);
    }
    snprintf(answer, room, "%s", positions.durable_offset == positions.max_offset ? "yes" : "no");
    return status;
}

int main(int argc, char **argv) {
    if (argc < 2) {
        return 1;
    }
#ifndef LITE
    uses_tails = is(argv[1], "tail");
#endif
    given_options = argv + 2;
    char verb[16], first[sizeof path], second[32];
    while (scanf("%15s %4095s %31s", verb, first, second) == 3) {
        char answer[8 * MAX_MESSAGES] = "ok";
        const cairn_status status = take(verb, first, second, answer, sizeof answer);
        if (status == CAIRN_STATUS_OK) {
            puts(answer);
        } else {
            printf("error %s\n", cairn_status_name(status));
        }
    }
    return 0;
}
