// Checks for the tests in C++.
#ifndef CAIRNLOG_TESTS_CHECK_CLASSES_H
#define CAIRNLOG_TESTS_CHECK_CLASSES_H

#include <cstdlib>
#include <iostream>
#include <source_location>

#include "cairnlog.hpp"

using namespace std::chrono_literals;

// The limit of each wait that must end. It only guards against a hang.
constexpr auto LONG = 60s;

inline void check(bool holds, const char *text,
                  std::source_location at = std::source_location::current()) {
    if (!holds) {
        std::cerr << at.file_name() << ':' << at.line() << ": does not hold: " << text << '\n';
        std::exit(1);
    }
}
#define CHECK(condition) check((condition), #condition)

// The status of the error that a call throws.
cairn_status status_of(auto call) {
    try {
        call();
    } catch (const cairnlog::Error &error) {
        return error.status();
    }
    return CAIRN_STATUS_OK;
}

#endif
