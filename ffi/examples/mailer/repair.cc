// Lists the jobs that have failed, and retries them at once.
#include <iostream>

#include "cairnlog.hpp"

int main() {
    cairnlog::Store store("data", {{"preset", "jobs"}});
    const auto page = store.job_page("senders", "mails", CAIRN_JOB_SET_RETRYING);
    for (const auto &job : page.jobs) {
        std::cout << job.id << ": " << job.error.value_or("") << '\n';
    }
    store.retry_jobs("senders", "mails", CAIRN_JOB_SET_RETRYING);
    store.close();
}
