// SQLite with a write-ahead log. The messages of one flush are one transaction.
#include <pthread.h>
#include <sqlite3.h>

#include "store.h"

static sqlite3 *database;
static sqlite3_stmt *insert;
// SQLite has one writer at a time. With a connection for each thread, they would poll for its lock.
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

static void must(int status) {
    if (status != SQLITE_OK && status != SQLITE_DONE) {
        fail(sqlite3_errstr(status));
    }
}

static void execute(const char *statement) {
    must(sqlite3_exec(database, statement, nullptr, nullptr, nullptr));
}

void store_open(const char *path, const char *) {
    must(sqlite3_open(path, &database));
    execute("pragma journal_mode=wal");
    execute("pragma synchronous=full");
    execute("create table log(id integer primary key, body blob)");
    must(sqlite3_prepare_v2(database, "insert into log(body) values (?)", -1, &insert, nullptr));
}

void store_append(const struct message *message, bool flushes) {
    pthread_mutex_lock(&lock);
    bool is_in_transaction = !sqlite3_get_autocommit(database);
    if (!flushes && !is_in_transaction) {
        execute("begin");
    }
    must(sqlite3_bind_blob(insert, 1, message->body, (int)message->size, SQLITE_STATIC));
    must(sqlite3_step(insert));
    must(sqlite3_reset(insert));
    if (flushes && is_in_transaction) {
        execute("commit");
    }
    pthread_mutex_unlock(&lock);
}

void store_close() {
    must(sqlite3_finalize(insert));
    must(sqlite3_close(database));
}
