// Schedules a nightly job, counts the jobs, and backs up the store.
#include <print>

#include "cairnlog.hpp"

int main() {
    cairnlog::Store store("data", {{"preset", "jobs"}});
    store.every("0 3 * * * Europe/Berlin", "nightly", {"mails", "reports@example.com"});

    const auto jobs = store.backlog("senders", "mails");
    std::println("{} ready, {} running, {} scheduled", jobs.ready, jobs.running, jobs.scheduled);

    cairnlog::backup("data", "backup"); // also while programs use the store
    store.close();
}
