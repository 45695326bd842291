// Schedules a nightly job, counts the jobs, and backs up the store.
#include <iostream>

#include "cairnlog.hpp"

int main() {
    cairnlog::Store store("data", {{"preset", "jobs"}});
    store.every("0 3 * * * Europe/Berlin", "nightly", {"mails", "reports@example.com"});

    const auto jobs = store.backlog("senders", "mails");
    std::cout << jobs.ready << " ready, " << jobs.running << " running, " << jobs.scheduled
              << " scheduled\n";

    cairnlog::backup("data", "backup"); // also while programs use the store
    store.close();
}
