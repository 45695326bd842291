// Appends a job, makes it durable, and runs a worker with retries until the job is done.
//
//     first_job DIRECTORY
#include <stdatomic.h>
#include <time.h>

#include "mailer/must.h"

static atomic_bool sent;

static int32_t send_mail(const cairn_batch *jobs, void *) {
    cairn_message_view job = CAIRN_MESSAGE_VIEW_INIT;
    if (cairn_batch_get(jobs, 0, &job) != CAIRN_STATUS_OK ||
        printf("sent to %.*s\n", (int)job.body.length, (const char *)job.body.data) < 0) {
        return CAIRN_CONSUME_STATUS_RETRY_LATER;
    }
    atomic_store(&sent, true);
    return CAIRN_CONSUME_STATUS_SUCCESS;
}

int main(int argc, char **argv) {
    if (argc != 2) {
        fprintf(stderr, "usage: %s DIRECTORY\n", argv[0]);
        return 2;
    }
    cairn_str directory = cairn_str_from(argv[1]);

    cairn_error *error = nullptr; // `must` prints it and exits if a call has failed
    cairn_store *store = nullptr;
    cairn_message mail = CAIRN_MESSAGE("mails", "ada@example.com");
    must(cairn_store_open_with(directory, CAIRN_STR("preset=jobs"), &store, &error), &error);
    must(cairn_store_append(store, &mail, nullptr, &error), &error); // a job
    must(cairn_store_flush(store, &error), &error);                  // now it is on disk

    // Its worker calls your `send_mail` on 4 threads. That returns "success" or "retry later".
    cairn_push_consumer *worker = nullptr;
    cairn_consumer_options *mails = cairn_consumer_options_new();
    cairn_str group = CAIRN_STR("senders"), backoff = CAIRN_STR("30s,5m,1h");
    must(cairn_consumer_options_subscribe(mails, mail.topic, nullptr, &error), &error);
    must(cairn_consumer_options_set(mails, CAIRN_STR("retry_delays"), backoff, &error), &error);
    must(cairn_push_consumer_start(store, group, mails, send_mail, nullptr, 4, 1, &worker, &error),
         &error);

    cairn_consumer_options_free(mails);
    while (!atomic_load(&sent)) { // a service would wait for its signal to stop
        nanosleep(&(struct timespec){.tv_nsec = 10 * 1000 * 1000}, nullptr);
    }
    cairn_push_consumer_free(worker); // waits for running jobs
    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}

// Output:
// sent to ada@example.com
