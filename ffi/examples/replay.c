// Appends a message, makes it durable, and replays the log as a program does after a crash.
//
//     replay DIRECTORY
#include <stdio.h>
#include <stdlib.h>

#include "cairnlog.h"

static void must(cairn_status status, cairn_error **error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(*error));
        exit(1);
    }
}

static bool apply(const cairn_message_view *message, void *next) {
    printf("%.*s\n", (int)message->body.length, (const char *)message->body.data);
    *(int64_t *)next = message->end_offset; // where a later scan can resume
    return true;                            // false ends the scan
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    const char *directory = argv[1];

    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_str options = CAIRN_STR("segment_size_bytes=64M");
    must(cairn_store_open_with(cairn_str_from(directory), options, &store, &error), &error);

    cairn_message order = CAIRN_MESSAGE("orders", "20 pears");
    must(cairn_store_append(store, &order, nullptr, &error), &error); // now it survives a crash
    must(cairn_store_flush(store, &error), &error);                   // and now a power failure

    int64_t next = 0; // the oldest message
    must(cairn_store_scan(store, CAIRN_STR("orders"), next, 0, apply, &next, &error), &error);

    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}

// Output:
// 20 pears
