#!/bin/sh
# Checks the format of the code in Python, C, C++, Go, shell, JavaScript and CSS, and runs lints.
#
#     tools/supply/lint.sh           changes nothing, and stops at the first problem
#     tools/supply/lint.sh format    formats the code
#
# The tools are in target/lint-venv and target/lint-node. This needs Node.js 26, and installs
# nothing outside the checkout.
set -eu

cd "$(dirname "$0")/../.."
tools/supply/venv.sh lint-venv requirements-lint.txt
if ! cmp -s tools/supply/package-lock.json target/lint-node/installed.json; then
    mkdir -p target/lint-node
    cp tools/supply/package.json tools/supply/package-lock.json target/lint-node
    (cd target/lint-node && npm ci --silent --ignore-scripts && cp package-lock.json installed.json)
fi
PATH=$PWD/target/lint-venv/bin:$PWD/target/lint-node/node_modules/.bin:$PATH
page=cli/src/commands/web/page

biome_check() {
    biome check --indent-style=space --line-width=100 --error-on-warnings "$@" "$page"/*.js \
        "$page"/page.css ffi/examples/node/jobs.js tools/site/assets tools/site/headers.css
}

has_go() {
    go version 2>/dev/null | grep -qE 'go1\.(2[7-9]|[3-9][0-9])' && return
    echo "LEFT OUT: the lints of Go: they need Go 1.27 or later"
    return 1
}

go_check() (
    export GOCACHE="$PWD/target/go-and-node/go-cache" GOPATH="$PWD/target/go-and-node/go-path"
    # `go vet` needs only the header, so `true` replaces pkg-config.
    export GOTOOLCHAIN=local PKG_CONFIG=true CPATH="$PWD/include"
    cd ffi/examples/go
    gofmt main.go | diff main.go -
    go vet
)

# Without include/cairnlog.h, because cbindgen writes it.
c_files() {
    git ls-files -z '*.c' '*.h' '*.cc' '*.cpp' ':!include/cairnlog.h'
}

if [ "${1:-}" = format ]; then
    ruff check --quiet --select I --fix
    ruff format --quiet
    c_files | xargs -0 clang-format -i
    biome_check --write
    if has_go; then gofmt -w ffi/examples/go; fi
else
    ruff check --quiet
    ruff format --quiet --check
    c_files | xargs -0 clang-format --dry-run -Werror
    git grep -lzE '^#!.*sh$' -- ':!*.md' | xargs -0 shellcheck
    biome_check
    if has_go; then go_check; fi
    tsc --noEmit --allowJs --checkJs --strict --target es2023 --moduleDetection force \
        "$page"/*.js tools/site/assets/search.js
fi
