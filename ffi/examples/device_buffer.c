// A device buffers its readings within 64 MB, and a second process forwards them. Either one can be
// killed at any time. This needs only the small library.
//
//     device_buffer DIRECTORY store      stores each line of standard input, and answers "ok"
//     device_buffer DIRECTORY forward    prints each reading with its offset, and waits for more
//     device_buffer DIRECTORY            stores a reading, and forwards it
//
// The forwarder scans the log under a name, and commits after it has sent. So a restart can repeat
// readings, but leaves none out. The receiver drops an offset that it has had.
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cairnlog.h"

constexpr size_t MAX_READINGS = 64;

static cairn_error *error;

// Each failure ends the program. The next start continues, as after a crash.
static void must(cairn_status status) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(error));
        exit(1);
    }
}

// The log deletes the files that the forwarder has committed. On the disk, it can take two files
// more than its limit.
static cairn_store *open_buffer(const char *directory) {
    const cairn_str options = CAIRN_STR("consume_queue_enable=false\n"
                                        "segment_size_bytes=4M\n"
                                        "max_total_bytes=52M\n"
                                        "when_full=refuse\n"
                                        "retention_enable=true\n");
    cairn_store *buffer = nullptr;
    must(cairn_store_open_with(cairn_str_from(directory), options, &buffer, &error));
    return buffer;
}

// Waits while the buffer is full.
static void store_reading(cairn_store *buffer, const char *reading) {
    cairn_message message = CAIRN_MESSAGE("readings", "");
    message.body = cairn_bytes_from(reading);
    cairn_status status = CAIRN_STATUS_OK;
    while ((status = cairn_store_append(buffer, &message, nullptr, &error)) ==
           CAIRN_STATUS_DISK_USAGE_HIGH) {
        fprintf(stderr, "%s\n", cairn_error_message(error));
        cairn_error_free(error);
        error = nullptr;
        sleep(1);
    }
    must(status);
    must(cairn_store_flush(buffer, &error));
}

static void store_input(cairn_store *buffer) {
    char *line = nullptr;
    size_t capacity = 0;
    while (getline(&line, &capacity, stdin) > 0) {
        line[strcspn(line, "\n")] = '\0';
        store_reading(buffer, line);
        puts("ok");
        fflush(stdout);
    }
    free(line);
}

// Stands for the uplink.
static void send_readings(const cairn_cursor_message *readings, size_t count) {
    for (size_t index = 0; index < count; index++) {
        const cairn_bytes body = readings[index].body;
        printf("%" PRId64 " %.*s\n", readings[index].physical_offset, (int)body.length,
               (const char *)body.data);
    }
    if (fflush(stdout) != 0) {
        exit(1);
    }
}

// Returns when no reading has arrived for this time.
static void forward(const char *directory, uint64_t timeout_ms) {
    cairn_store *reader = nullptr;
    must(cairn_store_open_reader(cairn_str_from(directory), nullptr, &reader, &error));
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    options.name = CAIRN_STR("uplink");
    cairn_cursor *cursor = nullptr;
    must(cairn_cursor_open_with(reader, &options, &cursor, &error));
    cairn_cursor_message readings[MAX_READINGS];
    size_t count = 0;
    do {
        must(cairn_cursor_next(cursor, MAX_READINGS, timeout_ms, readings, &count, &error));
        send_readings(readings, count);
        must(cairn_cursor_commit(cursor, &error));
    } while (count > 0);
    cairn_cursor_free(cursor);
    cairn_store_free(reader);
}

int main(int argc, char **argv) {
    const char *mode = argc == 3 ? argv[2] : "";
    if (strcmp(mode, "forward") == 0) {
        forward(argv[1], CAIRN_WAIT_FOREVER);
        return 0;
    }
    if (argc != 2 && strcmp(mode, "store") != 0) {
        fprintf(stderr, "usage: %s DIRECTORY [store | forward]\n", argv[0]);
        return 2;
    }
    cairn_store *buffer = open_buffer(argv[1]);
    if (argc == 3) {
        store_input(buffer);
    } else {
        store_reading(buffer, "21.5 degrees");
        forward(argv[1], 0);
        // The name remembers that the first reading is sent.
        forward(argv[1], 0);
    }
    must(cairn_store_close(buffer, &error));
    cairn_store_free(buffer);
    return 0;
}

// Output:
// 0 21.5 degrees
