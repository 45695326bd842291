// Compressed messages and packs. tests/languages/scans/ has them with the options of a scan.
#include <limits.h>
#include <pthread.h>

#include "check.h"

static const char *directory;
static cairn_error *error;

static const char TEXT[] = "20 pears, 20 pears, 20 pears, 20 pears, 20 pears, 20 pears, 20 pears";

// Checks the stored record, and the messages in it, which all have TEXT.
static void expect(cairn_store *store, cairn_append_result placed, int32_t sys_flag, size_t count) {
    cairn_batch *stored = nullptr, *messages = nullptr;
    CHECK_OK(cairn_store_read_log(store, placed.physical_offset, 1, 1, 0, &stored, &error));
    const cairn_message_view view = view_at(stored, 0);
    CHECK((view.record_data[38] << 8 | view.record_data[39]) == sys_flag);
    CHECK_OK(cairn_message_view_unpack(&view, &messages, &error));
    cairn_batch_free(stored);
    CHECK(cairn_batch_len(messages) == count);
    for (size_t index = 0; index < count; index++) {
        const cairn_message_view message = view_at(messages, index);
        CHECK(message.sys_flag == 0 && message.body.length == strlen(TEXT));
        CHECK(memcmp(message.body.data, TEXT, strlen(TEXT)) == 0);
        const int64_t offset = placed.physical_offset + (int64_t)index;
        CHECK(message.physical_offset == offset);
        CHECK(message.end_offset == (index + 1 < count ? offset + 1 : view.end_offset));
        cairn_batch *alone = nullptr;
        CHECK_OK(cairn_store_read_at(store, offset, &alone, &error));
        CHECK(view_at(alone, 0).end_offset == message.end_offset);
        cairn_batch_free(alone);
    }
    cairn_batch_free(messages);
}

static void test_messages_have_one_topic_and_queue(cairn_store *store) {
    cairn_batch_items *items = cairn_batch_items_new();
    cairn_message message = message_of("t", TEXT);
    message.queue_id = CAIRN_ANY_QUEUE;
    CHECK_OK(cairn_store_add_to_pack(store, items, &message, &error));
    message.queue_id = 1;
    CHECK_OK(cairn_store_add_to_pack(store, items, &message, &error));
    message.queue_id = 2;
    CHECK_FAILS(CAIRN_STATUS_BATCH_ILLEGAL,
                cairn_store_add_to_pack(store, items, &message, &error));
    message = message_of("other", TEXT);
    message.queue_id = 1;
    CHECK_FAILS(CAIRN_STATUS_BATCH_ILLEGAL,
                cairn_store_add_to_batch(store, items, &message, &error));
    const cairn_bytes all = cairn_batch_items_bytes(items);
    CHECK_FAILS(CAIRN_STATUS_BATCH_ILLEGAL,
                cairn_store_append_batch(store, &message, all, nullptr, &error));
    message = message_of("t", TEXT);
    CHECK_FAILS(CAIRN_STATUS_BATCH_ILLEGAL,
                cairn_store_append_packed(store, &message, all, 0, nullptr, &error));
    cairn_batch_items_free(items);
}

static void test_an_empty_message_is_refused_with_its_index(cairn_store *store) {
    cairn_batch_items *items = cairn_batch_items_new();
    const cairn_message full = message_of("t", TEXT), empty = message_of("t", "");
    CHECK_OK(cairn_store_add_to_pack(store, items, &full, &error));
    CHECK_OK(cairn_store_add_to_pack(store, items, &empty, &error));
    const cairn_bytes all = cairn_batch_items_bytes(items);
    cairn_error *refusal = nullptr;
    CHECK(cairn_store_append_packed(store, &empty, all, 0, nullptr, &refusal) ==
          CAIRN_STATUS_BATCH_ILLEGAL);
    CHECK(strstr(cairn_error_message(refusal), "the message at index 1 is empty") != nullptr);
    cairn_error_free(refusal);
    cairn_batch_items_free(items);
}

static void append_with_each_method(void *store) {
    static char text[20000];
    for (size_t length = 0; length + 30 < sizeof text;) {
        length += (size_t)snprintf(text + length, 30, "order %zu of pears, ", length * 7919);
    }
    cairn_message message = message_of("t", text);
    for (message.compression = 1; message.compression < 3; message.compression++) {
        CHECK_OK(cairn_store_append(store, &message, nullptr, &error));
    }
}

static pthread_key_t at_end;

static void *append_now_and_at_the_end(void *store) {
    append_with_each_method(store);
    CHECK(pthread_setspecific(at_end, store) == 0);
    return nullptr;
}

static void test_a_thread_with_a_small_stack_compresses(cairn_store *store) {
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
    const size_t wanted = 256 << 10;
#else
    const size_t wanted = 32 << 10;
#endif
    const size_t least = (size_t)PTHREAD_STACK_MIN;
    pthread_attr_t small;
    pthread_t thread;
    CHECK(pthread_key_create(&at_end, append_with_each_method) == 0);
    CHECK(pthread_attr_init(&small) == 0);
    CHECK(pthread_attr_setstacksize(&small, wanted < least ? least : wanted) == 0);
    CHECK(pthread_create(&thread, &small, append_now_and_at_the_end, store) == 0);
    CHECK(pthread_join(thread, nullptr) == 0);
    CHECK(pthread_attr_destroy(&small) == 0);
}

int main(int argc, char **argv) {
    directory = directory_argument(argc, argv);
    cairn_store *store = open_store(directory, "packs");
    cairn_batch_items *items = cairn_batch_items_new();
    for (int count = 0; count < 3; count++) {
        CHECK_OK(cairn_batch_items_add(items, 0, bytes_of(TEXT), bytes_of(""), &error));
    }
    const cairn_bytes all = cairn_batch_items_bytes(items);
    const cairn_message shared = message_of("t", "");
    cairn_message message = message_of("t", TEXT);
    cairn_append_result placed = CAIRN_APPEND_RESULT_INIT;
    const int32_t stored_flags[] = {0, 0x101, 0x201};
    for (int32_t compression = 0; compression < 3; compression++) {
        message.compression = compression;
        CHECK_OK(cairn_store_append(store, &message, &placed, &error));
        expect(store, placed, stored_flags[compression], 1);
        CHECK_OK(cairn_store_append_packed(store, &shared, all, compression, &placed, &error));
        expect(store, placed, stored_flags[compression], 3);
    }
    CHECK_FAILS(CAIRN_STATUS_BATCH_ILLEGAL,
                cairn_store_append_batch(store, &message, all, nullptr, &error));
    INVALID(cairn_store_append_packed(store, &shared, all, 3, nullptr, &error));
    message.compression = -1;
    INVALID(cairn_store_append(store, &message, nullptr, &error));
    message.compression = 0;
    message.reserved_2 = 1;
    INVALID(cairn_store_append(store, &message, nullptr, &error));
    cairn_batch_items_free(items);
    cairn_scan_options both = CAIRN_SCAN_OPTIONS_INIT;
    both.unpack = both.whole_packs = true;
    cairn_cursor *cursor = nullptr;
    INVALID(cairn_cursor_open_with(store, &both, &cursor, &error));
    test_messages_have_one_topic_and_queue(store);
    test_an_empty_message_is_refused_with_its_index(store);
    test_a_thread_with_a_small_stack_compresses(store);
    close_store(store);
    return 0;
}
