// Appends a message in C++ and reads all back.
//
//     first_steps DIRECTORY
#include <print>

#include "cairnlog.hpp"

int main(int argc, char **argv) {
    if (argc != 2) {
        std::println(stderr, "usage: {} DIRECTORY", argv[0]);
        return 2;
    }
    const char *directory = argv[1];
    try {
        cairnlog::Store store(directory, {{"flush_mode", "sync"}});
        store.append("orders", "20 pears"); // returns when the message is on disk
        for (const auto &message : store.messages()) {
            std::println("{}: {}", message.topic(), message.body());
        }
        store.close();
    } catch (const cairnlog::Error &error) {
        std::println(stderr, "{}", error.what());
        return 1;
    }
    return 0;
}

// Output:
// orders: 20 pears
