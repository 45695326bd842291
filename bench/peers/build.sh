#!/usr/bin/env bash
# Builds the programs that measure other stores in Rust and Java, and installs the packages of those
# in Python: release/peer-bench, java/ and python/. The default directory is target/peers in the
# checkout. If the stores of a language cannot be built, the script says so and continues without
# them.
#
#   build.sh [DIRECTORY]
set -uo pipefail

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd)
mkdir -p "${1:-$root/target/peers}" || exit
output=$(cd "${1:-$root/target/peers}" && pwd)
pom=$root/bench/java-peers/pom.xml

CARGO_TARGET_DIR=$output "${CARGO:-cargo}" build --release --locked \
  --manifest-path "$root/bench/peers/Cargo.toml" ||
  echo "build.sh: the stores in Rust could not be built" >&2

packages=$root/bench/peers/requirements-python.txt
if ! cmp -s "$packages" "$output/python/installed.txt"; then
  rm -rf "$output/python"
  # A package without a wheel is compiled, and the Makefile's settings for cairnlog do not fit it.
  unset PYO3_NO_PYTHON PYO3_BUILD_EXTENSION_MODULE CARGO_TARGET_DIR
  if "${PYTHON:-python3}" -m pip install --quiet --root-user-action=ignore \
    --target "$output/python" --requirement "$packages"; then
    cp "$packages" "$output/python/installed.txt"
  else
    echo "build.sh: the stores in Python could not be installed" >&2
  fi
fi

# After one successful run, all dependencies are there, and Maven can work offline.
fetched=$output/java/fetched-$(sha256sum "$pom" | cut -c1-16)
offline=()
[[ -e $fetched ]] && offline=(--offline)
if mvn --quiet --batch-mode "${offline[@]}" --file "$pom" "-Dpeers.output=$output/java" \
  "-Dmaven.repo.local=$output/m2" process-classes; then
  touch "$fetched"
else
  rm -rf "$output/java/classes"
  echo "build.sh: the stores in Java could not be built" >&2
fi
