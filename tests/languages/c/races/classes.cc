// Uses the classes on several threads, for ThreadSanitizer with a library that is not instrumented.
//
//     classes DIRECTORY CASE
//
// The cases whose name begins with "wrong" have a race on `unguarded`. All others are correct.
// Threads wait for each other with relaxed atomics, which order nothing for the sanitizer.
#include <atomic>
#include <map>
#include <thread>

#include "check_classes.h"

using cairnlog::Store;

constexpr std::size_t COUNT = 50;

int unguarded;

static Store open_sync(const std::string &path) {
    return Store(path, {{"flush_mode", "sync"},
                        {"segment_size_bytes", "64K"},
                        {"sync_flush_timeout_ms", "60s"},
                        {"page_cache_busy_timeout_ms", "60s"}});
}

// Runs `step` for each number below `count`, in this order, on two threads that take turns.
static void take_turns(std::size_t count, auto step) {
    std::atomic<std::size_t> turn{0};
    const auto run = [&](std::size_t first) {
        for (std::size_t number = first; number < count; number += 2) {
            while (turn.load(std::memory_order_relaxed) != number) {
                std::this_thread::sleep_for(1ms);
            }
            step(number);
            turn.store(number + 1, std::memory_order_relaxed);
        }
    };
    const std::jthread other(run, 1);
    run(0);
}

static void futures(const std::string &path) {
    Store store = open_sync(path);
    take_turns(COUNT, [&](std::size_t number) {
        const auto result = store.append_async({"orders", "20 pears"}).get();
        CHECK(static_cast<std::size_t>(result.queue_offset) == 2 * number);
        store.append_async({"orders", "a future that is dropped at once"});
    });
}

// The exception of a future is freed by the thread that uses it last. A store cannot be made to
// fail so often, so a thread of the test completes the futures.
static void failures(const std::string &path) {
    cairn_store *store = nullptr;
    cairn_error *error = nullptr;
    const auto status =
        cairn_store_open_reader(cairn_str_from(path.c_str()), nullptr, &store, &error);
    for (std::size_t number = 0; number < 10 * COUNT; number++) {
        auto *promise = new std::promise<cairn_append_result>();
        auto future = promise->get_future();
        std::thread completer(cairnlog::detail::complete, status, nullptr, error, promise);
        CHECK(status_of([&] { future.get(); }) == CAIRN_STATUS_STORE_NOT_FOUND);
        completer.join();
    }
    cairn_error_free(error);
}

// A message tells another thread that its data is ready.
static void tails(const std::string &path) {
    Store store = open_sync(path);
    const Store reader = Store::open_reader(path);
    std::vector<std::size_t> data(COUNT);
    const auto follow = [&](cairnlog::Tail tail) {
        for (std::size_t number = 0; number < COUNT; number++) {
            const auto message = tail.next(LONG).value();
            CHECK(message.body() == std::to_string(data[number]));
        }
    };
    std::thread followers[] = {std::thread(follow, store.tail("orders")),
                               std::thread(follow, store.follow("orders")),
                               std::thread(follow, reader.tail("orders"))};
    for (std::size_t number = 0; number < COUNT; number++) {
        data[number] = number + 1;
        store.append_batch("orders", {std::to_string(number + 1)});
    }
    for (auto &follower : followers) {
        follower.join();
    }
}

static void fill(Store &store) {
    for (std::size_t number = 0; number < COUNT; number++) {
        store.append("orders", "20 pears");
    }
}

// Polls for a job, runs `work`, and calls `finish` for the job. It uses the C functions, because a
// Delivery shares the ownership of its consumer, which orders the threads by itself.
template <typename Finish, typename Work>
static void run_job(const cairnlog::Consumer &consumer, Finish finish, Work work) {
    cairn_batch *job = nullptr;
    bool is_done = false;
    CHECK(cairn_consumer_poll(consumer.get(), 1, 60000, &job, nullptr) == CAIRN_STATUS_OK);
    CHECK(cairnlog::MessageView({job, [](cairn_batch *) {}}, 0).body().size() > 0);
    work();
    CHECK(finish(consumer.get(), job, 0, &is_done, nullptr) == CAIRN_STATUS_OK && is_done);
    cairn_batch_free(job);
}

// Only one thread at a time has a job, or a queue that is consumed in order.
static void consumers(const std::string &path) {
    Store store = open_sync(path);
    fill(store);
    auto in_order = store.consumer("a", "orders", {{"start_from", "first"}, {"order", "orderly"}});
    std::size_t done = 0;
    take_turns(COUNT, [&](std::size_t number) {
        run_job(in_order, cairn_delivery_acknowledge, [&] { CHECK(done++ == number); });
    });

    auto worker = store.consumer("b", "mails", {{"start_from", "first"}});
    store.append("mails", "ada@example.com");
    std::size_t attempts = 0;
    take_turns(2, [&](std::size_t number) {
        run_job(worker, cairn_delivery_give_back, [&] { CHECK(attempts++ == number); });
    });
}

// An append is no lock.
static void wrong_writers(const std::string &path) {
    Store store = open_sync(path);
    take_turns(2, [&](std::size_t) {
        store.append("orders", "before");
        unguarded++;
        store.append_async({"orders", "after"}).get();
    });
}

// Different jobs can run at the same time.
static void wrong_workers(const std::string &path) {
    Store store = open_sync(path);
    fill(store);
    auto worker = store.consumer("a", "orders", {{"start_from", "first"}});
    take_turns(COUNT, [&](std::size_t) {
        run_job(worker, cairn_delivery_acknowledge, [] { unguarded++; });
    });
}

int main(int argc, char **argv) {
    CHECK(argc == 3);
    const std::map<std::string, void (*)(const std::string &)> cases = {
        {"futures", futures},
        {"failures", failures},
        {"tails", tails},
        {"consumers", consumers},
        {"wrong_writers", wrong_writers},
        {"wrong_workers", wrong_workers},
    };
    cases.at(argv[2])(std::string(argv[1]) + "/" + argv[2]);
    return 0;
}
