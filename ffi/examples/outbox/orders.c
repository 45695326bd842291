// A job that commits together with a row in SQLite. The argument is an empty directory.
#include <sqlite3.h>
#include <string.h>

#include "../mailer/must.h"

// Runs a statement of the outbox. Outside a transaction, SQLite commits it.
static bool run(cairn_statement *statement, void *database) {
    sqlite3_stmt *prepared = nullptr;
    int status =
        sqlite3_prepare_v2(database, cairn_statement_sql(statement), -1, &prepared, nullptr);
    for (size_t at = 0; status == SQLITE_OK && at < cairn_statement_parameter_count(statement);
         at++) {
        cairn_bytes value = cairn_statement_parameter(statement, at);
        int number = (int)at + 1, length = (int)value.length;
        status = cairn_statement_is_binary(statement, at)
                     ? sqlite3_bind_blob(prepared, number, value.data, length, SQLITE_STATIC)
                     : sqlite3_bind_text(prepared, number, (const char *)value.data, length,
                                         SQLITE_STATIC);
    }
    while (status == SQLITE_OK && (status = sqlite3_step(prepared)) == SQLITE_ROW) {
        cairn_bytes columns[8];
        size_t count = 0;
        for (int at = 0; at < sqlite3_column_count(prepared) && at < 8; at++) {
            columns[count].data = sqlite3_column_blob(prepared, at);
            columns[count++].length = (size_t)sqlite3_column_bytes(prepared, at);
        }
        bool is_added =
            cairn_statement_add_row(statement, columns, count, nullptr) == CAIRN_STATUS_OK;
        status = is_added ? SQLITE_OK : SQLITE_ERROR;
    }
    if (status != SQLITE_DONE) {
        fprintf(stderr, "%s\n", sqlite3_errmsg(database));
    }
    sqlite3_finalize(prepared);
    return status == SQLITE_DONE;
}

static void execute(sqlite3 *database, const char *sql) {
    if (sqlite3_exec(database, sql, nullptr, nullptr, nullptr) != SQLITE_OK) {
        fprintf(stderr, "%s\n", sqlite3_errmsg(database));
        exit(1);
    }
}

static bool print(const cairn_message_view *message, void *) {
    printf("%.*s\n", (int)message->body.length, (const char *)message->body.data);
    return false;
}

int main(int argc, char **argv) {
    char path[4096];
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_outbox *outbox = nullptr;
    sqlite3 *database = nullptr;
    snprintf(path, sizeof path, "%s/shop.db", argc > 1 ? argv[1] : ".");
    sqlite3_open(path, &database);
    sqlite3_busy_timeout(database, 5000);
    execute(database, "CREATE TABLE orders (number INTEGER)");

    snprintf(path, sizeof path, "%s/jobs", argc > 1 ? argv[1] : ".");
    cairn_options *options = cairn_options_new();
    must(cairn_options_set(options, CAIRN_STR("preset"), CAIRN_STR("jobs"), &error), &error);
    must(cairn_store_open((cairn_str){path, strlen(path)}, options, &store, &error), &error);
    must(cairn_outbox_new(CAIRN_STR("sqlite"), CAIRN_STR(""), &outbox, &error), &error);
    must(cairn_outbox_create_tables(outbox, run, database, &error), &error);

    cairn_message job = CAIRN_MESSAGE_INIT;
    job.topic = CAIRN_STR("mails");
    job.body = CAIRN_BYTES("mail for order 7");
    execute(database, "BEGIN IMMEDIATE; INSERT INTO orders VALUES (7)");
    must(cairn_outbox_append(outbox, store, &job, run, database, nullptr, &error), &error);
    execute(database, "COMMIT");

    job.body = CAIRN_BYTES("mail for order 8");
    execute(database, "BEGIN IMMEDIATE; INSERT INTO orders VALUES (8)");
    must(cairn_outbox_append(outbox, store, &job, run, database, nullptr, &error), &error);
    execute(database, "ROLLBACK");

    // A server repeats this on a thread with its own connection, after each cairn_outbox_pause_ms.
    uint64_t count = 0;
    must(cairn_outbox_relay(outbox, store, run, database, &count, &error), &error);
    printf("relayed: %llu\n", (unsigned long long)count);

    must(cairn_store_scan(store, job.topic, 0, 60000, print, nullptr, &error), &error);
    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    cairn_outbox_free(outbox);
    cairn_options_free(options);
    return sqlite3_close(database) != SQLITE_OK;
}
