// Another program shortens a log file while the store is open. The process must survive, and reads
// and writes of the lost part must return errors.
#include <unistd.h>

#include "check.h"

// The file keeps whole pages, which have 16 KiB on some systems.
constexpr int MESSAGES = 30;
constexpr int BODY_BYTES = 1000;
constexpr int KEPT_BYTES = 16384;

static char file[4096];

static cairn_store *filled(const char *directory, const char *name, int64_t *offsets) {
    static uint8_t body[BODY_BYTES];
    cairn_error *error = nullptr;
    cairn_store *store = open_store(directory, name);
    memset(body, 'x', sizeof body);
    for (int at = 0; at < MESSAGES; at++) {
        cairn_message message = message_of("t", "");
        cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
        message.body.data = body;
        message.body.length = sizeof body;
        CHECK_OK(cairn_store_append(store, &message, &result, &error));
        offsets[at] = result.physical_offset;
    }
    // Otherwise the periodic flush could be the first to notice a shortened file.
    CHECK_OK(cairn_store_flush(store, &error));
    snprintf(file, sizeof file, "%s/%s/commitlog/00000000000000000000", directory, name);
    return store;
}

static void views_read_as_zeros_and_reads_fail(const char *directory) {
    int64_t offsets[MESSAGES];
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    cairn_store *store = filled(directory, "read", offsets);
    CHECK_OK(cairn_store_read_at(store, offsets[MESSAGES - 1], &batch, &error));
    cairn_message_view view = view_at(batch, 0);
    CHECK(view.body.length == BODY_BYTES && view.body.data[500] == 'x');
    CHECK(truncate(file, KEPT_BYTES) == 0);
    for (size_t at = 0; at < view.body.length; at++) {
        CHECK(view.body.data[at] == 0);
    }
    cairn_batch_free(batch);
    batch = nullptr;
    CHECK_FAILS(CAIRN_STATUS_WRONG_FILE_SIZE,
                cairn_store_read_at(store, offsets[MESSAGES - 1], &batch, &error));
    CHECK_OK(cairn_store_read_at(store, offsets[0], &batch, &error));
    cairn_batch_free(batch);
    cairn_store_free(store);
}

static void appends_fail(const char *directory) {
    int64_t offsets[MESSAGES];
    cairn_error *error = nullptr;
    cairn_message message = message_of("t", "late");
    cairn_store *store = filled(directory, "append", offsets);
    CHECK_OK(cairn_store_failure(store, &error));
    CHECK(truncate(file, KEPT_BYTES) == 0);
    CHECK_FAILS(CAIRN_STATUS_WRONG_FILE_SIZE, cairn_store_append(store, &message, nullptr, &error));
    CHECK_FAILS(CAIRN_STATUS_WRONG_FILE_SIZE, cairn_store_failure(store, &error));
    CHECK_FAILS(CAIRN_STATUS_FENCED, cairn_store_append(store, &message, nullptr, &error));
    cairn_store_free(store);
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    views_read_as_zeros_and_reads_fail(directory);
    appends_fail(directory);
    return 0;
}
