// Lists the jobs that have failed, and retries them at once.
#include <print>

#include "cairnlog.hpp"

int main() {
    cairnlog::Store store("data", {{"preset", "jobs"}});
    const auto page = store.job_page("senders", "mails", CAIRN_JOB_SET_RETRYING);
    for (const auto &job : page.jobs) {
        std::println("{}: {}", job.id, job.error.value_or(""));
    }
    store.retry_jobs("senders", "mails", CAIRN_JOB_SET_RETRYING);
    store.close();
}
