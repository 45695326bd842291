// Appends messages that are seen later: after a delay, or when their transaction is committed.
//
//     delay_and_commit DIRECTORY
#include <stdio.h>
#include <stdlib.h>

#include "cairnlog.h"

// Ends the program if a call failed.
static void must(cairn_status status, cairn_error **error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(*error));
        exit(1);
    }
}

static cairn_message order_of(cairn_str body) {
    cairn_message order = CAIRN_MESSAGE_INIT;
    order.topic = CAIRN_STR("orders");
    order.body = (cairn_bytes){(const uint8_t *)body.data, body.length};
    return order;
}

static void print_next(const cairn_tail *tail) {
    cairn_error *error = nullptr;
    cairn_batch *batch = nullptr;
    cairn_message_view message = CAIRN_MESSAGE_VIEW_INIT;
    must(cairn_tail_next(tail, 1, 60000, &batch, &error), &error);
    must(cairn_batch_get(batch, 0, &message), &error);
    printf("%.*s\n", (int)message.body.length, (const char *)message.body.data);
    cairn_batch_free(batch);
}

// Stands for the work that the message tells of.
static bool charge() {
    return true;
}

static void pay(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_message paid = order_of(CAIRN_STR("20 pears, paid"));
    cairn_append_result half = CAIRN_APPEND_RESULT_INIT;
    must(cairn_store_begin_transaction(store, &paid, &half, &error), &error);
    if (charge()) { // now consumers see the message
        must(cairn_store_commit_transaction(store, half.physical_offset, nullptr, &error), &error);
    } else { // they never do
        must(cairn_store_rollback_transaction(store, half.physical_offset, &error), &error);
    }
}

static bool is_paid(cairn_str id) {
    return id.length == 7;
}

static int32_t check(const cairn_transaction_check *asked, void *) {
    return is_paid(asked->id) ? CAIRN_TRANSACTION_ANSWER_COMMIT : CAIRN_TRANSACTION_ANSWER_UNKNOWN;
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_tail *tail = nullptr;
    cairn_options *options = cairn_options_new();
    // Asks about open transactions after 100 ms. The default is 6 seconds.
    must(cairn_options_set(options, CAIRN_STR("transaction_timeout_ms"), CAIRN_STR("100"), &error),
         &error);
    must(cairn_store_open(cairn_str_from(argv[1]), options, &store, &error), &error);
    cairn_options_free(options);
    must(cairn_tail_open(store, CAIRN_STR("orders"), 0, 0, nullptr, &tail, &error), &error);

    cairn_message reminder = order_of(CAIRN_STR("remind me"));
    reminder.delay_ms = 1000; // seen after 1 second
    must(cairn_store_append(store, &reminder, nullptr, &error), &error);
    print_next(tail);

    pay(store);
    print_next(tail);

    cairn_message order = order_of(CAIRN_STR("3 plums, paid"));
    cairn_append_result half = CAIRN_APPEND_RESULT_INIT;
    cairn_property id = {CAIRN_STR("UNIQ_KEY"), CAIRN_STR("order-7")};
    order.properties = &id;
    order.property_count = 1;
    must(cairn_store_begin_transaction(store, &order, &half, &error), &error);
    must(cairn_store_set_transaction_checker(store, check, nullptr, nullptr, &error), &error);
    print_next(tail);

    cairn_tail_free(tail);
    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}

// Output:
// remind me
// 20 pears, paid
// 3 plums, paid
