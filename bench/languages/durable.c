// Measures durable appends of many threads through the C ABI. Each thread has its own queue.
//
//     durable DIRECTORY THREADS SECONDS
//
// Prints the messages a second, after a warm-up. A body has 1 KiB.
#define _POSIX_C_SOURCE 200809L
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "cairnlog.h"

static const double WARM_UP_SECONDS = 0.2;
static atomic_bool is_over;
static atomic_long appended;

// Ends the program if a call failed.
static void must(cairn_status status, const cairn_error *error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s\n", cairn_error_message(error));
        exit(1);
    }
}

static double now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void sleep_for(double seconds) {
    struct timespec time = {.tv_sec = (time_t)seconds};
    time.tv_nsec = (long)((seconds - (double)time.tv_sec) * 1e9);
    nanosleep(&time, NULL);
}

static void *append(void *queue) {
    static const uint8_t body[1024] = {'x'};
    cairn_error *error = NULL;
    cairn_message message = CAIRN_MESSAGE_INIT;
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    message.topic = CAIRN_STR("bench");
    message.body = (cairn_bytes){body, sizeof body};
    while (!is_over) {
        cairn_status status = cairn_queue_append(queue, &message, &result, &error);
        must(status, error);
        appended++;
    }
    cairn_queue_free(queue);
    return NULL;
}

int main(int argc, char **argv) {
    if (argc != 4) {
        return 2;
    }
    int count = atoi(argv[2]);
    cairn_error *error = NULL;
    cairn_store *store = NULL;
    cairn_str path = cairn_str_from(argv[1]);
    cairn_status status = cairn_store_open_with(path, CAIRN_STR("flush_mode=sync"), &store, &error);
    must(status, error);
    pthread_t *threads = calloc((size_t)count, sizeof *threads);
    for (int number = 0; number < count; number++) {
        cairn_queue *queue = NULL;
        status = cairn_queue_open(store, CAIRN_STR("bench"), number, &queue, &error);
        must(status, error);
        if (threads == NULL || pthread_create(&threads[number], NULL, append, queue) != 0) {
            return 1;
        }
    }
    sleep_for(WARM_UP_SECONDS);
    double started = now();
    long before = appended;
    sleep_for(atof(argv[3]));
    printf("%.0f\n", (double)(appended - before) / (now() - started));
    is_over = true;
    for (int number = 0; number < count; number++) {
        pthread_join(threads[number], NULL);
    }
    free(threads);
    status = cairn_store_close(store, &error);
    must(status, error);
    cairn_store_free(store);
    return 0;
}
