// The classes of cairnlog.hpp give the body that was appended, and decompress it only on demand.
#include "check_classes.h"
#include "unchecked.h"

static const std::string TEXT(1000, 'a');

// Appends a message whose body cannot be decompressed.
static void append_unreadable(cairnlog::Store &store, const std::string &path) {
    cairn_message message = CAIRN_MESSAGE_INIT;
    message.topic = cairn_str_from("t");
    message.body = {reinterpret_cast<const std::uint8_t *>("no zstd"), 7};
    message.sys_flag = UNMARKED_ZSTD;
    cairn_append_result placed = CAIRN_APPEND_RESULT_INIT;
    CHECK(cairn_store_append(store.get(), &message, &placed, nullptr) == CAIRN_STATUS_OK);
    store.flush();
    CHECK(mark_as_compressed(path.c_str(), placed.physical_offset));
}

static void check_unreadable(const auto &message) {
    CHECK(message.topic() == "t" && message.tag().empty());
    CHECK(status_of([&] { message.body(); }) == CAIRN_STATUS_CORRUPTION);
    CHECK(status_of([&] { message.content(); }) == CAIRN_STATUS_CORRUPTION);
}

static void check_compressed(const cairnlog::MessageView &message) {
    CHECK(message.body() == TEXT && message.text() == TEXT);
    CHECK(message.get().body.length == TEXT.size() && message.get().sys_flag == 0);
    CHECK(message.record().size() < TEXT.size());
}

int main(int argc, char **argv) {
    CHECK(argc == 2);
    const std::string path = std::string(argv[1]) + "/bodies";
    cairnlog::Store store(path, {{"segment_size_bytes", "64K"}, {"append_record_crc", "false"}});
    append_unreadable(store, path);
    cairnlog::Message message{"t", TEXT};
    message.compression = CAIRN_COMPRESSION_ZSTD;
    const auto placed = store.append(message);

    check_unreadable(store.read_at(0));
    CHECK(store.read_at(0).get().body.data == nullptr);
    check_compressed(store.read_at(placed.physical_offset));

    auto cursor = store.cursor();
    CHECK(cursor.next());
    check_unreadable(cursor);
    CHECK(cursor.next() && cursor.body() == TEXT && cursor.content() == TEXT);
    CHECK(cursor.message().body.length == TEXT.size() && cursor.view().body.length == TEXT.size());

    auto worker = store.consumer("g", "t", CAIRN_START_FROM_FIRST);
    const auto unreadable = worker.poll(1, LONG).at(0);
    check_unreadable(unreadable);
    check_compressed(worker.poll(1, LONG).at(0));
    CHECK(unreadable.give_up());
    const auto dead = store.job_page("g", "t", CAIRN_JOB_SET_DEAD).jobs;
    CHECK(status_of([&] { dead.at(0).message.body(); }) == CAIRN_STATUS_CORRUPTION);

    message.delay = 1h;
    store.append(message);
    check_compressed(store.delays().first.at(0).message);
    return 0;
}
