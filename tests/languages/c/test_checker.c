// The transaction checker: its answers, the limit of checks, calls that it makes itself, its
// replacement, and closing the store while it runs.
#include <pthread.h>
#include <stdatomic.h>

#include "check.h"

constexpr int MAX_CHECKS = 3;

typedef struct application {
    cairn_store *store;
    atomic_int asked;
    atomic_int released;
    // Set when the checker may return.
    atomic_bool may_answer;
} application;

static void released(void *user_data) {
    application *own = user_data;
    atomic_fetch_add(&own->released, 1);
}

static cairn_store *open_checked(const char *directory, const char *name) {
    cairn_options *options = small_options();
    set_option(options, "transaction_timeout_ms", "20");
    set_option(options, "transaction_check_interval_ms", "20");
    set_option(options, "transaction_check_max", "3");
    cairn_store *store = open_with(directory, name, options);
    cairn_options_free(options);
    return store;
}

// Returns the offset of the half message.
static int64_t begin(cairn_store *store, const char *body) {
    cairn_property id = {CAIRN_STR("UNIQ_KEY"), CAIRN_STR("id-7")};
    cairn_error *error = nullptr;
    cairn_message message = message_of("orders", body);
    cairn_append_result half = CAIRN_APPEND_RESULT_INIT;
    message.queue_id = 2;
    message.properties = &id;
    message.property_count = 1;
    CHECK_OK(cairn_store_begin_transaction(store, &message, &half, &error));
    return half.physical_offset;
}

// Waits until a queue has `count` messages, and returns the first letter of each body.
static const char *letters(cairn_store *store, const char *topic, int32_t queue, int64_t count) {
    static char found[16];
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    cairn_read_request request = CAIRN_READ_REQUEST_INIT;
    request.topic = cairn_str_from(topic);
    request.queue_id = queue;
    request.max_messages = 15;
    if (count > 0) {
        CHECK_OK(cairn_store_wait_message(store, request.topic, queue, count - 1, LONG_MS, &error));
    }
    CHECK_OK(cairn_store_read(store, &request, &batch, &error));
    memset(found, 0, sizeof found);
    for (size_t at = 0; at < cairn_batch_len(batch); at++) {
        cairn_message_view view = view_at(batch, at);
        found[at] = (char)view.body.data[0];
    }
    cairn_batch_free(batch);
    return found;
}

static size_t open_count(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_open_transactions *open = nullptr;
    CHECK_OK(cairn_store_open_transactions(store, &open, &error));
    size_t count = cairn_open_transactions_len(open);
    cairn_open_transactions_free(open);
    return count;
}

// Answers by the first letter of the body.
static int32_t by_letter(const cairn_transaction_check *check, void *user_data) {
    application *own = user_data;
    cairn_error *error = nullptr;
    cairn_append_result placed = CAIRN_APPEND_RESULT_INIT;
    CHECK(check->struct_size == sizeof *check && check->reserved == 0);
    CHECK(same_text(check->topic, "orders") && check->queue_id == 2);
    CHECK(same_text(check->id, "id-7"));
    CHECK(check->times >= 1 && check->times <= MAX_CHECKS);
    CHECK(cairn_batch_len(check->batch) == 1);
    cairn_message_view view = view_at(check->batch, 0);
    CHECK(same_text(view.topic, "RMQ_SYS_TRANS_HALF_TOPIC"));
    CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT, cairn_store_close(own->store, &error));
    atomic_fetch_add(&own->asked, 1);
    switch (view.body.data[0]) {
    case 'c':
        return CAIRN_TRANSACTION_ANSWER_COMMIT;
    case 'r':
        return CAIRN_TRANSACTION_ANSWER_ROLLBACK;
    case 'o':
        // The checker commits the transaction itself. Its answer then has no effect.
        CHECK_OK(cairn_store_commit_transaction(own->store, check->half_offset, &placed, &error));
        return CAIRN_TRANSACTION_ANSWER_ROLLBACK;
    case 'l':
        return check->times == 2 ? CAIRN_TRANSACTION_ANSWER_COMMIT : -7;
    default:
        return CAIRN_TRANSACTION_ANSWER_UNKNOWN;
    }
}

// Counts the log lines about wrong answers.
static void on_log(int32_t level, cairn_str, cairn_str message, void *user_data) {
    static const char report[] = "a transaction checker gave a wrong answer";
    atomic_int *wrong = user_data;
    if (level == CAIRN_LOG_LEVEL_ERROR && message.length >= strlen(report) &&
        memcmp(message.data, report, strlen(report)) == 0) {
        atomic_fetch_add(wrong, 1);
    }
}

static void answers(const char *directory) {
    cairn_error *error = nullptr;
    atomic_int wrong = 0;
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_set_log_callback(on_log, &wrong, CAIRN_LOG_LEVEL_ERROR));
    application own = {.store = open_checked(directory, "answers")};
    begin(own.store, "commit");
    begin(own.store, "rollback");
    begin(own.store, "own");
    begin(own.store, "later");
    begin(own.store, "never");
    CHECK_OK(cairn_store_set_transaction_checker(own.store, by_letter, released, &own, &error));
    // "never" stays unknown: after the highest number of checks, its message goes to this topic.
    CHECK(strcmp(letters(own.store, "TRANS_CHECK_MAX_TIME_TOPIC", 0, 1), "n") == 0);
    CHECK(strcmp(letters(own.store, "orders", 2, 3), "col") == 0);
    // A transaction ends shortly after its message can be read.
    WAIT_UNTIL(open_count(own.store) == 0);
    CHECK(atomic_load(&own.asked) == 3 + 2 + MAX_CHECKS && atomic_load(&own.released) == 0);
    // The checker is also asked about transactions that begin later.
    begin(own.store, "commit");
    CHECK(strcmp(letters(own.store, "orders", 2, 4), "colc") == 0);
    close_store(own.store);
    CHECK(atomic_load(&own.released) == 1);
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_set_log_callback(nullptr, nullptr, CAIRN_LOG_LEVEL_OFF));
    CHECK(atomic_load(&wrong) == 1);
}

static void another_takes_the_place(const char *directory) {
    cairn_error *error = nullptr;
    application first = {.store = open_checked(directory, "replaced")};
    application second = {.store = first.store};
    CHECK_OK(cairn_store_set_transaction_checker(first.store, by_letter, released, &first, &error));
    CHECK_OK(cairn_store_set_transaction_checker(first.store, by_letter, released, &second,
                                                 &error));
    CHECK(atomic_load(&first.released) == 1 && atomic_load(&second.released) == 0);
    begin(first.store, "commit");
    CHECK(strcmp(letters(first.store, "orders", 2, 1), "c") == 0);
    CHECK(atomic_load(&first.asked) == 0 && atomic_load(&second.asked) == 1);
    CHECK_OK(cairn_store_close(first.store, &error));
    CHECK(atomic_load(&second.released) == 1);
    // If setting a checker fails, the caller keeps its user data.
    CHECK_FAILS(CAIRN_STATUS_STORE_CLOSED,
                cairn_store_set_transaction_checker(first.store, by_letter, released, &first,
                                                    &error));
    CHECK(atomic_load(&first.released) == 1);
    cairn_store_free(first.store);
    CHECK(atomic_load(&second.released) == 1);
}

static int32_t slow(const cairn_transaction_check *, void *user_data) {
    application *own = user_data;
    atomic_fetch_add(&own->asked, 1);
    WAIT_UNTIL(atomic_load(&own->may_answer));
    // The store is already closed for new calls, but closing waits for this answer.
    CHECK(cairn_store_is_closed(own->store) && atomic_load(&own->released) == 0);
    return CAIRN_TRANSACTION_ANSWER_COMMIT;
}

static void *close_other(void *user_data) {
    application *own = user_data;
    cairn_error *error = nullptr;
    CHECK_OK(cairn_store_close(own->store, &error));
    return nullptr;
}

// Closing waits for the checker, but its answer comes too late: the transaction stays open. The
// first offset of the half message still commits it, although the message was appended again.
static void closing_waits_for_a_check(const char *directory) {
    cairn_error *error = nullptr;
    pthread_t closing;
    application own = {.store = open_checked(directory, "closing")};
    int64_t half = begin(own.store, "commit");
    CHECK_OK(cairn_store_set_transaction_checker(own.store, slow, released, &own, &error));
    WAIT_UNTIL(atomic_load(&own.asked) != 0);
    CHECK(pthread_create(&closing, nullptr, close_other, &own) == 0);
    WAIT_UNTIL(cairn_store_is_closed(own.store));
    atomic_store(&own.may_answer, true);
    CHECK(pthread_join(closing, nullptr) == 0);
    CHECK(atomic_load(&own.asked) == 1 && atomic_load(&own.released) == 1);
    cairn_store_free(own.store);
    cairn_store *store = open_checked(directory, "closing");
    CHECK(open_count(store) == 1 && strcmp(letters(store, "orders", 2, 0), "") == 0);
    CHECK_OK(cairn_store_commit_transaction(store, half, nullptr, &error));
    CHECK(open_count(store) == 0 && strcmp(letters(store, "orders", 2, 1), "c") == 0);
    close_store(store);
}

// Counts the calls, and commits at the second one after as many stops as there may be checks.
static int32_t stopped(const cairn_transaction_check *check, void *user_data) {
    application *own = user_data;
    int stops = atomic_fetch_add(&own->asked, 1);
    CHECK(check->times == (stops <= MAX_CHECKS ? 1 : 2));
    if (stops < MAX_CHECKS) {
        return CAIRN_TRANSACTION_ANSWER_STOPPED;
    }
    return stops == MAX_CHECKS ? CAIRN_TRANSACTION_ANSWER_UNKNOWN : CAIRN_TRANSACTION_ANSWER_COMMIT;
}

static void a_stop_does_not_count(const char *directory) {
    cairn_error *error = nullptr;
    application own = {.store = open_checked(directory, "stopped")};
    begin(own.store, "commit");
    CHECK_OK(cairn_store_set_transaction_checker(own.store, stopped, nullptr, &own, &error));
    CHECK(strcmp(letters(own.store, "orders", 2, 1), "c") == 0);
    CHECK(atomic_load(&own.asked) == MAX_CHECKS + 2);
    close_store(own.store);
}

int main(int argc, char **argv) {
    const char *directory = directory_argument(argc, argv);
    answers(directory);
    another_takes_the_place(directory);
    closing_waits_for_a_check(directory);
    a_stop_does_not_count(directory);
    return 0;
}
