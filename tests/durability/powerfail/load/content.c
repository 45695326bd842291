// The content of the messages.
//
// Each message names the id of the one before it in its queue, and its own id decides all its
// bytes. So one id stands for each byte of the queue up to this message. A message that a power
// failure has cut off cannot return unnoticed.
#include "load.h"

static uint64_t mix(uint64_t value) {
    value = (value ^ value >> 31) * 0x9e3779b97f4a7c15u;
    return value ^ value >> 29;
}

size_t between(uint64_t *state, size_t least, size_t most) {
    *state += 1;
    return least + mix(mix(*state)) % (most - least + 1);
}

static uint64_t id_of(struct head head, size_t size) {
    uint64_t id = mix(size);
    id = mix(id + (uint64_t)head.queue_id);
    id = mix(id + (uint64_t)head.queue_offset);
    id = mix(id + head.previous_id);
    id = mix(id + head.salt);
    return mix(id + head.rest_of_batch);
}

uint64_t write_body(uint8_t *body, struct head head, size_t size) {
    uint64_t id = id_of(head, size);
    memcpy(body, &head, sizeof head);
    for (size_t at = sizeof head; at < size; at += sizeof(uint64_t)) {
        // No byte is zero, because a lost sector reads as zeros.
        uint64_t word = mix(id + at) | 0x0101010101010101u;
        memcpy(body + at, &word, size - at < sizeof word ? size - at : sizeof word);
    }
    return id;
}

static uint64_t check_body(const cairn_message_view *message, struct head *head) {
    static uint8_t expected[MAX_BODY_BYTES];
    size_t size = message->body.length;
    int64_t at = message->physical_offset;
    if (size < sizeof *head || size > MAX_BODY_BYTES) {
        FAULT("the message at %" PRId64 " has a body of %zu bytes", at, size);
    }
    memcpy(head, message->body.data, sizeof *head);
    uint64_t id = write_body(expected, *head, size);
    if (memcmp(expected, message->body.data, size) != 0) {
        FAULT("the message at %" PRId64 " has wrong bytes", at);
    }
    if (message->queue_id != head->queue_id || message->queue_offset != head->queue_offset) {
        FAULT("the message at %" PRId64 " has a wrong queue or queue offset", at);
    }
    return id;
}

uint64_t check_message(const cairn_message_view *message, struct head *head) {
    cairn_str mark;
    if (!cairn_message_view_property(message, CAIRN_STR("CAIRN_PACK"), &mark)) {
        return check_body(message, head);
    }
    cairn_batch *copies = nullptr;
    MUST(cairn_message_view_unpack(message, &copies, &error));
    if (cairn_batch_len(copies) != PACKED_COPIES) {
        FAULT("the pack at %" PRId64 " has a wrong number of messages", message->physical_offset);
    }
    uint64_t id = 0;
    for (size_t index = 0; index < PACKED_COPIES; index++) {
        cairn_message_view copy = CAIRN_MESSAGE_VIEW_INIT;
        MUST(cairn_batch_get(copies, index, &copy));
        id = check_body(&copy, head);
    }
    cairn_batch_free(copies);
    return id;
}

cairn_str write_key(char *text, int32_t queue_id, int64_t queue_offset) {
    snprintf(text, MAX_KEY_BYTES, "%d-%" PRId64, (int)queue_id, queue_offset);
    return cairn_str_from(text);
}
