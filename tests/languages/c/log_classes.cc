// The classes of cairnlog.hpp for a log: batches, readers, tails of queues, and look-ups.
#include <filesystem>
#include <map>

#include "check_classes.h"

using cairnlog::Message;
using cairnlog::Store;

static Store open_small(const std::string &path) {
    return Store(path, {{"segment_size_bytes", "64K"}});
}

// The bodies, each followed by a space.
static std::string bodies_of(const auto &messages) {
    std::string bodies;
    for (const auto &message : messages) {
        bodies.append(message.body()).append(" ");
    }
    return bodies;
}

static void batches(const std::string &path) {
    Store store = open_small(path);
    const auto first = store.append_batch("changes", {"a", "b"});
    CHECK(first.physical_offset == 0 && first.end_offset == store.positions().max_offset);
    CHECK(store.append_batch("changes", std::vector<std::string>{"c"}).queue_offset == 2);
    const auto own =
        store.append_batch({{"changes", "d", "new", {"k1", "k2"}, {{"colour", "red"}}, 3},
                            {"changes", "e", {}, {}, {}, 3}});
    CHECK(own.queue_id == 3 && own.queue_offset == 0);
    const auto both = std::vector{store.read_at(own.physical_offset),
                                  *++store.messages_from(own.physical_offset).begin()};
    CHECK(both.at(0).tag() == "new" && both[0].keys() == "k1 k2");
    CHECK(both[0].property("colour") == "red");
    CHECK(both.at(1).tag().empty() && !both[1].property("colour"));
#ifndef ONLY_LOG
    CHECK(bodies_of(store.query_key("changes", "k2")) == "d ");
#endif

    const auto refusal = [&](const Message &second) {
        return status_of([&] {
            store.append_batch(std::vector<Message>{{"changes", "x"}, second});
        });
    };
    CHECK(refusal({"others", "y"}) == CAIRN_STATUS_BATCH_ILLEGAL);
    CHECK(refusal({"changes", "y", {}, {}, {}, 1}) == CAIRN_STATUS_BATCH_ILLEGAL);
    CHECK(refusal({"changes", ""}) == CAIRN_STATUS_BATCH_ILLEGAL);
    CHECK(refusal({"changes", "y", "a\x02"}) == CAIRN_STATUS_PROPERTIES_ILLEGAL);
    CHECK(refusal({"changes", "y", {}, {"two words"}}) == CAIRN_STATUS_PROPERTIES_ILLEGAL);
    Message job{"changes", "y"};
    job.delay = 1s;
    CHECK(refusal(job) == CAIRN_STATUS_BATCH_ILLEGAL);
    Message unskipped{"changes", "y"};
    unskipped.no_overlap = true;
    CHECK(refusal(unskipped) == CAIRN_STATUS_BATCH_ILLEGAL);
    CHECK(refusal({"changes", "y", {}, {}, {{"colour", ""}}}) == CAIRN_STATUS_PROPERTIES_ILLEGAL);
    CHECK(refusal({"changes", "y", {}, {}, {{"WAIT", "no"}}}) == CAIRN_STATUS_PROPERTIES_ILLEGAL);
    // The calls end soon after the limit, so they do not get to the illegal message.
    const std::string body(1 << 20, 'x');
    std::vector<Message> oversized(6, {"changes", body});
    oversized.back().tag = "a\x02";
    CHECK(status_of([&] { store.append_batch(oversized); }) == CAIRN_STATUS_BATCH_ILLEGAL);
    CHECK(status_of([&] { store.append_packed(oversized); }) == CAIRN_STATUS_BODY_TOO_LARGE);
    const auto empty = [&] { store.append_batch(std::vector<Message>()); };
    CHECK(status_of(empty) == CAIRN_STATUS_BATCH_ILLEGAL);
    CHECK(bodies_of(store.messages()) == "a b c d e ");
    CHECK(bodies_of(store.messages_from(first.end_offset)) == "c d e ");
    CHECK(bodies_of(store.messages_from(own.end_offset)).empty());
}

static void a_pack_has_fields_of_its_own(const std::string &path) {
    Store store = open_small(path);
    std::vector<Message> messages = {{"changes", "a", "new", {"k1"}, {}, 2},
                                     {"changes", "b", {}, {}, {}, 2}};
    const Message pack = {.topic = "changes", .keys = {"all"}};
    const auto placed = store.append_packed_as(pack, messages);
    CHECK(placed.queue_id == 2);
    cairnlog::ScanOptions one_by_one;
    one_by_one.unpack = true;
    std::string fields;
    for (auto cursor = store.cursor(one_by_one); cursor.next();) {
        fields.append(cursor.tag()).append("/").append(cursor.keys()).append(" ");
    }
    CHECK(fields == "new/k1 /all ");
    const auto refusal = [&](const Message &other) {
        return status_of([&] { store.append_packed_as(other, messages); });
    };
    CHECK(refusal({.topic = "others"}) == CAIRN_STATUS_BATCH_ILLEGAL);
    CHECK(refusal({.topic = "changes", .queue_id = 1}) == CAIRN_STATUS_BATCH_ILLEGAL);
    messages[1].body = "";
    std::string why;
    try {
        store.append_packed(messages);
    } catch (const cairnlog::Error &error) {
        why = error.what();
    }
    CHECK(why.contains("the message at index 1 is empty"));
}

static void conditional_appends(const std::string &path) {
    Store store = open_small(path);
    CHECK(store.append_if({"events", "a"}, 0).queue_offset == 0);
    CHECK(store.append_batch_if({{"events", "b"}, {"events", "c"}}, 1).message_count == 2);
    std::optional<std::int64_t> next;
    try {
        store.append_if({"events", "late"}, 1);
    } catch (const cairnlog::Error &error) {
        CHECK(error.status() == CAIRN_STATUS_CONFLICT);
        next = error.next_queue_offset();
    }
    CHECK(next == 3);
    const auto late = [&] { store.append_batch_if({{"events", "x"}, {"events", "y"}}, 2); };
    CHECK(status_of(late) == CAIRN_STATUS_CONFLICT);
    const auto negative = [&] { store.append_if({"events", "x"}, -1); };
    CHECK(status_of(negative) == CAIRN_STATUS_INVALID_ARGUMENT);
    CHECK(bodies_of(store.messages()) == "a b c ");
}

static void a_batch_waits_for_its_sync(const std::string &path) {
    Store store(path, {{"segment_size_bytes", "64K"},
                       {"flush_mode", "sync"},
                       {"sync_flush_timeout_ms", "60s"}});
    const auto end = store.append_batch("changes", {"a", "b"}).end_offset;
    CHECK(store.positions().durable_offset == end);
}

static void replay_after_retention(const std::string &path) {
    Store store = open_small(path);
    const std::string large(40000, 'x');
    const auto first = store.append("changes", large);
    store.append("changes", large);
    const auto last = store.append("changes", large);
    CHECK(store.remove_before(last.physical_offset).files == 2);
    CHECK(bodies_of(store.messages_from(0)) == large + " ");
    const auto lost = [&] { bodies_of(store.messages_from(first.end_offset)); };
    CHECK(status_of(lost) == CAIRN_STATUS_OFFSET_OUT_OF_RANGE);

    store.append("changes", large);
    CHECK(std::filesystem::remove(path + "/commitlog/00000000000000131072"));
    const Store reader = Store::open_reader(path);
    CHECK(status_of([&] { reader.messages(); }) == CAIRN_STATUS_MISSING_FILE);
    CHECK(bodies_of(reader.messages_from(reader.positions().min_offset)) == large + " ");
}

static void readers_and_tails(const std::string &path) {
    CHECK(status_of([&] { Store::open_reader(path); }) == CAIRN_STATUS_STORE_NOT_FOUND);
    Store store = open_small(path);
    store.append({"orders", "pears", "new", {}, {}, 1});
    const std::map<std::string, std::string> options = {{"check_crc_on_read", "true"}};
    Store reader = Store::open_reader(path, options);
    CHECK(reader.is_reader() && !store.is_reader());
    CHECK(Store::open_reader(path, {{"check_crc_on_read", "true"}}).is_reader());
    CHECK(status_of([&] { reader.append("orders", "figs"); }) == CAIRN_STATUS_READ_ONLY);
    CHECK(bodies_of(reader.messages()) == "pears ");

#ifndef ONLY_LOG
    auto tail = reader.tail("orders", 1);
    CHECK(tail.offset() == 0 && tail.next(LONG).value().body() == "pears" && tail.offset() == 1);
    CHECK(tail.next_many(9, 0ms).empty());
    store.append({"orders", "plums", "paid", {}, {}, 1});
    store.append({"orders", "kiwis", "new", {}, {{"price", "7"}}, 1});
    CHECK(store.tail("orders", 1, 1, "new").next(LONG).value().body() == "kiwis");
    CHECK(reader.tail("orders", 1, 0, "price > 5").next(LONG).value().body() == "kiwis");
    CHECK(bodies_of(store.tail("orders", 1, tail.offset()).next_many(9, LONG)) == "plums kiwis ");
    CHECK(tail.next(LONG).value().body() == "plums");
    CHECK(!store.tail("orders").next(0ms));
    CHECK(status_of([&] { store.tail("orders", 1, 0, "||"); }) == CAIRN_STATUS_FILTER_ILLEGAL);

    const auto two = reader.read("orders", 1, 0, 2);
    CHECK(bodies_of(two.messages) == "pears plums " && two.next_offset == 2);
    CHECK(two.outcome == CAIRN_READ_OUTCOME_FOUND);
    CHECK(bodies_of(reader.read("orders", 1, 0, 9, "paid").messages) == "plums ");
    CHECK(reader.read("orders", 1, 3).outcome == CAIRN_READ_OUTCOME_OFFSET_OVERFLOW_ONE);
    const auto range = reader.queue_range("orders", 1);
    CHECK(range.first == 0 && range.next == 3);
    CHECK(reader.topics() == std::vector<std::string>{"orders"});
    CHECK(reader.queues_of("orders") == std::vector<std::int32_t>{1});
#endif
}

// The bodies up to the end, each followed by a space.
static std::string rest_of(cairnlog::Cursor cursor) {
    std::string bodies;
    while (cursor.next()) {
        bodies.append(cursor.body()).append(" ");
    }
    return bodies;
}

static bool is_at_no_message(const cairnlog::Cursor &cursor) {
    try {
        cursor.body();
    } catch (const std::out_of_range &) {
        return true;
    }
    return false;
}

static void cursors(const std::string &path) {
    Store store = open_small(path);
    auto cursor = store.cursor();
    CHECK(is_at_no_message(cursor) && !cursor.next() && !cursor.next(1ms));
    const auto first = store.append({"orders", "pears", "new", {"ada"}, {{"colour", "red"}}, 0});
    store.append({"returns", "plums"});
    store.append({"orders", "kiwis", "paid", {}, {}, 0});
    CHECK(cursor.next(LONG) && cursor.topic() == "orders" && cursor.content() == "pears");
    CHECK(cursor.tag() == "new" && cursor.keys() == "ada" && cursor.property("colour") == "red");
    CHECK(cursor.store_time().time_since_epoch().count() == first.store_timestamp_ms);
    CHECK(cursor.offset() == first.end_offset);
    CHECK(rest_of(store.cursor(cursor.offset())) == "plums kiwis ");
    CHECK(rest_of(std::move(cursor)) == "plums kiwis ");
#ifndef ONLY_LOG
    CHECK(rest_of(store.topic_cursor("orders")) == "pears kiwis ");
    CHECK(rest_of(store.topic_cursor("orders", 0, "paid")) == "kiwis ");
    CHECK(rest_of(store.queue_cursor("orders", 0, 0, "new")) == "pears ");

    // These need several reads, and several log files.
    const std::int64_t count = 1000;
    for (std::int64_t number = 0; number < count; number++) {
        store.append({"numbers", std::to_string(number), {}, {}, {}, 0});
    }
    auto of_queue = store.queue_cursor("numbers");
    auto of_topic = store.topic_cursor("numbers");
    for (std::int64_t number = 0; number < count; number++) {
        CHECK(of_queue.next(LONG) && of_queue.body() == std::to_string(number));
        CHECK(of_queue.offset() == number + 1);
        CHECK(of_topic.next() && of_topic.message().queue_offset == number);
    }
    store.close();
    CHECK(of_queue.body() == "999");
    CHECK(status_of([&] { of_queue.next(); }) == CAIRN_STATUS_STORE_CLOSED);
    CHECK(is_at_no_message(of_queue) && of_queue.offset() == count);
#endif
}

#ifndef ONLY_LOG
static void a_batch_goes_to_the_queue_of_its_key(const std::string &path) {
    Store store = open_small(path);
    CHECK(cairn_store_create_topic(store.get(), CAIRN_STR("events"), 4, nullptr) == 0);
    const std::vector<Message> batch(2, {"events", "a", {}, {"key"}});
    const auto of_key = store.append(batch[0]).queue_id;
    for (int round = 0; round < 4; round++) {
        CHECK(store.append_batch(batch).queue_id == of_key);
    }
}

static void look_ups(const std::string &path) {
    Store store = open_small(path);
    const auto first = store.append({"orders", "pears", {}, {"ada"}, {}, 0});
    store.append({"orders", "plums", {}, {"bob"}, {}, 0});
    const auto last = store.append({"orders", "kiwis", {}, {"ada"}, {}, 0});
    const auto begin = store.read_at(first.physical_offset).store_time();
    const auto end = store.read_at(last.physical_offset).store_time();
    CHECK(begin.time_since_epoch().count() == first.store_timestamp_ms);

    CHECK(bodies_of(store.query_key("orders", "ada")) == "pears kiwis ");
    CHECK(bodies_of(store.query_key("orders", "ada", 1)) == "kiwis ");
    CHECK(store.query_key("orders", "ada", 9, begin, end).size() == 2);
    CHECK(store.query_key("orders", "ada", 9, end + 1ms).empty());
    CHECK(store.query_key("orders", "ada", 9, begin - 1h, begin - 1ns).empty());
    CHECK(store.query_key("orders", "eve").empty());
    CHECK(store.find_by_message_id("orders", cairnlog::id_of(last)).value().body() == "kiwis");
    CHECK(!store.find_by_message_id("returns", cairnlog::id_of(last)));

    CHECK(store.offset_at_time("orders", 0, begin + 999us) == 0);
    CHECK(store.offset_at_time("orders", 0, std::chrono::system_clock::now() + 1h) == 3);
    CHECK(store.offset_at_time("orders", 0, end, CAIRN_TIME_BOUNDARY_UPPER) == 2);
    CHECK(!store.offset_at_time("orders", 1, begin));
}

// RocketMQ lists a message in a light queue under another offset than in its own queue.
static void a_cursor_resumes_in_a_light_queue(const std::string &path) {
    Store store = open_small(path);
    store.append("devices", "other");
    for (const char *offset : {"0", "1", "2"}) {
        Message message{"devices", offset};
        message.properties = {{"INNER_MULTI_DISPATCH", "%LMQ%a"},
                              {"INNER_MULTI_QUEUE_OFFSET", offset}};
        // Only the copy of a record can name its place in a light queue.
        cairnlog::detail::GivenMessage copy(message);
        copy.given.born_timestamp_ms = 7;
        copy.given.born_host.address_length = 4;
        CHECK(cairn_store_append(store.get(), &copy.given, nullptr, nullptr) == CAIRN_STATUS_OK);
    }
    store.close();
    // An opening builds the light queues, if it finds no queues.
    std::filesystem::remove_all(path + "/consumequeue");
    Store opened = open_small(path);
    auto cursor = opened.queue_cursor("%LMQ%a");
    CHECK(cursor.next() && cursor.body() == "0" && cursor.offset() == 1);
}
#endif

static void a_commit_covers_only_the_present_message(const std::string &path) {
    Store store = open_small(path);
    for (const char *body : {"a", "b", "c", "d"}) {
        store.append("orders", body);
    }
    cairnlog::ScanOptions options;
    options.name = "uplink";
    for (const char *body : {"a", "b", "c", "d"}) {
        auto cursor = store.cursor(options);
        CHECK(cursor.next() && cursor.body() == body);
        cursor.commit();
    }
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    const std::string directory = argv[1];
    batches(directory + "/batches");
    a_pack_has_fields_of_its_own(directory + "/pack");
    conditional_appends(directory + "/conditional");
    a_batch_waits_for_its_sync(directory + "/sync");
    replay_after_retention(directory + "/retention");
    readers_and_tails(directory + "/readers");
    cursors(directory + "/cursors");
    a_commit_covers_only_the_present_message(directory + "/named");
#ifndef ONLY_LOG
    a_batch_goes_to_the_queue_of_its_key(directory + "/keys");
    look_ups(directory + "/look-ups");
    a_cursor_resumes_in_a_light_queue(directory + "/light-queue");
#endif
    return 0;
}
