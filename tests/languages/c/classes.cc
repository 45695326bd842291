// The classes of cairnlog.hpp: append, read, follow, consume, flush, back up, and errors.
#include <map>

#include "check_classes.h"

static void append_in_every_way(const std::string &directory) {
    const std::map<std::string, std::string> options = {{"segment_size_bytes", "64K"},
                                                        {"flush_interval_ms", "1h"}};
    cairnlog::Store store(directory + "/many", options);
    const auto both = store.append_many({{"orders", "1", "new", {"a"}}, {"orders", "2"}});
    CHECK(both.size() == 2 && both[1].queue_offset == 1);
    CHECK(!store.wait_durable(both[1].end_offset, 0ms));
    store.flush();
    CHECK(store.wait_durable(both[1].end_offset));
    CHECK(store.positions().durable_offset == both[1].end_offset);
    CHECK(store.append_async({"orders", "3"}).get().queue_offset == 2);
    CHECK(status_of([&] { store.append_async({"", "4"}); }) == CAIRN_STATUS_TOPIC_EMPTY);
    try {
        store.append_many(std::vector<cairnlog::Message>{{"orders", "4"}, {"", "5"}});
        CHECK(false);
    } catch (const cairnlog::Error &error) {
        CHECK(error.appended().size() == 1 && error.appended()[0].queue_offset == 3);
    }
    CHECK(store.messages().begin()->keys() == "a" && !store.failure());

    const std::vector<std::string> topics = {"orders", "returns"};
    const std::vector<std::pair<std::string, std::string>> first = {{"start_from", "first"}};
    CHECK(!store.consumer("a", topics, first).poll(9, LONG).empty());
    CHECK(!store.consumer("b", topics, {{"start_from", "first"}}).poll(9, LONG).empty());
    CHECK(!store.consumer("c", "orders", first).poll(9, LONG).empty());
    CHECK(!store.consumer("d", {"orders", "returns"}, first).poll(9, LONG).empty());
    CHECK(!store.consumer("f", topics).poll(9, LONG).empty());
    CHECK(store.consumer("e", topics, {{"start_from", "last"}}).poll(9, 0ms).empty());
    CHECK(store.consumer_offset("e", "orders", 0) == 4 && store.remove_consumed().files == 0);

    cairn_store *opened = nullptr;
    const std::string path = directory + "/many";
    CHECK(cairn_store_open_reader(cairn_str_from(path.c_str()), nullptr, &opened, nullptr) == 0);
    CHECK(cairnlog::Store(opened).messages().begin()->body() == "1");
}

static void flush_and_back_up(const std::string &directory) {
    const std::string from = directory + "/from", to = directory + "/to";
    // With this interval, only flush makes the message durable.
    cairnlog::Store store(from, {{"segment_size_bytes", "64K"}, {"flush_interval_ms", "1h"}});
    const auto end = store.append("orders", "20 pears").end_offset;
    CHECK(cairn_store_wait_durable(store.get(), end, 0, nullptr) == CAIRN_STATUS_WAIT_TIMEOUT);
    store.flush();
    CHECK(cairn_store_wait_durable(store.get(), end, 0, nullptr) == CAIRN_STATUS_OK);

    const auto report = cairnlog::backup(from, to);
    CHECK(report.end_offset == end && report.bytes_copied >= static_cast<std::uint64_t>(end));
    const cairnlog::Store copy(to);
    CHECK(copy.messages().begin()->body() == "20 pears");
    CHECK(status_of([&] { cairnlog::backup(from, to); }) == CAIRN_STATUS_STORE_LOCKED);
    const auto with_wrong_option = [&] { cairnlog::backup(from, to, {{"no_option", "1"}}); };
    CHECK(status_of(with_wrong_option) == CAIRN_STATUS_INVALID_ARGUMENT);
    store.close();
    CHECK(status_of([&] { store.flush(); }) == CAIRN_STATUS_STORE_CLOSED);
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    flush_and_back_up(argv[1]);
    append_in_every_way(argv[1]);
    const std::string path = std::string(argv[1]) + "/store";
    cairnlog::Store store(path, {{"flush_mode", "sync"},
                                 {"segment_size_bytes", "64K"},
                                 {"sync_flush_timeout_ms", "60s"},
                                 {"page_cache_busy_timeout_ms", "60s"}});
    const auto placed = store.append("orders", "20 pears");
    CHECK(placed.queue_id == 0 && placed.queue_offset == 0);
    for (int number = 0; number < 600; number++) {
        const std::string body = std::to_string(number);
        cairnlog::Message message{"numbers", body, "even"};
        message.keys = {"all", body};
        message.properties = {{"colour", "red"}};
        message.wait = false;
        store.append(message);
    }
    int count = 0;
    for (const auto &message : store.messages()) {
        CHECK(message.topic() == (count == 0 ? "orders" : "numbers"));
        CHECK(message.body() == (count == 0 ? "20 pears" : std::to_string(count - 1)));
        CHECK(message.content() == message.body() && message.text() == message.body());
        CHECK(message.property("colour").has_value() == (count > 0));
        count++;
    }
    CHECK(count == 601);
    auto tail = store.follow("orders");
    const auto first = tail.next(LONG);
    CHECK(first.has_value() && first->body() == "20 pears");
    CHECK(!tail.next(0ms).has_value());

    // Waits until consumers find the first messages, because a poll below needs two at once.
    auto numbers = store.consumer("first", "numbers", CAIRN_START_FROM_FIRST);
    for (size_t seen = 0; seen < 3; seen++) {
        CHECK(numbers.poll(1, LONG).at(0).acknowledge());
    }
    auto worker = store.consumer("billing", "numbers", CAIRN_START_FROM_FIRST);
    const auto deliveries = worker.poll(2, LONG);
    CHECK(deliveries.size() == 2 && deliveries[0].keys() == "all 0");
    CHECK(deliveries[0].acknowledge() && !deliveries[0].acknowledge());
    deliveries[1].retry_later();
    const auto stopped = worker.poll(1, LONG);
    CHECK(stopped[0].extend(1h) && !deliveries[0].extend(1h));
    CHECK(stopped[0].set_started(false) && !deliveries[0].set_started(false));
    CHECK(stopped.size() == 1 && stopped[0].give_back() && !stopped[0].give_back());
    const auto again = worker.poll(1, LONG);
    CHECK(again.size() == 1 && !again[0].id().empty() && again[0].id() == stopped[0].id());
    CHECK(again[0].get().reconsume_times == 0 && again[0].id() != deliveries[0].id());

    try {
        store.append("no topic", "x");
        CHECK(false);
    } catch (const cairnlog::Error &error) {
        CHECK(error.status() == CAIRN_STATUS_TOPIC_ILLEGAL && *error.what() != '\0');
    }
    try {
        cairnlog::Store(path, {{"no_option", "1"}});
        CHECK(false);
    } catch (const cairnlog::Error &error) {
        CHECK(error.status() == CAIRN_STATUS_INVALID_ARGUMENT);
    }
    cairnlog::Message delayed{"reminders", "call Ada"};
    delayed.delay_level = -1;
    const auto end = store.append("orders", "3 plums").end_offset;
    try {
        store.append(delayed);
        CHECK(false);
    } catch (const cairnlog::Error &error) {
        CHECK(error.status() == CAIRN_STATUS_INVALID_ARGUMENT);
    }
    CHECK(store.append("orders", "1 fig").physical_offset == end);
    const auto now = std::chrono::system_clock::now();
    cairnlog::Message timed{"reminders", "call Bob"};
    timed.delay = 50ms;
    store.append(timed);
    const auto called = store.follow("reminders").next(LONG);
    CHECK(called.has_value() && called->body() == "call Bob");
    // The store counts whole milliseconds.
    CHECK(std::chrono::system_clock::now() - now >= 49ms);
    timed.deliver_at = now + 1h;
    try {
        store.append(timed);
        CHECK(false);
    } catch (const cairnlog::Error &error) {
        CHECK(std::string_view(error.what()).contains("deliver_at_ms"));
    }
    timed.delay = {};
    const auto waits = store.append(timed).physical_offset;
    const auto due = std::to_string(cairnlog::detail::since_epoch(*timed.deliver_at));
    CHECK(store.read_at(waits).property("TIMER_DELIVER_MS") == due);
    for (const auto &message : store.messages()) {
        CHECK(message.get().physical_offset != waits);
    }
    cairnlog::Message once{"orders", "1 kiwi"};
    once.unique_key = "order-42";
    once.expires = 1h;
    CHECK(store.append(once).repeated == 0 && store.append(once).repeated == 1);
    CHECK(store.every("10m", "look", {"jobs", "look"}).repeated == 0);
    CHECK(store.every("10m", "look", {"jobs", "look"}).repeated == 1);
    store.close();
    CHECK(first->body() == "20 pears");
    return 0;
}
