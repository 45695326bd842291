// What the files of the load share. main.c describes the program.
#ifndef CAIRNLOG_TESTS_POWERFAIL_LOAD_H
#define CAIRNLOG_TESTS_POWERFAIL_LOAD_H

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cairnlog.h"

#define TOPIC CAIRN_STR("orders")

constexpr int QUEUES = 4;
constexpr int MAX_BODY_BYTES = 3 << 20;
constexpr int MAX_KEY_BYTES = 32;
// The limit of each wait that must end. It only guards against a hang.
constexpr int LONG_MS = 300000;
// The exit statuses of a fault. The second is for a confirmed message that the log does not have.
constexpr int EXIT_FAULT = 1;
constexpr int EXIT_LOST = 3;

#define FAIL(status, ...) (printf(__VA_ARGS__), puts(""), fflush(stdout), _Exit(status))
#define FAULT(...) FAIL(EXIT_FAULT, __VA_ARGS__)
#define MUST(call) \
    do { \
        cairn_error *error = nullptr; \
        cairn_status status = (call); \
        if (status != CAIRN_STATUS_OK) { \
            FAULT("%s:%d: %s: %s", __func__, __LINE__, cairn_status_name(status), \
                  cairn_error_message(error)); \
        } \
    } while (0)

// --- main.c ---

struct settings {
    // The directory of the store.
    const char *path;
    const char *marks_path;
    // The messages have keys.
    bool has_keys;
    // An append returns only when its message is durable.
    bool is_sync;
    // The load confirms messages without a flush, so the check must fail.
    bool omits_flush;
};

extern struct settings settings;
extern cairn_store *store;

// --- content.c: random numbers, bodies and keys ---

// The beginning of each body.
struct head {
    int64_t queue_id;
    int64_t queue_offset;
    // The id of the message before it in its queue.
    uint64_t previous_id;
    // Tells the message from a lost one that had the same queue offset.
    uint64_t salt;
    // The number of messages that follow in its batch.
    uint64_t rest_of_batch;
};

// The end of a queue.
struct queue_end {
    int64_t next_offset;
    uint64_t last_id;
};

// Returns a random number from `least` to `most`, and advances the state.
size_t between(uint64_t *state, size_t least, size_t most);
// Writes the body that belongs to a head, and returns the id of the message.
uint64_t write_body(uint8_t *body, struct head head, size_t size);
// Checks each byte and the position of a message. Gives its head, and returns its id.
uint64_t check_message(const cairn_message_view *message, struct head *head);
// Writes the key of a message to `text`, which has MAX_KEY_BYTES.
cairn_str write_key(char *text, int32_t queue_id, int64_t queue_offset);

// --- marks.c: what the store must have after a power failure ---

// What a follower has had, and where it continues.
struct follower {
    int64_t offset;
    struct queue_end ends[QUEUES];
};

struct marks {
    // The load has asked to remove the log before this physical offset.
    int64_t kept_offset;
    // The store has confirmed that each queue is durable up to here.
    struct queue_end confirmed[QUEUES];
    // The group has acknowledged no message from this queue offset on.
    int64_t acknowledged[QUEUES];
    // The group has committed its acknowledgements before this queue offset.
    int64_t committed[QUEUES];
    struct follower topic_tail;
    struct follower queue_tail;
    struct follower named;
    // The scan with a name has committed this physical offset.
    int64_t named_commit;
};

extern struct marks marks;

void open_marks();
// Reads what another process has marked.
void read_marks();
// Sets a field of `marks`, and sends it to the disk, which records it among its writes.
#define MARK(field, value) (marks.field = (value), send_mark(&marks.field, sizeof marks.field))
void send_mark(const void *field, size_t size);

// --- log_check.c ---

// What the log has of a queue when the store is opened.
struct found_queue {
    struct queue_end end;
    // The physical offsets of its last messages: those that the load has not asked to remove.
    int64_t *physical_offsets;
    int64_t kept_count;
};

// Checks each message in the log, and that the confirmed ones are among them.
void check_log(int64_t min_offset, struct found_queue found[QUEUES]);

// --- queue_check.c ---

// Checks that the queue and the index find each message that is in the log.
void check_queue(int32_t queue_id, const struct found_queue *found);

// --- writer.c ---

// Appends to one queue. Only one thread at a time uses a writer.
struct writer {
    int32_t queue_id;
    struct queue_end end;
    // The physical offset after its last append.
    int64_t end_offset;
    uint64_t random;
    uint8_t bodies[MAX_BODY_BYTES];
};

// With PACKS, each message is a pack that has its body PACKED_COPIES times, so that it shrinks.
enum way { ONE_BY_ONE, MANY, BATCH, PACKS };
constexpr int PACKED_COPIES = 3;
constexpr int MAX_AT_ONCE = 64;

extern struct writer writers[QUEUES];

// Appends at most MAX_AT_ONCE messages, whose bodies have at most MAX_BODY_BYTES together.
void append(struct writer *writer, enum way way, size_t count, size_t size);
// Makes the messages of the writer durable, and marks them as confirmed.
void confirm(struct writer *writer);

// --- group.c ---

// Checks the offsets of the group, and joins it. Call this before the first append.
void join_group();
// Polls a few times, acknowledges the messages, and sometimes commits.
void consume_some(uint64_t *random);
// Consumes until the group has acknowledged each message. No writer may append meanwhile.
void consume_all();
// Takes messages, and leaves them unacknowledged.
void consume_without_acknowledging();

// --- followers.c: they do nothing without WITH_TAILS or WITH_READER ---

// Lets each follower read what it can get now. No writer may append meanwhile.
void follow_some();
// The same, and checks that each one has had all messages.
void follow_all();
// What the process of the reader does.
void follow_as_reader();

// --- writeback.c ---

// Writes random files of the store to the disk, or parts of them.
void write_back_some_pages(uint64_t *random);

// --- steps.c ---

// Uses the store in random ways. Ends with messages that are not flushed.
void take_steps();

#endif
