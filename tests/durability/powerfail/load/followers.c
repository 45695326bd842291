// Followers that must miss no message: the tails of the writer, which save their offsets in the
// marks, and a scan with a name in another process.
//
// Each message names the one before it in its queue. So a follower notices a gap, and also a
// message that it has got and that a power failure has then replaced.
#define _GNU_SOURCE
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "load.h"

constexpr int MAX_READ = 200;

// Only a scan with a name may repeat messages, because it commits after it has marked them.
static void take(const char *who, const cairn_message_view *message, struct follower *follower,
                 bool may_repeat) {
    struct head head;
    uint64_t id = check_message(message, &head);
    // The copies in a pack count as one message, at the last one.
    if (message->end_offset == message->physical_offset + 1) return;
    struct queue_end *end = &follower->ends[head.queue_id];
    if (head.queue_offset == end->next_offset && head.previous_id == end->last_id) {
        *end = (struct queue_end){head.queue_offset + 1, id};
        return;
    }
    bool is_last = head.queue_offset + 1 == end->next_offset && id == end->last_id;
    if (!may_repeat || !(is_last || head.queue_offset + 1 < end->next_offset)) {
        FAULT("%s gets message %" PRId64 " of queue %" PRId64 ", which does not follow the %" PRId64
              " that it has had",
              who, head.queue_offset, head.queue_id, end->next_offset);
    }
}

// Reads to the end without a wait, and returns the new state of the follower.
[[maybe_unused]] static struct follower read_all(const char *who, cairn_cursor *cursor,
                                                 struct follower follower, bool may_repeat) {
    size_t count = 0;
    do {
        cairn_cursor_message messages[MAX_READ];
        MUST(cairn_cursor_next(cursor, MAX_READ, 0, messages, &count, &error));
        for (size_t index = 0; index < count; index++) {
            cairn_message_view message = CAIRN_MESSAGE_VIEW_INIT;
            MUST(cairn_cursor_get(cursor, index, &message));
            take(who, &message, &follower, may_repeat);
        }
    } while (count > 0);
    follower.offset = cairn_cursor_offset(cursor);
    return follower;
}

[[maybe_unused]] static void check_has_all(const char *who, const struct follower *follower,
                                           int queues) {
    for (int queue_id = 0; queue_id < queues; queue_id++) {
        struct queue_end end = follower->ends[queue_id];
        if (end.last_id != writers[queue_id].end.last_id) {
            FAULT("%s has had %" PRId64 " messages of queue %d, and not those %" PRId64
                  " that the log has",
                  who, end.next_offset, queue_id, writers[queue_id].end.next_offset);
        }
    }
}

#ifdef WITH_TAILS
// A tail gets each message whose append has returned, so it needs no flush.
static void follow_with_tails() {
    cairn_cursor *cursor = nullptr;
    const char *who = "the tail of the topic";
    MUST(cairn_cursor_open_topic(store, TOPIC, marks.topic_tail.offset, nullptr, &cursor, &error));
    MARK(topic_tail, read_all(who, cursor, marks.topic_tail, false));
    check_has_all(who, &marks.topic_tail, QUEUES);
    cairn_cursor_free(cursor);
#ifndef ONLY_LOG
    // Otherwise the first tail would have synced all that this one gets.
    append(&writers[0], ONE_BY_ONE, 3, 100);
    who = "the tail of the queue";
    int64_t offset = marks.queue_tail.offset;
    MUST(cairn_cursor_open_queue(store, TOPIC, 0, offset, nullptr, &cursor, &error));
    MARK(queue_tail, read_all(who, cursor, marks.queue_tail, false));
    check_has_all(who, &marks.queue_tail, 1);
    cairn_cursor_free(cursor);
#endif
}
#endif

#ifdef WITH_NAME
static const char NAMED[] = "the scan with a name";

void follow_under_name() {
    cairn_store *reader = nullptr;
    MUST(cairn_store_open_reader(cairn_str_from(settings.path), nullptr, &reader, &error));
    cairn_scan_options options = CAIRN_SCAN_OPTIONS_INIT;
    options.name = CAIRN_STR("uplink");
    cairn_cursor *cursor = nullptr;
    MUST(cairn_cursor_open_with(reader, &options, &cursor, &error));
    if (cairn_cursor_offset(cursor) < marks.named_commit) {
        FAULT("%s resumes at %" PRId64 ", but has committed %" PRId64, NAMED,
              cairn_cursor_offset(cursor), marks.named_commit);
    }
    MARK(named, read_all(NAMED, cursor, marks.named, true));
    MUST(cairn_cursor_commit(cursor, &error));
    MARK(named_commit, marks.named.offset);
    cairn_cursor_free(cursor);
    cairn_store_free(reader);
}

static void follow_in_reader() {
    char *words[] = {"load", (char *)settings.path, "", (char *)settings.marks_path, "follow",
                     nullptr};
    pid_t reader;
    int status = 0;
    if (posix_spawn(&reader, "/proc/self/exe", nullptr, nullptr, words, environ) != 0 ||
        waitpid(reader, &status, 0) != reader || status != 0) {
        FAULT("the reader has ended with the status %d", status);
    }
    read_marks();
}
#endif

void follow_some() {
#ifdef WITH_TAILS
    follow_with_tails();
#endif
#ifdef WITH_NAME
    follow_in_reader();
#endif
}

void follow_all() {
    follow_some();
#ifdef WITH_NAME
    MUST(cairn_store_flush(store, &error));
    follow_in_reader();
    check_has_all(NAMED, &marks.named, QUEUES);
#endif
}
