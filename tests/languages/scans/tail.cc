// Runs the tails of test_tails.py. The arguments are a word, and the options.
#include <iostream>
#include <thread>

#include "cairnlog.hpp"

using namespace std::chrono_literals;

namespace {

std::vector<std::pair<std::string, std::string>> given_options;
std::string bookmark;

cairnlog::Store open_store(const std::string &path, bool is_shared) {
    auto options = given_options;
    options.emplace_back("shared", is_shared ? "true" : "false");
    return cairnlog::Store(path, options);
}

struct Row {
    std::string path = {};
    std::optional<cairnlog::Store> leader = {};
    std::optional<cairnlog::Store> store = {};
    std::optional<cairnlog::Store> beside = {};
    std::optional<cairnlog::Tail> tail = {};
    std::optional<cairnlog::Cursor> cursor = {};
    std::jthread other = {};

    void open(const std::string &verb) {
        if (verb == "client") {
            leader = open_store(path, true);
        }
        store = verb == "reader" ? cairnlog::Store::open_reader(path)
                                 : open_store(path, verb == "client");
        if (verb == "beside") {
            beside = cairnlog::Store::open_reader(path);
        }
    }

    void later(const std::string &what) {
        std::this_thread::sleep_for(50ms);
        if (what == "append") {
            store.value().append({.topic = "t", .body = "m"});
        } else if (what == "close") {
            store.value().close();
        } else {
            open_store(path, false).close();
        }
    }

    void begin(const std::string &kind, const std::string &start) {
        tail.reset();
        cursor.reset();
        const auto &readable = beside ? *beside : store.value();
        if (kind == "queue") {
            tail = readable.tail("t", 0, std::stoll(start));
        } else if (kind == "topic") {
            tail = start == "mark" ? readable.follow("t", bookmark) : readable.follow("t", 0);
        } else {
            // The other fields need no value, also with -Wextra.
            cairnlog::ScanOptions options{.topic = start == "other" ? "other" : "t",
                                          .name = kind == "named" ? "uplink" : "",
                                          .bookmark = start == "mark" ? bookmark : ""};
            if (start == "end") {
                options.initial_offset = store.value().positions().max_offset;
            }
            cursor = readable.cursor(options);
        }
    }

    std::string next(std::size_t most, std::chrono::milliseconds timeout) {
        std::string answer = "got";
        for (const auto &message :
             cursor ? cursor->next_many(most, timeout) : tail.value().next_many(most, timeout)) {
            answer += " " + std::to_string(message.get().queue_offset);
        }
        return answer;
    }

    std::string take(const std::string &verb, const std::string &first, const std::string &second) {
        if (verb == "queue" || verb == "topic" || verb == "scan" || verb == "named") {
            begin(verb, first);
        } else if (verb == "mark") {
            bookmark = cursor ? cursor->bookmark() : tail.value().bookmark();
        } else if (verb == "names") {
            const auto name = store.value().followers().at(0);
            return name.name + " " + name.selection.value() + (name.lag_bytes > 0 ? " lags" : "");
        } else if (verb == "next") {
            return next(std::stoul(first), std::chrono::milliseconds(std::stoll(second)));
        } else if (verb == "commit") {
            cursor.value().commit();
        } else if (verb == "append") {
            store.value().append({.topic = first, .body = std::string(std::stoul(second), 'x')});
        } else if (verb == "flush") {
            store.value().flush();
        } else if (verb == "durable") {
            const auto positions = store.value().positions();
            return positions.durable_offset == positions.max_offset ? "yes" : "no";
        } else if (verb == "remove") {
            store.value().remove_before(store.value().positions().max_offset);
        } else if (verb == "close") {
            store.value().close();
        } else if (verb == "later") {
            other = std::jthread([this, first] { later(first); });
        }
        return "ok";
    }
};

} // namespace

int main(int argc, char **argv) {
    for (int index = 2; index < argc; index++) {
        const std::string option = argv[index];
        const auto equals = option.find('=');
        given_options.emplace_back(option.substr(0, equals), option.substr(equals + 1));
    }
    std::string verb, first, second;
    while (std::cin >> verb >> first >> second) {
        Row row{.path = first};
        row.open(verb);
        std::cout << "ok\n";
        while (verb != "end" && std::cin >> verb >> first >> second) {
            try {
                std::cout << row.take(verb, first, second) << '\n';
            } catch (const cairnlog::Error &error) {
                std::cout << "error " << cairn_status_name(error.status()) << '\n';
            }
        }
    }
}
