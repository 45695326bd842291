// Stores many small messages as one compressed pack, and reads them one by one.
//
//     packs DIRECTORY
#include <stdio.h>
#include <stdlib.h>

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

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_str small = CAIRN_STR("segment_size_bytes=64M");
    must(cairn_store_open_with(cairn_str_from(argv[1]), small, &store, &error), &error);

    cairn_batch_items *items = cairn_batch_items_new();
    cairn_message pears = CAIRN_MESSAGE("orders", "20 pears");
    cairn_str customer = CAIRN_STR("ada");
    pears.tag = CAIRN_STR("new");
    pears.keys = &customer;
    pears.key_count = 1;
    must(cairn_store_add_to_pack(store, items, &pears, &error), &error);
    cairn_message plums = CAIRN_MESSAGE("orders", "3 plums");
    must(cairn_store_add_to_pack(store, items, &plums, &error), &error);

    cairn_message pack = CAIRN_MESSAGE("orders", "");
    cairn_bytes all = cairn_batch_items_bytes(items);
    cairn_compression zstd = CAIRN_COMPRESSION_ZSTD;
    must(cairn_store_append_packed(store, &pack, all, zstd, nullptr, &error), &error);
    cairn_batch_items_free(items);

    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    must(cairn_store_scan_with(store, &options, 0, print, nullptr, stdout, &error), &error);

    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}

// Output:
// 20 pears
// 3 plums
