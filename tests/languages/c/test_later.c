// Delayed messages, transactions, and the removal of old log files.
#include <time.h>

#include "check.h"

constexpr int HOUR_MS = 3600 * 1000;
constexpr int SEGMENT = 64 * 1024;

static int64_t queue_end(cairn_store *store, const char *topic) {
    cairn_error *error = nullptr;
    int64_t first = -1;
    int64_t next = -1;
    CHECK_OK(cairn_store_queue_range(store, cairn_str_from(topic), 0, &first, &next, &error));
    return next;
}

static void a_delayed_message_arrives(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_set(directory, "delayed", "message_delay_level", "0s");
    cairn_message message = message_of("t", "late");
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    // There is only one level. A higher level means the highest one.
    message.delay_level = 9;
    CHECK_OK(cairn_store_append(store, &message, &result, &error));
    CHECK_OK(cairn_store_wait_dispatched(store, result.end_offset, LONG_MS, &error));
    CHECK(queue_end(store, "SCHEDULE_TOPIC_XXXX") == 1);
    CHECK_OK(cairn_store_wait_message(store, CAIRN_STR("t"), 0, 0, LONG_MS, &error));
    cairn_batch *batch = nullptr;
    cairn_read_request request = CAIRN_READ_REQUEST_INIT;
    request.topic = CAIRN_STR("t");
    CHECK_OK(cairn_store_read(store, &request, &batch, &error));
    cairn_message_view view = view_at(batch, 0);
    CHECK(same_bytes(view.body, "late"));
    // Iterating over the properties leaves out the delay, so that a forwarded message is not
    // delayed again. The stored properties of a delivered message are valid in a batch.
    cairn_property property;
    size_t cursor = 0;
    while (cairn_message_view_next_property(&view, &cursor, &property)) {
        CHECK(!same_text(property.name, "DELAY"));
    }
    cairn_str level = {nullptr, 0};
    CHECK(cursor > 0 && cairn_message_view_property(&view, CAIRN_STR("DELAY"), &level));
    CHECK(same_text(level, "1"));
    cairn_batch_items *items = cairn_batch_items_new();
    CHECK_OK(cairn_batch_items_add(items, 0, view.body, view.properties, &error));
    cairn_bytes delay = bytes_of("DELAY\0011\002");
    CHECK_FAILS(CAIRN_STATUS_BATCH_ILLEGAL,
                cairn_batch_items_add(items, 0, view.body, delay, &error));
    cairn_batch_items_free(items);
    cairn_batch_free(batch);
    // The struct of an older program has no delay level, so the library must not read it.
    message.struct_size = (uint32_t)offsetof(cairn_message, delay_level);
    CHECK_OK(cairn_store_append(store, &message, &result, &error));
    CHECK(result.queue_offset == 1);
    message = message_of("t", "body");
    message.reserved = 1;
    INVALID(cairn_store_append(store, &message, &result, &error));
    // The statistics count a message shortly after it can be read.
    WAIT_UNTIL(totals_of(store).delayed_delivered > 0);
    cairn_store_stats totals = totals_of(store);
    CHECK(totals.delayed_delivered == 1 && totals.delayed_undeliverable == 0);
    close_store(store);
}

static int64_t now_ms() {
    struct timespec now;
    CHECK(clock_gettime(CLOCK_REALTIME, &now) == 0);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

// Appends the message, and returns the time for which it waits. 0 if it does not wait.
static int64_t append_due_ms(cairn_store *store, const cairn_message *message) {
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    CHECK_OK(cairn_store_append(store, message, &result, &error));
    CHECK_OK(cairn_store_read_at(store, result.physical_offset, &batch, &error));
    cairn_message_view view = view_at(batch, 0);
    cairn_str due = {nullptr, 0};
    int64_t due_ms = 0;
    if (cairn_message_view_property(&view, CAIRN_STR("TIMER_DELIVER_MS"), &due)) {
        due_ms = strtoll(due.data, nullptr, 10);
    }
    cairn_batch_free(batch);
    return due_ms;
}

static void a_message_waits_as_long_as_its_producer_likes(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_store(directory, "timed");
    cairn_message message = message_of("t", "soon");
    message.delay_ms = HOUR_MS;
    int64_t before_ms = now_ms();
    int64_t from_ms = append_due_ms(store, &message) - HOUR_MS;
    CHECK(before_ms <= from_ms && from_ms <= now_ms() + 1);
    message.delay_ms = 0;
    message.deliver_at_ms = 4102444800123;
    CHECK(append_due_ms(store, &message) == 4102444800123);
    // A time in the past means at once.
    message.deliver_at_ms = 1000000000000;
    CHECK(append_due_ms(store, &message) == 0);
    CHECK_OK(cairn_store_wait_message(store, CAIRN_STR("t"), 0, 0, LONG_MS, &error));
    // Seconds since 1970, and negative numbers.
    message.deliver_at_ms = 1798000000;
    INVALID(cairn_store_append(store, &message, nullptr, &error));
    message.deliver_at_ms = -1;
    INVALID(cairn_store_append(store, &message, nullptr, &error));
    message.deliver_at_ms = 0;
    message.delay_ms = UINT64_MAX;
    INVALID(cairn_store_append(store, &message, nullptr, &error));
    // Only one of the three fields, and none for a transaction.
    message.delay_ms = 1;
    cairn_append_result half = CAIRN_APPEND_RESULT_INIT;
    INVALID(cairn_store_begin_transaction(store, &message, &half, &error));
    message.delay_level = 1;
    INVALID(cairn_store_append(store, &message, nullptr, &error));
    message.delay_level = 0;
    message.deliver_at_ms = 4102444800123;
    INVALID(cairn_store_append(store, &message, nullptr, &error));
    CHECK(queue_end(store, "t") == 1);
    close_store(store);
}

static void waiting_messages_are_listed_and_cancelled(const char *directory) {
    cairn_error *error = nullptr;
    cairn_delays *delays = nullptr;
    cairn_delay delay = CAIRN_DELAY_INIT;
    cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
    cairn_store *store = open_store(directory, "listed");
    cairn_str key = CAIRN_STR("ada");
    cairn_message message = message_of("t", "later");
    message.queue_id = 3;
    message.keys = &key;
    message.key_count = 1;
    message.deliver_at_ms = 4102444800123;
    CHECK_OK(cairn_store_append(store, &message, nullptr, &error));
    message = message_of("t", "sooner");
    message.delay_level = 18;
    CHECK_OK(cairn_store_append(store, &message, nullptr, &error));
    cairn_str all = {nullptr, 0};
    CHECK_OK(cairn_store_delays(store, all, all, 1, &delays, &error));
    CHECK(cairn_delays_count(delays) == 2 && cairn_delays_len(delays) == 1);
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_delays_get(delays, 0, &delay, &view));
    CHECK(same_bytes(view.body, "sooner"));
    INVALID_STATUS(cairn_delays_get(delays, 1, &delay, &view));
    cairn_delays_free(delays);
    CHECK_OK(cairn_store_delays(store, CAIRN_STR("t"), key, 9, &delays, &error));
    CHECK(cairn_delays_count(delays) == 1);
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_delays_get(delays, 0, &delay, &view));
    CHECK(same_text(delay.topic, "t") && delay.queue_id == 3);
    CHECK(delay.deliver_at_ms == 4102444800123 && same_bytes(view.body, "later"));
    uint64_t count = 0;
    CHECK_OK(cairn_store_cancel(store, CAIRN_STR("other"), key, &count, &error));
    CHECK(count == 0);
    CHECK_OK(cairn_store_cancel(store, CAIRN_STR("t"), key, &count, &error));
    CHECK(count == 1);
    CHECK_OK(cairn_store_cancel(store, CAIRN_STR("t"), key, nullptr, &error));
    cairn_delays_free(delays);
    CHECK_OK(cairn_store_delays(store, CAIRN_STR("t"), key, 9, &delays, &error));
    CHECK(cairn_delays_count(delays) == 0);
    cairn_delays_free(delays);
    close_store(store);
}

static void a_message_can_come_again_and_again(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_set(directory, "series", "dedup_window_ms", "1h");
    cairn_append_result first = CAIRN_APPEND_RESULT_INIT;
    cairn_append_result again = CAIRN_APPEND_RESULT_INIT;
    const cairn_str key = CAIRN_STR("report");
    const cairn_str daily = CAIRN_STR("@daily Asia/Tokyo");
    cairn_message message = message_of("jobs", "report");
    CHECK_OK(cairn_store_every(store, daily, key, &message, &first, &error));
    CHECK_OK(cairn_store_every(store, daily, key, &message, &again, &error));
    CHECK(first.repeated == 0 && again.repeated == 1);
    CHECK(again.physical_offset == first.physical_offset);
    INVALID(cairn_store_every(store, CAIRN_STR("soon"), key, &message, nullptr, &error));
    cairn_delays *waiting = nullptr;
    cairn_delay delay = CAIRN_DELAY_INIT;
    cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
    CHECK_OK(cairn_store_delays(store, CAIRN_STR("jobs"), key, 9, &waiting, &error));
    CHECK(cairn_delays_count(waiting) == 1);
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_delays_get(waiting, 0, &delay, &view));
    CHECK(same_text(delay.every, "@daily Asia/Tokyo"));
    cairn_delays_free(waiting);
    uint64_t count = 0;
    CHECK_OK(cairn_store_cancel(store, CAIRN_STR("jobs"), key, &count, &error));
    CHECK(count == 1);
    close_store(store);
}

static void a_message_can_have_a_unique_key_and_an_end(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_set(directory, "once", "dedup_window_ms", "1h");
    cairn_append_result first = CAIRN_APPEND_RESULT_INIT;
    cairn_append_result again = CAIRN_APPEND_RESULT_INIT;
    cairn_message message = message_of("t", "once");
    message.unique_key = CAIRN_STR("order-42");
    CHECK_OK(cairn_store_append(store, &message, &first, &error));
    CHECK(first.repeated == 0);
    CHECK_OK(cairn_store_append(store, &message, &again, &error));
    CHECK(again.repeated == 1 && again.physical_offset == first.physical_offset);
    // A batch and a transaction have no such key, and the error names it.
    cairn_status status = cairn_store_begin_transaction(store, &message, &again, &error);
    CHECK_STATUS(CAIRN_STATUS_INVALID_ARGUMENT, status);
    CHECK(strstr(cairn_error_message(error), "unique_key") != nullptr);
    cairn_error_free(error);
    message = message_of("t", "news");
    message.expires_ms = 1;
    CHECK_OK(cairn_store_append(store, &message, &first, &error));
    message.expires_ms = HOUR_MS;
    message.body = bytes_of("order");
    CHECK_OK(cairn_store_append(store, &message, nullptr, &error));
    message.expires_ms = UINT64_MAX;
    INVALID(cairn_store_append(store, &message, nullptr, &error));
    cairn_consumer_options *options = from_first("t");
    cairn_consumer *consumer = nullptr;
    CHECK_OK(cairn_consumer_open(store, CAIRN_STR("g"), options, &consumer, &error));
    cairn_consumer_options_free(options);
    const char *expected[] = {"once", "order"};
    sleep_ms(5);
    for (size_t index = 0; index < 2; index++) {
        cairn_batch *batch = nullptr;
        CHECK_OK(cairn_consumer_poll(consumer, 1, LONG_MS, &batch, &error));
        cairn_message_view view = view_at(batch, 0);
        CHECK(same_bytes(view.body, expected[index]));
        CHECK_OK(cairn_delivery_acknowledge(consumer, batch, 0, nullptr, &error));
        cairn_batch_free(batch);
    }
    CHECK(totals_of(store).expired == 1);
    cairn_consumer_free(consumer);
    close_store(store);
}

static size_t open_transactions(const cairn_store *store, int64_t first) {
    cairn_error *error = nullptr;
    cairn_open_transactions *open = nullptr;
    CHECK_OK(cairn_store_open_transactions(store, &open, &error));
    size_t length = cairn_open_transactions_len(open);
    CHECK(length == 0 || cairn_open_transactions_get(open, 0) == first);
    CHECK(cairn_open_transactions_get(open, length) == -1);
    cairn_open_transactions_free(open);
    return length;
}

static void transactions_are_committed_or_not(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_store(directory, "transactions");
    cairn_message message = message_of("t", "paid");
    cairn_append_result one = CAIRN_APPEND_RESULT_INIT;
    cairn_append_result two = CAIRN_APPEND_RESULT_INIT;
    cairn_append_result placed = CAIRN_APPEND_RESULT_INIT;
    CHECK_OK(cairn_store_begin_transaction(store, &message, &one, &error));
    CHECK_OK(cairn_store_begin_transaction(store, &message, &two, &error));
    CHECK(open_transactions(store, one.physical_offset) == 2);
    CHECK_OK(cairn_store_commit_transaction(store, one.physical_offset, &placed, &error));
    CHECK(placed.queue_offset == 0 && placed.physical_offset > two.physical_offset);
    CHECK(open_transactions(store, two.physical_offset) == 1);
    CHECK_OK(cairn_store_rollback_transaction(store, two.physical_offset, &error));
    CHECK(open_transactions(store, 0) == 0);
    CHECK_FAILS(CAIRN_STATUS_NO_SUCH_TRANSACTION,
                cairn_store_commit_transaction(store, one.physical_offset, nullptr, &error));
    CHECK_FAILS(CAIRN_STATUS_NO_SUCH_TRANSACTION,
                cairn_store_rollback_transaction(store, two.physical_offset, &error));
    INVALID(cairn_store_commit_transaction(store, -1, nullptr, &error));
    INVALID(cairn_store_rollback_transaction(store, -1, &error));
    // The queue has only the committed message.
    CHECK_OK(cairn_store_append(store, &message, &placed, &error));
    CHECK(placed.queue_offset == 1);
    close_store(store);
}

static void files_are_removed(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_store(directory, "removed");
    static char body[1001];
    memset(body, 'x', sizeof body - 1);
    cairn_message message = message_of("t", body);
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    for (int number = 0; number < 300; number++) {
        CHECK_OK(cairn_store_append(store, &message, &result, &error));
    }
    CHECK_OK(cairn_store_flush(store, &error));
    CHECK_OK(cairn_store_wait_dispatched(store, result.end_offset, LONG_MS, &error));
    uint64_t files = 99;
    uint64_t bytes = 99;
    INVALID(cairn_store_remove_expired(store, &files, &bytes, &error));
    close_store(store);
    store = open_set(directory, "removed", "file_reserved_time_hours", "72");
    CHECK_OK(cairn_store_remove_expired(store, &files, &bytes, &error));
    CHECK(files == 0 && bytes == 0);
    cairn_batch *kept = nullptr;
    CHECK_OK(cairn_store_read_at(store, 0, &kept, &error));
    CHECK_OK(cairn_store_remove_before(store, 2 * SEGMENT + 1, &files, &bytes, &error));
    CHECK(files == 2 && bytes == 2 * SEGMENT);
    cairn_tail *tail = nullptr;
    cairn_str topic = message.topic;
    CHECK_FAILS(CAIRN_STATUS_OFFSET_OUT_OF_RANGE,
                cairn_tail_open_topic(store, topic, SEGMENT, nullptr, &tail, &error));
    CHECK_OK(cairn_tail_open_topic(store, topic, 0, nullptr, &tail, &error));
    cairn_tail_free(tail);
    CHECK_FAILS(CAIRN_STATUS_OFFSET_OUT_OF_RANGE,
                cairn_store_remove_before(store, INT64_MAX, &files, &bytes, &error));
    INVALID(cairn_store_remove_before(store, -1, &files, &bytes, &error));
    CHECK(files == 2);
    // A batch that was read before stays valid after its file is removed.
    cairn_message_view view = view_at(kept, 0);
    CHECK(same_bytes(view.body, body));
    cairn_batch_free(kept);
    CHECK_OK(cairn_store_close(store, &error));
    CHECK_FAILS(CAIRN_STATUS_STORE_CLOSED,
                cairn_store_remove_expired(store, nullptr, nullptr, &error));
    cairn_store_free(store);
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    a_delayed_message_arrives(directory);
    a_message_waits_as_long_as_its_producer_likes(directory);
    waiting_messages_are_listed_and_cancelled(directory);
    a_message_can_come_again_and_again(directory);
    a_message_can_have_a_unique_key_and_an_end(directory);
    transactions_are_committed_or_not(directory);
    files_are_removed(directory);
    return 0;
}
