// Followers that must miss no message: the tails of the writer, which save their offsets in the
// marks, and in another process a scan with a name, or two tails.
//
// Each message names the one before it in its queue. So a follower notices a gap, and also a
// message that it has got and that a power failure has then replaced.
#define _GNU_SOURCE
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#ifdef WITH_READER_TAILS
#include <sqlite3.h>
#endif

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

void follow_as_reader() {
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

static void check_reader_has_all() {
    check_has_all(NAMED, &marks.named, QUEUES);
}
#endif

#ifdef WITH_READER_TAILS
static const char BOOKMARKED[] = "the tail with a bookmark";
static const char OF_QUEUE[] = "the reader's tail of the queue";

// The database is on the disk that fails, and has the bookmark with what the follower has had.
static sqlite3_stmt *prepare(const char *sql) {
    char path[4096];
    snprintf(path, sizeof path, "%s.db", settings.path);
    const char *setup = "PRAGMA synchronous = EXTRA;"
                        "CREATE TABLE IF NOT EXISTS model (id PRIMARY KEY, bookmark, state)";
    sqlite3 *database = nullptr;
    sqlite3_stmt *statement = nullptr;
    if (sqlite3_open(path, &database) != SQLITE_OK ||
        sqlite3_exec(database, setup, nullptr, nullptr, nullptr) != SQLITE_OK ||
        sqlite3_prepare_v2(database, sql, -1, &statement, nullptr) != SQLITE_OK) {
        FAULT("SQLite fails: %s", sqlite3_errmsg(database));
    }
    return statement;
}

static void finish(sqlite3_stmt *statement) {
    sqlite3 *database = sqlite3_db_handle(statement);
    if (sqlite3_finalize(statement) != SQLITE_OK) FAULT("SQLite: %s", sqlite3_errmsg(database));
    sqlite3_close(database);
}

static struct follower load_model(cairn_bookmark *bookmark) {
    struct follower follower = {};
    sqlite3_stmt *select = prepare("SELECT bookmark, state FROM model");
    if (sqlite3_step(select) == SQLITE_ROW) {
        snprintf(bookmark->text, sizeof bookmark->text, "%s", sqlite3_column_text(select, 0));
        memcpy(&follower, sqlite3_column_blob(select, 1), sizeof follower);
    }
    finish(select);
    return follower;
}

static void follow_bookmark(cairn_store *reader) {
    cairn_bookmark bookmark = {};
    struct follower follower = load_model(&bookmark);
    cairn_cursor *cursor = nullptr;
    cairn_str text = cairn_str_from(bookmark.text);
    MUST(cairn_cursor_open_bookmark(reader, TOPIC, text, nullptr, &cursor, &error));
    follower = read_all(BOOKMARKED, cursor, follower, false);
    MUST(cairn_cursor_bookmark(cursor, &bookmark, &error));
    cairn_cursor_free(cursor);
    sqlite3_stmt *insert = prepare("REPLACE INTO model VALUES (1, ?, ?)");
    sqlite3_bind_text(insert, 1, bookmark.text, -1, SQLITE_STATIC);
    sqlite3_bind_blob(insert, 2, &follower, sizeof follower, SQLITE_STATIC);
    sqlite3_step(insert);
    finish(insert);
}

static void follow_queue(cairn_store *reader) {
    cairn_cursor *cursor = nullptr;
    int64_t offset = marks.queue_tail.offset;
    MUST(cairn_cursor_open_queue(reader, TOPIC, 0, offset, nullptr, &cursor, &error));
    MARK(queue_tail, read_all(OF_QUEUE, cursor, marks.queue_tail, false));
    cairn_cursor_free(cursor);
}

void follow_as_reader() {
    cairn_store *reader = nullptr;
    MUST(cairn_store_open_reader(cairn_str_from(settings.path), nullptr, &reader, &error));
    // The first tail syncs all that the second one gets, so each must be the first at times.
    bool is_queue_first = marks.queue_tail.offset % 2 == 0;
    if (is_queue_first) follow_queue(reader);
    follow_bookmark(reader);
    if (!is_queue_first) follow_queue(reader);
    cairn_store_free(reader);
}

static void check_reader_has_all() {
    struct follower follower = load_model(&(cairn_bookmark){});
    check_has_all(BOOKMARKED, &follower, QUEUES);
    check_has_all(OF_QUEUE, &marks.queue_tail, 1);
}
#endif

#ifdef WITH_READER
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
#ifdef WITH_READER
    follow_in_reader();
#endif
}

void follow_all() {
    follow_some();
#ifdef WITH_READER
    MUST(cairn_store_flush(store, &error));
    follow_in_reader();
    check_reader_has_all();
#endif
}
