// Measures a stream of messages through the C ABI. bench/suite/streams.py describes the program.
#define _POSIX_C_SOURCE 200809L
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cairnlog.h"

static cairn_error *error;
static cairn_store *store;
static long count;
static int64_t *times;

// Ends the program if a call failed.
static void must(cairn_status status) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s\n", cairn_error_message(error));
        exit(1);
    }
}

static int64_t now_ns() {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}

static void say_ready() {
    puts("ready");
    fflush(stdout);
}

static void append(cairn_queue *queue, int64_t number) {
    static uint8_t body[100];
    cairn_message message = CAIRN_MESSAGE_INIT;
    memcpy(body, &number, sizeof number);
    message.body = (cairn_bytes){body, sizeof body};
    must(cairn_queue_append(queue, &message, nullptr, &error));
}

static void send_all(cairn_queue *queue, int64_t interval_ns) {
    append(queue, 1);
    say_ready();
    while (getchar() != EOF) {
    }
    int64_t due = now_ns();
    for (long number = 0; number < count; number++) {
        for (due += interval_ns; now_ns() < due;) {
        }
        append(queue, now_ns());
        times[number] = now_ns() - due;
    }
}

// Returns the number of the next message. Spins until there is one.
static int64_t next_number(cairn_cursor *cursor) {
    static cairn_cursor_message messages[64];
    static size_t filled, next;
    for (; next == filled; next = 0) {
        must(cairn_cursor_next(cursor, 64, 0, messages, &filled, &error));
    }
    int64_t number = 0;
    memcpy(&number, messages[next++].body.data, sizeof number);
    return number;
}

static void receive_all(cairn_cursor *cursor) {
    next_number(cursor);
    say_ready();
    for (long number = 0; number < count; number++) {
        const int64_t sent = next_number(cursor);
        times[number] = now_ns() - sent;
    }
}

int main(int argc, char **argv) {
    if (argc != 6) {
        return 2;
    }
    count = atol(argv[4]);
    times = calloc((size_t)count, sizeof *times);
    if (strcmp(argv[2], "send") == 0) {
        cairn_queue *queue = nullptr;
        must(cairn_store_open(cairn_str_from(argv[3]), nullptr, &store, &error));
        must(cairn_queue_open(store, CAIRN_STR("t"), 0, &queue, &error));
        send_all(queue, atol(argv[5]));
        cairn_queue_free(queue);
    } else {
        cairn_cursor *cursor = nullptr;
        must(cairn_store_open_reader(cairn_str_from(argv[3]), nullptr, &store, &error));
        must(cairn_cursor_open(store, 0, &cursor, &error));
        receive_all(cursor);
        cairn_cursor_free(cursor);
    }
    must(cairn_store_close(store, &error));
    cairn_store_free(store);
    for (long number = 0; number < count; number++) {
        printf("%" PRId64 "\n", times[number]);
    }
    free(times);
    return 0;
}
