// Options set as text: sizes, times, and the messages of errors.
#include <unistd.h>

#include "check.h"

#define OK(call) CHECK_STATUS(CAIRN_STATUS_OK, call)

static void is_refused(cairn_options *options, const char *name, const char *value,
                       const char *part) {
    cairn_error *error = nullptr;
    cairn_status status =
        cairn_options_set(options, cairn_str_from(name), cairn_str_from(value), &error);
    CHECK(status == CAIRN_STATUS_INVALID_ARGUMENT);
    CHECK(strstr(cairn_error_message(error), name) != nullptr);
    CHECK(strstr(cairn_error_message(error), part) != nullptr);
    cairn_error_free(error);
}

static void options_in_a_text(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    char text[4096];
    snprintf(text, sizeof text, "%s/text", directory);
    cairn_str path = cairn_str_from(text);
    cairn_str options = CAIRN_STR("flush_mode=sync\n\n segment_size_bytes = 64 KiB\n");
    CHECK_OK(cairn_store_open_with(path, options, &store, &error));
    CHECK(cairn_store_segment_size_bytes(store) == 65536);
    cairn_message message = message_of("t", "x");
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    cairn_positions positions = CAIRN_POSITIONS_INIT;
    CHECK_OK(cairn_store_append(store, &message, &result, &error));
    CHECK_OK(cairn_store_positions(store, &positions, &error));
    CHECK(positions.durable_offset == result.end_offset);
    close_store(store);

    store = nullptr;
    const char *wrong[] = {"flush=sync", "flush_mode sync", "flush_mode=always"};
    for (size_t index = 0; index < 3; index++) {
        options = cairn_str_from(wrong[index]);
        CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT,
                    cairn_store_open_with(path, options, &store, &error));
        CHECK(store == nullptr);
    }
}

static void comments_in_a_text(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    char path[4096], log[4096], options[8192];
    snprintf(path, sizeof path, "%s/comments", directory);
    snprintf(log, sizeof log, "%s/log #1", directory);
    snprintf(options, sizeof options,
             "# small files\nsegment_size_bytes=64K\r\n \t#segment_size_bytes=1M\n! no option\n"
             "commit_log_paths=%s\n#",
             log);
    CHECK_OK(cairn_store_open_with(cairn_str_from(path), cairn_str_from(options), &store, &error));
    CHECK(cairn_store_segment_size_bytes(store) == 65536);
    append_number(store, "t", 0, 1);
    close_store(store);
    CHECK(access(log, F_OK) == 0);
    INVALID(cairn_store_open_with(cairn_str_from(path), CAIRN_STR("flush_mode=sync # safe"), &store,
                                  &error));
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_options *options = cairn_options_new();
    is_refused(options, "segment_size", "64K", "do you mean segment_size_bytes?");
    is_refused(options, "mappedFileSizeCommitLog", "100", "64 KiB");
    is_refused(options, "max_index_num", "1", "2 to 2147483647");
    is_refused(options, "flush_interval_ms", "soon", "5s");
    CHECK_OK(cairn_options_set(options, CAIRN_STR("file_reserved_time_hours"), CAIRN_STR("3d"),
                               &error));
    CHECK_OK(cairn_options_set(options, CAIRN_STR("segment_size_bytes"), CAIRN_STR("64 KiB"),
                               &error));
    OK(cairn_options_set_flush_mode(options, CAIRN_FLUSH_MODE_SYNC));
    OK(cairn_options_set_append_lock(options, CAIRN_APPEND_LOCK_SPIN));
    OK(cairn_options_set_damage_policy(options, CAIRN_DAMAGE_POLICY_TRUNCATE));
    OK(cairn_options_set_sync_flush_timeout_ms(options, LONG_MS));
    OK(cairn_options_set_max_message_size_bytes(options, 100));
    OK(cairn_options_set_transient_store_pool_enable(options, 0));
    OK(cairn_options_set_append_record_crc(options, 1));
    OK(cairn_options_set_check_crc_on_recover(options, 1));
    OK(cairn_options_set_consume_queue_enable(options, 0));
    OK(cairn_options_set_message_index_enable(options, 0));
    OK(cairn_options_set_read_uncommitted(options, 1));
    CHECK_OK(cairn_store_open(cairn_str_from(directory), options, &store, &error));
    CHECK(cairn_store_segment_size_bytes(store) == 65536);
    char body[102] = {};
    memset(body, 'x', sizeof body - 1);
    cairn_message message = message_of("t", body);
    CHECK_FAILS(CAIRN_STATUS_BODY_TOO_LARGE, cairn_store_append(store, &message, nullptr, &error));
    cairn_topics *topics = nullptr;
    CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT, cairn_store_topics(store, &topics, &error));
    close_store(store);
    cairn_options_free(options);
    options_in_a_text(directory);
    comments_in_a_text(directory);
    return 0;
}
