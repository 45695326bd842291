// Reading by queue: each outcome, filters, look-ups by key, id and time, lists, waits, and batches
// that outlive their store.
#include "check.h"

static void append(cairn_store *store, cairn_message message, cairn_append_result *result) {
    cairn_error *error = nullptr;
    CHECK_OK(cairn_store_append(store, &message, result, &error));
}

// Waits until everything appended is in the queues.
static void settle(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_positions positions = CAIRN_POSITIONS_INIT;
    CHECK_OK(cairn_store_positions(store, &positions, &error));
    CHECK_OK(cairn_store_wait_dispatched(store, positions.max_offset, LONG_MS, &error));
    CHECK_OK(cairn_store_positions(store, &positions, &error));
    CHECK(positions.dispatched_offset == positions.max_offset);
    CHECK_OK(cairn_store_check_dispatch(store, &error));
}

static void fill(cairn_store *store, const char *topic, int32_t queue_id, int count) {
    for (int number = 0; number < count; number++) {
        append_number(store, topic, queue_id, number);
    }
    settle(store);
}

static cairn_read_request request_of(const char *topic, int32_t queue_id, int64_t offset) {
    cairn_read_request request = CAIRN_READ_REQUEST_INIT;
    request.topic = cairn_str_from(topic);
    request.queue_id = queue_id;
    request.offset = offset;
    return request;
}

static cairn_batch *read_batch(const cairn_store *store, cairn_read_request request) {
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    CHECK_OK(cairn_store_read(store, &request, &batch, &error));
    CHECK(batch != nullptr);
    return batch;
}

// Reads and compares outcome, number of messages and next offset.
static void expect(const cairn_store *store, cairn_read_request request, int32_t outcome,
                   size_t length, int64_t next_offset) {
    cairn_batch *batch = read_batch(store, request);
    if (cairn_batch_outcome(batch) != outcome || cairn_batch_len(batch) != length ||
        cairn_batch_next_offset(batch) != next_offset) {
        fprintf(stderr, "offset %" PRId64 " gave %s, %zu messages, next %" PRId64 "\n",
                request.offset, cairn_read_outcome_name(cairn_batch_outcome(batch)),
                cairn_batch_len(batch), cairn_batch_next_offset(batch));
        exit(1);
    }
    cairn_batch_free(batch);
}

static void outcomes(const char *directory) {
    cairn_store *store = open_store(directory, "outcomes");
    fill(store, "t", 2, 40);
    expect(store, request_of("none", 0, 0), CAIRN_READ_OUTCOME_NO_MATCHED_LOGIC_QUEUE, 0, 0);
    expect(store, request_of("t", 2, INT64_MIN), CAIRN_READ_OUTCOME_OFFSET_TOO_SMALL, 0, 0);
    expect(store, request_of("t", 2, INT64_MAX), CAIRN_READ_OUTCOME_OFFSET_OVERFLOW_BADLY, 0, 40);
    cairn_read_request request = request_of("t", 2, 3);
    request.max_messages = SIZE_MAX;
    request.max_bytes = SIZE_MAX;
    expect(store, request, CAIRN_READ_OUTCOME_FOUND, 37, 40);
    request.max_messages = 4;
    cairn_batch *batch = read_batch(store, request);
    CHECK(cairn_batch_len(batch) == 4 && cairn_batch_next_offset(batch) == 7);
    CHECK(cairn_batch_min_offset(batch) == 0 && cairn_batch_max_offset(batch) == 40);
    cairn_message_view view = view_at(batch, 3);
    CHECK(view.queue_offset == 6 && view.queue_id == 2);
    request.max_bytes = 2 * (size_t)view.record_length;
    expect(store, request, CAIRN_READ_OUTCOME_FOUND, 2, 5);
    // Views outlive the store.
    close_store(store);
    CHECK(same_text(view.topic, "t") && same_bytes(view.body, "6"));
    cairn_str none;
    CHECK(!cairn_message_view_property(&view, CAIRN_STR("none"), &none));
    cairn_batch_free(batch);
}

static cairn_filter *tags_filter(const char *expression) {
    cairn_error *error = nullptr;
    cairn_filter *filter = nullptr;
    CHECK_OK(cairn_filter_from_tags(cairn_str_from(expression), &filter, &error));
    return filter;
}

static cairn_filter *sql_filter(const char *expression) {
    cairn_error *error = nullptr;
    cairn_filter *filter = nullptr;
    CHECK_OK(cairn_filter_from_sql(cairn_str_from(expression), &filter, &error));
    return filter;
}

// Reads with a filter, frees it, and checks the bodies, all of one character.
static void expect_bodies(cairn_store *store, cairn_filter *filter, const char *bodies) {
    cairn_read_request request = request_of("f", 0, 0);
    request.filter = filter;
    cairn_batch *batch = read_batch(store, request);
    cairn_batch *all = nullptr;
    cairn_error *error = nullptr;
    CHECK(cairn_batch_len(batch) == strlen(bodies) && cairn_batch_next_offset(batch) == 4);
    CHECK(cairn_batch_outcome(batch) ==
          (*bodies == '\0' ? CAIRN_READ_OUTCOME_NO_MATCHED_MESSAGE : CAIRN_READ_OUTCOME_FOUND));
    for (size_t index = 0; index < cairn_batch_len(batch); index++) {
        CHECK(view_at(batch, index).body.data[0] == (uint8_t)bodies[index]);
    }
    // The filter gives the same answers for messages that were read in log order.
    CHECK_OK(cairn_store_read_log(store, 0, 100, 1 << 20, 0, &all, &error));
    CHECK(cairn_batch_len(all) == 4);
    size_t wanted = 0;
    for (size_t index = 0; index < 4; index++) {
        cairn_message_view view = view_at(all, index);
        if (cairn_filter_matches(filter, &view)) {
            CHECK(view.body.data[0] == (uint8_t)bodies[wanted]);
            wanted++;
        }
    }
    CHECK(wanted == strlen(bodies));
    cairn_batch_free(all);
    cairn_filter_free(filter);
    cairn_batch_free(batch);
}

static void filters(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_store(directory, "filters");
    const char *tags[] = {"Aa", "BB", "c", ""};
    const char *bodies[] = {"0", "1", "2", "3"};
    const char *prices[] = {"5", "6", "seven", "8"};
    for (size_t index = 0; index < 4; index++) {
        cairn_property property = {CAIRN_STR("price"), cairn_str_from(prices[index])};
        cairn_message message = message_of("f", bodies[index]);
        message.tag = cairn_str_from(tags[index]);
        message.properties = &property;
        message.property_count = 1;
        append(store, message, nullptr);
    }
    settle(store);
    expect_bodies(store, nullptr, "0123");
    expect_bodies(store, tags_filter(""), "0123");
    expect_bodies(store, tags_filter("c || Aa"), "02");
    expect_bodies(store, tags_filter("none"), "");
    expect_bodies(store, sql_filter("price > 5 AND TAGS IN ('BB', 'c')"), "1");

    cairn_filter *filter = (cairn_filter *)store;
    CHECK_FAILS(CAIRN_STATUS_FILTER_ILLEGAL,
                cairn_filter_from_tags(CAIRN_STR(" || "), &filter, &error));
    CHECK(filter == nullptr);
    const char *malformed[] = {"", "price >", "\xff"};
    for (size_t index = 0; index < sizeof malformed / sizeof malformed[0]; index++) {
        filter = (cairn_filter *)store;
        CHECK_FAILS(CAIRN_STATUS_FILTER_ILLEGAL,
                    cairn_filter_from_sql(cairn_str_from(malformed[index]), &filter, &error));
        CHECK(filter == nullptr);
    }
    CHECK(cairn_filter_from_sql(CAIRN_STR("a = 1 b"), &filter, &error) ==
          CAIRN_STATUS_FILTER_ILLEGAL);
    CHECK(cairn_error_offset(error) == 6);
    cairn_error_free(error);
    error = nullptr;
    close_store(store);
}

static void keys_and_ids(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_store(directory, "keys");
    cairn_str keys[] = {CAIRN_STR("k1"), CAIRN_STR("k2")};
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    cairn_batch *batch = nullptr;
    for (int number = 0; number < 3; number++) {
        const char *bodies[] = {"0", "1", "2"};
        cairn_message message = message_of("k", bodies[number]);
        message.keys = keys;
        message.key_count = number == 1 ? 1 : 2;
        append(store, message, &result);
    }
    settle(store);
    CHECK_OK(cairn_store_query_key(store, CAIRN_STR("k"), keys[1], 0, INT64_MAX, SIZE_MAX, &batch,
                                   &error));
    CHECK(cairn_batch_outcome(batch) == CAIRN_READ_OUTCOME_FOUND && cairn_batch_len(batch) == 2);
    CHECK(same_bytes(view_at(batch, 0).body, "0") && same_bytes(view_at(batch, 1).body, "2"));
    CHECK(cairn_batch_next_offset(batch) == -1 && cairn_batch_min_offset(batch) == -1);
    CHECK(cairn_batch_max_offset(batch) == -1);
    cairn_batch_free(batch);
    CHECK_OK(cairn_store_query_key(store, CAIRN_STR("k"), keys[0], INT64_MIN, -1, 9, &batch,
                                   &error));
    CHECK(cairn_batch_outcome(batch) == CAIRN_READ_OUTCOME_NO_MATCHED_MESSAGE);
    cairn_batch_free(batch);

    char id[57];
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_append_result_message_id(&result, id, sizeof id));
    CHECK_OK(cairn_store_find_by_message_id(store, CAIRN_STR("k"), cairn_str_from(id), &batch,
                                            &error));
    CHECK(cairn_batch_len(batch) == 1);
    cairn_message_view view = view_at(batch, 0);
    CHECK(view.physical_offset == result.physical_offset && same_bytes(view.body, "2"));
    cairn_batch *none = nullptr;
    CHECK_OK(cairn_store_find_by_message_id(store, CAIRN_STR("k"), CAIRN_STR(""), &none, &error));
    CHECK(cairn_batch_outcome(none) == CAIRN_READ_OUTCOME_NO_MATCHED_MESSAGE);
    cairn_batch_free(none);
    close_store(store);
    CHECK(same_bytes(view.body, "2") && same_text(view.keys, "k1 k2"));
    cairn_batch_free(batch);
}

static void ranges_times_and_lists(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_store(directory, "ranges");
    cairn_topics *topics = nullptr;
    cairn_queue_ids *queues = nullptr;
    int64_t first = 7;
    int64_t next = 7;
    CHECK_OK(cairn_store_topics(store, &topics, &error));
    CHECK(cairn_topics_len(topics) == 0 && cairn_topics_get(topics, 0).data == nullptr);
    cairn_topics_free(topics);
    fill(store, "b", 3, 5);
    fill(store, "a", 0, 1);
    fill(store, "b", 1, 2);
    CHECK_OK(cairn_store_topics(store, &topics, &error));
    CHECK_OK(cairn_store_queues_of(store, CAIRN_STR("b"), &queues, &error));
    CHECK_OK(cairn_store_queue_range(store, CAIRN_STR("b"), 3, &first, &next, &error));
    CHECK(first == 0 && next == 5);
    first = next = 7;
    CHECK_OK(cairn_store_queue_range(store, CAIRN_STR("b"), -3, &first, &next, &error));
    CHECK(first == 0 && next == 0);

    cairn_batch *batch = read_batch(store, request_of("b", 3, 4));
    int64_t time = view_at(batch, 0).store_timestamp_ms;
    cairn_batch_free(batch);
    CHECK_OK(cairn_store_offset_at_time(store, CAIRN_STR("b"), 3, time + 1,
                                        CAIRN_TIME_BOUNDARY_LOWER, &next, &error));
    CHECK(next == 5);
    CHECK_OK(cairn_store_offset_at_time(store, CAIRN_STR("b"), 3, time + 1,
                                        CAIRN_TIME_BOUNDARY_UPPER, &next, &error));
    CHECK(next == 4);
    CHECK_OK(cairn_store_offset_at_time(store, CAIRN_STR("none"), 0, 0, 0, &next, &error));
    CHECK(next == -1);
    const int32_t wrong[] = {-1, 2, INT32_MIN, INT32_MAX};
    for (size_t index = 0; index < sizeof wrong / sizeof wrong[0]; index++) {
        INVALID(cairn_store_offset_at_time(store, CAIRN_STR("b"), 3, 0, wrong[index], &next,
                                           &error));
    }
    // Lists outlive the store.
    close_store(store);
    CHECK(cairn_topics_len(topics) == 2 && same_text(cairn_topics_get(topics, 0), "a"));
    CHECK(same_text(cairn_topics_get(topics, 1), "b") && cairn_topics_get(topics, 2).length == 0);
    CHECK(cairn_queue_ids_len(queues) == 2 && cairn_queue_ids_get(queues, 0) == 1);
    CHECK(cairn_queue_ids_get(queues, 1) == 3 && cairn_queue_ids_get(queues, SIZE_MAX) == -1);
    cairn_topics_free(topics);
    cairn_queue_ids_free(queues);
}

static void older_and_newer_requests(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_store(directory, "requests");
    cairn_batch *batch = nullptr;
    struct {
        cairn_read_request known;
        uint64_t unknown;
    } newer = {request_of("r", 0, 0), 0};
    fill(store, "r", 0, 40);
    newer.known.struct_size = (uint32_t)sizeof newer;
    // Passes the address of the whole struct. A copy of `known` would lack the unknown part.
    CHECK_OK(cairn_store_read(store, &newer.known, &batch, &error));
    CHECK(cairn_batch_len(batch) == 32 && cairn_batch_next_offset(batch) == 32);
    cairn_batch_free(batch);
    newer.unknown = 1;
    INVALID(cairn_store_read(store, &newer.known, &batch, &error));
    CHECK(batch == nullptr);
    // The library does not read beyond the stated size of the struct.
    cairn_read_request older = request_of("r", 0, 0);
    older.max_messages = 1;
    older.filter = (const cairn_filter *)(uintptr_t)8;
    older.struct_size = (uint32_t)offsetof(cairn_read_request, filter);
    expect(store, older, CAIRN_READ_OUTCOME_FOUND, 1, 1);
    older.struct_size = (uint32_t)offsetof(cairn_read_request, max_messages);
    expect(store, older, CAIRN_READ_OUTCOME_FOUND, 32, 32);
    for (uint32_t size = 0; size < offsetof(cairn_read_request, max_messages); size++) {
        older.struct_size = size;
        INVALID(cairn_store_read(store, &older, &batch, &error));
    }
    older.struct_size = UINT32_MAX;
    INVALID(cairn_store_read(store, &older, &batch, &error));
    // The struct of an older program has no `dispatched_offset`.
    cairn_positions positions = CAIRN_POSITIONS_INIT;
    positions.struct_size = (uint32_t)offsetof(cairn_positions, dispatched_offset);
    positions.dispatched_offset = 77;
    CHECK_OK(cairn_store_positions(store, &positions, &error));
    CHECK(positions.max_offset > 0 && positions.dispatched_offset == 77);
    close_store(store);
}

static void waits(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_store(directory, "waits");
    CHECK_FAILS(CAIRN_STATUS_WAIT_TIMEOUT,
                cairn_store_wait_message(store, CAIRN_STR("w"), 0, 0, 20, &error));
    fill(store, "w", 0, 2);
    CHECK_OK(cairn_store_wait_message(store, CAIRN_STR("w"), 0, 1, CAIRN_WAIT_FOREVER, &error));
    CHECK_FAILS(CAIRN_STATUS_WAIT_TIMEOUT,
                cairn_store_wait_dispatched(store, INT64_MAX, 20, &error));
    CHECK_OK(cairn_store_wait_dispatched(store, 0, 0, &error));
    INVALID(cairn_store_wait_dispatched(store, -1, 0, &error));
    INVALID(cairn_store_wait_message(store, CAIRN_STR("w"), 0, INT64_MIN, 0, &error));
    CHECK_FAILS(CAIRN_STATUS_QUEUE_ID_ILLEGAL,
                cairn_store_wait_message(store, CAIRN_STR("w"), -1, 0, 0, &error));
    cairn_read_request request = request_of("\xff", 0, 0);
    cairn_batch *batch = nullptr;
    CHECK_FAILS(CAIRN_STATUS_TOPIC_ILLEGAL, cairn_store_read(store, &request, &batch, &error));
    CHECK(strcmp(cairn_read_outcome_name(CAIRN_READ_OUTCOME_FOUND), "FOUND") == 0);
    CHECK(strcmp(cairn_read_outcome_name(-7), "UNKNOWN") == 0);

    // A closed store refuses reads and waits.
    CHECK_OK(cairn_store_close(store, &error));
    request = request_of("w", 0, 0);
    int64_t offset = 0;
    const cairn_status closed = CAIRN_STATUS_STORE_CLOSED;
    CHECK_FAILS(closed, cairn_store_read(store, &request, &batch, &error));
    CHECK_FAILS(closed, cairn_store_wait_message(store, CAIRN_STR("w"), 0, 0, 0, &error));
    CHECK_FAILS(closed, cairn_store_wait_dispatched(store, 0, 0, &error));
    CHECK_FAILS(closed,
                cairn_store_queue_range(store, CAIRN_STR("w"), 0, &offset, &offset, &error));
    CHECK_FAILS(closed, cairn_store_query_key(store, CAIRN_STR("w"), CAIRN_STR("k"), 0, 1, 1,
                                              &batch, &error));
    cairn_store_free(store);
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    outcomes(directory);
    filters(directory);
    keys_and_ids(directory);
    ranges_times_and_lists(directory);
    older_and_newer_requests(directory);
    waits(directory);
    return 0;
}
