// Consumer groups: members share the queues, and another member gets the messages of one that
// leaves. Messages that keep failing go to the dead-letter topic. Offsets survive closing the
// store, which also ends waiting polls.
#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "check.h"

constexpr int QUEUES = 4;
constexpr int COUNT = 40;

static void fill(cairn_store *store, const char *topic, int begin, int end) {
    cairn_error *error = nullptr;
    int64_t end_offset = 0;
    for (int number = begin; number < end; number++) {
        end_offset = append_number(store, topic, number % QUEUES, number);
    }
    CHECK_OK(cairn_store_wait_dispatched(store, end_offset, LONG_MS, &error));
}

static cairn_consumer *join(cairn_store *store, cairn_consumer_options *options) {
    cairn_error *error = nullptr;
    cairn_consumer *consumer = nullptr;
    CHECK_OK(cairn_consumer_open(store, CAIRN_STR("g"), options, &consumer, &error));
    cairn_consumer_options_free(options);
    return consumer;
}

static cairn_batch *poll(const cairn_consumer *consumer, size_t max_messages, uint64_t timeout_ms) {
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    CHECK_OK(cairn_consumer_poll(consumer, max_messages, timeout_ms, &batch, &error));
    CHECK(cairn_batch_len(batch) <= max_messages && cairn_batch_next_offset(batch) == -1);
    CHECK((cairn_batch_outcome(batch) == CAIRN_READ_OUTCOME_FOUND) == (cairn_batch_len(batch) > 0));
    return batch;
}

// Takes and acknowledges `count` messages, and counts each.
static void take(const cairn_consumer *consumer, int count, int *seen) {
    cairn_error *error = nullptr;
    while (count > 0) {
        cairn_batch *batch = poll(consumer, (size_t)count, LONG_MS);
        size_t length = cairn_batch_len(batch);
        CHECK(length > 0);
        for (size_t index = 0; index < length; index++) {
            bool done = false;
            seen[number_at(batch, index)]++;
            CHECK(cairn_delivery_topic(batch, index).length > 0);
            CHECK_OK(cairn_delivery_acknowledge(consumer, batch, index, &done, &error));
            CHECK(done);
            CHECK_OK(cairn_delivery_acknowledge(consumer, batch, index, &done, &error));
            CHECK(!done);
        }
        count -= (int)length;
        cairn_batch_free(batch);
    }
}

static size_t assigned(const cairn_consumer *consumer) {
    cairn_error *error = nullptr;
    cairn_assigned_queues *queues = nullptr;
    CHECK_OK(cairn_consumer_assigned(consumer, &queues, &error));
    size_t length = cairn_assigned_queues_len(queues);
    cairn_assigned_queue queue = CAIRN_ASSIGNED_QUEUE_INIT;
    for (size_t index = 0; index < length; index++) {
        CHECK_STATUS(CAIRN_STATUS_OK, cairn_assigned_queues_get(queues, index, &queue));
        CHECK(same_text(queue.topic, "t") && queue.queue_id >= 0 && queue.queue_id < QUEUES);
    }
    INVALID_STATUS(cairn_assigned_queues_get(queues, length, &queue));
    queue.struct_size = 4;
    INVALID_STATUS(cairn_assigned_queues_get(queues, 0, &queue));
    cairn_assigned_queues_free(queues);
    return length;
}

static void a_member_takes_over_what_another_dropped(const char *directory) {
    cairn_store *store = open_quick(directory, "members");
    fill(store, "t", 0, COUNT);
    cairn_consumer *one = join(store, from_first("t"));
    cairn_consumer *two = join(store, from_first("t"));
    CHECK(assigned(one) == QUEUES / 2 && assigned(two) == QUEUES / 2);
    int seen[COUNT] = {};
    take(one, COUNT / 2, seen);
    cairn_batch *dropped = poll(two, 10, LONG_MS);
    CHECK(cairn_batch_len(dropped) > 0);
    // Only the consumer that got a message can acknowledge it.
    cairn_error *error = nullptr;
    INVALID(cairn_delivery_acknowledge(one, dropped, 0, nullptr, &error));
    INVALID(cairn_delivery_retry_later(one, dropped, 0, nullptr, &error));
    INVALID(cairn_delivery_acknowledge(two, dropped, cairn_batch_len(dropped), nullptr, &error));
    cairn_consumer_free(two);
    CHECK(assigned(one) == QUEUES);
    CHECK(number_at(dropped, 0) % QUEUES >= QUEUES / 2);
    take(one, COUNT / 2, seen);
    for (int number = 0; number < COUNT; number++) {
        CHECK(seen[number] == 1);
    }
    cairn_batch *none = poll(one, 1, 0);
    CHECK(cairn_batch_len(none) == 0);
    cairn_batch_free(none);
    // A batch that does not come from a consumer has no deliveries.
    CHECK_OK(cairn_store_read_at(store, 0, &none, &error));
    CHECK(cairn_delivery_topic(none, 0).data == nullptr &&
          cairn_delivery_id(none, 0).data == nullptr);
    INVALID(cairn_delivery_acknowledge(one, none, 0, nullptr, &error));
    cairn_batch_free(none);
    cairn_batch_free(dropped);
    cairn_consumer_free(one);
    close_store(store);
}

static void a_failing_message_comes_again(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_quick(directory, "retried");
    fill(store, "t", 0, 1);
    cairn_consumer_options *options = from_first("t");
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_set_max_reconsume_times(options, 1));
    cairn_consumer *consumer = join(store, options);
    char first_id[64] = "";
    for (int attempt = 0; attempt < 2; attempt++) {
        bool done = false;
        cairn_batch *batch = poll(consumer, 5, LONG_MS);
        cairn_message_view view = view_at(batch, 0);
        cairn_str id = cairn_delivery_id(batch, 0);
        CHECK(id.length > 0 && id.length < sizeof first_id);
        if (attempt == 0) {
            memcpy(first_id, id.data, id.length);
        }
        CHECK(same_text(id, first_id));
        CHECK(view.reconsume_times == attempt && same_bytes(view.body, "0"));
        CHECK(same_text(view.topic, attempt == 0 ? "t" : "%RETRY%g"));
        CHECK(same_text(cairn_delivery_topic(batch, 0), "t"));
        CHECK_OK(cairn_delivery_retry_later(consumer, batch, 0, &done, &error));
        CHECK(done);
        CHECK_OK(cairn_delivery_retry_later(consumer, batch, 0, &done, &error));
        CHECK(!done);
        cairn_batch_free(batch);
    }
    CHECK_OK(cairn_store_wait_message(store, CAIRN_STR("%DLQ%g"), 0, 0, LONG_MS, &error));
    cairn_consumer_free(consumer);
    close_store(store);
}

static void a_stop_is_no_failed_try(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_quick(directory, "stopped");
    fill(store, "t", 0, 1);
    cairn_consumer_options *options = from_first("t");
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_set_max_reconsume_times(options, 0));
    cairn_consumer *consumer = join(store, options);
    for (int stop = 0; stop < 3; stop++) {
        bool done = false;
        cairn_batch *batch = poll(consumer, 5, LONG_MS);
        cairn_message_view view = view_at(batch, 0);
        CHECK(view.reconsume_times == 0 && same_text(view.topic, "t"));
        CHECK_OK(cairn_delivery_give_back(consumer, batch, 0, &done, &error));
        CHECK(done);
        CHECK_OK(cairn_delivery_give_back(consumer, batch, 0, &done, &error));
        CHECK(!done);
        cairn_batch_free(batch);
    }
    cairn_consumer_free(consumer);
    close_store(store);
}

static void a_start_in_seconds_is_refused(const char *directory) {
    cairn_error *error = nullptr;
    cairn_consumer *consumer = nullptr;
    cairn_store *store = open_quick(directory, "seconds");
    cairn_consumer_options *options = from_first("t");
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_consumer_options_set_start_from(options, CAIRN_START_FROM_TIMESTAMP,
                                                       1700000000));
    INVALID(cairn_consumer_open(store, CAIRN_STR("g"), options, &consumer, &error));
    cairn_consumer_options_free(options);
    close_store(store);
}

static void tries_of_an_orderly_queue_are_counted(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_quick(directory, "counted");
    fill(store, "t", 0, 1);
    cairn_consumer_options *options = from_first("t");
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_consumer_options_set_order(options, CAIRN_CONSUME_ORDER_ORDERLY));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_set_suspend_queue_ms(options, 1));
    cairn_consumer *consumer = join(store, options);
    for (int attempt = 0; attempt < 3; attempt++) {
        cairn_batch *batch = poll(consumer, 5, LONG_MS);
        cairn_message_view view = view_at(batch, 0);
        CHECK(view.reconsume_times == attempt && same_text(view.topic, "t"));
        CHECK_OK(cairn_delivery_retry_later(consumer, batch, 0, nullptr, &error));
        cairn_batch_free(batch);
    }
    cairn_consumer_free(consumer);
    close_store(store);
}

static void offsets_are_told_set_and_kept(const char *directory) {
    cairn_error *error = nullptr;
    cairn_groups *groups = nullptr;
    cairn_group_progress *progress = nullptr;
    int64_t offset = 0;
    bool moved = false;
    int seen[COUNT] = {};
    cairn_store *store = open_quick(directory, "offsets");
    fill(store, "t", 0, COUNT);
    CHECK_OK(cairn_store_groups(store, &groups, &error));
    CHECK(cairn_groups_len(groups) == 0);
    cairn_groups_free(groups);
    cairn_consumer *consumer = join(store, from_first("t"));
    take(consumer, COUNT, seen);
    CHECK_OK(cairn_consumer_seek(consumer, CAIRN_STR("t"), 1, 7, &moved, &error));
    CHECK(moved);
    CHECK_OK(cairn_consumer_seek(consumer, CAIRN_STR("t"), QUEUES, 0, &moved, &error));
    CHECK(!moved);
    INVALID(cairn_consumer_seek(consumer, CAIRN_STR("t"), 1, -1, &moved, &error));
    CHECK_OK(cairn_consumer_commit(consumer, &error));
    cairn_consumer_free(consumer);
    CHECK_OK(cairn_store_commit_offset(store, CAIRN_STR("h"), CAIRN_STR("t"), 0, 4, &error));
    CHECK_FAILS(CAIRN_STATUS_OFFSET_OUT_OF_RANGE,
                cairn_store_commit_offset(store, CAIRN_STR("h"), CAIRN_STR("t"), 0, 11, &error));
    CHECK_FAILS(CAIRN_STATUS_GROUP_ILLEGAL,
                cairn_store_commit_offset(store, CAIRN_STR("a b"), CAIRN_STR("t"), 0, 1, &error));
    INVALID(cairn_store_commit_offset(store, CAIRN_STR("h"), CAIRN_STR("t"), 0, -1, &error));
    CHECK_OK(cairn_store_persist_offsets(store, &error));
    close_store(store);

    store = open_quick(directory, "offsets");
    CHECK_OK(cairn_store_groups(store, &groups, &error));
    CHECK(cairn_groups_len(groups) == 2 && same_text(cairn_groups_get(groups, 0), "g"));
    CHECK(same_text(cairn_groups_get(groups, 1), "h") && cairn_groups_get(groups, 2).length == 0);
    CHECK_OK(cairn_store_consumer_offset(store, CAIRN_STR("h"), CAIRN_STR("t"), 0, &offset,
                                         &error));
    CHECK(offset == 4);
    CHECK_OK(cairn_store_consumer_offset(store, CAIRN_STR("h"), CAIRN_STR("t"), 1, &offset,
                                         &error));
    CHECK(offset == -1);
    CHECK_OK(cairn_store_group_progress(store, CAIRN_STR("g"), &progress, &error));
    CHECK(cairn_group_progress_len(progress) == QUEUES);
    CHECK(cairn_group_progress_lag(progress) == 3);
    cairn_queue_progress queue = CAIRN_QUEUE_PROGRESS_INIT;
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_group_progress_get(progress, 1, &queue));
    CHECK(same_text(queue.topic, "t") && queue.queue_id == 1 && queue.committed == 7);
    CHECK(queue.min_offset == 0 && queue.max_offset == COUNT / QUEUES && queue.lag == 3);
    INVALID_STATUS(cairn_group_progress_get(progress, QUEUES, &queue));
    // The struct of an older program ends before the fields that it does not know.
    memset(&queue, 0x5A, sizeof queue);
    queue.struct_size = (uint32_t)offsetof(cairn_queue_progress, min_offset);
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_group_progress_get(progress, 1, &queue));
    CHECK(queue.committed == 7 && queue.min_offset == 0x5A5A5A5A5A5A5A5A);
    queue.struct_size = 8;
    INVALID_STATUS(cairn_group_progress_get(progress, 1, &queue));
    cairn_group_progress_free(progress);
    cairn_groups_free(groups);
    close_store(store);
}

static void options_are_kept_and_checked(const char *directory) {
    cairn_error *error = nullptr;
    cairn_filter *filter = nullptr;
    cairn_consumer *consumer = nullptr;
    cairn_store *store = open_quick(directory, "options");
    cairn_consumer_options *options = cairn_consumer_options_new();
    const int32_t wrong[] = {-1, 3, INT32_MIN, INT32_MAX};
    for (size_t index = 0; index < sizeof wrong / sizeof wrong[0]; index++) {
        INVALID_STATUS(cairn_consumer_options_set_mode(options, wrong[index]));
        INVALID_STATUS(cairn_consumer_options_set_order(options, wrong[index]));
        INVALID_STATUS(cairn_consumer_options_set_start_from(options, wrong[index], 0));
    }
    INVALID_STATUS(cairn_consumer_options_set_max_in_hand(options, 0));
    INVALID_STATUS(cairn_consumer_options_set_max_reconsume_times(options, -2));
    INVALID(cairn_consumer_open(store, CAIRN_STR("g"), options, &consumer, &error));
    CHECK_OK(cairn_filter_from_sql(CAIRN_STR("TAGS = 'even'"), &filter, &error));
    CHECK_OK(cairn_consumer_options_subscribe(options, CAIRN_STR("t"), filter, &error));
    cairn_filter_free(filter);
    CHECK_FAILS(CAIRN_STATUS_GROUP_ILLEGAL,
                cairn_consumer_open(store, CAIRN_STR(""), options, &consumer, &error));
    CHECK(consumer == nullptr);
    // The longest times are valid.
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_consumer_options_set_mode(options, CAIRN_CONSUME_MODE_BROADCASTING));
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_consumer_options_set_order(options, CAIRN_CONSUME_ORDER_ORDERLY));
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_consumer_options_set_start_from(options, CAIRN_START_FROM_TIMESTAMP, 0));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_set_max_in_hand(options, 1));
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_consumer_options_set_consume_timeout_ms(options, UINT64_MAX));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_set_suspend_queue_ms(options, UINT64_MAX));
    fill(store, "t", 0, 1);
    fill(store, "t", 4, 5);
    consumer = join(store, options);
    cairn_batch *first = poll(consumer, 9, LONG_MS);
    CHECK(cairn_batch_len(first) == 1);
    CHECK_OK(cairn_delivery_retry_later(consumer, first, 0, nullptr, &error));
    cairn_batch_free(first);
    cairn_consumer_free(consumer);
    close_store(store);
}

static void the_program_sets_times_and_limits(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_quick(directory, "limits");
    cairn_consumer_options *options = from_first("t");
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_add_retry_delay_ms(options, 1));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_add_retry_delay_ms(options, 3600000));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_set_max_in_flight(options, 2));
    fill(store, "t", 0, 3);
    cairn_consumer *consumer = join(store, options);
    cairn_batch *got[2];
    bool done = false;
    for (int index = 0; index < 2; index++) {
        got[index] = poll(consumer, 1, LONG_MS);
        CHECK_OK(cairn_delivery_extend(got[index], 0, UINT64_MAX, &done, &error));
        CHECK(done);
        INVALID(cairn_delivery_extend(got[index], 1, 1, &done, &error));
    }
    cairn_batch *none = poll(consumer, 9, 20);
    CHECK(cairn_batch_len(none) == 0);
    cairn_batch_free(none);
    CHECK_OK(cairn_delivery_acknowledge(consumer, got[0], 0, nullptr, &error));
    CHECK_OK(cairn_delivery_note_error(got[1], 0, CAIRN_STR("no card"), &error));
    INVALID(cairn_delivery_note_error(got[1], 1, CAIRN_STR("no card"), &error));
    CHECK_OK(cairn_delivery_retry_later(consumer, got[1], 0, nullptr, &error));
    CHECK_OK(cairn_delivery_extend(got[1], 0, 1, &done, &error));
    CHECK(!done);
    // The first retry is due at once, the second one in an hour.
    for (int index = 0; index < 2; index++) {
        cairn_batch *next = poll(consumer, 1, LONG_MS);
        cairn_message_view view = view_at(next, 0);
        cairn_str why = CAIRN_STR("");
        cairn_message_view_property(&view, CAIRN_STR("CAIRN_ERROR"), &why);
        CHECK(view.reconsume_times == 0 ||
              (why.length == 7 && memcmp(why.data, "no card", 7) == 0));
        CHECK_OK(view.reconsume_times == 1
                     ? cairn_delivery_retry_later(consumer, next, 0, nullptr, &error)
                     : cairn_delivery_acknowledge(consumer, next, 0, nullptr, &error));
        cairn_batch_free(next);
        cairn_batch_free(got[index]);
    }
    none = poll(consumer, 9, 20);
    CHECK(cairn_batch_len(none) == 0);
    cairn_batch_free(none);
    cairn_group_progress *progress = nullptr;
    CHECK_OK(cairn_store_group_progress(store, CAIRN_STR("g"), &progress, &error));
    CHECK(cairn_group_progress_lag(progress) == 1);
    cairn_group_progress_free(progress);
    cairn_consumer_free(consumer);
    close_store(store);
}

static void options_are_set_by_name(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_quick(directory, "named");
    fill(store, "t", 0, 1);
    fill(store, "t", QUEUES, QUEUES + 1);
    cairn_consumer_options *options = from_first("t");
    const cairn_str in_hand = CAIRN_STR("max_in_hand");
    CHECK_OK(cairn_consumer_options_set(options, in_hand, CAIRN_STR("1"), &error));
    CHECK_OK(cairn_consumer_options_set(options, CAIRN_STR("consume_timeout_ms"),
                                        CAIRN_STR("18446744073709551615"), &error));
    // These change nothing.
    INVALID(cairn_consumer_options_set(options, in_hand, CAIRN_STR("0"), &error));
    INVALID(cairn_consumer_options_set(options, in_hand, CAIRN_STR("many"), &error));
    INVALID(cairn_consumer_options_set(options, CAIRN_STR("no_such"), CAIRN_STR("1"), &error));
    cairn_consumer *consumer = join(store, options);
    cairn_batch *batch = poll(consumer, 9, LONG_MS);
    CHECK(cairn_batch_len(batch) == 1);
    cairn_batch_free(batch);
    cairn_consumer_free(consumer);
    close_store(store);
}

static void a_rate_and_a_shorter_visibility_timeout(const char *directory) {
    cairn_error *error = nullptr;
    bool done = false;
    cairn_store *store = open_quick(directory, "rate");
    fill(store, "t", 0, 1);
    fill(store, "t", QUEUES, QUEUES + 1);
    cairn_consumer_options *options = from_first("t");
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_set_max_per_second(options, 1));
    cairn_consumer *consumer = join(store, options);
    cairn_batch *batch = poll(consumer, 9, LONG_MS);
    CHECK(cairn_batch_len(batch) == 1);
    cairn_batch_free(batch);
    cairn_consumer_free(consumer);

    consumer = join(store, from_first("t"));
    batch = poll(consumer, 9, LONG_MS);
    CHECK(cairn_batch_len(batch) == 2);
    CHECK_OK(cairn_delivery_extend(batch, 1, 1, &done, &error));
    cairn_batch *again = poll(consumer, 9, LONG_MS);
    CHECK(done && cairn_batch_len(again) == 1 && number_at(again, 0) == QUEUES);
    cairn_batch_free(again);
    cairn_batch_free(batch);
    cairn_consumer_free(consumer);
    close_store(store);
}

typedef struct waiter {
    cairn_consumer *consumer;
    atomic_bool waiting;
} waiter;

static void *poll_until_closed(void *argument) {
    waiter *own = argument;
    for (;;) {
        cairn_error *error = nullptr;
        cairn_batch *batch = nullptr;
        atomic_store(&own->waiting, true);
        cairn_status status =
            cairn_consumer_poll(own->consumer, 1, CAIRN_WAIT_FOREVER, &batch, &error);
        if (status != CAIRN_STATUS_OK) {
            check_fails(CAIRN_STATUS_STORE_CLOSED, status, &error, "poll", __FILE__, __LINE__);
            return nullptr;
        }
        bool closed = cairn_consumer_is_closed(own->consumer);
        CHECK(closed || cairn_batch_len(batch) == 0);
        cairn_batch_free(batch);
        if (closed) {
            return nullptr;
        }
    }
}

static void closing_ends_a_poll(const char *directory, bool close_the_store) {
    cairn_error *error = nullptr;
    cairn_store *store = open_quick(directory, "ended");
    waiter own = {join(store, from_first("none")), false};
    pthread_t thread;
    CHECK(pthread_create(&thread, nullptr, poll_until_closed, &own) == 0);
    WAIT_UNTIL(atomic_load(&own.waiting));
    sleep_ms(20);
    if (close_the_store) {
        cairn_store_free(store);
    } else {
        CHECK_OK(cairn_consumer_close(own.consumer, &error));
        CHECK_OK(cairn_consumer_close(own.consumer, &error));
    }
    CHECK(pthread_join(thread, nullptr) == 0);
    if (close_the_store) {
        // The consumer of a closed store must not touch its files, which another process may own by
        // now.
        bool moved = false;
        cairn_assigned_queues *queues = nullptr;
        const cairn_consumer *left = own.consumer;
        CHECK_FAILS(CAIRN_STATUS_STORE_CLOSED, cairn_consumer_commit(left, &error));
        CHECK_FAILS(CAIRN_STATUS_STORE_CLOSED, cairn_consumer_assigned(left, &queues, &error));
        CHECK_FAILS(CAIRN_STATUS_STORE_CLOSED,
                    cairn_consumer_seek(left, CAIRN_STR("t"), 0, 0, &moved, &error));
        CHECK_OK(cairn_consumer_close(left, &error));
    } else {
        close_store(store);
    }
    cairn_consumer_free(own.consumer);
}

static void *wait_for_dispatch(void *store) {
    cairn_error *error = nullptr;
    CHECK_FAILS(CAIRN_STATUS_STORE_CLOSED,
                cairn_store_wait_dispatched(store, 1 << 20, CAIRN_WAIT_FOREVER, &error));
    return nullptr;
}

static void closing_ends_a_wait_for_dispatch(const char *directory) {
    cairn_error *error = nullptr;
    cairn_store *store = open_quick(directory, "dispatch");
    pthread_t thread;
    CHECK(pthread_create(&thread, nullptr, wait_for_dispatch, store) == 0);
    sleep_ms(20);
    CHECK_OK(cairn_store_close(store, &error));
    CHECK(pthread_join(thread, nullptr) == 0);
    cairn_store_free(store);
}

static void a_forked_child_has_no_consumer(const char *directory) {
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    cairn_store *store = open_quick(directory, "forked");
    cairn_consumer *consumer = join(store, from_first("t"));
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        CHECK_FAILS(CAIRN_STATUS_FORKED, cairn_consumer_poll(consumer, 1, 0, &batch, &error));
        CHECK_FAILS(CAIRN_STATUS_FORKED, cairn_consumer_commit(consumer, &error));
        CHECK_FAILS(CAIRN_STATUS_FORKED, cairn_consumer_close(consumer, &error));
        cairn_consumer_free(consumer);
        cairn_store_free(store);
        _exit(0);
    }
    check_child(child);
    int seen[1] = {};
    fill(store, "t", 0, 1);
    take(consumer, 1, seen);
    cairn_consumer_free(consumer);
    close_store(store);
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    a_member_takes_over_what_another_dropped(directory);
    a_failing_message_comes_again(directory);
    a_stop_is_no_failed_try(directory);
    a_start_in_seconds_is_refused(directory);
    tries_of_an_orderly_queue_are_counted(directory);
    offsets_are_told_set_and_kept(directory);
    options_are_kept_and_checked(directory);
    the_program_sets_times_and_limits(directory);
    options_are_set_by_name(directory);
    a_rate_and_a_shorter_visibility_timeout(directory);
    closing_ends_a_poll(directory, false);
    closing_ends_a_poll(directory, true);
    closing_ends_a_wait_for_dispatch(directory);
    a_forked_child_has_no_consumer(directory);
    return 0;
}
