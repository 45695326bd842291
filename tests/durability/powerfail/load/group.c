// A consumer that acknowledges the messages of each queue in their order, and checks what it gets.
//
// A power failure can lose the acknowledgements since the last commit, so these messages may be
// redelivered. The group must get each message that it has not acknowledged.
#include "load.h"

#define GROUP CAIRN_STR("billing")

constexpr int MAX_POLLED = 200;

static cairn_consumer *consumer;
// The queue offset after the last message that this process has acknowledged.
static int64_t positions[QUEUES];

// New messages get the queue offsets of lost ones. The old acknowledgements must not count for
// them.
static void forget_lost_messages(int32_t queue_id) {
    int64_t end = writers[queue_id].end.next_offset;
    if (marks.acknowledged[queue_id] > end) MARK(acknowledged[queue_id], end);
    if (marks.committed[queue_id] > end) MARK(committed[queue_id], end);
}

static void check_offset(int32_t queue_id) {
    int64_t offset = 0;
    MUST(cairn_store_consumer_offset(store, GROUP, TOPIC, queue_id, &offset, &error));
    if (offset > marks.acknowledged[queue_id]) {
        FAULT("the group resumes queue %d at %" PRId64 ", but has acknowledged only %" PRId64
              " of its %" PRId64 " messages",
              (int)queue_id, offset, marks.acknowledged[queue_id],
              writers[queue_id].end.next_offset);
    }
}

void join_group() {
    for (int32_t queue_id = 0; queue_id < QUEUES; queue_id++) {
        forget_lost_messages(queue_id);
        check_offset(queue_id);
    }
    MUST(cairn_store_create_topic(store, TOPIC, QUEUES, &error));
    cairn_consumer_options *options = cairn_consumer_options_new();
    MUST(cairn_consumer_options_subscribe(options, TOPIC, nullptr, &error));
    MUST(cairn_consumer_options_set_start_from(options, CAIRN_START_FROM_FIRST, 0));
    MUST(cairn_consumer_options_set(options, CAIRN_STR("max_crashes"), CAIRN_STR("0"), &error));
    MUST(cairn_consumer_open(store, GROUP, options, &consumer, &error));
    cairn_consumer_options_free(options);
}

// Checks the messages of a batch, which are from one queue. Returns the head of the last one.
static struct head check_deliveries(const cairn_batch *batch) {
    struct head head = {};
    int64_t after_previous = 0;
    for (size_t index = 0; index < cairn_batch_len(batch); index++) {
        cairn_message_view message = CAIRN_MESSAGE_VIEW_INIT;
        MUST(cairn_batch_get(batch, index, &message));
        check_message(&message, &head);
        int queue_id = message.queue_id;
        int64_t offset = message.queue_offset;
        if (offset > marks.acknowledged[queue_id] && offset > after_previous) {
            FAULT("the group has skipped messages of queue %d before %" PRId64, queue_id, offset);
        }
        if (offset < marks.committed[queue_id]) {
            FAULT("message %" PRId64 " of queue %d is redelivered after a commit up to %" PRId64,
                  offset, queue_id, marks.committed[queue_id]);
        }
        if (offset < positions[queue_id] || offset < after_previous) {
            FAULT("message %" PRId64 " of queue %d is delivered out of order", offset, queue_id);
        }
        after_previous = offset + 1;
    }
    return head;
}

static void acknowledge(const cairn_batch *batch, struct head last) {
    int64_t position = last.queue_offset + 1;
    // The mark is first, because the store can write an acknowledgement to the disk at once.
    if (position > marks.acknowledged[last.queue_id]) MARK(acknowledged[last.queue_id], position);
    for (size_t index = 0; index < cairn_batch_len(batch); index++) {
        MUST(cairn_delivery_acknowledge(consumer, batch, index, nullptr, &error));
    }
    positions[last.queue_id] = position;
}

// Returns whether there were messages.
static bool consume(uint64_t timeout_ms) {
    cairn_batch *batch = nullptr;
    MUST(cairn_consumer_poll(consumer, MAX_POLLED, timeout_ms, &batch, &error));
    bool has_messages = cairn_batch_len(batch) > 0;
    if (has_messages) acknowledge(batch, check_deliveries(batch));
    cairn_batch_free(batch);
    return has_messages;
}

static void commit() {
    MUST(cairn_consumer_commit(consumer, &error));
    for (int queue_id = 0; queue_id < QUEUES; queue_id++) {
        if (positions[queue_id] > marks.committed[queue_id]) {
            MARK(committed[queue_id], positions[queue_id]);
        }
    }
}

void consume_some(uint64_t *random) {
    size_t polls = between(random, 0, 30);
    while (polls > 0 && consume(5)) polls--;
    if (between(random, 0, 2) == 0) commit();
}

void consume_all() {
    for (int queue_id = 0; queue_id < QUEUES; queue_id++) {
        while (marks.acknowledged[queue_id] < writers[queue_id].end.next_offset) {
            if (!consume(LONG_MS)) {
                FAULT("the group does not get message %" PRId64 " of queue %d",
                      marks.acknowledged[queue_id], queue_id);
            }
        }
    }
}

void consume_without_acknowledging() {
    cairn_batch *batch = nullptr;
    MUST(cairn_consumer_poll(consumer, MAX_POLLED, 5, &batch, &error));
    check_deliveries(batch);
    cairn_batch_free(batch);
}
