// Runs the scans of test_scans.py, with the full or the small library.
//
//     scan callback|cursor STORE
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cairnlog.h"

// What a scan has done so far.
typedef struct {
    size_t messages_left;
    char skipped[256];
    int64_t offset;
} progress;

static void add_skipped(int64_t begin, int64_t end, void *user_data) {
    progress *done = user_data;
    size_t used = strlen(done->skipped);
    snprintf(done->skipped + used, sizeof done->skipped - used, "skipped %" PRId64 " %" PRId64 " ",
             begin, end);
}

static bool print_message(const cairn_message_view *message, void *user_data) {
    progress *done = user_data;
    printf("message %" PRId64 " %zu ", message->physical_offset, message->body.length);
    return --done->messages_left > 0;
}

static cairn_status with_cursor(cairn_store *store, const cairn_scan_options *options,
                                progress *done) {
    cairn_cursor *cursor = nullptr;
    cairn_status status = cairn_cursor_open_with(store, options, &cursor, nullptr);
    cairn_cursor_message messages[64];
    size_t count = 1;
    while (status == CAIRN_STATUS_OK && count > 0 && done->messages_left > 0) {
        size_t most = done->messages_left < 64 ? done->messages_left : 64;
        status = cairn_cursor_next(cursor, most, 0, messages, &count, nullptr);
        for (size_t index = 0; index < count; index++) {
            const cairn_cursor_message *message = &messages[index];
            printf("message %" PRId64 " %zu ", message->physical_offset, message->body.length);
        }
        done->messages_left -= count;
    }
    int64_t begin = 0, end = 0;
    for (size_t index = 0; cairn_cursor_skipped(cursor, index, &begin, &end); index++) {
        add_skipped(begin, end, done);
    }
    done->offset = cairn_cursor_offset(cursor);
    cairn_cursor_free(cursor);
    return status;
}

int main(int argc, char **argv) {
    cairn_store *store = nullptr;
    if (argc != 3 || cairn_store_open_reader(cairn_str_from(argv[2]), nullptr, &store, nullptr) !=
                         CAIRN_STATUS_OK) {
        return 1;
    }
    char from_text[32], until_text[32], topic[32], tags[32];
    char key[32], from_time_text[32], until_time_text[32];
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    char unpack = 0;
    size_t count = 0;
    while (scanf("%31s %31s %31s %31s %" SCNu32 " %" SCNu32 " %" SCNd32 " %c %zu"
                 " %31s %31s %31s",
                 from_text, until_text, topic, tags, &options.reverse, &options.durable,
                 &options.on_damage, &unpack, &count, key, from_time_text, until_time_text) == 12) {
        options.unpack = unpack == '1';
        options.whole_packs = unpack == '0';
        int64_t from_time = atoll(from_time_text), until_time = atoll(until_time_text);
        int64_t from = atoll(from_text), until = atoll(until_text);
        cairn_filter *filter = nullptr;
        if (tags[0] != '-' &&
            cairn_filter_from_tags(cairn_str_from(tags), &filter, nullptr) != CAIRN_STATUS_OK) {
            return 1;
        }
        options.from_offset = from_text[0] == '-' ? nullptr : &from;
        options.until = until_text[0] == '-' ? nullptr : &until;
        options.topic = cairn_str_from(topic[0] == '-' ? "" : topic);
        options.filter = filter;
        options.key = cairn_str_from(key[0] == '-' ? "" : key);
        options.from_time = from_time_text[0] == '-' ? nullptr : &from_time;
        options.until_time = until_time_text[0] == '-' ? nullptr : &until_time;
        progress done = {.messages_left = count, .offset = -1};
        cairn_status status = strcmp(argv[1], "cursor") == 0
                                  ? with_cursor(store, &options, &done)
                                  : cairn_store_scan_with(store, &options, 0, print_message,
                                                          add_skipped, &done, nullptr);
        if (status == CAIRN_STATUS_OK) {
            printf("%soffset %" PRId64 "\n", done.skipped, done.offset);
        } else {
            printf("error %s\n", cairn_status_name(status));
        }
        cairn_filter_free(filter);
    }
    cairn_store_free(store);
    return 0;
}
