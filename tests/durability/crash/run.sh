#!/usr/bin/env bash
# Builds the writers in C and Java and the library that slows writers down, and runs the crash test.
#
#     KILLS=200 [CAIRNLOG_SEED=n] [STORE=n] tests/durability/crash/run.sh
#
# `make programs` must have built the writer in Rust, with the engine's assertions. CAIRNLOG_TARGET
# is the directory of the libraries (default target/debug). The Python package must be in
# target/venv (python/run-tests.sh build installs it), or in the environment that CAIRNLOG_VENV
# names. The stores are in target/crash and, if there is a /dev/shm, also there in memory.
set -euo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../../.." && pwd)
# shellcheck source=tests/harness/systems.sh
. "$root/tests/harness/systems.sh"
writers=$root/tests/languages
built=$(cd "${CAIRNLOG_TARGET:-$root/target/debug}" && pwd)
cargo_target=${CARGO_TARGET_DIR:-$root/target}
venv=${CAIRNLOG_VENV:-$root/target/venv}
work=$root/target/crash
hosts=$work/hosts
rm -rf "$work"
mkdir -p "$hosts/lib" "$work/classes"

link_c_library "$built" "$hosts/lib"
"${CC:-cc}" -std=c23 -O1 -g -Wall -Wextra -Wpedantic -Werror "-I$root/include" -pthread \
  -o "$hosts/c" "$writers/write.c" "-L$hosts/lib" -lcairnlog "-Wl,-rpath,$hosts/lib"

ln -s "$cargo_target/debug/cairnlog-test-write" "$hosts/rust"

if uses_linux; then
  "${CC:-cc}" -std=gnu23 -shared -fPIC -O1 -o "$hosts/calls.so" "$root/tests/harness/calls.c"
else
  echo "LEFT OUT: slow writes and syncs during the kills: they need Linux, for LD_PRELOAD"
  # An empty library, because Linux warns about a missing one.
  "${CC:-cc}" -shared -o "$hosts/calls.so" -x c /dev/null
fi

# `exec` keeps the process id, so that the test kills the writer itself and not a shell.
launcher() {
  printf '#!/bin/sh\nexec %s "$@"\n' "$2" >"$hosts/$1"
  chmod +x "$hosts/$1"
}

# This fails with an older JDK, and on macOS without one.
if javac --release 25 -version >/dev/null 2>&1; then
  package=$(PYTHONPATH=$root/tests "$venv/bin/python" -c \
    'from harness.build_outputs import java_classes; print(java_classes())')
  javac -J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC --release 25 -cp "$package" \
    -d "$work/classes" "$writers/Write.java"
  launcher java "java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xshare:auto \
    --enable-native-access=ALL-UNNAMED \
    '-Dio.cairnlog.library.path=$built/$(shared_library cairnlog_jni)' \
    -cp '$work/classes:$package' Write"
else
  # Without Java, the writer in C replaces the one in Java.
  ln -s c "$hosts/java"
fi
launcher python "'$venv/bin/python' '$writers/write.py'"

directories=(--directory "$work/stores")
memory=
if uses_linux && [[ -d /dev/shm && -w /dev/shm ]]; then
  memory=$(mktemp -d /dev/shm/cairnlog-crash-XXXXXX)
  directories+=(--directory "$memory")
fi

status=0
"$cargo_target/debug/cairnlog-crash" --kills "${KILLS:-200}" \
  ${STORE:+--store "$STORE"} --tool "$cargo_target/debug/cairnlog" \
  --hosts "$hosts" "${directories[@]}" --report "$root/target/crash.json" || status=$?
"$cargo_target/debug/cairnlog-crash" delays --kills "$((${KILLS:-200} / 10))" \
  --directory "$work/stores" || status=$?
# Keeps the directory if it has a store that failed.
if [[ -n $memory ]] && ! compgen -G "$memory/store-*" >/dev/null; then
  rm -rf "$memory"
fi
exit "$status"
