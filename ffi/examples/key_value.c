// A key-value store in memory that uses cairnlog as its write-ahead log.
//
//     key_value DIRECTORY      makes two changes, recovers, and prints the table
//     key_value DIRECTORY -    recovers, prints the table, and reads changes from standard input
//
// A change is one line that sets several keys, such as "ada=70 bob=30". It is logged as one batch,
// so after a crash the table has all of it or none. Now and then the program saves the table as a
// snapshot, with the offset of the log that it has reached, and deletes the log before that offset.
// Recovery loads the snapshot, and replays the log from its offset.
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cairnlog.h"

// A snapshot is due when the log has grown by this number of bytes.
constexpr int SNAPSHOT_BYTES = 1 << 20;
constexpr int MAX_KEYS = 4096;
constexpr int MAX_PAIR_BYTES = 127;

// A hash table of texts such as "ada=70". A free slot is empty.
static char table[MAX_KEYS][MAX_PAIR_BYTES + 1];
// The table has all changes before this physical offset.
static int64_t table_offset;
static int64_t snapshot_offset;

static cairn_store *store;
static cairn_error *error;

// Each failure ends the program. The next start recovers, as after a crash.
static void require(bool holds, const char *failure) {
    if (!holds) {
        fprintf(stderr, "key_value: %s\n", failure);
        exit(1);
    }
}

static void must(cairn_status status) {
    require(status == CAIRN_STATUS_OK, cairn_error_message(error));
}

// ---- The table ----

// Sets a key in memory. `pair` is "key=value", without a terminator.
static void set(const char *pair, size_t length) {
    const char *equals = memchr(pair, '=', length);
    require(equals != nullptr && length <= MAX_PAIR_BYTES, "expected a short key=value");
    size_t key_length = (size_t)(equals - pair);
    size_t hash = 0;
    for (size_t index = 0; index < key_length; index++) {
        hash = hash * 131 + (unsigned char)pair[index];
    }
    for (size_t step = 0; step < MAX_KEYS; step++) {
        char *slot = table[(hash + step) % MAX_KEYS];
        if (slot[0] == '\0' || memcmp(slot, pair, key_length + 1) == 0) {
            memcpy(slot, pair, length);
            slot[length] = '\0';
            return;
        }
    }
    require(false, "the table is full");
}

static void print_table(FILE *file) {
    for (size_t index = 0; index < MAX_KEYS; index++) {
        if (table[index][0] != '\0') {
            fprintf(file, "%s\n", table[index]);
        }
    }
}

// ---- Snapshots ----

// Replaces the snapshot in one step, so that a crash leaves the old one or the new one.
static void write_snapshot() {
    FILE *file = fopen("snapshot.new", "w");
    require(file != nullptr, "cannot create the snapshot");
    fprintf(file, "%" PRId64 "\n", table_offset);
    print_table(file);
    require(fflush(file) == 0 && !ferror(file), "cannot write the snapshot");
    require(fsync(fileno(file)) == 0 && fclose(file) == 0, "cannot sync the snapshot");
    require(rename("snapshot.new", "snapshot") == 0, "cannot rename the snapshot");
    int directory = open(".", O_RDONLY);
    require(fsync(directory) == 0 && close(directory) == 0, "cannot sync the directory");
}

static void save_snapshot() {
    write_snapshot(); // durable, with table_offset in it
    must(cairn_store_remove_before(store, table_offset, nullptr, nullptr, &error));
    snapshot_offset = table_offset;
}

// Fills the table. Returns the offset of the snapshot, or 0 if there is none.
static int64_t load_snapshot() {
    memset(table, 0, sizeof table);
    FILE *file = fopen("snapshot", "r");
    if (file == nullptr) {
        require(errno == ENOENT, "cannot open the snapshot");
        return 0;
    }
    int64_t offset = 0;
    require(fscanf(file, "%" SCNd64, &offset) == 1 && fgetc(file) == '\n', "no offset");
    char line[MAX_PAIR_BYTES + 2];
    while (fgets(line, sizeof line, file) != nullptr) {
        set(line, strcspn(line, "\n"));
    }
    require(!ferror(file) && fclose(file) == 0, "cannot read the snapshot");
    return offset;
}

// ---- The log ----

static bool replay(const cairn_message_view *message, void *offset) {
    set((const char *)message->body.data, message->body.length);
    *(int64_t *)offset = message->end_offset;
    return true;
}

// Without these checks, the table would lack old changes, or lose the next ones at a restart.
static void check_that_snapshot_fits_log() {
    cairn_positions log = CAIRN_POSITIONS_INIT;
    must(cairn_store_positions(store, &log, &error));
    require(snapshot_offset > 0 || log.min_offset == 0,
            "the snapshot is missing, and the log no longer has the oldest changes; "
            "restore the snapshot");
    require(snapshot_offset <= log.max_offset,
            "the snapshot is newer than the log, which is lost or from an older backup; "
            "restore a log that was copied after the snapshot");
}

static void recover() {
    cairn_str options = CAIRN_STR("# Only whole files are deleted, so keep them small.\n"
                                  "segment_size_bytes=1M\n"
                                  "# A scan needs no queues.\n"
                                  "consume_queue_enable=false\n");
    must(cairn_store_open_with(CAIRN_STR("log"), options, &store, &error));
    snapshot_offset = load_snapshot();
    check_that_snapshot_fits_log();
    table_offset = snapshot_offset;
    cairn_str topic = CAIRN_STR("changes");
    must(cairn_store_scan(store, topic, snapshot_offset, 0, replay, &table_offset, &error));
}

// Makes a change, and returns when it is durable. Overwrites `line`.
static void change(char *line) {
    cairn_batch_items *items = cairn_batch_items_new();
    for (char *pair = strtok(line, " \n"); pair != nullptr; pair = strtok(nullptr, " \n")) {
        set(pair, strlen(pair));
        must(cairn_batch_items_add(items, 0, cairn_bytes_from(pair), CAIRN_BYTES(""), &error));
    }
    cairn_message shared = CAIRN_MESSAGE("changes", ""); // the topic of all messages
    cairn_append_result batch = CAIRN_APPEND_RESULT_INIT;
    must(cairn_store_append_batch(store, &shared, cairn_batch_items_bytes(items), &batch, &error));
    cairn_batch_items_free(items);
    must(cairn_store_flush(store, &error));
    table_offset = batch.end_offset;
    if (table_offset - snapshot_offset >= SNAPSHOT_BYTES) {
        save_snapshot();
    }
}

static void shut_down() {
    must(cairn_store_close(store, &error));
    cairn_store_free(store);
}

// ---- The two ways to run ----

static void say_ok() {
    require(puts("ok") >= 0 && fflush(stdout) == 0, "cannot write to standard output");
}

// Prints "ok" after the table, and after each change.
static void serve() {
    print_table(stdout);
    say_ok();
    char *line = nullptr;
    size_t capacity = 0;
    // A last line without its end is only a part of a change.
    while (getline(&line, &capacity, stdin) > 0 && strchr(line, '\n') != nullptr) {
        change(line);
        say_ok();
    }
    free(line);
}

static void demonstrate() {
    char opening[] = "ada=100 bob=0 eve=5";
    char transfer[] = "ada=70 bob=30";
    change(opening);
    save_snapshot();
    change(transfer);
    shut_down();
    recover();
    print_table(stdout);
}

int main(int argc, char **argv) {
    bool serves = argc == 3 && strcmp(argv[2], "-") == 0;
    require(argc == 2 || serves, "usage: key_value DIRECTORY [-]");
    require(mkdir(argv[1], 0777) == 0 || errno == EEXIST, "cannot create the directory");
    require(chdir(argv[1]) == 0, "cannot enter the directory");
    recover();
    if (serves) {
        serve();
    } else {
        demonstrate();
    }
    shut_down();
    return 0;
}

// Output:
// bob=30
// ada=70
// eve=5
