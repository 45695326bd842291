// Runs the scans of test_scans.py. The argument is the store.
#include <iostream>

#include "cairnlog.hpp"

static std::optional<std::int64_t> offset_of(const std::string &word) {
    return word == "-" ? std::nullopt : std::optional<std::int64_t>(std::stoll(word));
}

static std::optional<std::chrono::system_clock::time_point> time_of(const std::string &word) {
    if (word == "-") {
        return std::nullopt;
    }
    const cairnlog::Time time(std::chrono::milliseconds(std::stoll(word)));
    return time + std::chrono::microseconds(999);
}

static void scan(const cairnlog::Store &reader, const cairnlog::ScanOptions &options, long count) {
    auto cursor = reader.cursor(options);
    while (count-- > 0 && cursor.next()) {
        std::cout << "message " << cursor.message().physical_offset << ' ' << cursor.body().size()
                  << ' ';
    }
    for (const auto &range : cursor.skipped()) {
        std::cout << "skipped " << range.begin_offset << ' ' << range.end_offset << ' ';
    }
    std::cout << "offset " << cursor.offset() << '\n';
}

int main(int argc, char **argv) {
    const auto reader = cairnlog::Store::open_reader(argv[argc - 1]);
    std::string from, until, topic, tags, unpack, key, from_time, until_time;
    cairnlog::ScanOptions options;
    bool skips = false;
    long count = 0;
    while (std::cin >> from >> until >> topic >> tags >> options.reverse >> options.durable >>
           skips >> unpack >> count >> key >> from_time >> until_time) {
        options.unpack = unpack == "-" ? std::nullopt : std::optional(unpack == "1");
        options.key = key == "-" ? "" : key;
        options.from_time = time_of(from_time);
        options.until_time = time_of(until_time);
        options.from_offset = offset_of(from);
        options.until = offset_of(until);
        options.topic = topic == "-" ? "" : topic;
        options.filter = tags == "-" ? "" : tags;
        options.on_damage = skips ? CAIRN_ON_DAMAGE_SKIP : CAIRN_ON_DAMAGE_FAIL;
        try {
            scan(reader, options, count);
        } catch (const cairnlog::Error &error) {
            std::cout << "error " << cairn_status_name(error.status()) << '\n';
        }
    }
}
