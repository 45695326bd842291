#!/bin/sh
# How Linux and macOS differ for the scripts of the tests, which read this file with `.`.
# systems.py has the same for Python, and explains CAIRNLOG_TEST_SYSTEM.

# Succeeds if tests may use what only Linux has, such as /proc, LD_PRELOAD and namespaces.
uses_linux() {
    [ "$(uname -s)" = Linux ] && [ "${CAIRNLOG_TEST_SYSTEM:-}" != macos ]
}

# Prints the file name that cargo gives to the shared library $1.
shared_library() {
    if [ "$(uname -s)" = Darwin ]; then echo "lib$1.dylib"; else echo "lib$1.so"; fi
}

# Links the C library of the directory $1 into the directory $2. The linker needs its plain name,
# and programs look for the name that ffi/build.rs sets.
link_c_library() {
    set -- "$1/$(shared_library cairnlog)" "$2"
    ln -s "$1" "$2/"
    case $1 in
    *.dylib) ln -s "$1" "$2/libcairnlog.0.dylib" ;;
    *) ln -s "$1" "$2/libcairnlog.so.0" ;;
    esac
}
