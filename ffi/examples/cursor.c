// Reads the log with a cursor, many messages in each call.
//
//     cursor DIRECTORY
#include <stdio.h>
#include <stdlib.h>

#include "cairnlog.h"

static void must(cairn_status status, cairn_error **error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(*error));
        exit(1);
    }
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_str options = CAIRN_STR("segment_size_bytes=64M");
    must(cairn_store_open_with(cairn_str_from(argv[1]), options, &store, &error), &error);
    cairn_message pears = CAIRN_MESSAGE("orders", "20 pears");
    cairn_message fig = CAIRN_MESSAGE("orders", "1 fig");
    must(cairn_store_append(store, &pears, nullptr, &error), &error);
    must(cairn_store_append(store, &fig, nullptr, &error), &error);

    cairn_cursor *cursor = nullptr;
    must(cairn_cursor_open(store, 0, &cursor, &error), &error); // from the oldest message on
    cairn_cursor_message messages[64];
    size_t count = 0;
    do {
        must(cairn_cursor_next(cursor, 64, 0, messages, &count, &error), &error); // 0: do not wait
        for (size_t i = 0; i < count; i++) {
            printf("%.*s\n", (int)messages[i].body.length, (const char *)messages[i].body.data);
        }
    } while (count > 0);
    cairn_cursor_free(cursor);

    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}

// Output:
// 20 pears
// 1 fig
