// Appends the lines of a file to a new store, flushes them, and reads them back.
//
//     packs STORE LINES MESSAGES single|lz4|zstd
//
// After the last line, it begins with the first one again. It prints both rates as JSON.
#define _POSIX_C_SOURCE 200809L
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cairnlog.h"

constexpr int PACK_MESSAGES = 1000;
constexpr int CURSOR_MESSAGES = 64;

static cairn_error *error;
static cairn_store *store;
static cairn_bytes *lines;
static size_t line_count;

// Ends the program if a call failed.
static void must(cairn_status status) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s\n", cairn_error_message(error));
        exit(1);
    }
}

static void require(bool condition, const char *failure) {
    if (!condition) {
        fprintf(stderr, "%s\n", failure);
        exit(1);
    }
}

static double now() {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return (double)time.tv_sec + (double)time.tv_nsec / 1e9;
}

// Reads the lines that are not empty. They stay next to each other in memory.
static void read_lines(const char *path) {
    FILE *file = fopen(path, "r");
    char *text = nullptr;
    size_t capacity = 0;
    require(file != nullptr && getdelim(&text, &capacity, '\0', file) > 0, "cannot read the lines");
    fclose(file);
    lines = calloc(strlen(text) / 2 + 1, sizeof *lines);
    require(lines != nullptr, "no memory for the lines");
    for (char *line = strtok(text, "\r\n"); line != nullptr; line = strtok(nullptr, "\r\n")) {
        lines[line_count++] = (cairn_bytes){(const uint8_t *)line, strlen(line)};
    }
    require(line_count >= PACK_MESSAGES, "the file has fewer lines than a pack");
}

static void append_single(size_t count) {
    cairn_message message = CAIRN_MESSAGE("orders", "");
    for (size_t number = 0; number < count; number++) {
        message.body = lines[number % line_count];
        must(cairn_store_append(store, &message, nullptr, &error));
    }
}

static void append_packs(size_t count, cairn_compression compression) {
    cairn_message pack = CAIRN_MESSAGE("orders", "");
    for (size_t first = 0; first < count; first += PACK_MESSAGES) {
        cairn_batch_items *items = cairn_batch_items_new();
        for (size_t number = first; number < first + PACK_MESSAGES && number < count; number++) {
            cairn_bytes body = lines[number % line_count];
            must(cairn_batch_items_add(items, 0, body, CAIRN_BYTES(""), &error));
        }
        cairn_bytes all = cairn_batch_items_bytes(items);
        must(cairn_store_append_packed(store, &pack, all, compression, nullptr, &error));
        cairn_batch_items_free(items);
    }
}

// Returns the number of messages.
static size_t replay(void) {
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    cairn_cursor *cursor = nullptr;
    must(cairn_cursor_open_with(store, &options, &cursor, &error));
    cairn_cursor_message messages[CURSOR_MESSAGES];
    size_t total = 0;
    size_t count = 0;
    do {
        must(cairn_cursor_next(cursor, CURSOR_MESSAGES, 0, messages, &count, &error));
        total += count;
    } while (count > 0);
    cairn_cursor_free(cursor);
    return total;
}

int main(int argc, char **argv) {
    require(argc == 5, "usage: packs STORE LINES MESSAGES single|lz4|zstd");
    read_lines(argv[2]);
    size_t count = strtoul(argv[3], nullptr, 10);
    bool is_single = strcmp(argv[4], "single") == 0;
    bool is_lz4 = strcmp(argv[4], "lz4") == 0;

    must(cairn_store_open(cairn_str_from(argv[1]), nullptr, &store, &error));
    double began = now();
    if (is_single) {
        append_single(count);
    } else {
        append_packs(count, is_lz4 ? CAIRN_COMPRESSION_LZ4 : CAIRN_COMPRESSION_ZSTD);
    }
    must(cairn_store_flush(store, &error));
    double writing = now() - began;
    must(cairn_store_close(store, &error));
    cairn_store_free(store);

    must(cairn_store_open_reader(cairn_str_from(argv[1]), nullptr, &store, &error));
    began = now();
    require(replay() == count, "the replay has another number of messages");
    double replaying = now() - began;
    cairn_store_free(store);

    printf("{\"written\": %f, \"replayed\": %f}\n", (double)count / writing,
           (double)count / replaying);
    return 0;
}
