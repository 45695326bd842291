// Shares plain variables with each kind of callback, for ThreadSanitizer with a library that is not
// instrumented.
//
//     callbacks DIRECTORY CASE
//
// The case "wrong_append" has a race on `unguarded`. All others are correct. Threads wait for each
// other with relaxed atomics, which order nothing for the sanitizer.
#include <pthread.h>
#include <stdatomic.h>

#include "check.h"

constexpr int COUNT = 50;

int unguarded;
static atomic_int calls;

static void count_call() {
    atomic_fetch_add_explicit(&calls, 1, memory_order_relaxed);
}

static void wait_for_calls(int count) {
    WAIT_UNTIL(atomic_load_explicit(&calls, memory_order_relaxed) >= count);
}

static void increment(cairn_status status, const cairn_append_result *result,
                      const cairn_error *error, void *number) {
    CHECK(status == CAIRN_STATUS_OK && result->end_offset > 0 && error == nullptr);
    ++*(int *)number;
    count_call();
}

static void append(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_message message = message_of("t", "x");
    int numbers[COUNT];
    for (int index = 0; index < COUNT; index++) {
        numbers[index] = index;
        CHECK_OK(cairn_store_append_async(store, &message, increment, &numbers[index], &error));
    }
    close_store(store);
    for (int index = 0; index < COUNT; index++) {
        CHECK(numbers[index] == index + 1);
    }
}

// The program uses the variable of a callback without waiting for it.
static void wrong_append(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_message message = message_of("t", "x");
    CHECK_OK(cairn_store_append_async(store, &message, increment, &unguarded, &error));
    wait_for_calls(1);
    CHECK_OK(cairn_store_append(store, &message, nullptr, &error));
    CHECK_OK(cairn_store_flush(store, &error));
    unguarded++;
    close_store(store);
}

struct sum {
    int values[COUNT];
    int total;
};

static int32_t add(const cairn_batch *batch, void *user_data) {
    struct sum *sum = user_data;
    sum->total += sum->values[number_at(batch, 0)];
    count_call();
    return CAIRN_CONSUME_STATUS_SUCCESS;
}

static void push(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_push_consumer *consumer = nullptr;
    cairn_consumer_options *options = from_first("t");
    CHECK_STATUS(CAIRN_STATUS_OK,
                 cairn_consumer_options_set_order(options, CAIRN_CONSUME_ORDER_ORDERLY));
    struct sum sum = {.total = 0};
    CHECK_OK(cairn_push_consumer_start(store, CAIRN_STR("g"), options, add, &sum, 4, 1, &consumer,
                                       &error));
    cairn_consumer_options_free(options);
    for (int index = 0; index < COUNT; index++) {
        sum.values[index] = 2;
        append_number(store, "t", 0, index);
    }
    wait_for_calls(COUNT);
    cairn_push_consumer_free(consumer);
    CHECK(sum.total == 2 * COUNT);
    close_store(store);
}

static int32_t answer(const cairn_transaction_check *check, void *user_data) {
    int *decision = user_data;
    CHECK(check->times >= 1);
    count_call();
    return *decision;
}

static void forget(void *decision) {
    *(int *)decision = CAIRN_TRANSACTION_ANSWER_UNKNOWN;
}

static void checker(cairn_store *store) {
    cairn_error *error = nullptr;
    int decision = CAIRN_TRANSACTION_ANSWER_ROLLBACK;
    CHECK_OK(cairn_store_set_transaction_checker(store, answer, forget, &decision, &error));
    decision = CAIRN_TRANSACTION_ANSWER_COMMIT;
    cairn_message message = message_of("t", "x");
    cairn_append_result half = CAIRN_APPEND_RESULT_INIT;
    CHECK_OK(cairn_store_begin_transaction(store, &message, &half, &error));
    wait_for_calls(1);
    close_store(store);
    CHECK(decision == CAIRN_TRANSACTION_ANSWER_UNKNOWN);
}

static void read_level(int32_t level, cairn_str target, cairn_str message, void *max_level) {
    CHECK(level <= *(int *)max_level && target.length > 0 && message.length > 0);
    count_call();
}

static atomic_bool may_close;

static void *close_later(void *store) {
    WAIT_UNTIL(atomic_load_explicit(&may_close, memory_order_relaxed));
    close_store(store);
    return nullptr;
}

// The thread that logs is older than the callback, and lives longer.
static void log_callback(cairn_store *store) {
    pthread_t thread;
    CHECK(pthread_create(&thread, nullptr, close_later, store) == 0);
    int max_level = CAIRN_LOG_LEVEL_INFO;
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_set_log_callback(read_level, &max_level, max_level));
    atomic_store_explicit(&may_close, true, memory_order_relaxed);
    wait_for_calls(1);
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_set_log_callback(nullptr, nullptr, CAIRN_LOG_LEVEL_OFF));
    max_level = CAIRN_LOG_LEVEL_OFF;
    CHECK(pthread_join(thread, nullptr) == 0);
}

int main(int argc, char **argv) {
    const struct {
        const char *name;
        void (*run)(cairn_store *store);
    } cases[] = {
        {"append", append},   {"wrong_append", wrong_append}, {"push", push},
        {"checker", checker}, {"log", log_callback},
    };
    CHECK(argc == 3);
    for (size_t index = 0; index < sizeof cases / sizeof cases[0]; index++) {
        if (strcmp(argv[2], cases[index].name) == 0) {
            cairn_options *options = small_options();
            set_option(options, "transaction_timeout_ms", "1");
            set_option(options, "transaction_check_interval_ms", "10");
            cairn_store *store = open_with(argv[1], argv[2], options);
            cairn_options_free(options);
            cases[index].run(store);
            return 0;
        }
    }
    return 2;
}
