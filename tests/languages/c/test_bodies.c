// Each read gives the body that was appended. One that cannot be decompressed fails alone.
#include "check.h"
#include "unchecked.h"

static const char *directory;
static cairn_error *error;

static const char TEXT[] = "20 pears, 20 pears, 20 pears, 20 pears, 20 pears, 20 pears, 20 pears";

static cairn_append_result append(cairn_store *store, cairn_message message) {
    cairn_append_result placed = CAIRN_APPEND_RESULT_INIT;
    CHECK_OK(cairn_store_append(store, &message, &placed, &error));
    return placed;
}

// The store has TEXT with zstd, an unreadable body, TEXT with LZ4, and TEXT without compression.
static cairn_store *open_mixed(const char *name, cairn_append_result placed[4]) {
    cairn_store *store = open_set(directory, name, "append_record_crc", "false");
    cairn_message message = message_of("t", TEXT), unreadable = message_of("t", "no zstd");
    unreadable.sys_flag = UNMARKED_ZSTD;
    message.compression = CAIRN_COMPRESSION_ZSTD;
    placed[0] = append(store, message);
    placed[1] = append(store, unreadable);
    message.compression = CAIRN_COMPRESSION_LZ4;
    placed[2] = append(store, message);
    placed[3] = append(store, message_of("t", TEXT));
    CHECK_OK(cairn_store_flush(store, &error));
    char path[4096];
    snprintf(path, sizeof path, "%s/%s", directory, name);
    CHECK(mark_as_compressed(path, placed[1].physical_offset));
    return store;
}

static void check_batch(const cairn_batch *batch, const cairn_append_result placed[4]) {
    CHECK(cairn_batch_len(batch) == 4);
    const cairn_message_view first = view_at(batch, 0);
    cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
    CHECK_STATUS(CAIRN_STATUS_CORRUPTION, cairn_batch_get(batch, 1, &view));
    CHECK(view.body.data == nullptr && view.end_offset == placed[1].end_offset);
    cairn_bytes body = CAIRN_BYTES("x");
    CHECK_FAILS(CAIRN_STATUS_CORRUPTION, cairn_message_view_body(&view, &body, &error));
    CHECK_FAILS(CAIRN_STATUS_CORRUPTION, cairn_message_view_content(&view, &body, &error));
    CHECK(same_bytes(view_at(batch, 2).body, TEXT));
    view = view_at(batch, 3);
    CHECK(view.body.data > view.record_data);
    CHECK(view.body.data < view.record_data + view.record_length);

    CHECK(same_bytes(first.body, TEXT) && first.sys_flag == 0);
    CHECK(first.record_length < view.record_length);
    CHECK_OK(cairn_message_view_content(&first, &body, &error));
    CHECK(same_bytes(body, TEXT));
    cairn_bytes_free(body);

    view.lazy_body = 1;
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_batch_get(batch, 1, &view));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_batch_get(batch, 0, &view));
    CHECK(view.body.data == nullptr);
    CHECK_OK(cairn_message_view_body(&view, &body, &error));
    CHECK(body.data == first.body.data && body.length == first.body.length);
}

static void test_batches() {
    cairn_append_result placed[4];
    cairn_store *store = open_mixed("batches", placed);
    cairn_batch *batch = nullptr;
    CHECK_OK(cairn_store_read_log(store, 0, 10, 1 << 20, 0, &batch, &error));
    check_batch(batch, placed);
    cairn_batch_free(batch);
#ifndef ONLY_LOG
    CHECK_OK(cairn_store_wait_dispatched(store, placed[3].end_offset, LONG_MS, &error));
    cairn_consumer_options *options = from_first("t");
    cairn_consumer *consumer = nullptr;
    CHECK_OK(cairn_consumer_open(store, CAIRN_STR("g"), options, &consumer, &error));
    cairn_consumer_options_free(options);
    CHECK_OK(cairn_consumer_poll(consumer, 10, LONG_MS, &batch, &error));
    check_batch(batch, placed);
    cairn_batch_free(batch);
    cairn_consumer_free(consumer);
#endif
    close_store(store);
}

// Adds a letter to a text for each message: `n` if it has no body, and else `t`.
static bool note(const cairn_message_view *message, void *letters) {
    CHECK(message->body.data == nullptr || same_bytes(message->body, TEXT));
    strcat(letters, message->body.data == nullptr ? "n" : "t");
    return true;
}

static void test_a_scan_continues_and_then_fails() {
    cairn_append_result placed[4];
    cairn_store *store = open_mixed("scan", placed);
    char letters[8] = "";
    CHECK_FAILS(CAIRN_STATUS_CORRUPTION,
                cairn_store_scan(store, CAIRN_STR("t"), 0, 0, note, letters, &error));
    CHECK(strcmp(letters, "tntt") == 0);
    close_store(store);
}

static void test_a_cursor_fails_once_and_continues() {
    cairn_append_result placed[4];
    cairn_store *store = open_mixed("cursor", placed);
    cairn_cursor *cursor = nullptr;
    cairn_cursor_message messages[8];
    size_t count = 0;
    CHECK_OK(cairn_cursor_open(store, 0, &cursor, &error));
    CHECK_OK(cairn_cursor_next(cursor, 8, 0, messages, &count, &error));
    CHECK(count == 1 && same_bytes(messages[0].body, TEXT) && messages[0].sys_flag == 0);
    CHECK(cairn_cursor_offset(cursor) == placed[0].end_offset);
    CHECK_FAILS(CAIRN_STATUS_CORRUPTION, cairn_cursor_next(cursor, 8, 0, messages, &count, &error));
    CHECK(count == 0 && cairn_cursor_offset(cursor) == placed[1].end_offset);
    for (size_t index = 2; index < 4; index++) {
        CHECK_OK(cairn_cursor_next(cursor, 1, 0, messages, &count, &error));
        CHECK(count == 1 && same_bytes(messages[0].body, TEXT));
        CHECK(cairn_cursor_offset(cursor) == placed[index].end_offset);
    }
    cairn_cursor_free(cursor);

    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    options.reverse = true;
    CHECK_OK(cairn_cursor_open_with(store, &options, &cursor, &error));
    size_t taken = 0;
    while (taken < 2) {
        CHECK_OK(cairn_cursor_next(cursor, 8, 0, messages, &count, &error));
        CHECK(count > 0);
        taken += count;
    }
    CHECK(taken == 2 && cairn_cursor_offset(cursor) == placed[2].physical_offset);
    cairn_cursor_free(cursor);

    CHECK_OK(cairn_cursor_open(store, 0, &cursor, &error));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_cursor_set_lazy_body(cursor, true));
    CHECK_OK(cairn_cursor_next(cursor, 8, 0, messages, &count, &error));
    CHECK(count == 4 && messages[0].body.data == nullptr && same_bytes(messages[3].body, TEXT));
    cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_cursor_get(cursor, 0, &view));
    CHECK(same_bytes(view.body, TEXT));
    cairn_cursor_free(cursor);
    close_store(store);
}

static void test_a_commit_covers_no_message_that_was_held_back() {
    cairn_append_result placed[4];
    cairn_store *store = open_mixed("named", placed);
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    options.name = CAIRN_STR("uplink");
    cairn_cursor *cursor = nullptr;
    cairn_cursor_message messages[8];
    size_t count = 0;
    CHECK_OK(cairn_cursor_open_with(store, &options, &cursor, &error));
    CHECK_OK(cairn_cursor_next(cursor, 8, 0, messages, &count, &error));
    CHECK(count == 1);
    CHECK_FAILS(CAIRN_STATUS_OFFSET_OUT_OF_RANGE,
                cairn_cursor_commit_to(cursor, placed[2].end_offset, &error));
    CHECK_OK(cairn_cursor_commit(cursor, &error));
    cairn_cursor_free(cursor);
    CHECK_OK(cairn_cursor_open_with(store, &options, &cursor, &error));
    CHECK(cairn_cursor_offset(cursor) == placed[0].end_offset);
    cairn_cursor_free(cursor);
    close_store(store);
}

static void test_a_cursor_limits_its_memory() {
    static uint8_t zeros[3 << 20];
    cairn_store *store = open_store(directory, "large");
    cairn_message message = message_of("t", "");
    message.body = (cairn_bytes){zeros, sizeof zeros};
    message.compression = CAIRN_COMPRESSION_ZSTD;
    for (int number = 0; number < 5; number++) {
        append(store, message);
    }
    cairn_cursor *cursor = nullptr;
    CHECK_OK(cairn_cursor_open(store, 0, &cursor, &error));
    const size_t expected[] = {2, 2, 1, 0};
    for (size_t call = 0; call < 4; call++) {
        cairn_cursor_message messages[8];
        size_t count = 0;
        CHECK_OK(cairn_cursor_next(cursor, 8, 0, messages, &count, &error));
        CHECK(count == expected[call]);
        CHECK(count == 0 || messages[count - 1].body.length == sizeof zeros);
    }
    cairn_cursor_free(cursor);

    message = message_of("t", "no zstd");
    message.sys_flag = 0x201;
    INVALID(cairn_store_append(store, &message, nullptr, &error));
    close_store(store);
}

int main(int argc, char **argv) {
    directory = directory_argument(argc, argv);
    test_batches();
    test_a_scan_continues_and_then_fails();
    test_a_cursor_fails_once_and_continues();
    test_a_commit_covers_no_message_that_was_held_back();
    test_a_cursor_limits_its_memory();
    return 0;
}
