// A job queue: appends a job, works on it, and prints the counts.
//
//     workers DIRECTORY
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "cairnlog.h"

// Ends the program if a call failed.
static void must(cairn_status status, cairn_error **error) {
    if (status != CAIRN_STATUS_OK) {
        fprintf(stderr, "%s: %s\n", cairn_status_name(status), cairn_error_message(*error));
        exit(1);
    }
}

// A real worker sets this at SIGTERM. This one stops after its first job.
static bool stopping = false;

// Returns false if the job failed.
static bool send_mail(cairn_bytes mail) {
    stopping = true;
    return printf("sent: %.*s\n", (int)mail.length, (const char *)mail.data) > 0;
}

static void work(cairn_store *store) {
    cairn_error *error = NULL;

    cairn_consumer *worker = NULL; // in any number of processes
    cairn_consumer_options *mails = cairn_consumer_options_new();
    must(cairn_consumer_options_subscribe(mails, CAIRN_STR("mails"), NULL, &error), &error);
    must(cairn_consumer_open(store, CAIRN_STR("senders"), mails, &worker, &error), &error);
    cairn_consumer_options_free(mails);
    while (!stopping) {
        cairn_batch *jobs = NULL;
        cairn_message_view job = CAIRN_MESSAGE_VIEW_INIT;
        must(cairn_consumer_poll(worker, 1, 1000, &jobs, &error), &error);
        for (size_t index = 0; index < cairn_batch_len(jobs); index++) {
            must(cairn_batch_get(jobs, index, &job), &error);
            if (send_mail(job.body)) {
                must(cairn_delivery_acknowledge(worker, jobs, index, NULL, &error), &error);
            } else {
                must(cairn_delivery_retry_later(worker, jobs, index, NULL, &error), &error);
            }
        }
        cairn_batch_free(jobs);
    }
    cairn_consumer_free(worker);
}

static void print_counts(cairn_store *store) {
    cairn_error *error = NULL;

    cairn_backlog jobs = CAIRN_BACKLOG_INIT;
    must(cairn_store_backlog(store, CAIRN_STR("senders"), CAIRN_STR("mails"), &jobs, &error),
         &error);
    printf("%" PRIu64 " ready, %" PRIu64 " running, %" PRIu64 " scheduled, %" PRIu64 " dead\n",
           jobs.ready, jobs.running, jobs.scheduled, jobs.dead);
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    cairn_str directory = cairn_str_from(argv[1]);
    cairn_error *error = NULL;

    cairn_store *store = NULL;
    cairn_options *options = cairn_options_new();
    must(cairn_options_set_preset(options, CAIRN_PRESET_JOBS), &error);
    must(cairn_store_open(directory, options, &store, &error), &error);
    cairn_options_free(options);
    cairn_message mail = CAIRN_MESSAGE("mails", "{\"order\": 42}");
    must(cairn_store_append(store, &mail, NULL, &error), &error);

    work(store);
    print_counts(store);

    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}

// Output:
// sent: {"order": 42}
// 0 ready, 0 running, 0 scheduled, 0 dead
