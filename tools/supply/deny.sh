#!/bin/sh
# Checks the product's crates against deny.toml: licences, sources and known vulnerabilities. Checks
# the crates of the stores in bench/peers only for licences and sources. Git fetches the database of
# vulnerabilities.
#
# This uses the cargo-deny on PATH, such as that of conda-forge or Homebrew, from version 0.19 on.
# Without one, it builds cargo-deny in target/tools, which takes long.
set -eu

version=0.22.3
root=$(cd "$(dirname "$0")/../.." && pwd)
tools=$root/target/tools
deny=$tools/bin/cargo-deny
cargo=${CARGO:-cargo}

mkdir -p "$tools"
if cargo-deny --version 2>/dev/null | grep -qE ' (0\.19|0\.[2-9][0-9]|[1-9][0-9]*)\.'; then
    deny=$(command -v cargo-deny)
elif [ "$("$deny" --version 2>/dev/null)" != "cargo-deny $version" ]; then
    # Unsets CARGO_TARGET_DIR, so that this build does not use the project's target directory.
    (cd "$root" && env -u CARGO_TARGET_DIR \
        "$cargo" install --quiet --debug --locked --root "$tools" \
        --version "=$version" cargo-deny)
fi

checks=all
# cargo-deny finds deny.toml by itself. Its versions expect `--config` in different places.
cd "$root"
if ! "$deny" fetch db 2>"$tools/fetch.log"; then
    checks='licenses bans sources'
    cat "$tools/fetch.log" >&2
    echo 'LEFT OUT: known vulnerabilities of crates: their database cannot be reached from here'
fi

echo "the product: $checks"
# shellcheck disable=SC2086 # one word for each check
"$deny" --locked check $checks
# Users never get these stores, so this does not check them for known vulnerabilities.
echo 'what is measured beside it: licenses bans sources'
"$deny" --manifest-path bench/peers/Cargo.toml --locked check licenses bans sources
