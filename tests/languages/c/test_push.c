// Push consumers: a message whose callback fails is delivered again. A callback may call the
// library and may take long, but cannot close its own consumer. No callback runs after the end.
#include <pthread.h>
#include <stdatomic.h>
#include <sys/resource.h>
#include <unistd.h>

#include "check.h"

constexpr int COUNT = 50;

typedef struct listener {
    cairn_store *store;
    _Atomic(cairn_push_consumer *) push;
    atomic_int calls;
    atomic_int done;
    atomic_int seen[COUNT];
    atomic_bool ended;
} listener;

// Fails at the first delivery of each message. At the second it appends to another topic. Each time
// it tries to close its own consumer, which must be refused.
static int32_t process(const cairn_batch *batch, void *user_data) {
    listener *own = user_data;
    cairn_error *error = nullptr;
    CHECK(!atomic_load(&own->ended));
    atomic_fetch_add(&own->calls, 1);
    CHECK(cairn_batch_len(batch) == 1);
    cairn_message_view view = view_at(batch, 0);
    int number = number_at(batch, 0);
    CHECK(same_text(cairn_delivery_topic(batch, 0), "t"));
    WAIT_UNTIL(atomic_load(&own->push) != nullptr);
    INVALID(cairn_push_consumer_close(atomic_load(&own->push), &error));
    if (view.reconsume_times == 0) {
        // Every number other than success is a failure.
        return number % 2 == 0 ? CAIRN_CONSUME_STATUS_RETRY_LATER : -7;
    }
    append_number(own->store, "answers", number % 3, number);
    atomic_fetch_add(&own->seen[number], 1);
    atomic_fetch_add(&own->done, 1);
    return CAIRN_CONSUME_STATUS_SUCCESS;
}

static void start_push(listener *own, size_t threads) {
    cairn_error *error = nullptr;
    cairn_push_consumer *push = nullptr;
    cairn_consumer_options *options = from_first("t");
    CHECK_OK(cairn_push_consumer_start(own->store, CAIRN_STR("g"), options, process, own, threads,
                                       0, &push, &error));
    atomic_store(&own->push, push);
    INVALID(cairn_push_consumer_start(own->store, CAIRN_STR("g"), options, process, own, 1025, 1,
                                      &push, &error));
    CHECK(push == nullptr);
    INVALID(cairn_push_consumer_start(own->store, CAIRN_STR("g"), options, nullptr, own, 1, 1,
                                      &push, &error));
    cairn_consumer_options_free(options);
}

static void what_fails_comes_again(const char *directory, size_t threads) {
    cairn_error *error = nullptr;
    cairn_store *store = open_quick(directory, threads == 1 ? "one" : "several");
    listener *own = calloc(1, sizeof *own);
    CHECK(own != nullptr);
    own->store = store;
    start_push(own, threads);
    for (int number = 0; number < COUNT; number++) {
        append_number(store, "t", number % 3, number);
    }
    WAIT_UNTIL(atomic_load(&own->done) >= COUNT);
    CHECK_OK(cairn_push_consumer_close(atomic_load(&own->push), &error));
    CHECK_OK(cairn_push_consumer_close(atomic_load(&own->push), &error));
    atomic_store(&own->ended, true);
    append_number(store, "t", 0, 0);
    for (int number = 0; number < COUNT; number++) {
        CHECK(atomic_load(&own->seen[number]) == 1);
    }
    CHECK(atomic_load(&own->calls) == 2 * COUNT);
    cairn_push_consumer_free(atomic_load(&own->push));
    close_store(store);
    free(own);
}

// The store may be closed before the consumer is freed. A forked child, which has none of the
// consumer's threads, can free the consumer too.
static void the_store_may_end_first(const char *directory) {
    cairn_error *error = nullptr;
    listener *own = calloc(1, sizeof *own);
    CHECK(own != nullptr);
    own->store = open_quick(directory, "ended");
    start_push(own, 3);
    pid_t child = fork();
    CHECK(child >= 0);
    if (child == 0) {
        CHECK_FAILS(CAIRN_STATUS_FORKED,
                    cairn_push_consumer_close(atomic_load(&own->push), &error));
        cairn_push_consumer_free(atomic_load(&own->push));
        cairn_store_free(own->store);
        _exit(0);
    }
    check_child(child);
    close_store(own->store);
    cairn_push_consumer_free(atomic_load(&own->push));
    CHECK(atomic_load(&own->calls) == 0);
    free(own);
}

typedef struct worker {
    atomic_int calls;
    atomic_int done;
    atomic_bool may_go_on;
} worker;

// Waits on message 0 until the test lets it continue, and takes 200 ms for message 2.
static int32_t take_long(const cairn_batch *batch, void *user_data) {
    worker *own = user_data;
    cairn_message_view view = view_at(batch, 0);
    atomic_fetch_add(&own->calls, 1);
    WAIT_UNTIL(view.body.data[0] != '0' || atomic_load(&own->may_go_on));
    if (view.body.data[0] == '2') {
        sleep_ms(200);
    }
    atomic_fetch_add(&own->done, 1);
    return CAIRN_CONSUME_STATUS_SUCCESS;
}

// A callback that hangs keeps one thread and not its message. Closing the store waits for a
// callback that works.
static void a_callback_may_take_long(const char *directory) {
    cairn_error *error = nullptr;
    cairn_push_consumer *push = nullptr;
    worker own = {};
    int64_t committed = -1;
    cairn_store *store = open_quick(directory, "long");
    cairn_consumer_options *options = from_first("t");
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_set_consume_timeout_ms(options, 20));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_consumer_options_set_max_reconsume_times(options, 0));
    CHECK_OK(cairn_push_consumer_start(store, CAIRN_STR("g"), options, take_long, &own, 2, 1, &push,
                                       &error));
    cairn_consumer_options_free(options);
    append_number(store, "t", 0, 0);
    CHECK_OK(cairn_store_wait_message(store, CAIRN_STR("%DLQ%g"), 0, 0, LONG_MS, &error));
    append_number(store, "t", 1, 1);
    WAIT_UNTIL(atomic_load(&own.done) >= 1);
    atomic_store(&own.may_go_on, true);
    WAIT_UNTIL(atomic_load(&own.done) >= 2);
    cairn_push_consumer_free(push);
    // This consumer has the default timeout, so only an acknowledgement can move its offset.
    options = from_first("t");
    CHECK_OK(cairn_push_consumer_start(store, CAIRN_STR("g"), options, take_long, &own, 2, 1, &push,
                                       &error));
    cairn_consumer_options_free(options);
    append_number(store, "t", 2, 2);
    WAIT_UNTIL(atomic_load(&own.calls) >= 3);
    close_store(store);
    CHECK(atomic_load(&own.done) == 3);
    cairn_push_consumer_free(push);
    store = open_quick(directory, "long");
    CHECK_OK(cairn_store_consumer_offset(store, CAIRN_STR("g"), CAIRN_STR("t"), 2, &committed,
                                         &error));
    CHECK(committed == 1);
    close_store(store);
}

// Gives its message back twice, as a program that stops.
static int32_t give_back(const cairn_batch *batch, void *user_data) {
    cairn_message_view view = view_at(batch, 0);
    CHECK(view.reconsume_times == 0 && same_text(view.topic, "t"));
    return atomic_fetch_add((atomic_int *)user_data, 1) < 2 ? CAIRN_CONSUME_STATUS_GIVE_BACK
                                                            : CAIRN_CONSUME_STATUS_SUCCESS;
}

static void a_stop_is_no_failed_try(const char *directory) {
    cairn_error *error = nullptr;
    cairn_push_consumer *push = nullptr;
    atomic_int calls = 0;
    cairn_store *store = open_quick(directory, "stopped");
    cairn_consumer_options *options = from_first("t");
    CHECK_OK(cairn_push_consumer_start(store, CAIRN_STR("g"), options, give_back, &calls, 1, 1,
                                       &push, &error));
    cairn_consumer_options_free(options);
    append_number(store, "t", 0, 0);
    WAIT_UNTIL(atomic_load(&calls) >= 3);
    CHECK_OK(cairn_push_consumer_close(push, &error));
    cairn_push_consumer_free(push);
    close_store(store);
}

// Uses more stack than a thread of Rust has, and waits until `user_data` is 2.
static int32_t hang(const cairn_batch *batch, void *user_data) {
    struct rlimit limit;
    CHECK(getrlimit(RLIMIT_STACK, &limit) == 0 && cairn_batch_len(batch) == 1);
    volatile char large[limit.rlim_cur >= (8 << 20) ? 3 << 20 : 4096];
    for (size_t at = sizeof large; at > 0; at -= 1024) {
        large[at - 1] = 1;
    }
    atomic_store((atomic_int *)user_data, large[1023]);
    WAIT_UNTIL(atomic_load((atomic_int *)user_data) == 2);
    return CAIRN_CONSUME_STATUS_SUCCESS;
}

static void a_server_stops_in_time(const char *directory) {
    cairn_error *error = nullptr;
    cairn_push_consumer *push = nullptr;
    cairn_listener_state state = CAIRN_LISTENER_STATE_INIT;
    atomic_int step = 0;
    cairn_store *store = open_quick(directory, "server");
    cairn_consumer_options *options = from_first("t");
    CHECK_OK(cairn_push_consumer_start(store, CAIRN_STR("g"), options, hang, &step, 2, 1, &push,
                                       &error));
    cairn_consumer_options_free(options);
    append_number(store, "t", 0, 0);
    WAIT_UNTIL(atomic_load(&step) == 1);
    CHECK_OK(cairn_push_consumer_stop(push, &error));
    CHECK_FAILS(CAIRN_STATUS_WAIT_TIMEOUT, cairn_push_consumer_close_within(push, 20, &error));
    CHECK_OK(cairn_push_consumer_state(push, &state, &error));
    CHECK(state.stopped == 1 && state.busy_threads == 1 && state.oldest_call_us >= 20000);
    atomic_store(&step, 2);
    CHECK_OK(cairn_push_consumer_close_within(push, CAIRN_WAIT_FOREVER, &error));
    cairn_push_consumer_free(push);
    close_store(store);
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    what_fails_comes_again(directory, 1);
    what_fails_comes_again(directory, 5);
    a_stop_is_no_failed_try(directory);
    a_server_stops_in_time(directory);
    the_store_may_end_first(directory);
    a_callback_may_take_long(directory);
    return 0;
}
