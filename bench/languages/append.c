// Measures appends through the C ABI. Arguments and output are those of append.rs, with `loop`
// only.
#define _POSIX_C_SOURCE 200809L
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cairnlog.h"

constexpr int BEFORE = 100000;

// Ends the program if a call failed.
static void must(cairn_status status, const cairn_error *error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s\n", cairn_error_message(error));
        exit(1);
    }
}

static double processor() {
    struct timespec time;
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

static void append(cairn_queue *queue, long messages) {
    static const uint8_t body[100] = {'x'};
    cairn_error *error = nullptr;
    cairn_message message = CAIRN_MESSAGE_INIT;
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    message.topic = CAIRN_STR("bench");
    message.body = (cairn_bytes){body, sizeof body};
    for (long number = 0; number < messages; number++) {
        must(cairn_queue_append(queue, &message, &result, &error), error);
    }
}

int main(int argc, char **argv) {
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_queue *queue = nullptr;
    cairn_options *options = cairn_options_new();
    for (int number = 4; number < argc; number++) {
        const char *value = strchr(argv[number], '=');
        cairn_str name = {argv[number], (size_t)(value - argv[number])};
        must(cairn_options_set(options, name, cairn_str_from(value + 1), &error), error);
    }
    must(cairn_store_open(cairn_str_from(argv[1]), options, &store, &error), error);
    must(cairn_queue_open(store, CAIRN_STR("bench"), 0, &queue, &error), error);
    append(queue, BEFORE);
    double started = processor();
    append(queue, atol(argv[3]));
    printf("%.9f\n", processor() - started);
    cairn_queue_free(queue);
    must(cairn_store_close(store, &error), error);
    cairn_store_free(store);
    cairn_options_free(options);
    return 0;
}
