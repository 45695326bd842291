// Processes each message in a group, and then all again in order.
//
//     work_in_group DIRECTORY
#include <inttypes.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cairnlog.h"

// Ends the program if a call failed.
static void must(cairn_status status, cairn_error **error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(*error));
        exit(1);
    }
}

static atomic_int charged;

// Fails for the last order, once.
static bool charge(cairn_bytes order) {
    static bool refused = false;
    if (atomic_load(&charged) == 2 && !refused) {
        refused = true;
        printf("cannot charge: %.*s\n", (int)order.length, (const char *)order.data);
        return false;
    }
    printf("charged: %.*s\n", (int)order.length, (const char *)order.data);
    atomic_fetch_add(&charged, 1);
    return true;
}

static int32_t charge_one(const cairn_batch *batch, void *) {
    cairn_message_view order = CAIRN_MESSAGE_VIEW_INIT;
    bool done = cairn_batch_get(batch, 0, &order) == CAIRN_STATUS_OK && charge(order.body);
    return done ? CAIRN_CONSUME_STATUS_SUCCESS : CAIRN_CONSUME_STATUS_RETRY_LATER;
}

static void wait_until_done() {
    while (atomic_load(&charged) < 3) {
        struct timespec pause = {0, 1000 * 1000};
        nanosleep(&pause, nullptr);
    }
}

static void work(cairn_store *store) {
    cairn_error *error = nullptr;

    cairn_push_consumer *worker = nullptr;
    cairn_consumer_options *options = cairn_consumer_options_new();
    must(cairn_consumer_options_subscribe(options, CAIRN_STR("orders"), nullptr, &error), &error);
    must(cairn_consumer_options_set_start_from(options, CAIRN_START_FROM_FIRST, 0), &error);
    // 1 thread, 1 message for each call
    cairn_status started = cairn_push_consumer_start(store, CAIRN_STR("billing"), options,
                                                     charge_one, nullptr, 1, 1, &worker, &error);
    must(started, &error);
    cairn_consumer_options_free(options);

    wait_until_done();
    cairn_push_consumer_free(worker); // waits for the calls that are running

    cairn_group_progress *progress = nullptr;
    must(cairn_store_group_progress(store, CAIRN_STR("billing"), &progress, &error), &error);
    uint64_t waiting = cairn_group_progress_lag(progress);
    cairn_group_progress_free(progress);
    printf("waiting: %" PRIu64 "\n", waiting);
}

static void work_in_order(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_push_consumer *worker = nullptr;
    cairn_consumer_options *options = cairn_consumer_options_new();
    must(cairn_consumer_options_subscribe(options, CAIRN_STR("orders"), nullptr, &error), &error);
    must(cairn_consumer_options_set_start_from(options, CAIRN_START_FROM_FIRST, 0), &error);
    must(cairn_consumer_options_set_order(options, CAIRN_CONSUME_ORDER_ORDERLY), &error);
    cairn_status started = cairn_push_consumer_start(store, CAIRN_STR("accounting"), options,
                                                     charge_one, nullptr, 4, 1, &worker, &error);
    must(started, &error);
    cairn_consumer_options_free(options);
    wait_until_done();
    cairn_push_consumer_free(worker);
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_options *options = cairn_options_new();
    // Retries have no delay here. By default the first retry is due after 10 seconds.
    cairn_str delays = CAIRN_STR("0s 0s 0s");
    must(cairn_options_set(options, CAIRN_STR("message_delay_level"), delays, &error), &error);
    must(cairn_store_open(cairn_str_from(argv[1]), options, &store, &error), &error);
    cairn_options_free(options);
    const char *orders[] = {"20 pears", "3 plums", "1 fig"};
    for (int number = 0; number < 3; number++) {
        cairn_message order = CAIRN_MESSAGE_INIT;
        order.topic = CAIRN_STR("orders");
        order.body = (cairn_bytes){(const uint8_t *)orders[number], strlen(orders[number])};
        must(cairn_store_append(store, &order, nullptr, &error), &error);
    }

    work(store);
    atomic_store(&charged, 0);
    work_in_order(store);
    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}

// Output:
// charged: 20 pears
// charged: 3 plums
// cannot charge: 1 fig
// charged: 1 fig
// waiting: 0
// charged: 20 pears
// charged: 3 plums
// charged: 1 fig
