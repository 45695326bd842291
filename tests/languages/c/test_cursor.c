// Cursors: each message once and in order, and an error exactly where no message can be read.
#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

#include "check.h"

// The messages fill several log files. ROOM does not divide their number.
constexpr int MESSAGES = 1500;
constexpr int ROOM = 64;
constexpr int KEPT_BYTES = 16384;

typedef enum { OF_LOG, OF_TOPIC, OF_QUEUE } kind;
#ifdef ONLY_LOG
constexpr int KINDS = 1;
#else
constexpr int KINDS = 3;
#endif

static const char *directory;
static cairn_error *error;
static cairn_cursor_message messages[ROOM];
// The physical offset after each message.
static int64_t ends[MESSAGES];

static cairn_store *filled(const char *name) {
    cairn_store *store = open_store(directory, name);
    for (int number = 0; number < MESSAGES; number++) {
        ends[number] = append_number(store, "t", 0, number);
    }
    CHECK_OK(cairn_store_flush(store, &error));
#ifndef ONLY_LOG
    CHECK_OK(cairn_store_wait_dispatched(store, ends[MESSAGES - 1], LONG_MS, &error));
#endif
    return store;
}

static const char *first_file(const char *name) {
    static char path[4096];
    snprintf(path, sizeof path, "%s/%s/commitlog/00000000000000000000", directory, name);
    return path;
}

static cairn_cursor *open_cursor(const cairn_store *store, kind of, int64_t from,
                                 [[maybe_unused]] const cairn_filter *filter) {
    cairn_cursor *cursor = nullptr;
    if (of == OF_LOG) {
        CHECK_OK(cairn_cursor_open(store, from, &cursor, &error));
#ifndef ONLY_LOG
    } else if (of == OF_TOPIC) {
        CHECK_OK(cairn_cursor_open_topic(store, CAIRN_STR("t"), from, filter, &cursor, &error));
    } else {
        CHECK_OK(cairn_cursor_open_queue(store, CAIRN_STR("t"), 0, from, filter, &cursor, &error));
#endif
    }
    return cursor;
}

static size_t next(cairn_cursor *cursor, size_t most, uint64_t timeout_ms) {
    size_t count = ROOM + 1;
    CHECK_OK(cairn_cursor_next(cursor, most, timeout_ms, messages, &count, &error));
    CHECK(count <= most);
    return count;
}

static void next_fails(cairn_cursor *cursor, uint64_t timeout_ms, cairn_status expected) {
    size_t count = 1;
    CHECK_FAILS(expected, cairn_cursor_next(cursor, ROOM, timeout_ms, messages, &count, &error));
    CHECK(count == 0);
    cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
    INVALID_STATUS(cairn_cursor_get(cursor, 0, &view));
}

static int number_of(const cairn_cursor_message *message) {
    char body[16] = {};
    CHECK(message->body.length < sizeof body);
    memcpy(body, message->body.data, message->body.length);
    return atoi(body);
}

// Requires that the next calls return exactly these numbers.
static void expect(cairn_cursor *cursor, int from, int to, int step) {
    while (from < to) {
        const size_t count = next(cursor, ROOM, LONG_MS);
        CHECK(count > 0);
        for (size_t index = 0; index < count; index++, from += step) {
            cairn_str tag = {nullptr, 0};
            cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
            CHECK(from < to && number_of(&messages[index]) == from);
            CHECK(messages[index].queue_offset == from && same_text(messages[index].topic, "t"));
            CHECK_STATUS(CAIRN_STATUS_OK, cairn_cursor_get(cursor, index, &view));
            CHECK(same_text(view.tag, from % 2 == 0 ? "even" : "odd"));
            CHECK(cairn_message_view_property(&view, CAIRN_STR("TAGS"), &tag));
            CHECK(tag.data == view.tag.data);
        }
    }
}

static void reads_across_files_and_resumes() {
    cairn_filter *odd = nullptr;
    cairn_store *store = filled("all");
#ifndef ONLY_LOG
    CHECK_OK(cairn_filter_from_tags(CAIRN_STR("odd"), &odd, &error));
#endif
    for (kind of = OF_LOG; of < KINDS; of++) {
        cairn_cursor *cursor = open_cursor(store, of, 0, nullptr);
        CHECK(next(cursor, 3, 0) == 3);
        const int64_t offset = cairn_cursor_offset(cursor);
        CHECK(offset == (of == OF_QUEUE ? 3 : ends[2]));
        expect(cursor, 3, MESSAGES, 1);
        CHECK(next(cursor, ROOM, 0) == 0 && next(cursor, ROOM, 1) == 0);
        cairn_cursor_free(cursor);
        cursor = open_cursor(store, of, offset, odd);
        expect(cursor, 3, MESSAGES, of == OF_LOG ? 1 : 2);
        cairn_cursor_free(cursor);
    }
#ifndef ONLY_LOG
    cairn_filter_free(odd);
#endif
    close_store(store);
}

static void fields_are_those_of_a_batch() {
    cairn_batch *batch = nullptr;
    cairn_store *store = open_store(directory, "fields");
    cairn_message message = message_of("other", "body");
    const cairn_str keys[] = {CAIRN_STR("a"), CAIRN_STR("b")};
    message.keys = keys;
    message.key_count = 2;
    message.queue_id = 2;
    message.sys_flag = 2;
    const int64_t first_end = append_number(store, "other", 0, 0);
    CHECK_OK(cairn_store_append(store, &message, nullptr, &error));
    cairn_cursor *cursor = open_cursor(store, OF_LOG, first_end, nullptr);
    size_t count = 0;
    INVALID(cairn_cursor_next(cursor, 0, 0, messages, &count, &error));
    CHECK(next(cursor, ROOM, 0) == 1);
    cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
    INVALID_STATUS(cairn_cursor_get(cursor, 1, &view));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_cursor_get(cursor, 0, &view));
    CHECK(same_text(view.keys, "a b") && view.tag.length == 0);
    CHECK(messages[0].physical_offset == first_end && messages[0].end_offset == view.end_offset);
    CHECK(messages[0].queue_id == 2 && messages[0].queue_offset == 0 && messages[0].sys_flag == 2);
    CHECK(messages[0].store_timestamp_ms == view.store_timestamp_ms);
    CHECK_OK(cairn_store_read_at(store, first_end, &batch, &error));
    cairn_message_view expected = view_at(batch, 0);
    expected.record = view.record;
    CHECK(memcmp(&expected, &view, sizeof view) == 0);
    cairn_batch_free(batch);
    cairn_cursor_free(cursor);
#ifndef ONLY_LOG
    cursor = open_cursor(store, OF_TOPIC, 0, nullptr);
    CHECK(next(cursor, ROOM, 0) == 0);
    cairn_cursor_free(cursor);
#endif
    close_store(store);
}

static void damage_comes_after_the_good_messages() {
    constexpr int DAMAGED = ROOM + 7;
    cairn_store *store = filled("damage");
    const int file = open(first_file("damage"), O_WRONLY);
    // The body begins 88 bytes into the record.
    CHECK(pwrite(file, "x", 1, ends[DAMAGED - 1] + 88) == 1 && close(file) == 0);
    for (kind of = OF_LOG; of < KINDS; of++) {
        size_t count = 0;
        cairn_cursor *cursor = open_cursor(store, of, 0, nullptr);
        expect(cursor, 0, DAMAGED, 1);
        next_fails(cursor, LONG_MS, CAIRN_STATUS_CORRUPTION);
        CHECK_STATUS(CAIRN_STATUS_CORRUPTION,
                     cairn_cursor_next(cursor, ROOM, 0, messages, &count, &error));
        CHECK(cairn_error_offset(error) == ends[DAMAGED - 1]);
        cairn_error_free(error);
        CHECK(cairn_cursor_offset(cursor) == (of == OF_QUEUE ? DAMAGED : ends[DAMAGED - 1]));
        cairn_cursor_free(cursor);
    }
    cairn_store_free(store);
}

static void a_shortened_file_ends_after_its_last_whole_record() {
    int whole = 0;
    cairn_store *store = filled("shortened");
    while (ends[whole] <= KEPT_BYTES) {
        whole++;
    }
    CHECK(truncate(first_file("shortened"), KEPT_BYTES) == 0);
    for (kind of = OF_LOG; of < KINDS; of++) {
        cairn_cursor *cursor = open_cursor(store, of, 0, nullptr);
        expect(cursor, 0, whole, 1);
        next_fails(cursor, 0, CAIRN_STATUS_WRONG_FILE_SIZE);
        cairn_cursor_free(cursor);
    }
    cairn_store_free(store);
}

static void retention_leaves_what_was_read() {
    cairn_cursor *late = nullptr;
    cairn_store *store = filled("retention");
    const int64_t file_bytes = (int64_t)cairn_store_segment_size_bytes(store);
    int in_one_file = 0;
    int in_two_files = 0;
    for (int number = 0; number < MESSAGES; number++) {
        in_one_file += ends[number] <= file_bytes;
        in_two_files += ends[number] <= 2 * file_bytes;
    }
    cairn_cursor *continuing[KINDS];
    for (kind of = OF_LOG; of < KINDS; of++) {
        continuing[of] = open_cursor(store, of, 0, nullptr);
    }
    cairn_cursor *of_log = continuing[OF_LOG];
    CHECK(next(of_log, 2, 0) == 2);
    CHECK_OK(cairn_store_remove_before(store, 2 * file_bytes, nullptr, nullptr, &error));
    CHECK(access(first_file("retention"), F_OK) != 0 && number_of(&messages[1]) == 1);
    expect(of_log, 2, in_one_file, 1);
    next_fails(of_log, 0, CAIRN_STATUS_OFFSET_OUT_OF_RANGE);
    CHECK_FAILS(CAIRN_STATUS_OFFSET_OUT_OF_RANGE, cairn_cursor_open(store, ends[0], &late, &error));
    for (kind of = OF_LOG; of < KINDS; of++) {
        next_fails(continuing[of], 0, CAIRN_STATUS_OFFSET_OUT_OF_RANGE);
        cairn_cursor_free(continuing[of]);
        cairn_cursor *from_oldest = open_cursor(store, of, 0, nullptr);
        expect(from_oldest, in_two_files, MESSAGES, 1);
        cairn_cursor_free(from_oldest);
    }
    close_store(store);
}

static void *close_it(void *store) {
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_store_close(store, nullptr));
    return nullptr;
}

static void closing_ends_reads_and_waits() {
    for (kind of = OF_LOG; of < KINDS; of++) {
        pthread_t closer;
        char name[] = {'c', (char)('0' + of), 0};
        cairn_store *store = filled(name);
        cairn_cursor *waiting = open_cursor(store, of, 0, nullptr);
        cairn_cursor *reading = open_cursor(store, of, 0, nullptr);
        expect(waiting, 0, MESSAGES, 1);
        CHECK(next(reading, 2, 0) == 2);
        const cairn_cursor_message kept = messages[1];
        CHECK(pthread_create(&closer, nullptr, close_it, store) == 0);
        next_fails(waiting, LONG_MS, CAIRN_STATUS_STORE_CLOSED);
        CHECK(pthread_join(closer, nullptr) == 0);
        cairn_store_free(store);
        CHECK(number_of(&kept) == 1);
        next_fails(reading, 0, CAIRN_STATUS_STORE_CLOSED);
        cairn_cursor_free(waiting);
        cairn_cursor_free(reading);
    }
}

#ifndef ONLY_LOG
static void append_batch(cairn_store *store, int from, int count) {
    cairn_batch_items *items = cairn_batch_items_new();
    const cairn_message shared = message_of("t", "");
    for (int number = from; number < from + count; number++) {
        char body[16];
        snprintf(body, sizeof body, "%d", number);
        const char *tag = number % 2 == 0 ? "TAGS\001even\002" : "TAGS\001odd\002";
        CHECK_OK(cairn_batch_items_add(items, 0, bytes_of(body), bytes_of(tag), &error));
    }
    CHECK_OK(cairn_store_append_batch(store, &shared, cairn_batch_items_bytes(items), nullptr,
                                      &error));
    cairn_batch_items_free(items);
}

// A child reads while its parent appends batches: as a client of the shared store, and as a reader.
static void another_process_follows() {
    constexpr int BATCH = 4;
    char path[4096];
    cairn_store *store = open_set(directory, "shared", "shared", "true");
    snprintf(path, sizeof path, "%s/shared", directory);
    append_batch(store, 0, BATCH);
    cairn_cursor *inherited = open_cursor(store, OF_LOG, 0, nullptr);
    const pid_t child = fork();
    if (child == 0) {
        cairn_store *reader = nullptr;
        // Without this, the child would spin for ever if its parent failed.
        alarm(2 * LONG_MS / 1000);
        next_fails(inherited, 0, CAIRN_STATUS_FORKED);
        cairn_cursor_free(inherited);
        CHECK_OK(cairn_store_open_reader(cairn_str_from(path), nullptr, &reader, &error));
        cairn_cursor *cursor = open_cursor(reader, OF_LOG, 0, nullptr);
        // A read that does not wait never ends inside a batch.
        for (size_t seen = 0; seen < MESSAGES;) {
            seen += next(cursor, ROOM, 0);
            CHECK(seen % BATCH == 0);
        }
        for (kind of = OF_LOG; of < KINDS; of++) {
            expect(open_cursor(reader, of, 0, nullptr), 0, MESSAGES, 1);
            expect(open_cursor(store, of, 0, nullptr), 0, MESSAGES, 1);
        }
        _exit(0);
    }
    for (int number = BATCH; number < MESSAGES; number += BATCH) {
        append_batch(store, number, BATCH);
    }
    check_child(child);
    expect(inherited, 0, MESSAGES, 1);
    cairn_cursor_free(inherited);
    close_store(store);
}
#endif

int main(int argc, char **argv) {
    directory = directory_argument(argc, argv);
    reads_across_files_and_resumes();
    fields_are_those_of_a_batch();
    damage_comes_after_the_good_messages();
    a_shortened_file_ends_after_its_last_whole_record();
    retention_leaves_what_was_read();
    closing_ends_reads_and_waits();
#ifndef ONLY_LOG
    another_process_follows();
#endif
    return 0;
}
