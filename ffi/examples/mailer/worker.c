// Works on jobs until SIGTERM or Ctrl-C, and retries failed ones with a backoff.
#include <signal.h>
#include <string.h>

#include "must.h"

static volatile sig_atomic_t stopping = 0;

static void stop(int number) {
    stopping = number;
}

static bool send_mail(cairn_bytes address) {
    if (memchr(address.data, '@', address.length) == nullptr) {
        return false;
    }
    printf("sent to %.*s\n", (int)address.length, (const char *)address.data);
    return fflush(stdout) == 0;
}

int main() {
    signal(SIGTERM, stop);
    signal(SIGINT, stop);
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_str options = CAIRN_STR("preset=jobs");
    must(cairn_store_open_with(CAIRN_STR("data"), options, &store, &error), &error);

    cairn_consumer *worker = nullptr;
    cairn_consumer_options *mails = cairn_consumer_options_new();
    cairn_str backoff = CAIRN_STR("30s,5m,1h");
    must(cairn_consumer_options_subscribe(mails, CAIRN_STR("mails"), nullptr, &error), &error);
    must(cairn_consumer_options_set(mails, CAIRN_STR("retry_delays"), backoff, &error), &error);
    must(cairn_consumer_options_set_max_reconsume_times(mails, 5), &error);
    must(cairn_consumer_open(store, CAIRN_STR("senders"), mails, &worker, &error), &error);
    cairn_consumer_options_free(mails);

    while (!stopping) {
        cairn_batch *jobs = nullptr;
        must(cairn_consumer_poll(worker, 1, 1000, &jobs, &error), &error); // waits up to 1000 ms
        for (size_t index = 0; index < cairn_batch_len(jobs); index++) {
            cairn_message_view job = CAIRN_MESSAGE_VIEW_INIT;
            if (cairn_batch_get(jobs, index, &job) == CAIRN_STATUS_OK && send_mail(job.body)) {
                must(cairn_delivery_acknowledge(worker, jobs, index, nullptr, &error), &error);
            } else {
                cairn_str reason = CAIRN_STR("the body is no address");
                must(cairn_delivery_note_error(jobs, index, reason, &error), &error);
                must(cairn_delivery_retry_later(worker, jobs, index, nullptr, &error), &error);
            }
        }
        cairn_batch_free(jobs);
    }
    cairn_consumer_free(worker);
    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}
