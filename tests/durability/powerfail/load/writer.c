// Appends messages to a queue in each way, and confirms them.
#include "load.h"

struct writer writers[QUEUES];

// The messages of one call of `append`.
struct prepared {
    size_t count;
    cairn_message messages[MAX_AT_ONCE];
    cairn_str keys[MAX_AT_ONCE];
    char key_texts[MAX_AT_ONCE][MAX_KEY_BYTES];
};

static cairn_message empty_message(int32_t queue_id) {
    cairn_message message = CAIRN_MESSAGE_INIT;
    message.topic = TOPIC;
    message.queue_id = queue_id;
    return message;
}

// Adds the next message of the writer's queue.
static void prepare(struct writer *writer, struct prepared *prepared, size_t size, size_t rest) {
    size_t index = prepared->count++;
    struct head head = {
        .queue_id = writer->queue_id,
        .queue_offset = writer->end.next_offset,
        .previous_id = writer->end.last_id,
        .salt = writer->random,
        .rest_of_batch = rest,
    };
    uint8_t *body = writer->bodies + index * size;
    writer->end = (struct queue_end){head.queue_offset + 1, write_body(body, head, size)};

    cairn_message *message = &prepared->messages[index];
    *message = empty_message(writer->queue_id);
    message->body = (cairn_bytes){body, size};
    // The store encodes a message with properties in another way than one without.
    if (head.queue_offset % 5 == 0) message->tag = CAIRN_STR("fifth");
    if (settings.has_keys) {
        char *text = prepared->key_texts[index];
        prepared->keys[index] = write_key(text, writer->queue_id, head.queue_offset);
        message->keys = &prepared->keys[index];
        message->key_count = 1;
    }
}

static cairn_append_result append_one_by_one(const struct prepared *prepared) {
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    for (size_t index = 0; index < prepared->count; index++) {
        MUST(cairn_store_append(store, &prepared->messages[index], &result, &error));
    }
    return result;
}

static cairn_append_result append_many(const struct prepared *prepared) {
    size_t count = prepared->count;
    cairn_append_result results[MAX_AT_ONCE];
    for (size_t index = 0; index < count; index++) {
        results[index] = (cairn_append_result)CAIRN_APPEND_RESULT_INIT;
    }
    size_t appended = 0;
    MUST(cairn_store_append_many(store, prepared->messages, count, results, &appended, &error));
    return results[count - 1];
}

static cairn_append_result append_batch(const struct prepared *prepared) {
    cairn_batch_items *items = cairn_batch_items_new();
    for (size_t index = 0; index < prepared->count; index++) {
        char text[2 * MAX_KEY_BYTES] = "";
        if (settings.has_keys) {
            snprintf(text, sizeof text, "KEYS\1%s\2", prepared->key_texts[index]);
        }
        cairn_bytes properties = {(const uint8_t *)text, strlen(text)};
        MUST(cairn_batch_items_add(items, 0, prepared->messages[index].body, properties, &error));
    }
    cairn_message shared = empty_message(prepared->messages[0].queue_id);
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    MUST(cairn_store_append_batch(store, &shared, cairn_batch_items_bytes(items), &result, &error));
    cairn_batch_items_free(items);
    return result;
}

static cairn_append_result append_packs(const struct prepared *prepared) {
    cairn_append_result result = CAIRN_APPEND_RESULT_INIT;
    for (size_t index = 0; index < prepared->count; index++) {
        const cairn_message *message = &prepared->messages[index];
        cairn_batch_items *items = cairn_batch_items_new();
        for (int copy = 0; copy < PACKED_COPIES; copy++) {
            MUST(cairn_batch_items_add(items, 0, message->body, CAIRN_BYTES(""), &error));
        }
        int32_t compression = index % 2 == 0 ? CAIRN_COMPRESSION_ZSTD : CAIRN_COMPRESSION_LZ4;
        cairn_bytes bytes = cairn_batch_items_bytes(items);
        MUST(cairn_store_append_packed(store, message, bytes, compression, &result, &error));
        cairn_batch_items_free(items);
    }
    return result;
}

void append(struct writer *writer, enum way way, size_t count, size_t size) {
    struct prepared prepared = {};
    for (size_t left = count; left > 0; left--) {
        prepare(writer, &prepared, size, way == BATCH ? left - 1 : 0);
    }
    cairn_append_result result = way == BATCH   ? append_batch(&prepared)
                                 : way == PACKS ? append_packs(&prepared)
                                 : way == MANY  ? append_many(&prepared)
                                                : append_one_by_one(&prepared);
    int64_t next_offset = result.queue_offset + result.message_count;
    if (next_offset != writer->end.next_offset) {
        FAULT("after an append, queue %d ends at %" PRId64 " and not at %" PRId64,
              (int)writer->queue_id, next_offset, writer->end.next_offset);
    }
    writer->end_offset = result.end_offset;
}

void confirm(struct writer *writer) {
    if (!settings.is_sync && !settings.omits_flush) MUST(cairn_store_flush(store, &error));
    MARK(confirmed[writer->queue_id], writer->end);
}
