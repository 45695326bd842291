#!/bin/sh
# Compiles the C tests and examples as C11 and C17, with every warning an error. Runs them with the
# shared library, once as they are and once under the address and undefined behaviour sanitizers.
# Also runs the quick start with the static library, and a program in C++17. A program without
# sanitizers may leave allocated memory when it ends, but no thread, descriptor or mapping. Only
# Linux can check this. All output goes to target/c. Each run starts with an empty directory.
#
#     BUILD_DIR=target/release tests/c/run.sh
#
# BUILD_DIR holds the shared and the static library. The default is target/release, or target/debug
# if there is no release build.
#
# SANITIZER=address or thread says that the libraries are instrumented with that sanitizer. Then CC
# compiles everything with the same sanitizer, and each program runs once with each library. CC must
# have the runtime that the libraries were built for. ONLY=... then runs only the programs whose
# path contains this text.
set -eu

root=$(cd "$(dirname "$0")/../.." && pwd)
cd "$root"
# shellcheck source=tests/systems.sh
. "$root/tests/systems.sh"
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
work=$root/target/c${sanitizer:+-$sanitizer}
limit_seconds=120
rm -rf "$work"
mkdir -p "$work/lib" "$work/logs" "$work/stores"
link_c_library "$build" "$work/lib"

warnings="-Wall -Wextra -Wpedantic -Wshadow -Wconversion -Wsign-conversion -Werror"
include="-I$root/include -I$root/tests/c"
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
"$python" tests/c/null.py >"$pointers"
# The library that finds leaks, if this run has one.
hook=
passed=0
failed=0

# Runs a step with its output kept in a file, and counts how it ended.
step() {
    step=$1
    shift
    if "$python" tests/c/time_limit.py "$limit_seconds" "$@" >"$work/logs/$step.log" 2>&1; then
        passed=$((passed + 1))
        echo "ok      $step"
    else
        failed=$((failed + 1))
        echo "FAILED  $step: $*"
        sed 's/^/        /' "$work/logs/$step.log"
    fi
}

# Succeeds if the hook looked at the program once and found nothing left.
cat >"$work/nothing_left" <<'END'
#!/bin/sh
cat "$1"
[ "$(wc -l <"$1")" -eq 1 ] && grep -q '^looked ' "$1"
END
chmod +x "$work/nothing_left"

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
            step "run-$program" "$work/$program" "$store"
        else
            step "run-$program" env LD_PRELOAD="$hook" LEAKS_REPORT="$work/logs/left-$program" \
                "$work/$program" "$store"
            step "nothing-left-$program" "$work/nothing_left" "$work/logs/left-$program"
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
    options="-std=c17 -D_POSIX_C_SOURCE=200809L -g -fsanitize=$sanitizer -fno-omit-frame-pointer"
    for source in "$pointers" tests/c/test_*.c ffi/examples/*.c; do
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
    echo "c: $passed passed, $failed failed"
    [ "$failed" -eq 0 ]
}

if [ -n "$sanitizer" ]; then
    instrumented
    exit
fi

# Checks first that the hook finds a thread, a descriptor and a mapping that a program leaves.
if uses_linux; then
    hook=$work/hook.so
    step compile-hook cc -std=gnu11 -O1 -shared -fPIC -pthread -o "$hook" tests/leaks/hook.c
    step compile-leaker cc -std=gnu11 -pthread -o "$work/leaker" tests/leaks/leaker.c
    for left in nothing thread descriptor mapping; do
        report=$work/logs/left-leaker-$left
        step "leave-$left" env TMPDIR="$work" LD_PRELOAD="$hook" LEAKS_WAIT_MS=100 \
            LEAKS_REPORT="$report" "$work/leaker" "$left"
        case $left in
        nothing) step "nothing-left-leaker" "$work/nothing_left" "$report" ;;
        *) step "found-$left" grep -q "^$left " "$report" ;;
        esac
    done
else
    echo "LEFT OUT: leaks of threads, descriptors and memory in C:" \
        "the search needs Linux, for LD_PRELOAD and LeakSanitizer"
    export ASAN_OPTIONS=detect_leaks=0
fi

for source in "$pointers" tests/c/test_*.c ffi/examples/*.c; do
    # The options must be split into words.
    # shellcheck disable=SC2086
    step "c17-$(basename "$source" .c)" \
        cc -std=c17 -D_POSIX_C_SOURCE=200809L -fsyntax-only $warnings $include "$source"
    # shellcheck disable=SC2086
    compile_and_run "$source" c11 \
        cc -std=c11 -D_POSIX_C_SOURCE=200809L -g $warnings $include "$source" $shared
    # shellcheck disable=SC2086
    compile_and_run "$source" sanitized \
        cc -std=c11 -D_POSIX_C_SOURCE=200809L -g $sanitize $warnings $include "$source" $shared
done
# shellcheck disable=SC2086
compile_and_run ffi/examples/quickstart.c static \
    cc -std=c11 -D_POSIX_C_SOURCE=200809L -g $warnings $include ffi/examples/quickstart.c $static
# shellcheck disable=SC2086
for source in tests/c/*.cc ffi/examples/*.cc; do
    # shellcheck disable=SC2086
    compile_and_run "$source" cpp17 c++ -std=c++17 $warnings $include "$source" $shared
done

# Other programs include the headers, so no compiler may warn about them.
if command -v clang >"$work/logs/clang"; then
    for source in ffi/examples/*.c tests/c/*.cc; do
        language="c -std=c11 -D_POSIX_C_SOURCE=200809L"
        [ "${source%.cc}" = "$source" ] || language="c++ -std=c++17"
        # shellcheck disable=SC2086
        step "clang-$(basename "$source")" \
            clang -x $language -fsyntax-only $warnings $include "$source"
    done
fi

# Ignoring a returned status must be a compile error.
# shellcheck disable=SC2086
step status-must-be-checked sh -c "! cc -std=c11 $warnings $include -c tests/c/must_check.c \
    -o $work/must_check.o && grep -q unused-result '$work/logs/status-must-be-checked.log'"

# Fails if these two programs do not call every exported function.
missing() {
    while read -r symbol; do
        grep -q "[^[:alnum:]_]$symbol(" "$pointers" tests/c/test_null.c ||
            echo "no test calls $symbol"
    done <ffi/abi/symbols.txt >"$work/missing"
    cat "$work/missing"
    [ ! -s "$work/missing" ]
}
if missing; then
    passed=$((passed + 1))
else
    failed=$((failed + 1))
fi

echo "c: $passed passed, $failed failed"
[ "$failed" -eq 0 ]
