// A producer or worker of a job queue. program.py describes its commands.
//
// SPDX-License-Identifier: Apache-2.0
#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cairnlog.h"

#define GROUP CAIRN_STR("workers")
#define TOPIC CAIRN_STR("jobs")

static cairn_error *error;
static cairn_store *store;
static cairn_consumer *consumer;
static cairn_batch *jobs[2];

static void must(cairn_status status) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(error));
        exit(1);
    }
}

// The next word of the command, or NULL.
static char *word(void) {
    return strtok(NULL, " \n");
}

static uint64_t number(void) {
    return strtoull(word(), NULL, 10);
}

static void open_store(const char *directory) {
    cairn_options *options = cairn_options_new();
    for (char *name = word(); name != NULL; name = word()) {
        char *value = strchr(name, '=');
        *value++ = 0;
        must(cairn_options_set(options, cairn_str_from(name), cairn_str_from(value), &error));
    }
    must(cairn_store_open(cairn_str_from(directory), options, &store, &error));
    cairn_options_free(options);
}

static void append(void) {
    static char body[1 << 16];
    char *name = word(), id[64];
    cairn_message job = CAIRN_MESSAGE("jobs", "");
    job.unique_key = cairn_str_from(name);
    job.delay_ms = number();
    job.body.data = (const uint8_t *)body;
    job.body.length = (size_t)snprintf(body, sizeof body, "%s%*s", name, (int)number(), "");
    cairn_append_result placed = CAIRN_APPEND_RESULT_INIT;
    must(cairn_store_append(store, &job, &placed, &error));
    must(cairn_append_result_message_id(&placed, id, sizeof id));
    printf("%s", id);
}

static void print_backlog(void) {
    cairn_backlog all = CAIRN_BACKLOG_INIT;
    must(cairn_store_backlog(store, GROUP, TOPIC, &all, &error));
    printf("%" PRIu64 " %" PRIu64 " %" PRIu64 " %" PRIu64, all.ready, all.running, all.scheduled,
           all.dead);
}

static void print_state(void) {
    int32_t state;
    must(cairn_store_job_state(store, GROUP, cairn_str_from(word()), &state, &error));
    for (const char *letter = cairn_job_state_name(state); *letter != 0; letter++) {
        putchar(tolower(*letter));
    }
}

static void join(void) {
    cairn_consumer_options *options = cairn_consumer_options_new();
    must(cairn_consumer_options_subscribe(options, TOPIC, NULL, &error));
    cairn_str backoff = CAIRN_STR("100ms");
    must(cairn_consumer_options_set(options, CAIRN_STR("retry_delays"), backoff, &error));
    must(cairn_consumer_open(store, GROUP, options, &consumer, &error));
    cairn_consumer_options_free(options);
}

static void take_job(void) {
    cairn_batch **slot = &jobs[number()];
    cairn_batch_free(*slot);
    must(cairn_consumer_poll(consumer, 32, number(), slot, &error));
    if (cairn_batch_len(*slot) > 0) {
        cairn_message_view job = CAIRN_MESSAGE_VIEW_INIT;
        must(cairn_batch_get(*slot, 0, &job));
        for (size_t at = 0; at < job.body.length && job.body.data[at] != ' '; at++) {
            putchar(job.body.data[at]);
        }
        printf(" %d %d", (int)job.reconsume_times, cairn_delivery_is_redelivery(*slot, 0));
    }
}

static void end_attempt(const char *command) {
    const cairn_batch *job = jobs[number()];
    bool done = false;
    if (strcmp(command, "acknowledge") == 0) {
        must(cairn_delivery_acknowledge(consumer, job, 0, &done, &error));
    } else if (strcmp(command, "retry") == 0) {
        must(cairn_delivery_retry_later(consumer, job, 0, &done, &error));
    } else if (strcmp(command, "retry_after") == 0) {
        must(cairn_delivery_retry_after(job, 0, number(), &done, &error));
    } else if (strcmp(command, "give_up") == 0) {
        must(cairn_delivery_note_error(job, 0, CAIRN_STR("hopeless"), &error));
        must(cairn_delivery_give_up(job, 0, &done, &error));
    } else if (strcmp(command, "give_back") == 0) {
        must(cairn_delivery_give_back(consumer, job, 0, &done, &error));
    }
    printf("%d", done);
}

int main(int argc, char **argv) {
    char line[1024];
    while (argc == 2 && fgets(line, sizeof line, stdin) != NULL) {
        const char *command = strtok(line, " \n");
        if (strcmp(command, "open") == 0) {
            open_store(argv[1]);
        } else if (strcmp(command, "append") == 0) {
            append();
        } else if (strcmp(command, "backlog") == 0) {
            print_backlog();
        } else if (strcmp(command, "state") == 0) {
            print_state();
        } else if (strcmp(command, "join") == 0) {
            join();
        } else if (strcmp(command, "poll") == 0) {
            take_job();
        } else {
            end_attempt(command);
        }
        printf(" ok\n");
        fflush(stdout);
    }
    return 0;
}
