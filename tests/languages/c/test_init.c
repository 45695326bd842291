// The functions that replace macros give the same values, and write only as many bytes as the
// caller's struct has. Empty results are safe for other languages.
#include "check.h"

constexpr int STALE = 0xAB;
constexpr int LARGEST = 4096;

static unsigned char memory[LARGEST + 16];

// Fills the memory with bytes that a call must overwrite or keep. The result is not aligned.
static void *stale() {
    return (unsigned char *)memset(memory, STALE, sizeof memory) + 1;
}

// Whether the struct at `stale()` has this value in a range of its bytes.
static bool all_are(unsigned char value, size_t from, size_t to) {
    while (from < to && memory[1 + from] == value) {
        from++;
    }
    return from == to;
}

static bool is_stale_from(size_t from) {
    return memory[0] == STALE && all_are(STALE, from, sizeof memory - 1);
}

static void structs() {
    cairn_error *error = nullptr;
    const size_t sizes[] = {4, sizeof(cairn_backlog), sizeof(cairn_message), LARGEST};
    for (size_t index = 0; index < sizeof sizes / sizeof sizes[0]; index++) {
        const uint32_t size = (uint32_t)sizes[index];
        CHECK_OK(cairn_struct_init(stale(), size, &error));
        CHECK(memcmp(memory + 1, &size, 4) == 0 && all_are(0, 4, size) && is_stale_from(size));
    }
    // The last size would be 8 as a uint32_t.
    const size_t wrong[] = {0, 3, LARGEST + 1, SIZE_MAX, (size_t)UINT32_MAX + 9};
    for (size_t index = 0; index < sizeof wrong / sizeof wrong[0]; index++) {
        const cairn_status status = cairn_struct_init(stale(), wrong[index], &error);
        CHECK(strstr(cairn_error_message(error), "4 to 4096") != nullptr && is_stale_from(0));
        CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT, status);
    }
}

// Messages of an older, the same and a newer header.
static void messages(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_message expected = CAIRN_MESSAGE("mails", "body");
    const size_t least = offsetof(cairn_message, tag);
    const size_t sizes[] = {least, sizeof expected, sizeof expected + 8};
    for (size_t index = 0; index < sizeof sizes / sizeof sizes[0]; index++) {
        const size_t size = sizes[index];
        void *message = stale();
        CHECK_OK(cairn_message_init(message, size, expected.topic, expected.body, &error));
        expected.struct_size = (uint32_t)size;
        CHECK(memcmp(message, &expected, least) == 0);
        CHECK(all_are(0, least, size) && is_stale_from(size));
        CHECK_OK(cairn_store_append(store, message, nullptr, &error));
    }
    const size_t wrong[] = {0, sizeof(void *), least - 1, LARGEST + 1};
    for (size_t index = 0; index < sizeof wrong / sizeof wrong[0]; index++) {
        const size_t size = wrong[index];
        CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT,
                    cairn_message_init(stale(), size, expected.topic, expected.body, &error));
        CHECK(is_stale_from(0));
    }
}

static void bytes() {
    const char *text = "20 pears";
    const cairn_bytes body = cairn_bytes_from(text);
    CHECK(body.data == (const uint8_t *)text && body.length == 8);
    CHECK(cairn_bytes_from("").length == 0 && cairn_bytes_from(nullptr).data == nullptr);
}

// Go's runtime ends the process if it finds a pointer into the first page on a stack.
static void empty_results_have_a_real_address(cairn_store *store) {
    cairn_error *error = nullptr;
    cairn_batch_items *items = cairn_batch_items_new();
    const cairn_bytes none = cairn_batch_items_bytes(items);
    CHECK(none.length == 0 && (uintptr_t)none.data >= 4096);
    cairn_batch_items_free(items);

    cairn_message later = CAIRN_MESSAGE("mails", "later");
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    later.delay_ms = 3600 * 1000;
    CHECK_OK(cairn_store_append(store, &later, &result, &error));
    CHECK_OK(cairn_store_wait_dispatched(store, result.end_offset, LONG_MS, &error));
    cairn_delays *delays = nullptr;
    cairn_delay delay = CAIRN_DELAY_INIT;
    cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
    CHECK_OK(cairn_store_delays(store, CAIRN_STR(""), CAIRN_STR(""), 1, &delays, &error));
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_delays_get(delays, 0, &delay, &view));
    CHECK(delay.every.length == 0 && (uintptr_t)delay.every.data >= 4096);
    cairn_delays_free(delays);
}

int main(int argc, char **argv) {
    cairn_store *store = open_store(directory_argument(argc, argv), "store");
    structs();
    messages(store);
    bytes();
    empty_results_have_a_real_address(store);
    close_store(store);
    return 0;
}
