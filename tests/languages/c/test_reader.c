// A reader beside the store that writes: it follows the store, reads everything, and cannot write.
#include <unistd.h>

#include "check.h"

#define READ_ONLY(call) CHECK_FAILS(CAIRN_STATUS_READ_ONLY, call)

static void append(cairn_store *store, const char *body) {
    cairn_error *error = nullptr;
    cairn_message message = message_of("t", body);
    cairn_str key = CAIRN_STR("k");
    message.keys = &key;
    message.key_count = 1;
    CHECK_OK(cairn_store_append(store, &message, nullptr, &error));
}

static void follow(cairn_tail *tail, const char *body) {
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    CHECK_OK(cairn_tail_next(tail, 100, LONG_MS, &batch, &error));
    cairn_message_view view = view_at(batch, 0);
    CHECK(cairn_batch_len(batch) == 1 && same_bytes(view.body, body));
    cairn_batch_free(batch);
}

static int32_t unsure(const cairn_transaction_check *, void *) {
    return CAIRN_TRANSACTION_ANSWER_UNKNOWN;
}

static void what_writes_is_refused(cairn_store *reader) {
    cairn_error *error = nullptr;
    cairn_message message = message_of("t", "refused");
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    cairn_queue *queue = nullptr;
    cairn_groups *groups = nullptr;
    cairn_stats *stats = nullptr;
    size_t appended = 7;
    int64_t index;
    READ_ONLY(cairn_store_append(reader, &message, &result, &error));
    READ_ONLY(cairn_store_append_many(reader, &message, 1, &result, &appended, &error));
    CHECK(appended == 0);
    READ_ONLY(cairn_store_begin_transaction(reader, &message, &result, &error));
    READ_ONLY(cairn_store_set_transaction_checker(reader, unsure, nullptr, nullptr, &error));
    READ_ONLY(cairn_store_flush(reader, &error));
    READ_ONLY(cairn_store_wait_durable(reader, 0, 0, &error));
    READ_ONLY(cairn_store_next_queue_offset(reader, CAIRN_STR("t"), 0, &index, &error));
    READ_ONLY(cairn_store_remove_expired(reader, nullptr, nullptr, &error));
    READ_ONLY(cairn_queue_open(reader, CAIRN_STR("t"), 0, &queue, &error));
    READ_ONLY(cairn_store_groups(reader, &groups, &error));
    READ_ONLY(cairn_store_take_stats(reader, &stats, &error));
    CHECK(queue == nullptr && groups == nullptr && stats == nullptr);
}

static void all_is_read(cairn_store *reader) {
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    cairn_topics *topics = nullptr;
    cairn_positions positions = CAIRN_POSITIONS_INIT;
    cairn_read_request request = CAIRN_READ_REQUEST_INIT;
    int64_t first = -1, next = -1;
    CHECK_OK(cairn_store_queue_range(reader, CAIRN_STR("t"), 0, &first, &next, &error));
    CHECK(first == 0 && next == 2);
    request.topic = CAIRN_STR("t");
    CHECK_OK(cairn_store_read(reader, &request, &batch, &error));
    CHECK(cairn_batch_len(batch) == 2 && cairn_batch_max_offset(batch) == 2);
    cairn_batch_free(batch);
    CHECK_OK(cairn_store_query_key(reader, CAIRN_STR("t"), CAIRN_STR("k"), 0, INT64_MAX, 10, &batch,
                                   &error));
    CHECK(cairn_batch_len(batch) == 2);
    cairn_batch_free(batch);
    CHECK_OK(cairn_store_topics(reader, &topics, &error));
    CHECK(cairn_topics_len(topics) == 1 && same_text(cairn_topics_get(topics, 0), "t"));
    cairn_topics_free(topics);
    CHECK_OK(cairn_store_positions(reader, &positions, &error));
    CHECK(positions.min_offset == 0 && positions.committed_offset == positions.max_offset);
    CHECK(positions.durable_offset == -1 && positions.dispatched_offset == -1);
    CHECK_OK(cairn_store_read_log(reader, 0, 1000, 1 << 20, 0, &batch, &error));
    CHECK(cairn_batch_len(batch) == 2 && cairn_batch_next_offset(batch) == positions.max_offset);
    cairn_batch_free(batch);
    CHECK_FAILS(CAIRN_STATUS_WAIT_TIMEOUT,
                cairn_store_wait_message(reader, CAIRN_STR("t"), 0, 2, 5, &error));
}

int main(int argc, char **argv) {
    char path[4096];
    const char *directory = directory_argument(argc, argv);
    cairn_error *error = nullptr;
    cairn_store *reader = nullptr;
    cairn_tail *tail = nullptr;
    cairn_batch *batch = nullptr;
    snprintf(path, sizeof path, "%s/store", directory);
    CHECK_FAILS(CAIRN_STATUS_STORE_NOT_FOUND,
                cairn_store_open_reader(cairn_str_from(path), nullptr, &reader, &error));
    CHECK(reader == nullptr && access(path, F_OK) != 0);

    cairn_store *store = open_store(directory, "store");
    append(store, "one");
    CHECK_OK(cairn_store_open_reader(cairn_str_from(path), nullptr, &reader, &error));
    CHECK(cairn_store_is_reader(reader) && !cairn_store_is_closed(reader));
    CHECK(cairn_store_segment_size_bytes(reader) == 64 * 1024);
    CHECK(cairn_store_recovery(reader) == nullptr && same_text(cairn_store_path(reader), path));
    what_writes_is_refused(reader);
    CHECK_OK(cairn_tail_open(reader, CAIRN_STR("t"), 0, 0, nullptr, &tail, &error));
    follow(tail, "one");
    append(store, "two");
    follow(tail, "two");
    // After closing, every message is in the queues and in the index.
    close_store(store);
    all_is_read(reader);

    CHECK_OK(cairn_store_close(reader, &error));
    CHECK(cairn_store_is_closed(reader));
    CHECK_OK(cairn_store_close(reader, &error));
    CHECK_FAILS(CAIRN_STATUS_STORE_CLOSED, cairn_tail_next(tail, 1, 0, &batch, &error));
    CHECK_FAILS(CAIRN_STATUS_STORE_CLOSED, cairn_store_read_at(reader, 0, &batch, &error));
    cairn_store_free(reader);
    cairn_tail_free(tail);
    return 0;
}
