#!/bin/sh
# Unpacks the source package of the pinned Celery to target/celery-source, for its tests.
set -eu

cd "$(dirname "$0")/../.."
tools/supply/venv.sh celery-venv requirements-celery.txt
work=target/celery-download
mkdir -p "$work"
# The entry of the lock file, which also has the hash of the source package.
sed -n '/^celery==/,/[^\\]$/p' tools/supply/requirements-celery.txt >"$work/wanted.txt"
if ! cmp -s "$work/wanted.txt" target/celery-source/unpacked.txt; then
    rm -rf target/celery-source "$work"/*.tar.gz
    target/celery-venv/bin/python -m pip download --quiet --disable-pip-version-check --no-deps \
        --no-binary celery --dest "$work" -r "$work/wanted.txt"
    mkdir target/celery-source
    tar -xzf "$work"/*.tar.gz -C target/celery-source --strip-components 1
    cp "$work/wanted.txt" target/celery-source/unpacked.txt
fi
