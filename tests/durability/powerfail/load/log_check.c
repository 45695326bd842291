// Reads the whole log, and compares it with the marks.
#include "load.h"

struct scan {
    struct found_queue *queues;
    // The physical offset of the first message, or -1.
    int64_t first_offset;
    uint64_t rest_of_batch;
    // The id of the message that has the queue offset of the last confirmed one.
    uint64_t confirmed_ids[QUEUES];
};

static void keep_offset(struct found_queue *queue, int64_t physical_offset) {
    constexpr int GROWTH = 4096;
    if (queue->kept_count % GROWTH == 0) {
        size_t size = (size_t)(queue->kept_count + GROWTH) * sizeof(int64_t);
        queue->physical_offsets = realloc(queue->physical_offsets, size);
        if (queue->physical_offsets == nullptr) abort();
    }
    queue->physical_offsets[queue->kept_count++] = physical_offset;
}

static bool take_message(const cairn_message_view *message, void *user_data) {
    struct scan *scan = user_data;
    struct head head;
    uint64_t id = check_message(message, &head);
    int64_t at = message->physical_offset;
    struct found_queue *queue = &scan->queues[head.queue_id];

    bool follows_removed = queue->end.next_offset == 0 && marks.kept_offset > 0;
    bool follows_previous =
        head.queue_offset == queue->end.next_offset && head.previous_id == queue->end.last_id;
    if (!follows_previous && !follows_removed) {
        FAULT("queue %" PRId64 " has a gap before the message at %" PRId64, head.queue_id, at);
    }

    queue->end = (struct queue_end){head.queue_offset + 1, id};
    if (queue->end.next_offset == marks.confirmed[head.queue_id].next_offset) {
        scan->confirmed_ids[head.queue_id] = id;
    }
    if (at >= marks.kept_offset) keep_offset(queue, at);
    if (scan->first_offset < 0) scan->first_offset = at;
    scan->rest_of_batch = head.rest_of_batch;
    return true;
}

void check_log(int64_t min_offset, struct found_queue found[QUEUES]) {
    struct scan scan = {.queues = found, .first_offset = -1};
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    options.topic = TOPIC;
    options.from_offset = &min_offset;
    options.whole_packs = true;
    MUST(cairn_store_scan_with(store, &options, 0, take_message, nullptr, &scan, &error));
    for (int queue_id = 0; queue_id < QUEUES; queue_id++) {
        struct queue_end confirmed = marks.confirmed[queue_id];
        if (scan.confirmed_ids[queue_id] != confirmed.last_id) {
            FAIL(EXIT_LOST,
                 "the confirmed message %" PRId64 " of queue %d is lost: the log has %" PRId64,
                 confirmed.next_offset - 1, queue_id, found[queue_id].end.next_offset);
        }
    }
    if (scan.first_offset > marks.kept_offset) {
        FAIL(EXIT_LOST, "the log begins at %" PRId64 ", but was removed only before %" PRId64,
             scan.first_offset, marks.kept_offset);
    }
    if (scan.rest_of_batch > 0) FAULT("the log ends inside a batch");
}
