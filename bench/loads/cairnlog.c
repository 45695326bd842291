// cairnlog, with the calls that the manual shows first.
#include <string.h>

#include "cairnlog.h"
#include "store.h"

constexpr int KEY_LENGTH = 16;

static cairn_store *store;
static bool is_each_append_durable;

static void must(cairn_status status, cairn_error **error) {
    if (status != CAIRN_STATUS_OK) {
        fail(cairn_error_message(*error));
    }
}

// Writes a unique key that looks random. `snprintf` would add too much to the cost of an append.
static void write_key(uint64_t number, char key[KEY_LENGTH]) {
    uint64_t bits = number * 0x9e3779b97f4a7c15;
    for (int at = 0; at < KEY_LENGTH; at++) {
        key[at] = "0123456789abcdef"[bits % 16];
        bits /= 16;
    }
}

void store_open(const char *path, const char *options) {
    cairn_error *error = nullptr;
    cairn_str directory = cairn_str_from(path);
    must(cairn_store_open_with(directory, cairn_str_from(options), &store, &error), &error);
    is_each_append_durable = strcmp(options, "flush_mode=sync") == 0;
}

void store_append(const struct message *message, bool flushes) {
    char key_text[KEY_LENGTH];
    cairn_str key = {key_text, KEY_LENGTH};
    cairn_property property = {CAIRN_STR("region"), CAIRN_STR("north")};
    cairn_message appended = CAIRN_MESSAGE_INIT;
    appended.topic = cairn_str_from(message->topic);
    appended.body = (cairn_bytes){message->body, message->size};
    if (message->has_key) {
        write_key(message->number, key_text);
        appended.keys = &key;
        appended.key_count = 1;
    }
    if (message->has_tag_and_property) {
        appended.tag = CAIRN_STR("paid");
        appended.properties = &property;
        appended.property_count = 1;
    }
    cairn_error *error = nullptr;
    must(cairn_store_append(store, &appended, nullptr, &error), &error);
    if (flushes && !is_each_append_durable) {
        must(cairn_store_flush(store, &error), &error);
    }
}

void store_close() {
    cairn_error *error = nullptr;
    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
}
