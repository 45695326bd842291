// Uses a log in C++: appends a batch, replays it, and reads beside the writer.
//
//     log_steps DIRECTORY
#include <print>

#include "cairnlog.hpp"

using namespace std::chrono_literals;

static void read_beside_the_writer(const std::string &directory) {
    const auto reader = cairnlog::Store::open_reader(directory);
    auto tail = reader.tail("orders", 0, 1); // queue 0, from queue offset 1 on
    if (const auto message = tail.next(60s)) {
        std::println("{}", message->body());
    }

    std::size_t bytes = 0;
    auto cursor = reader.cursor(); // or topic_cursor("orders"), or queue_cursor("orders", 0)
    while (cursor.next()) {        // next(1s) waits for a message
        bytes += cursor.body().size();
    }
    std::println("{} bytes of bodies", bytes);

    cairnlog::ScanOptions newest_first;
    newest_first.topic = "orders";
    newest_first.reverse = true;
    if (auto newest = reader.cursor(newest_first); newest.next()) {
        std::println("the last order: {}", newest.body());
    }

    cairnlog::ScanOptions history;
    history.topic = "orders";
    history.key = "ada";
    history.from_time = std::chrono::system_clock::now() - 1h;
    auto page = reader.cursor(history);
    for (int count = 0; count < 50 && page.next(); count++) {
        std::println("for ada: {}", page.body());
    }
    history.from_offset = page.offset(); // the next page begins here, also in reverse
}

static void pack_and_unpack(cairnlog::Store &store) {
    store.append_packed("readings", {"21.5 degrees", "21.6 degrees"}); // one compressed message
    cairnlog::ScanOptions readings;
    readings.topic = "readings";
    for (auto cursor = store.cursor(readings); cursor.next();) {
        std::println("{}", cursor.body());
    }

    const std::vector<cairnlog::Message> alarms = {
        {.topic = "alarms", .body = "too hot", .tag = "urgent", .keys = {"oven"}},
        {.topic = "alarms", .body = "door open", .keys = {"fridge"}},
    };
    store.append_packed_as({.topic = "alarms", .keys = {"kitchen"}}, alarms);
}

static void write_and_replay(const std::string &directory) {
    cairnlog::Store store(directory, {{"segment_size_bytes", "64M"}});
    const auto first = store.append({"orders", "20 pears", "new", {"ada"}}); // with tag and key
    store.append_batch("orders", {"3 plums", "1 fig"});                      // both or none
    store.flush();
    for (const auto &message : store.messages_from(first.end_offset)) {
        std::println("{}", message.body());
    }
    read_beside_the_writer(directory);
    pack_and_unpack(store);
    store.close();
}

int main(int argc, char **argv) {
    if (argc != 2) {
        std::println(stderr, "usage: {} DIRECTORY", argv[0]);
        return 2;
    }
    try {
        write_and_replay(argv[1]);
    } catch (const cairnlog::Error &error) {
        std::println(stderr, "{}", error.what());
        return 1;
    }
    return 0;
}

// Output:
// 3 plums
// 1 fig
// 3 plums
// 20 bytes of bodies
// the last order: 1 fig
// for ada: 20 pears
// 21.5 degrees
// 21.6 degrees
