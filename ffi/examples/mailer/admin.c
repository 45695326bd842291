// Schedules a nightly job, counts the jobs, and backs up the store.
#include <inttypes.h>

#include "must.h"

int main() {
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_str data = CAIRN_STR("data");
    must(cairn_store_open_with(data, CAIRN_STR("preset=jobs"), &store, &error), &error);

    cairn_str at_three = CAIRN_STR("0 3 * * * Europe/Berlin");
    cairn_message report = CAIRN_MESSAGE("mails", "reports@example.com");
    must(cairn_store_every(store, at_three, CAIRN_STR("nightly"), &report, nullptr, &error),
         &error);

    cairn_backlog jobs = CAIRN_BACKLOG_INIT;
    must(cairn_store_backlog(store, CAIRN_STR("senders"), report.topic, &jobs, &error), &error);
    printf("%" PRIu64 " ready, %" PRIu64 " running, %" PRIu64 " scheduled\n", jobs.ready,
           jobs.running, jobs.scheduled);

    // Also while programs use the store.
    must(cairn_backup(data, CAIRN_STR("backup"), nullptr, nullptr, nullptr, &error), &error);

    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}
