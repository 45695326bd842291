// Opens a store, appends one message, several at once, and many without waiting for each.
//
//     append_messages DIRECTORY
#include <inttypes.h>
#include <stdatomic.h>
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

static cairn_bytes bytes_of(const char *text) {
    cairn_str measured = cairn_str_from(text);
    return (cairn_bytes){(const uint8_t *)measured.data, measured.length};
}

static cairn_store *open_and_append(cairn_str directory) {
    cairn_error *error = nullptr;

    cairn_store *store = nullptr;
    must(cairn_store_open_with(directory, CAIRN_STR("flush_mode=sync"), &store, &error), &error);
    cairn_message order = CAIRN_MESSAGE("orders", "20 pears");
    must(cairn_store_append(store, &order, nullptr, &error), &error);

    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    order.tag = CAIRN_STR("new");
    must(cairn_store_append(store, &order, &result, &error), &error);
    printf("queue %" PRId32 ", offset %" PRId64 "\n", result.queue_id, result.queue_offset);
    return store;
}

static void append_several(cairn_store *store) {
    cairn_error *error = nullptr;
    size_t appended = 0;
    cairn_message orders[] = {CAIRN_MESSAGE_INIT, CAIRN_MESSAGE_INIT};
    orders[0].topic = orders[1].topic = CAIRN_STR("orders");
    orders[0].body = bytes_of("3 plums");
    orders[1].body = bytes_of("1 fig");
    must(cairn_store_append_many(store, orders, 2, nullptr, &appended, &error), &error);
    printf("%zu at once\n", appended);
}

// Runs once for each message, on a thread of the store.
static void count_durable(cairn_status status, const cairn_append_result *, const cairn_error *,
                          void *user_data) {
    atomic_fetch_add((atomic_int *)user_data, status == CAIRN_STATUS_OK);
}

static void append_without_waiting(cairn_store *store, atomic_int *durable) {
    cairn_error *error = nullptr;
    cairn_message order = CAIRN_MESSAGE_INIT;
    order.topic = CAIRN_STR("orders");
    for (int number = 0; number < 1000; number++) {
        char text[32];
        snprintf(text, sizeof text, "%d apples", number);
        order.body = bytes_of(text); // copied before the call returns
        must(cairn_store_append_async(store, &order, count_durable, durable, &error), &error);
    }
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    atomic_int durable = 0;
    cairn_error *error = nullptr;
    cairn_store *store = open_and_append(cairn_str_from(argv[1]));
    append_several(store);
    append_without_waiting(store, &durable);
    // The next messages can go to 4 queues.
    must(cairn_store_create_topic(store, CAIRN_STR("orders"), 4, &error), &error);

    must(cairn_store_close(store, &error), &error); // can fail: it syncs the last messages
    cairn_store_free(store);                        // cannot fail
    printf("%d more are durable\n", atomic_load(&durable));
    return 0;
}

// Output:
// queue 0, offset 1
// 2 at once
// 1000 more are durable
