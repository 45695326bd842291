// Topics with several queues, tails and scans over all of them, compressed bodies, and the end of a
// group.
#include "check.h"

static int32_t append_any(cairn_store *store, const char *topic) {
    cairn_error *error = nullptr;
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    cairn_message message = message_of(topic, "x");
    message.queue_id = CAIRN_ANY_QUEUE;
    CHECK_OK(cairn_store_append(store, &message, &result, &error));
    return result.queue_id;
}

static void test_queues(cairn_store *store) {
    cairn_error *error = nullptr;
    CHECK(append_any(store, "orders") == 0 && append_any(store, "orders") == 0);
    CHECK_OK(cairn_store_create_topic(store, CAIRN_STR("orders"), 3, &error));
    for (int32_t turn = 0; turn < 6; turn++) {
        CHECK(append_any(store, "orders") == turn % 3);
    }
    CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT,
                cairn_store_create_topic(store, CAIRN_STR("orders"), 0, &error));

    // The tail gets them in the order of the appends, and nothing of other topics.
    CHECK(append_any(store, "others") == 0);
    cairn_tail *tail = nullptr;
    cairn_batch *batch = nullptr;
    CHECK_OK(cairn_tail_open_topic(store, CAIRN_STR("orders"), 0, nullptr, &tail, &error));
    CHECK_OK(cairn_tail_next(tail, 100, LONG_MS, &batch, &error));
    CHECK(cairn_batch_len(batch) == 8);
    int64_t last = -1;
    for (size_t index = 0; index < 8; index++) {
        cairn_message_view view = view_at(batch, index);
        CHECK(same_text(view.topic, "orders") && view.physical_offset > last);
        last = view.physical_offset;
    }
    CHECK(cairn_batch_next_offset(batch) == cairn_tail_offset(tail));
    cairn_batch_free(batch);
    cairn_tail_free(tail);
}

static void test_priorities(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_message urgent = message_of("jobs", "urgent");
    urgent.priority = 2;
    CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT, cairn_store_append(store, &urgent, nullptr, &error));
    CHECK_OK(cairn_store_create_priority_topic(store, CAIRN_STR("jobs"), 3, &error));
    CHECK(append_any(store, "jobs") == 0);
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    CHECK_OK(cairn_store_append(store, &urgent, &result, &error));
    CHECK(result.queue_id == 2);
    urgent.priority = (uint64_t)-1;
    CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT, cairn_store_append(store, &urgent, nullptr, &error));
}

typedef struct seen {
    int count;
    int most;
    int64_t next;
    cairn_store *to_close;
} seen;

static bool see(const cairn_message_view *message, void *user_data) {
    seen *own = user_data;
    CHECK(message->struct_size == sizeof *message && message->physical_offset >= own->next);
    own->next = message->end_offset;
    if (own->to_close != nullptr) {
        cairn_error *error = nullptr;
        CHECK_OK(cairn_store_close(own->to_close, &error));
    }
    return ++own->count < own->most;
}

// There are 8 messages of the topic `orders`, and 1 after them.
static void test_scan(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_str orders = CAIRN_STR("orders");
    seen all = {0, 1000, 0, nullptr};
    CHECK_OK(cairn_store_scan(store, orders, 0, 0, see, &all, &error));
    CHECK(all.count == 8);
    seen some = {0, 3, 0, nullptr};
    CHECK_OK(cairn_store_scan(store, orders, 0, CAIRN_WAIT_FOREVER, see, &some, &error));
    CHECK(some.count == 3);
    some.most = 1000;
    CHECK_OK(cairn_store_scan(store, CAIRN_STR(""), some.next, 1, see, &some, &error));
    CHECK(some.count == 9);
    CHECK_FAILS(CAIRN_STATUS_TOPIC_ILLEGAL,
                cairn_store_scan(store, CAIRN_STR("a b"), 0, 0, see, &all, &error));
}

static void closing_ends_a_scan(cairn_store *store) {
    cairn_error *error = nullptr;
    seen closing = {0, 1000, 0, store};
    CHECK_FAILS(CAIRN_STATUS_STORE_CLOSED,
                cairn_store_scan(store, CAIRN_STR("others"), 0, CAIRN_WAIT_FOREVER, see, &closing,
                                 &error));
    CHECK(closing.count == 1);
}

static void test_content(cairn_store *store) {
    // "20 pears, " 20 times, as RocketMQ 5.3.3 compresses it with zlib.
    static const uint8_t packed[] = {0x78, 0x5E, 0x33, 0x32, 0x50, 0x28, 0x48,
                                     0x4D, 0x2C, 0x2A, 0xD6, 0x51, 0x30, 0x1A,
                                     0xD2, 0x2C, 0x00, 0xD2, 0x9E, 0x3A, 0x35};
    cairn_error *error = nullptr;
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    cairn_message message = message_of("packed", "x");
    message.body = (cairn_bytes){packed, sizeof packed};
    message.sys_flag = 1;
    CHECK_OK(cairn_store_append(store, &message, &result, &error));
    cairn_batch *batch = nullptr;
    CHECK_OK(cairn_store_read_at(store, result.physical_offset, &batch, &error));
    cairn_message_view view = view_at(batch, 0);
    CHECK(view.body.length == 200);
    cairn_bytes content = CAIRN_BYTES("");
    CHECK_OK(cairn_message_view_content(&view, &content, &error));
    CHECK(content.length == 200 && memcmp(content.data + 190, "20 pears, ", 10) == 0);
    cairn_batch_free(batch);
    cairn_bytes_free(content);
}

static void test_groups(cairn_store *store) {
    cairn_error *error = nullptr;
    uint64_t count = 7;
    uint64_t bytes = 7;
    cairn_str group = CAIRN_STR("billing");
    CHECK_OK(cairn_store_retry_dead_letters(store, group, &count, &error));
    CHECK(count == 0);
    CHECK_OK(cairn_store_commit_offset(store, group, CAIRN_STR("orders"), 0, 1, &error));
    CHECK_OK(cairn_store_delete_group(store, group, &error));
    int64_t offset = 0;
    CHECK_OK(cairn_store_consumer_offset(store, group, CAIRN_STR("orders"), 0, &offset, &error));
    CHECK(offset == -1);
    CHECK_OK(cairn_store_remove_consumed(store, &count, &bytes, &error));
    CHECK(count == 0 && bytes == 0);
}

int main(int argc, char **argv) {
    cairn_store *store = open_store(directory_argument(argc, argv), "store");
    test_queues(store);
    test_scan(store);
    test_content(store);
    test_groups(store);
    test_priorities(store);
    closing_ends_a_scan(store);
    close_store(store);
    return 0;
}
