// A producer and worker of a shared store. worker.py describes its commands.
//
// SPDX-License-Identifier: Apache-2.0
#define _POSIX_C_SOURCE 200809L
#include <ctype.h>
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cairnlog.h"

#define GROUP "workers"
#define TOPIC "jobs"
constexpr int MAX_APPENDED = 64;
constexpr int MAX_KEPT = 65536;

static thread_local cairn_error *error;
static cairn_store *store;
static cairn_consumer *consumer;
static cairn_push_consumer *listener;
static cairn_batch *slots[2];
static pthread_t thread;
static atomic_bool is_working;
static long work_ms;
// The answer to the present command. It is printed at once, because a thread prints, too.
static char answer[8192];

static void must(cairn_status status) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(error));
        _Exit(1);
    }
}

// Returns whether a full disk can cause the status. Any other error ends the process.
static bool lacks_room(cairn_status status) {
    if (status != CAIRN_STATUS_DISK_FULL && status != CAIRN_STATUS_DISK_USAGE_HIGH &&
        status != CAIRN_STATUS_DISPATCH_BLOCKED) {
        must(status);
        return false;
    }
    cairn_error_free(error);
    return true;
}

// Returns false, and sets the answer, if the disk has no room for a command.
static bool fits(cairn_status status) {
    if (lacks_room(status)) {
        snprintf(answer, sizeof answer, "full %s", cairn_status_name(status));
    }
    return status == CAIRN_STATUS_OK;
}

static void add(const char *format, ...) {
    size_t length = strlen(answer);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(answer + length, sizeof answer - length, format, arguments);
    va_end(arguments);
}

// The next word of the command, or NULL.
static char *word() {
    return strtok(nullptr, " \n");
}

static uint64_t number() {
    return strtoull(word(), nullptr, 10);
}

// Returns the text before the separator, and moves `rest` behind it.
static char *cut(char **rest, const char *separator) {
    char *text = *rest;
    *rest += strcspn(text, separator);
    if (**rest != 0) {
        *(*rest)++ = 0;
    }
    return text;
}

typedef struct {
    const char *name;
    int length;
    int attempt;
} job;

static job job_at(const cairn_batch *batch, size_t index) {
    cairn_message_view view = CAIRN_MESSAGE_VIEW_INIT;
    must(cairn_batch_get(batch, index, &view));
    job found = {(const char *)view.body.data, (int)view.body.length, (int)view.reconsume_times};
    while (found.name[found.length - 1] == ' ') {
        found.length--;
    }
    return found;
}

static void report(const char *what, job one) {
    printf("%s %.*s %d\n", what, one.length, one.name, one.attempt);
}

static bool fails(job one) {
    return one.name[one.length - 1] == '!' && one.attempt == 0;
}

static void sleep_ms(long ms) {
    if (ms > 0) {
        nanosleep(&(struct timespec){0, ms * 1000 * 1000}, nullptr);
    }
}

// The jobs of a poll, of which those from `next` on are not finished.
typedef struct {
    cairn_batch *batch;
    size_t next;
} polled;

// Returns false if the disk has no room. Otherwise it frees the batch.
static bool finish(polled *jobs) {
    for (; jobs->next < cairn_batch_len(jobs->batch); jobs->next++) {
        job one = job_at(jobs->batch, jobs->next);
        bool was_held = false;
        cairn_status status =
            (fails(one) ? cairn_delivery_retry_later
                        : cairn_delivery_acknowledge)(consumer, jobs->batch, jobs->next, &was_held,
                                                      &error);
        if (lacks_room(status)) {
            printf("waits %s %s\n", fails(one) ? "retry" : "acknowledge",
                   cairn_status_name(status));
            return false;
        }
        report(was_held ? "finished" : "refused", one);
    }
    cairn_batch_free(jobs->batch);
    return true;
}

static void *work(void *unused) {
    static polled kept[MAX_KEPT];
    size_t count = 0;
    while (atomic_load(&is_working) && count < MAX_KEPT) {
        cairn_batch *batch = nullptr;
        cairn_status status = cairn_consumer_poll(consumer, 8, 100, &batch, &error);
        if (lacks_room(status)) {
            printf("waits poll %s\n", cairn_status_name(status));
            sleep_ms(100);
            continue;
        }
        for (size_t at = 0; at < cairn_batch_len(batch); at++) {
            report("got", job_at(batch, at));
        }
        sleep_ms(work_ms);
        kept[count++] = (polled){batch, 0};
        size_t left = 0;
        for (size_t at = 0; at < count; at++) {
            if (!finish(&kept[at])) {
                kept[left++] = kept[at];
            }
        }
        count = left;
    }
    return unused;
}

static int32_t listen_to(const cairn_batch *batch, void *) {
    job one = job_at(batch, 0);
    report("begins", one);
    sleep_ms(work_ms);
    report("returns", one);
    return fails(one) ? CAIRN_CONSUME_STATUS_RETRY_LATER : CAIRN_CONSUME_STATUS_SUCCESS;
}

static void open_store(const char *directory) {
    cairn_options *options = cairn_options_new();
    for (char *rest = word(); rest != nullptr; rest = word()) {
        cairn_str name = cairn_str_from(cut(&rest, "="));
        must(cairn_options_set(options, name, cairn_str_from(rest), &error));
    }
    fits(cairn_store_open(cairn_str_from(directory), options, &store, &error));
    cairn_options_free(options);
}

static void close_store() {
    if (atomic_exchange(&is_working, false)) {
        pthread_join(thread, nullptr);
    }
    cairn_push_consumer_free(listener); // waits for the running job
    fits(cairn_store_close(store, &error));
    cairn_consumer_free(consumer);
    cairn_store_free(store);
    listener = nullptr;
    consumer = nullptr;
}

static void append() {
    static char bodies[MAX_APPENDED][1 << 16];
    cairn_message messages[MAX_APPENDED];
    cairn_append_result results[MAX_APPENDED];
    cairn_str keys[MAX_APPENDED];
    size_t count = 0;
    for (char *rest = word(); rest != nullptr && count < MAX_APPENDED; rest = word(), count++) {
        cairn_message message = CAIRN_MESSAGE(TOPIC, "");
        const char *name = cut(&rest, ",");
        message.queue_id = CAIRN_ANY_QUEUE;
        message.delay_ms = strtoull(cut(&rest, ","), nullptr, 10);
        keys[count] = cairn_str_from(cut(&rest, ","));
        message.keys = &keys[count];
        message.key_count = keys[count].length > 0;
        message.unique_key = cairn_str_from(cut(&rest, ","));
        int length = snprintf(bodies[count], sizeof *bodies, "%s%*s", name, atoi(rest), "");
        message.body = (cairn_bytes){(const uint8_t *)bodies[count], (size_t)length};
        messages[count] = message;
        results[count] = (cairn_append_result)CAIRN_APPEND_RESULT_INIT;
    }
    cairn_status status =
        count == 1 ? cairn_store_append(store, messages, results, &error)
                   : cairn_store_append_many(store, messages, count, results, &count, &error);
    if (!fits(status)) {
        return;
    }
    for (const cairn_append_result *one = results; one < results + count; one++) {
        char id[64];
        must(cairn_append_result_message_id(one, id, sizeof id));
        add(" %" PRId64 ",%d,%" PRId64 ",%s,%s", one->physical_offset, (int)one->queue_id,
            one->queue_offset, one->repeated ? "true" : "false", id);
    }
}

static void cancel() {
    uint64_t count = 0;
    if (fits(cairn_store_cancel(store, CAIRN_STR(TOPIC), cairn_str_from(word()), &count, &error))) {
        add(" %" PRIu64, count);
    }
}

static void count_jobs() {
    cairn_backlog all = CAIRN_BACKLOG_INIT;
    if (fits(cairn_store_backlog(store, CAIRN_STR(GROUP), CAIRN_STR(TOPIC), &all, &error))) {
        add(" %" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64, all.ready, all.running, all.scheduled,
            all.dead);
    }
}

static void find_state() {
    int32_t state;
    must(cairn_store_job_state(store, CAIRN_STR(GROUP), cairn_str_from(word()), &state, &error));
    add(" ");
    for (const char *letter = cairn_job_state_name(state); *letter != 0; letter++) {
        add("%c", tolower(*letter));
    }
}

// Takes the options from the rest of the command.
static void subscribe(const char *group, const char *topic, bool is_listener) {
    cairn_consumer_options *options = cairn_consumer_options_new();
    must(cairn_consumer_options_subscribe(options, cairn_str_from(topic), nullptr, &error));
    for (char *rest = word(); rest != nullptr; rest = word()) {
        cairn_str name = cairn_str_from(cut(&rest, "="));
        must(cairn_consumer_options_set(options, name, cairn_str_from(rest), &error));
    }
    cairn_str name = cairn_str_from(group);
    fits(is_listener ? cairn_push_consumer_start(store, name, options, listen_to, nullptr, 1, 1,
                                                 &listener, &error)
                     : cairn_consumer_open(store, name, options, &consumer, &error));
    cairn_consumer_options_free(options);
}

static void join() {
    cairn_assigned_queues *queues = nullptr;
    must(cairn_consumer_assigned(consumer, &queues, &error));
    cairn_assigned_queues_free(queues);
}

static void take_job() {
    cairn_batch **slot = &slots[number()];
    cairn_batch_free(*slot);
    *slot = nullptr;
    if (fits(cairn_consumer_poll(consumer, 32, number(), slot, &error)) &&
        cairn_batch_len(*slot) > 0) {
        job one = job_at(*slot, 0);
        add(" %.*s %d %d", one.length, one.name, one.attempt,
            cairn_delivery_is_redelivery(*slot, 0));
    }
}

static void end_attempt(const char *command) {
    const cairn_batch *batch = slots[number()];
    cairn_status status = CAIRN_STATUS_INVALID_ARGUMENT;
    bool done = false;
    if (strcmp(command, "acknowledge") == 0) {
        status = cairn_delivery_acknowledge(consumer, batch, 0, &done, &error);
    } else if (strcmp(command, "retry") == 0) {
        status = cairn_delivery_retry_later(consumer, batch, 0, &done, &error);
    } else if (strcmp(command, "retry_after") == 0) {
        status = cairn_delivery_retry_after(batch, 0, number(), &done, &error);
    } else if (strcmp(command, "give_up") == 0) {
        must(cairn_delivery_note_error(batch, 0, CAIRN_STR("hopeless"), &error));
        status = cairn_delivery_give_up(batch, 0, &done, &error);
    } else if (strcmp(command, "give_back") == 0) {
        status = cairn_delivery_give_back(consumer, batch, 0, &done, &error);
    }
    if (fits(status)) {
        add(" %d", done);
    }
}

static void obey(const char *command, const char *directory) {
    if (strcmp(command, "open") == 0) {
        open_store(directory);
    } else if (strcmp(command, "append") == 0) {
        append();
    } else if (strcmp(command, "cancel") == 0) {
        cancel();
    } else if (strcmp(command, "backlog") == 0) {
        count_jobs();
    } else if (strcmp(command, "state") == 0) {
        find_state();
    } else if (strcmp(command, "subscribe") == 0) {
        subscribe(GROUP, TOPIC, false);
    } else if (strcmp(command, "join") == 0) {
        join();
    } else if (strcmp(command, "poll") == 0) {
        take_job();
    } else if (strcmp(command, "work") == 0) {
        work_ms = (long)number();
        atomic_store(&is_working, true);
        must(pthread_create(&thread, nullptr, work, nullptr) == 0 ? CAIRN_STATUS_OK
                                                                  : CAIRN_STATUS_OUT_OF_MEMORY);
    } else if (strcmp(command, "listen") == 0) {
        work_ms = (long)number();
        const char *group = word();
        subscribe(group, word(), true);
    } else if (strcmp(command, "close") == 0) {
        close_store();
    } else {
        end_attempt(command);
    }
}

int main(int argc, char **argv) {
    // All threads inherit this, so that only sigwait below gets the signals.
    sigset_t stops;
    sigemptyset(&stops);
    sigaddset(&stops, SIGTERM);
    sigaddset(&stops, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &stops, nullptr);
    setvbuf(stdout, nullptr, _IOLBF, 0);
    puts("ok");
    char line[8192];
    while (argc == 2 && fgets(line, sizeof line, stdin) != nullptr) {
        const char *command = strtok(line, " \n");
        strcpy(answer, "ok");
        if (strcmp(command, "wait") == 0) {
            int signal_number;
            puts("ok");
            sigwait(&stops, &signal_number);
            close_store();
            return strcmp(answer, "ok") != 0;
        }
        obey(command, argv[1]);
        puts(answer);
    }
    return 0;
}
