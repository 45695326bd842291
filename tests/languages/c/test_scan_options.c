// Waits and refusals of scans with options. tests/languages/scans/ compares their messages.
#include <pthread.h>
#include <stddef.h>

#include "check.h"

static const char *directory;
static cairn_error *error;

static bool count(const cairn_message_view *, void *counted) {
    ++*(int *)counted;
    return true;
}

static int scanned(const cairn_store *store, const cairn_scan_options *options, uint64_t wait_ms) {
    int counted = 0;
    CHECK_OK(cairn_store_scan_with(store, options, wait_ms, count, nullptr, &counted, &error));
    return counted;
}

static size_t next(cairn_cursor *cursor, uint64_t timeout_ms) {
    cairn_cursor_message messages[8];
    size_t found = 0;
    CHECK_OK(cairn_cursor_next(cursor, 8, timeout_ms, messages, &found, &error));
    return found;
}

static void until_ends_a_wait() {
    cairn_store *store = open_store(directory, "until");
    const int64_t until = append_number(store, "t", 0, 0);
    append_number(store, "t", 0, 1);
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    options.until = &until;
    CHECK(scanned(store, &options, CAIRN_WAIT_FOREVER) == 1);
    cairn_cursor *cursor = nullptr;
    CHECK_OK(cairn_cursor_open_with(store, &options, &cursor, &error));
    CHECK(next(cursor, CAIRN_WAIT_FOREVER) == 1 && next(cursor, CAIRN_WAIT_FOREVER) == 0);
    cairn_cursor_free(cursor);
    close_store(store);
}

static void *flush(void *store) {
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_store_flush(store, nullptr));
    return nullptr;
}

static void a_sync_ends_a_durable_wait() {
    cairn_store *store = open_set(directory, "durable", "flush_interval_ms", "1h");
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    options.durable = true;
    cairn_cursor *cursor = nullptr;
    CHECK_OK(cairn_cursor_open_with(store, &options, &cursor, &error));
    append_number(store, "t", 0, 0);
    CHECK(scanned(store, &options, 20) == 0 && next(cursor, 20) == 0);
    pthread_t flusher;
    CHECK(pthread_create(&flusher, nullptr, flush, store) == 0);
    CHECK(next(cursor, LONG_MS) == 1 && scanned(store, &options, 0) == 1);
    CHECK(pthread_join(flusher, nullptr) == 0);
    cairn_cursor_free(cursor);
    close_store(store);
}

static void a_struct_without_times_and_key_has_no_such_limits() {
    cairn_store *store = open_store(directory, "shorter");
    append_number(store, "t", 0, 0);
    const int64_t epoch = 0;
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    CHECK(scanned(store, &options, 0) == 1);
    options.until_time = &epoch;
    CHECK(scanned(store, &options, CAIRN_WAIT_FOREVER) == 0);
    options.key = CAIRN_STR("nobody");
    options.struct_size = offsetof(cairn_scan_options, from_time);
    CHECK(scanned(store, &options, 0) == 1);
    close_store(store);
}

static void what_has_no_meaning_is_refused() {
    cairn_store *store = open_store(directory, "refused");
    const int64_t first = append_number(store, "t", 0, 0);
    const int64_t second = append_number(store, "t", 0, 1);
    const int64_t negative = -1;
    int counted = 0;
    cairn_cursor *cursor = nullptr;
    const cairn_scan_options defaults = CAIRN_SCAN_OPTIONS_INIT;

    cairn_scan_options reverse = defaults;
    reverse.reverse = true;
    INVALID(cairn_store_scan_with(store, &reverse, 1, count, nullptr, &counted, &error));
    CHECK_OK(cairn_cursor_open_with(store, &reverse, &cursor, &error));
    cairn_cursor_message message;
    size_t found = 1;
    INVALID(cairn_cursor_next(cursor, 1, 1, &message, &found, &error));
    CHECK(found == 0 && next(cursor, 0) == 2);
    cairn_cursor_free(cursor);

    cairn_scan_options wrong[] = {reverse,  defaults, defaults, defaults,
                                  defaults, defaults, defaults, defaults};
    wrong[0].from_offset = &first;
    wrong[0].until = &second;
    wrong[1].on_damage = 2;
    wrong[2].from_offset = &negative;
    wrong[3].until = &negative;
    wrong[4].struct_size = 0;
    wrong[5].key = CAIRN_STR("\xff");
    wrong[6].key.length = 3;
    wrong[7].key = CAIRN_STR("two keys");
    for (size_t index = 0; index < sizeof wrong / sizeof wrong[0]; index++) {
        CHECK(cairn_store_scan_with(store, &wrong[index], 0, count, nullptr, &counted, nullptr) !=
              0);
        CHECK(cairn_cursor_open_with(store, &wrong[index], &cursor, nullptr) != 0);
    }
    CHECK(counted == 0);
    close_store(store);
}

static void a_cursor_commits_under_its_name() {
    cairn_store *store = open_store(directory, "named");
    const int64_t first_end = append_number(store, "t", 0, 0);
    append_number(store, "t", 0, 1);
    append_number(store, "t", 0, 2);
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    options.name = CAIRN_STR("uplink");
    cairn_cursor *cursor = nullptr;
    cairn_cursor *second = nullptr;
    CHECK_OK(cairn_cursor_open_with(store, &options, &cursor, &error));
    CHECK_STATUS(CAIRN_STATUS_STORE_LOCKED,
                 cairn_cursor_open_with(store, &options, &second, nullptr));
    CHECK_STATUS(CAIRN_STATUS_OFFSET_OUT_OF_RANGE,
                 cairn_cursor_commit_to(cursor, first_end, nullptr));
    CHECK(next(cursor, 0) == 3);
    CHECK_STATUS(CAIRN_STATUS_NOT_A_RECORD, cairn_cursor_commit_to(cursor, 3, nullptr));
    CHECK_OK(cairn_cursor_commit_to(cursor, first_end, &error));
    cairn_cursor_free(cursor);
    for (size_t left = 2, round = 0; round < 2; left = 0, round++) {
        CHECK_OK(cairn_cursor_open_with(store, &options, &cursor, &error));
        CHECK(next(cursor, 0) == left);
        CHECK_OK(cairn_cursor_commit(cursor, &error));
        cairn_cursor_free(cursor);
    }
    int counted = 0;
    CHECK_STATUS(CAIRN_STATUS_INVALID_ARGUMENT,
                 cairn_store_scan_with(store, &options, 0, count, nullptr, &counted, nullptr));
    close_store(store);
}

int main(int argc, char **argv) {
    directory = directory_argument(argc, argv);
    until_ends_a_wait();
    a_sync_ends_a_durable_wait();
    a_struct_without_times_and_key_has_no_such_limits();
    what_has_no_meaning_is_refused();
    a_cursor_commits_under_its_name();
    return 0;
}
