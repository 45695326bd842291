// Compares a queue and the index with the log.
#include "load.h"

static int64_t physical_offset_in(const cairn_batch *batch, size_t index) {
    cairn_message_view message = CAIRN_MESSAGE_VIEW_INIT;
    MUST(cairn_batch_get(batch, index, &message));
    return message.physical_offset;
}

static void check_end(int32_t queue_id, int64_t expected) {
    int64_t first = 0;
    int64_t next = 0;
    MUST(cairn_store_queue_range(store, TOPIC, queue_id, &first, &next, &error));
    if (next != expected) {
        FAULT("queue %d ends at %" PRId64 ", but its messages in the log at %" PRId64,
              (int)queue_id, next, expected);
    }
}

// Reads from a queue offset on, and compares the messages with `expected`. Returns their number.
static size_t check_entries(int32_t queue_id, int64_t queue_offset, const int64_t *expected) {
    cairn_read_request request = CAIRN_READ_REQUEST_INIT;
    request.topic = TOPIC;
    request.queue_id = queue_id;
    request.offset = queue_offset;
    request.max_messages = 500;
    cairn_batch *batch = nullptr;
    MUST(cairn_store_read(store, &request, &batch, &error));
    size_t count = cairn_batch_len(batch);
    if (count == 0) FAULT("queue %d has no message at %" PRId64, (int)queue_id, queue_offset);
    for (size_t index = 0; index < count; index++) {
        if (physical_offset_in(batch, index) != expected[index]) {
            FAULT("queue %d gives another message than the one at %" PRId64, (int)queue_id,
                  expected[index]);
        }
    }
    cairn_batch_free(batch);
    return count;
}

// A lost message can have had the same key. The index must not give it.
static void check_key(int32_t queue_id, int64_t queue_offset, int64_t physical_offset) {
    char text[MAX_KEY_BYTES];
    cairn_str key = write_key(text, queue_id, queue_offset);
    cairn_batch *batch = nullptr;
    MUST(cairn_store_query_key(store, TOPIC, key, 0, INT64_MAX, PACKED_COPIES + 1, &batch, &error));
    const size_t count = cairn_batch_len(batch);
    if ((count != 1 && count != PACKED_COPIES) || physical_offset_in(batch, 0) != physical_offset ||
        physical_offset_in(batch, count - 1) != physical_offset + (int64_t)count - 1) {
        FAULT("the key %s gives %zu messages, and not exactly those at %" PRId64, text, count,
              physical_offset);
    }
    cairn_batch_free(batch);
}

void check_queue(int32_t queue_id, const struct found_queue *found) {
    check_end(queue_id, found->end.next_offset);
    int64_t first = found->end.next_offset - found->kept_count;
    for (int64_t done = 0; done < found->kept_count;) {
        done += (int64_t)check_entries(queue_id, first + done, found->physical_offsets + done);
    }
    for (int64_t index = 0; index < found->kept_count; index++) {
        check_key(queue_id, first + index, found->physical_offsets[index]);
    }
}
