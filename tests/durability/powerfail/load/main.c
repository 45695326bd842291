// Opens a store, and compares it with the marks. Then uses it, and marks what it confirms.
//
//     load STORE OPTIONS MARKS check                appends one message to each queue, and closes
//     load STORE OPTIONS MARKS write SEED           takes random steps, and closes or kills itself
//     load STORE OPTIONS MARKS without-flush SEED   does the same, but confirms without a flush
//     load STORE OPTIONS MARKS follow               with WITH_READER: only reads
//
// `check` prints "repaired" if recovery has cut the end of the log. A fault is printed, and ends
// the program. With ONLY_LOG, it uses no queues, keys or groups, and so runs with the small
// library.
#define _GNU_SOURCE
#include <signal.h>

#include "load.h"

struct settings settings;
cairn_store *store;

// Returns whether recovery has cut the end of the log.
static bool open_and_compare(const char *options) {
    cairn_str path = cairn_str_from(settings.path);
    MUST(cairn_store_open_with(path, cairn_str_from(options), &store, &error));
    cairn_recovery_report report = CAIRN_RECOVERY_REPORT_INIT;
    MUST(cairn_recovery_get(cairn_store_recovery(store), &report));

    static struct found_queue found[QUEUES];
    check_log(report.min_offset, found);
    for (int32_t queue_id = 0; queue_id < QUEUES; queue_id++) {
        writers[queue_id].queue_id = queue_id;
        writers[queue_id].end = found[queue_id].end;
    }
#ifndef ONLY_LOG
    MUST(cairn_store_wait_dispatched(store, report.end_offset, LONG_MS, &error));
    for (int32_t queue_id = 0; queue_id < QUEUES; queue_id++) {
        check_queue(queue_id, &found[queue_id]);
    }
    join_group();
#endif
    return report.damage.length > 0;
}

static void continue_each_queue() {
    for (int index = 0; index < QUEUES; index++) append(&writers[index], ONE_BY_ONE, 1, 100);
#ifndef ONLY_LOG
    consume_all();
#endif
    follow_all();
    MUST(cairn_store_close(store, &error));
}

static void write_and_end(uint64_t seed) {
    for (int index = 0; index < QUEUES; index++) {
        writers[index].random = between(&seed, 0, SIZE_MAX / 2);
    }
    take_steps();
    // After a kill, the next opening finds messages that are only in the page cache.
    if (between(&seed, 0, 1) == 0) raise(SIGKILL);
    MUST(cairn_store_close(store, &error));
    for (int index = 0; index < QUEUES; index++) MARK(confirmed[index], writers[index].end);
}

int main(int argc, char **argv) {
    bool only_checks = argc == 5 && strcmp(argv[4], "check") == 0;
    bool only_follows = argc == 5 && strcmp(argv[4], "follow") == 0;
    if (!only_checks && !only_follows && argc != 6) {
        fprintf(stderr, "usage: %s STORE OPTIONS MARKS check|follow|write|without-flush [SEED]\n",
                *argv);
        return 2;
    }
    const char *options = argv[2];
    settings.path = argv[1];
    settings.marks_path = argv[3];
#ifndef ONLY_LOG
    settings.has_keys = true;
#endif
    settings.is_sync = strstr(options, "flush_mode=sync") != nullptr;
    settings.omits_flush = strcmp(argv[4], "without-flush") == 0;

    open_marks();
#ifdef WITH_READER
    if (only_follows) {
        follow_as_reader();
        return 0;
    }
#endif
    bool is_repaired = open_and_compare(options);
    if (only_checks) {
        continue_each_queue();
        if (is_repaired) puts("repaired");
    } else {
        write_and_end(strtoull(argv[5], nullptr, 10));
    }
    return 0;
}
