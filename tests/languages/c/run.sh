#!/bin/sh
# Compiles the tests and examples as C23 or C++23, with every warning an error, and runs them with
# the shared library. A program may leave allocated memory when it ends, but no thread, descriptor
# or mapping. Only Linux can check this. All output goes to target/c, or to a directory beside it.
# Each run starts with an empty directory.
#
#     BUILD_DIR=target/release tests/languages/c/run.sh [variants]
#
# With `variants`, the programs in C run under the address and undefined behaviour sanitizers. The
# quick start also runs with the static library, and clang checks the headers. CLANG=... names one
# with C23 and C++23.
#
# Without it, the headers are also compiled in their other standards, the example key_value.c is
# killed KILLS=20 times, and some programs run under ThreadSanitizer with the library as it is.
# Those in lite.txt need only the log. They also run with the small library, for which ONLY_LOG is
# defined.
#
# BUILD_DIR holds the shared and the static library. The default is target/release, or target/debug
# if there is no release build.
#
# SANITIZER=address or thread says that the libraries are instrumented with that sanitizer. Then CC
# compiles everything with the same sanitizer, and each program runs once with each library. CC must
# have the runtime that the libraries were built for. ONLY=... then runs only the programs whose
# path contains this text.
set -eu

root=$(cd "$(dirname "$0")/../../.." && pwd)
cd "$root"
# shellcheck source=tests/harness/systems.sh
. "$root/tests/harness/systems.sh"
python=${PYTHON:-python3}
build=${BUILD_DIR:-}
if [ -z "$build" ]; then
    build=target/debug
    if [ -f target/release/libcairnlog.a ]; then
        build=target/release
    fi
fi
for library in "$(shared_library cairnlog)" libcairnlog.a; do
    if [ ! -f "$build/$library" ]; then
        echo "$0: $build/$library is missing: cargo build --release -p cairnlog-ffi" >&2
        exit 1
    fi
done
build=$(cd "$build" && pwd)
sanitizer=${SANITIZER:-}
form=${1:-}
case $form in
'' | variants) ;;
*) echo "usage: $0 [variants]" >&2 && exit 2 ;;
esac
work=$root/target/c${form:+-$form}${sanitizer:+-$sanitizer}
limit_seconds=120
rm -rf "$work"
mkdir -p "$work/lib" "$work/logs" "$work/stores"
link_c_library "$build" "$work/lib"

warnings="-Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wsign-conversion -Werror"
posix=-D_POSIX_C_SOURCE=200809L
include="-I$root/include -I$root/tests/languages/c"
shared="-L$work/lib -lcairnlog -Wl,-rpath,$work/lib -pthread"
static="$build/libcairnlog.a -lpthread -lm -ldl"
if [ "$(uname -s)" = Darwin ]; then
    static="$static -liconv"
    # Otherwise the system's allocator prints a warning in each program with AddressSanitizer.
    export MallocNanoZone=0
fi
sanitize="-fsanitize=address,undefined -fno-sanitize-recover=all -fno-omit-frame-pointer"
# Passes NULL for each pointer of each function.
pointers=$work/test_pointers.c
"$python" tests/languages/c/null.py >"$pointers"
# The library that finds leaks, if this run has one.
hook=
passed=0
failed=0

# Runs a step with its output kept in a file, and counts how it ended.
step() {
    step=$1
    shift
    if "$@" >"$work/logs/$step.log" 2>&1; then
        passed=$((passed + 1))
        echo "ok      $step"
    else
        failed=$((failed + 1))
        echo "FAILED  $step: $*"
        sed 's/^/        /' "$work/logs/$step.log"
    fi
}

# Runs a program that could hang.
limited() {
    "$python" -S tests/languages/c/time_limit.py "$limit_seconds" "$@"
}

# Succeeds if the hook looked at the program once and found nothing left.
nothing_left() {
    cat "$1"
    [ "$(wc -l <"$1")" -eq 1 ] && grep -q '^looked ' "$1"
}

# Compiles a source file in one way and runs it in an empty directory of its own.
compile_and_run() {
    source=$1
    way=$2
    shift 2
    name=$(basename "${source%.*}")
    program=$name-$way
    store=$work/stores/$program
    mkdir -p "$store"
    step "compile-$program" "$@" -o "$work/$program"
    if [ -x "$work/$program" ]; then
        # A sanitizer checks memory itself, and its runtime must be loaded before any other library.
        if [ -z "$hook" ] || [ "$way" = sanitized ]; then
            step "run-$program" limited "$work/$program" "$store"
        else
            report=$work/logs/left-$program
            step "run-$program" limited env LD_PRELOAD="$hook" LEAKS_REPORT="$report" \
                "$work/$program" "$store"
            step "nothing-left-$program" nothing_left "$report"
        fi
    fi
    if grep -q '^// Output:$' "$source"; then
        # The comment at the end of an example is the output that it must print.
        step "output-$program" sh -c "sed '1,/^\/\/ Output:\$/d; s/^\/\/ //' '$source' |
            diff - '$work/logs/run-$program.log'"
    fi
    rm -rf "$store"
}

# Runs the tests with instrumented libraries.
instrumented() {
    options="-std=c23 $posix -g -fsanitize=$sanitizer -fno-omit-frame-pointer"
    for source in "$pointers" tests/languages/c/test_*.c ffi/examples/*.c; do
        case $source in
        *"${ONLY:-}"*) ;;
        *) continue ;;
        esac
        # The options must be split into words.
        # shellcheck disable=SC2086
        compile_and_run "$source" "$sanitizer" \
            "${CC:-clang}" $options $warnings $include "$source" $shared
        # shellcheck disable=SC2086
        compile_and_run "$source" "$sanitizer-static" \
            "${CC:-clang}" $options $warnings $include "$source" $static
    done
}

# Builds the hook, and checks that it finds a thread, a descriptor and a mapping that are left.
prepare_hook() {
    if ! uses_linux; then
        echo "LEFT OUT: leaks of threads, descriptors and memory in C:" \
            "the search needs Linux, for LD_PRELOAD and LeakSanitizer"
        export ASAN_OPTIONS=detect_leaks=0
        return
    fi
    hook=$work/hook.so
    step compile-hook cc -std=gnu23 -O1 -shared -fPIC -pthread -o "$hook" \
        tests/checkers/leaks/hook.c
    step compile-leaker cc -std=gnu23 -pthread -o "$work/leaker" tests/checkers/leaks/leaker.c
    for left in nothing thread descriptor mapping; do
        report=$work/logs/left-leaker-$left
        step "leave-$left" limited env TMPDIR="$work" LD_PRELOAD="$hook" LEAKS_WAIT_MS=100 \
            LEAKS_REPORT="$report" "$work/leaker" "$left"
        case $left in
        nothing) step "nothing-left-leaker" nothing_left "$report" ;;
        *) step "found-$left" grep -q "^$left " "$report" ;;
        esac
    done
}

# Fails if these two programs do not call every exported function.
calls_every_function() {
    while read -r symbol; do
        grep -q "[^[:alnum:]_]$symbol(" "$pointers" tests/languages/c/test_null.c ||
            echo "no test calls $symbol"
    done <ffi/abi/symbols.txt >"$work/missing"
    cat "$work/missing"
    [ ! -s "$work/missing" ]
}

# Runs a program with ThreadSanitizer as docs/reference/c.md says. The sanitizer of older compilers
# fails if the kernel chooses addresses at random.
with_thread_sanitizer() {
    limited setarch "$(uname -m)" -R \
        env TSAN_OPTIONS="suppressions=$root/tests/languages/c/races/suppressions.txt" "$@"
}

# Succeeds if the sanitizer reports a race on the variable `unguarded` of this program.
finds_race() {
    status=0
    with_thread_sanitizer "$@" 2>"$work/logs/race" || status=$?
    cat "$work/logs/race"
    [ "$status" -eq 66 ] && grep -q "Location is global 'unguarded'" "$work/logs/race"
}

# Correct programs have no report from ThreadSanitizer, and wrong ones have one.
# The options must be split into words.
# shellcheck disable=SC2086
races() {
    flags="-g -fsanitize=thread $warnings $include"
    if ! uses_linux || ! {
        echo 'int main(void) { return 0; }' | cc -xc -fsanitize=thread -o "$work/empty" - &&
            with_thread_sanitizer "$work/empty"
    } >"$work/logs/empty.log" 2>&1; then
        echo "LEFT OUT: C and C++ under ThreadSanitizer: it needs Linux, setarch and its runtime"
        return
    fi
    step compile-races-callbacks cc -std=c23 $posix $flags tests/languages/c/races/callbacks.c \
        $shared -o "$work/races-callbacks"
    step compile-races-classes c++ -std=c++23 $flags tests/languages/c/races/classes.cc $shared \
        -o "$work/races-classes"
    store=$work/stores/races
    mkdir -p "$store"
    for case in callbacks-append callbacks-push callbacks-checker callbacks-log \
        classes-futures classes-failures classes-tails classes-consumers; do
        step "no-race-$case" with_thread_sanitizer "$work/races-${case%-*}" "$store" "${case#*-}"
    done
    for case in callbacks-wrong_append classes-wrong_writers classes-wrong_workers; do
        step "race-$case" finds_race "$work/races-${case%-*}" "$store" "${case#*-}"
    done
    rm -rf "$store"
}

# Other programs include the headers, so no compiler may warn about them in any of their standards.
# The options must be split into words.
# shellcheck disable=SC2086
headers() {
    for standard in c11 c17 c23; do
        compile_and_run tests/languages/c/header.c "$standard" \
            "$1" -std=$standard $warnings $include tests/languages/c/header.c $shared
    done
    for standard in c++17 c++20 c++26; do
        step "header-$standard" \
            "$1" -x c++ -std=$standard -fsyntax-only $warnings $include tests/languages/c/header.cc
    done
}

# The options must be split into words.
# shellcheck disable=SC2086
plain() {
    prepare_hook
    for source in "$pointers" tests/languages/c/test_*.c ffi/examples/*.c; do
        compile_and_run "$source" c23 cc -std=c23 $posix -g $warnings $include "$source" $shared
    done
    for source in tests/languages/c/*.cc ffi/examples/*.cc; do
        compile_and_run "$source" cpp23 c++ -std=c++23 $warnings $include "$source" $shared
    done
    headers cc
    # Ignoring a returned status must be a compile error.
    step status-must-be-checked sh -c "! cc -std=c23 $warnings $include \
        -c tests/languages/c/must_check.c -o $work/must_check.o &&
        grep -q unused-result '$work/logs/status-must-be-checked.log'"
    step every-function-is-called calls_every_function
    races
    step kill-key_value "$python" tests/languages/c/kill_key_value.py "$work/key_value-c23" \
        "$work/stores/kills" "${KILLS:-20}"
}

# Runs the programs that need only the log with the small library, as it is installed.
# The options must be split into words.
# shellcheck disable=SC2086
lite() {
    step install-lite ffi/install.sh "$work/lite" "$build" cairnlog-lite
    flags="-DONLY_LOG $warnings $include"
    small="-L$work/lite/lib -lcairnlog-lite -Wl,-rpath,$work/lite/lib -pthread"
    programs=$(cat tests/languages/c/lite.txt)
    for source in $programs; do
        compile_and_run "$source" lite cc -std=c23 $posix $flags "$source" $small
    done
    source=tests/languages/c/log_classes.cc
    compile_and_run $source lite c++ -std=c++23 $flags $source $small
    step jobs-do-not-link sh -c "cc -std=c23 $posix $flags ffi/examples/first_job.c $small \
        -o $work/first_job-lite 2>&1 | grep cairn_push_consumer_start"
    step kill-key_value-lite "$python" tests/languages/c/kill_key_value.py "$work/key_value-lite" \
        "$work/stores/kills" "${KILLS:-20}"
    step kill-device_buffer-lite limited "$python" tests/languages/c/kill_device_buffer.py \
        "$work/device_buffer-lite" "$work/stores/device" 20
}

# The options must be split into words.
# shellcheck disable=SC2086
variants() {
    prepare_hook
    for source in "$pointers" tests/languages/c/test_*.c ffi/examples/*.c; do
        compile_and_run "$source" sanitized \
            cc -std=c23 $posix -g $sanitize $warnings $include "$source" $shared
    done
    source=ffi/examples/quickstart.c
    compile_and_run $source static cc -std=c23 $posix -g $warnings $include $source $static
    clang=${CLANG:-clang}
    if ! {
        echo 'constexpr int one = 1;' | "$clang" -xc -std=c23 -fsyntax-only - &&
            echo '#include <print>' | "$clang" -xc++ -std=c++23 -E -o /dev/null -
    } >"$work/logs/clang.log" 2>&1; then
        echo "LEFT OUT: the headers in clang: they need one with C23 and C++23; CLANG=... names it"
        return
    fi
    headers "$clang"
    for source in ffi/examples/*.c tests/languages/c/*.cc; do
        language="c -std=c23 $posix"
        [ "${source%.cc}" = "$source" ] || language="c++ -std=c++23"
        step "clang-$(basename "$source")" \
            "$clang" -x $language -fsyntax-only $warnings $include "$source"
    done
}

if [ -n "$sanitizer" ]; then
    instrumented
elif [ -n "$form" ]; then
    variants
else
    plain
    lite
fi
echo "c: $passed passed, $failed failed"
[ "$failed" -eq 0 ]
