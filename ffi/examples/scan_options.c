// Reads a topic backwards, and reports damage in place of failing at it. Then reads the last hour
// of a key.
//
//     scan_options DIRECTORY
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "cairnlog.h"

static void must(cairn_status status, cairn_error **error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(*error));
        exit(1);
    }
}

static bool print(const cairn_message_view *message, void *file) {
    fprintf(file, "%.*s\n", (int)message->body.length, (const char *)message->body.data);
    return true;
}

static void report(int64_t begin_offset, int64_t end_offset, void *file) {
    fprintf(file, "damage from %" PRId64 " to %" PRId64 "\n", begin_offset, end_offset);
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_str small = CAIRN_STR("segment_size_bytes=64M");
    must(cairn_store_open_with(cairn_str_from(argv[1]), small, &store, &error), &error);
    cairn_message pears = CAIRN_MESSAGE("orders", "20 pears");
    cairn_message visit = CAIRN_MESSAGE("visits", "ada");
    cairn_message fig = CAIRN_MESSAGE("orders", "1 fig");
    const cairn_str customer = CAIRN_STR("ada");
    pears.keys = &customer;
    pears.key_count = 1;
    must(cairn_store_append(store, &pears, nullptr, &error), &error);
    must(cairn_store_append(store, &visit, nullptr, &error), &error);
    must(cairn_store_append(store, &fig, nullptr, &error), &error);

    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    options.topic = CAIRN_STR("orders");
    options.reverse = true;
    options.on_damage = CAIRN_ON_DAMAGE_SKIP;
    must(cairn_store_scan_with(store, &options, 0, print, report, stdout, &error), &error);

    const int64_t an_hour_ago_ms = ((int64_t)time(nullptr) - 3600) * 1000;
    cairn_scan_options recent = CAIRN_SCAN_OPTIONS_INIT;
    recent.topic = CAIRN_STR("orders");
    recent.key = CAIRN_STR("ada");
    recent.from_time = &an_hour_ago_ms;
    must(cairn_store_scan_with(store, &recent, 0, print, nullptr, stdout, &error), &error);

    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}

// Output:
// 1 fig
// 20 pears
// 20 pears
