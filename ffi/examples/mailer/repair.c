// Lists the jobs that have failed, and retries them at once.
#include "must.h"

int main() {
    cairn_error *error = nullptr;
    cairn_store *store = nullptr;
    cairn_str options = CAIRN_STR("preset=jobs");
    must(cairn_store_open_with(CAIRN_STR("data"), options, &store, &error), &error);

    cairn_str group = CAIRN_STR("senders"), topic = CAIRN_STR("mails"), cursor = CAIRN_STR("");
    int32_t state = CAIRN_JOB_SET_RETRYING;
    cairn_job_list *jobs = nullptr;
    must(cairn_store_job_page(store, group, topic, state, cursor, 100, &jobs, &error), &error);
    for (size_t index = 0; index < cairn_job_list_len(jobs); index++) {
        cairn_job job = CAIRN_JOB_INIT;
        must(cairn_job_list_get(jobs, index, &job), &error);
        printf("%.*s: %.*s\n", (int)job.id.length, job.id.data, (int)job.error.length,
               job.error.data);
    }
    cairn_job_list_free(jobs);
    // When you have fixed the cause:
    must(cairn_store_retry_jobs(store, group, topic, state, nullptr, &error), &error);

    must(cairn_store_close(store, &error), &error);
    cairn_store_free(store);
    return 0;
}
