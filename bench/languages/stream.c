// Measures a stream of messages through the C ABI. Arguments and output are those of stream.rs.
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

// What a reader has seen, and when it began to count.
static long seen;
static int64_t begin;
static int64_t *times;

// Ends the program if a call failed.
static void must(cairn_status status) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s\n", cairn_error_message(error));
        exit(1);
    }
}

static int64_t now_ns(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * 1000000000 + time.tv_nsec;
}

static void say_ready(void) {
    puts("ready");
    fflush(stdout);
}

static void append(cairn_queue *queue, int64_t number) {
    static uint8_t body[100];
    cairn_message message = CAIRN_MESSAGE_INIT;
    memcpy(body, &number, sizeof number);
    message.body = (cairn_bytes){body, sizeof body};
    must(cairn_queue_append(queue, &message, NULL, &error));
}

static void append_all(cairn_queue *queue) {
    for (long number = -(count / 4); number < count; number++) {
        begin = number == 0 ? now_ns() : begin;
        append(queue, 1);
    }
    times[0] = now_ns() - begin;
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

static int64_t number_of(const cairn_message_view *message, void *next) {
    int64_t number = 0;
    memcpy(&number, message->body.data, sizeof number);
    *(int64_t *)next = message->end_offset;
    return number;
}

static bool read_one(const cairn_message_view *message, void *next) {
    begin = seen == count / 4 ? now_ns() : begin;
    seen += number_of(message, next) == 1;
    return true;
}

static bool receive_one(const cairn_message_view *message, void *next) {
    int64_t sent = number_of(message, next);
    if (seen++ == 0) {
        say_ready();
    } else {
        times[seen - 2] = now_ns() - sent;
    }
    return true;
}

int main(int argc, char **argv) {
    if (argc != 6) {
        return 2;
    }
    const char *work = argv[2];
    const bool is_timed = strcmp(work, "append") == 0 || strcmp(work, "read") == 0;
    count = atol(argv[4]);
    times = calloc((size_t)count, sizeof *times);
    if (strcmp(work, "append") == 0 || strcmp(work, "send") == 0) {
        cairn_queue *queue = NULL;
        must(cairn_store_open(cairn_str_from(argv[3]), NULL, &store, &error));
        must(cairn_queue_open(store, CAIRN_STR("t"), 0, &queue, &error));
        is_timed ? append_all(queue) : send_all(queue, atol(argv[5]));
        cairn_queue_free(queue);
    } else {
        must(cairn_store_open_reader(cairn_str_from(argv[3]), NULL, &store, &error));
        for (int64_t next = 0; seen < count + (is_timed ? count / 4 : 1);) {
            must(cairn_store_scan(store, CAIRN_STR(""), next, 0, is_timed ? read_one : receive_one,
                                  &next, &error));
        }
        times[0] = is_timed ? now_ns() - begin : times[0];
    }
    must(cairn_store_close(store, &error));
    cairn_store_free(store);
    for (long number = 0; number < (is_timed ? 1 : count); number++) {
        printf("%" PRId64 "\n", times[number]);
    }
    free(times);
    return 0;
}
