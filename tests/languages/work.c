// Works on the orders of a shared store, as work.py does.
//
// SPDX-License-Identifier: Apache-2.0
#define _POSIX_C_SOURCE 200809L
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "cairnlog.h"

static void must(cairn_status status, cairn_error *error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(error));
        exit(1);
    }
}

static int32_t work(const cairn_batch *batch, void *user_data) {
    (void)user_data;
    cairn_message_view order = CAIRN_MESSAGE_VIEW_INIT;
    if (cairn_batch_get(batch, 0, &order) != CAIRN_STATUS_OK) {
        return CAIRN_CONSUME_STATUS_RETRY_LATER;
    }
    printf("begins %.*s\n", (int)order.body.length, (const char *)order.body.data);
    nanosleep(&(struct timespec){0, 5 * 1000 * 1000}, NULL);
    printf("done %.*s\n", (int)order.body.length, (const char *)order.body.data);
    return CAIRN_CONSUME_STATUS_SUCCESS;
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    // All threads inherit this, so that only sigwait below gets the signals.
    sigset_t stops;
    sigemptyset(&stops);
    sigaddset(&stops, SIGTERM);
    sigaddset(&stops, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &stops, NULL);
    setvbuf(stdout, NULL, _IOLBF, 0);

    cairn_error *error = NULL;
    cairn_store *store = NULL;
    cairn_options *options = cairn_options_new();
    must(cairn_options_set(options, CAIRN_STR("shared"), CAIRN_STR("true"), &error), error);
    must(cairn_store_open(cairn_str_from(argv[1]), options, &store, &error), error);
    cairn_options_free(options);

    cairn_push_consumer *worker = NULL;
    cairn_consumer_options *orders = cairn_consumer_options_new();
    must(cairn_consumer_options_subscribe(orders, CAIRN_STR("orders"), NULL, &error), error);
    must(cairn_consumer_options_set_start_from(orders, CAIRN_START_FROM_FIRST, 0), NULL);
    must(cairn_push_consumer_start(store, CAIRN_STR("shipping"), orders, work, NULL, 1, 1, &worker,
                                   &error),
         error);
    cairn_consumer_options_free(orders);

    int signal_number;
    sigwait(&stops, &signal_number);
    cairn_push_consumer_free(worker); // waits for the running order
    must(cairn_store_close(store, &error), error);
    cairn_store_free(store);
    return 0;
}
