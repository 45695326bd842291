// Works on jobs until SIGTERM or Ctrl-C, and retries failed ones with a backoff.
#include <csignal>
#include <cstdio>
#include <format>
#include <print>

#include "cairnlog.hpp"

static volatile std::sig_atomic_t stopping = 0;

static void send_mail(std::string_view address) {
    if (!address.contains('@')) {
        throw std::invalid_argument(std::format("{} is no address", address));
    }
    std::println("sent to {}", address);
    std::fflush(stdout);
}

int main() {
    std::signal(SIGTERM, [](int number) { stopping = number; });
    std::signal(SIGINT, [](int number) { stopping = number; });
    cairnlog::Store store("data", {{"preset", "jobs"}});
    auto worker = store.consumer("senders", "mails",
                                 {{"retry_delays", "30s,5m,1h"}, {"max_reconsume_times", "5"}});
    while (!stopping) {
        for (const auto &job : worker.poll(1, std::chrono::seconds(1))) {
            try {
                send_mail(job.text());
                job.acknowledge();
            } catch (const std::exception &failure) {
                job.note_error(failure.what());
                job.retry_later();
            }
        }
    }
    store.close();
}
