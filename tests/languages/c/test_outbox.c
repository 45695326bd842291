// An outbox with a table of one row, which this program keeps itself. tests/frameworks/outbox has
// databases.
#include "check.h"

typedef struct {
    char name[40], columns[4][200];
    bool has_row, is_down;
    int tables;
} table;

static void keep(char *to, size_t capacity, cairn_bytes from) {
    CHECK(from.length < capacity);
    memcpy(to, from.data, from.length);
    to[from.length] = 0;
}

static void add_row(cairn_statement *statement, const char **texts, size_t count) {
    cairn_error *error = nullptr;
    cairn_bytes columns[5];
    for (size_t at = 0; at < count; at++) {
        columns[at] = (cairn_bytes){(const uint8_t *)texts[at], strlen(texts[at])};
    }
    CHECK_OK(cairn_statement_add_row(statement, columns, count, &error));
}

static bool run(cairn_statement *statement, void *user_data) {
    table *it = user_data;
    const char *sql = cairn_statement_sql(statement);
    if (it->is_down) {
        return false;
    } else if (strstr(sql, "CREATE TABLE")) {
        it->tables++;
    } else if (strstr(sql, "INSERT INTO jobs_store")) {
        keep(it->name, sizeof it->name, cairn_statement_parameter(statement, 0));
    } else if (strstr(sql, "INSERT")) {
        CHECK(cairn_statement_parameter_count(statement) == 4);
        CHECK(cairn_statement_parameter(statement, 4).length == 0);
        for (size_t at = 0; at < 4; at++) {
            CHECK(cairn_statement_is_binary(statement, at) == (at == 2));
            keep(it->columns[at], sizeof it->columns[at], cairn_statement_parameter(statement, at));
        }
        it->has_row = true;
    } else if (strstr(sql, "has_more")) {
        add_row(statement, (const char *[]){it->name, "1", it->has_row ? "7" : "", "0"}, 4);
    } else if (strstr(sql, "age_ms")) {
        add_row(statement, (const char *[]){"1", "2", "3"}, 3);
    } else if (strstr(sql, "SELECT seq")) {
        char (*row)[200] = it->columns;
        add_row(statement, (const char *[]){"7", row[0], row[1], row[2], row[3]}, 5);
    } else {
        CHECK(strstr(sql, "DELETE") != nullptr);
        it->has_row = false;
    }
    return true;
}

int main(int argc, char **argv) {
    cairn_error *error = nullptr;
    cairn_store *store = open_store(directory_argument(argc, argv), "store");
    cairn_outbox *outbox = nullptr;
    CHECK_FAILS(CAIRN_STATUS_INVALID_ARGUMENT,
                cairn_outbox_new(CAIRN_STR("sqlite"), CAIRN_STR("a;b"), &outbox, &error));
    CHECK_OK(cairn_outbox_new(CAIRN_STR("sqlite"), CAIRN_STR("jobs"), &outbox, &error));
    table it = {};
    CHECK_OK(cairn_outbox_create_tables(outbox, run, &it, &error));
    CHECK(it.tables == 2);

    char id[CAIRN_OUTBOX_ID_SIZE];
    cairn_message wrong = message_of("no topic", "Ada"), job = message_of("mails", "Ada");
    CHECK_FAILS(CAIRN_STATUS_TOPIC_ILLEGAL,
                cairn_outbox_append(outbox, store, &wrong, run, &it, nullptr, &error));
    CHECK_OK(cairn_outbox_append(outbox, store, &job, run, &it, id, &error));
    CHECK(strcmp(id, it.columns[0]) == 0 && cairn_outbox_pause_ms(outbox) >= 5);
    uint64_t count = 0, waiting = 0, refused = 0, age_ms = 0;
    CHECK_OK(cairn_outbox_metrics(outbox, run, &it, &waiting, &refused, &age_ms, &error));
    CHECK(waiting == 1 && refused == 2 && age_ms == 3);

    it.is_down = true;
    CHECK_FAILS(CAIRN_STATUS_IO, cairn_outbox_relay(outbox, store, run, &it, nullptr, &error));
    it.is_down = false;
    CHECK_OK(cairn_outbox_relay(outbox, store, run, &it, &count, &error));
    int32_t state = CAIRN_JOB_STATE_UNKNOWN;
    CHECK_OK(cairn_store_job_state(store, CAIRN_STR("g"), (cairn_str){id, 36}, &state, &error));
    CHECK(count == 1 && !it.has_row && state == CAIRN_JOB_STATE_READY);
    cairn_outbox_free(outbox);
    close_store(store);
    return 0;
}
