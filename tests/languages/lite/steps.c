// Opens a store, takes the steps of its arguments, and prints one line for each.
//
//     steps STORE OPTIONS STEP...
//
// A step can have a number, as in append=100. The body of each message has its queue offset. Errors
// are printed by their status, and their texts go to stderr. The step @NAME chooses the topic.
#define _GNU_SOURCE
#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

#include "../c/check.h"

constexpr int BODY_BYTES = 4000;
constexpr int BATCH_SIZE = 5;

static cairn_store *store;
static cairn_error *error;
static atomic_bool syncs_fail;
static const char *topic = "t";

#ifdef __linux__
#include <sys/syscall.h>

int fdatasync(int file) {
    return syncs_fail ? (errno = EIO, -1) : (int)syscall(SYS_fdatasync, file);
}

int msync(void *address, size_t length, int flags) {
    return syncs_fail ? (errno = EIO, -1) : (int)syscall(SYS_msync, address, length, flags);
}
#endif

static int64_t next_offset() {
    int64_t next = -1;
    cairn_str name = cairn_str_from(topic);
    return cairn_store_next_queue_offset(store, name, 0, &next, nullptr) == 0 ? next : -1;
}

static cairn_message numbered(int64_t number) {
    static char body[BODY_BYTES + 1];
    snprintf(body, sizeof body, "%-*" PRId64, BODY_BYTES, number);
    return message_of(topic, body);
}

static cairn_status append() {
    cairn_message message = numbered(next_offset());
    return cairn_store_append(store, &message, nullptr, &error);
}

static cairn_status append_batch() {
    cairn_batch_items *items = cairn_batch_items_new();
    for (int index = 0; index < BATCH_SIZE; index++) {
        cairn_bytes body = numbered(next_offset() + index).body;
        CHECK_OK(cairn_batch_items_add(items, 0, body, bytes_of(""), &error));
    }
    cairn_message shared = message_of(topic, "");
    cairn_status status =
        cairn_store_append_batch(store, &shared, cairn_batch_items_bytes(items), nullptr, &error);
    cairn_batch_items_free(items);
    return status;
}

static cairn_status repeat(cairn_status (*call)(void), long count) {
    cairn_status status = CAIRN_STATUS_OK;
    for (long done = 0; done < count && status == CAIRN_STATUS_OK; done++) {
        status = call();
    }
    printf(" next=%" PRId64, next_offset());
    return status;
}

static bool count_message(const cairn_message_view *message, void *count) {
    CHECK(same_bytes(message->body, (const char *)numbered(message->queue_offset).body.data));
    ++*(long *)count;
    return true;
}

static cairn_status scan(const cairn_store *from) {
    long count = 0;
    cairn_status status =
        cairn_store_scan(from, cairn_str_from(topic), 0, 0, count_message, &count, &error);
    printf(" count=%ld", count);
    return status;
}

static cairn_status scan_in_reader() {
    cairn_store *reader = nullptr;
    CHECK_OK(cairn_store_open_reader(cairn_store_path(store), nullptr, &reader, &error));
    CHECK_FAILS(CAIRN_STATUS_READ_ONLY, cairn_store_flush(reader, &error));
    cairn_status status = scan(reader);
    close_store(reader);
    return status;
}

static cairn_status remove_all() {
    cairn_positions at = CAIRN_POSITIONS_INIT;
    CHECK_OK(cairn_store_positions(store, &at, &error));
    cairn_status status = cairn_store_remove_before(store, at.max_offset, nullptr, nullptr, &error);
    CHECK_STATUS(CAIRN_STATUS_OK, cairn_store_positions(store, &at, nullptr));
    printf(" min=%" PRId64 " durable=%" PRId64 " dispatched=%" PRId64, at.min_offset,
           at.durable_offset, at.dispatched_offset);
    return status;
}

static cairn_status use_in_child() {
    pid_t child = fork();
    if (child == 0) {
        CHECK_FAILS(CAIRN_STATUS_FORKED, append());
        CHECK_FAILS(CAIRN_STATUS_FORKED, cairn_store_flush(store, &error));
        CHECK_OK(scan_in_reader());
        cairn_store_free(store);
        _exit(0);
    }
    check_child(child);
    return CAIRN_STATUS_OK;
}

static cairn_status append_job(long kind) {
    cairn_message job = numbered(next_offset());
    job.delay_level = kind == 0;
    job.delay_ms = kind == 1;
    job.priority = kind == 2;
    if (kind == 3) job.unique_key = CAIRN_STR("once");
    return cairn_store_append(store, &job, nullptr, &error);
}

static cairn_status choose_topic(const char *name) {
    topic = name;
    printf(" next=%" PRId64, next_offset());
    return CAIRN_STATUS_OK;
}

// Takes up to so many MiB of the disk, with the file `fill` in the working directory.
static cairn_status fill_disk(long mib) {
    static char zeros[1 << 20];
    FILE *file = fopen("fill", "w");
    CHECK(file != nullptr);
    while (mib > 0 && fwrite(zeros, sizeof zeros, 1, file) == 1) mib--;
    fclose(file);
    return mib > 0 ? CAIRN_STATUS_DISK_FULL : CAIRN_STATUS_OK;
}

static cairn_status take_step(const char *step, long number) {
    if (step[0] == '@') return choose_topic(step + 1);
    if (strcmp(step, "fill") == 0) return fill_disk(number);
    if (strcmp(step, "append") == 0) return repeat(append, number);
    if (strcmp(step, "batch") == 0) return repeat(append_batch, number);
    if (strcmp(step, "job") == 0) return append_job(number);
    if (strcmp(step, "flush") == 0) return cairn_store_flush(store, &error);
    if (strcmp(step, "scan") == 0) return scan(store);
    if (strcmp(step, "reader") == 0) return scan_in_reader();
    if (strcmp(step, "remove") == 0) return remove_all();
    if (strcmp(step, "fork") == 0) return use_in_child();
    if (strcmp(step, "close") == 0) return cairn_store_close(store, &error);
    if (strcmp(step, "kill") == 0) raise(SIGKILL);
    CHECK(strcmp(step, "fail") == 0);
    syncs_fail = number != 0;
    return CAIRN_STATUS_OK;
}

static void end_line(cairn_status status) {
    printf(" status=%s\n", cairn_status_name(status));
    if (error != nullptr) fprintf(stderr, "%s\n", cairn_error_message(error));
    cairn_error_free(error);
    error = nullptr;
}

int main(int argc, char **argv) {
    setvbuf(stdout, nullptr, _IONBF, 0);
    cairn_status opened =
        cairn_store_open_with(cairn_str_from(argv[1]), cairn_str_from(argv[2]), &store, &error);
    if (opened == CAIRN_STATUS_OK) {
        cairn_recovery_report report = CAIRN_RECOVERY_REPORT_INIT;
        CHECK_STATUS(CAIRN_STATUS_OK, cairn_recovery_get(cairn_store_recovery(store), &report));
        printf("checked=%" PRIu64 " next=%" PRId64, report.records, next_offset());
    }
    end_line(opened);
    for (int index = 3; store != nullptr && index < argc; index++) {
        const char *step = strtok(argv[index], "=");
        const char *number = strtok(nullptr, "=");
        end_line(take_step(step, number == nullptr ? 1 : atol(number)));
    }
    cairn_store_free(store);
    return 0;
}
