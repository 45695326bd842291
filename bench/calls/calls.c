// Times the calls of the C ABI, as bench/suite/call_programs.py describes.
#define _POSIX_C_SOURCE 200809L
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cairnlog.h"

constexpr size_t MAX_BODIES = 100'000;
constexpr size_t BATCH_MESSAGES = 100;
constexpr size_t READ_MESSAGES = 32;
constexpr size_t STRIDE = 7919;
constexpr uint64_t WAIT_MS = 60'000;

static cairn_error *error;
static cairn_store *store;
static cairn_consumer *consumer;
static cairn_bytes bodies[MAX_BODIES];
static cairn_str keys[MAX_BODIES];
static size_t stored;
static bool has_fields;
// The bytes of the bodies that this turn has read.
static size_t bytes;

// Ends the program if a call failed.
static void must(cairn_status status) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(error));
        exit(1);
    }
}

static int64_t now_ns() {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (int64_t)time.tv_sec * 1'000'000'000 + time.tv_nsec;
}

static void read_bodies(const char *path) {
    FILE *file = fopen(path, "r");
    char *text = nullptr;
    size_t capacity = 0;
    if (file == nullptr || getdelim(&text, &capacity, '\0', file) <= 0) {
        perror(path);
        exit(1);
    }
    fclose(file);
    for (char *line = strtok(text, "\n"); line && stored < MAX_BODIES; stored++) {
        char key[32];
        snprintf(key, sizeof key, "key-%zu", stored);
        keys[stored] = cairn_str_from(strdup(key));
        bodies[stored] = (cairn_bytes){(const uint8_t *)line, strlen(line)};
        line = strtok(nullptr, "\n");
    }
}

static cairn_message message_of(size_t number) {
    static const cairn_property properties[] = {{{"region", 6}, {"north", 5}},
                                                {{"source", 6}, {"web", 3}}};
    cairn_message message = CAIRN_MESSAGE("written", "");
    message.body = bodies[number];
    if (has_fields) {
        message.tag = CAIRN_STR("info");
        message.keys = &keys[number];
        message.key_count = 1;
        message.properties = properties;
        message.property_count = 2;
    }
    return message;
}

static void nothing(size_t count) {
    for (size_t number = 0; number < count; number++) {
        (void)cairn_store_is_reader(store);
    }
}

static void append(size_t count) {
    for (size_t number = 0; number < count; number++) {
        cairn_message message = message_of(number);
        must(cairn_store_append(store, &message, nullptr, &error));
    }
}

static void flush(size_t count) {
    for (size_t number = 0; number < count; number++) {
        cairn_message message = message_of(number);
        must(cairn_store_append(store, &message, nullptr, &error));
        must(cairn_store_flush(store, &error));
    }
}

static void many(size_t count) {
    for (size_t first = 0; first < count; first += BATCH_MESSAGES) {
        cairn_message list[BATCH_MESSAGES];
        for (size_t index = 0; index < BATCH_MESSAGES; index++) {
            list[index] = message_of(first + index);
        }
        size_t appended = 0;
        must(cairn_store_append_many(store, list, BATCH_MESSAGES, nullptr, &appended, &error));
    }
}

static void append_items(size_t count, bool is_pack) {
    cairn_message shared = CAIRN_MESSAGE("written", "");
    auto add = is_pack ? cairn_store_add_to_pack : cairn_store_add_to_batch;
    for (size_t first = 0; first < count; first += BATCH_MESSAGES) {
        cairn_batch_items *items = cairn_batch_items_new();
        for (size_t number = first; number < first + BATCH_MESSAGES; number++) {
            cairn_message message = message_of(number);
            must(add(store, items, &message, &error));
        }
        cairn_bytes all = cairn_batch_items_bytes(items);
        cairn_compression lz4 = CAIRN_COMPRESSION_LZ4;
        must(is_pack ? cairn_store_append_packed(store, &shared, all, lz4, nullptr, &error)
                     : cairn_store_append_batch(store, &shared, all, nullptr, &error));
        cairn_batch_items_free(items);
    }
}

static void batch(size_t count) {
    append_items(count, false);
}

static void pack(size_t count) {
    append_items(count, true);
}

static bool count_body(const cairn_message_view *message, void *) {
    bytes += message->body.length;
    return true;
}

// Counts the bodies of a batch, and frees it. Returns the number of its messages.
static size_t count_bodies(cairn_batch *found, bool acknowledges) {
    const size_t length = cairn_batch_len(found);
    for (size_t index = 0; index < length; index++) {
        cairn_message_view message = CAIRN_MESSAGE_VIEW_INIT;
        must(cairn_batch_get(found, index, &message));
        bytes += message.body.length;
        if (acknowledges) {
            must(cairn_delivery_acknowledge(consumer, found, index, nullptr, &error));
        }
    }
    cairn_batch_free(found);
    return length;
}

static void scan(size_t) {
    must(cairn_store_scan(store, CAIRN_STR(""), 0, 0, count_body, nullptr, &error));
}

static void cursor(size_t count) {
    cairn_cursor *opened = nullptr;
    must(cairn_cursor_open(store, 0, &opened, &error));
    for (size_t done = 0, length = 0; done < count; done += length) {
        cairn_cursor_message messages[READ_MESSAGES];
        must(cairn_cursor_next(opened, READ_MESSAGES, WAIT_MS, messages, &length, &error));
        for (size_t index = 0; index < length; index++) {
            bytes += messages[index].body.length;
        }
    }
    cairn_cursor_free(opened);
}

static void tail(size_t count) {
    cairn_tail *opened = nullptr;
    must(cairn_tail_open(store, CAIRN_STR("stored"), 0, 0, nullptr, &opened, &error));
    for (size_t done = 0; done < count;) {
        cairn_batch *found = nullptr;
        must(cairn_tail_next(opened, READ_MESSAGES, WAIT_MS, &found, &error));
        done += count_bodies(found, false);
    }
    cairn_tail_free(opened);
}

static void by_offset(size_t count) {
    cairn_read_request request = CAIRN_READ_REQUEST_INIT;
    request.topic = CAIRN_STR("stored");
    request.max_messages = 1;
    for (size_t number = 0; number < count; number++) {
        cairn_batch *found = nullptr;
        request.offset = (int64_t)(number * STRIDE % stored);
        must(cairn_store_read(store, &request, &found, &error));
        count_bodies(found, false);
    }
}

static void by_key(size_t count) {
    cairn_str topic = CAIRN_STR("stored");
    for (size_t number = 0; number < count; number++) {
        cairn_batch *found = nullptr;
        cairn_str key = keys[number * STRIDE % stored];
        must(cairn_store_query_key(store, topic, key, 0, INT64_MAX, 1, &found, &error));
        count_bodies(found, false);
    }
}

static void poll(size_t count) {
    cairn_str topic = CAIRN_STR("stored");
    if (consumer == nullptr) {
        cairn_consumer_options *options = cairn_consumer_options_new();
        must(cairn_consumer_options_subscribe(options, topic, nullptr, &error));
        must(cairn_consumer_options_set_start_from(options, CAIRN_START_FROM_FIRST, 0));
        must(cairn_consumer_open(store, CAIRN_STR("group"), options, &consumer, &error));
        cairn_consumer_options_free(options);
    }
    for (size_t done = 0; done < count;) {
        cairn_batch *found = nullptr;
        must(cairn_consumer_poll(consumer, READ_MESSAGES, WAIT_MS, &found, &error));
        done += count_bodies(found, true);
    }
    must(cairn_consumer_seek(consumer, topic, 0, 0, nullptr, &error));
}

static const struct {
    const char *name;
    void (*make)(size_t count);
} CALLS[] = {
    {"nothing", nothing}, {"append", append},    {"flush", flush}, {"many", many},
    {"batch", batch},     {"pack", pack},        {"scan", scan},   {"cursor", cursor},
    {"tail", tail},       {"offset", by_offset}, {"key", by_key},  {"poll", poll},
};

int main(int argc, char **argv) {
    if (argc != 5) {
        fputs("expected STORE ROLE BODIES FIELDS\n", stderr);
        return 2;
    }
    read_bodies(argv[3]);
    has_fields = strcmp(argv[4], "fields") == 0;
    cairn_str path = cairn_str_from(argv[1]);
    cairn_str options = cairn_str_from(strcmp(argv[2], "client") == 0 ? "shared=true" : "");
    must(strcmp(argv[2], "reader") == 0 ? cairn_store_open_reader(path, nullptr, &store, &error)
                                        : cairn_store_open_with(path, options, &store, &error));
    char call[16];
    size_t count = 0;
    while (scanf("%15s %zu", call, &count) == 2) {
        bytes = 0;
        const int64_t began = now_ns();
        for (size_t index = 0; index < sizeof CALLS / sizeof *CALLS; index++) {
            if (strcmp(CALLS[index].name, call) == 0) {
                CALLS[index].make(count);
            }
        }
        printf("%" PRId64 " %zu\n", now_ns() - began, bytes);
        fflush(stdout);
    }
    cairn_consumer_free(consumer);
    must(cairn_store_close(store, &error));
    cairn_store_free(store);
    return 0;
}
