#!/bin/sh
# Builds and runs one benchmark. `make bench NAME=...` runs this script, and sets its variables.
#
#     bench/start.sh [NAME]
set -eu

cd "$(dirname "$0")/.."
python=${PYTHON:-python3}
venv_python=target/venv/bin/python

build_package() {
    python/run-tests.sh build
}

build_everything() {
    "${CARGO:-cargo}" build --release --workspace --locked
    build_package
}

case ${1:-all} in
all)
    # Runs all of bench/suite, in the same rounds as other stores, and measures the limits of this
    # machine.
    bench/peers/build.sh
    build_everything
    "$python" bench/run.py
    ;;
quick)
    # Runs it without the other stores, and with smaller amounts.
    build_everything
    "$python" bench/run.py --quick
    ;;
flushes)
    # Measures append and flush beside the system's SQLite and RocksDB, the bytes that a quiet store
    # writes, the cost of topics and keys, and packs. Compiles no more in Rust than `make build`.
    make build
    build_package
    "$python" bench/run.py --quick --rounds 5 --only flushes costs wear packs \
        --with sqlite rocksdb file
    ;;
finding)
    # Measures the ordinary uses of a log beside SQLite, and the searches also with 20 million
    # messages, with 1,000 topics and without queues. Compiles no more in Rust than `make build`.
    make build
    build_package
    "$python" bench/run.py --only finding --with sqlite --large-stores
    ;;
calls)
    # Times each call that moves messages in each language and in the tool, beside Rust. Compiles no
    # more in Rust than `make build`.
    make build
    build_package
    "$python" bench/run.py --quick --only calls
    ;;
build)
    # Only builds what bench/run.py measures: the optimized programs and Python package.
    build_everything
    ;;
cluster)
    # Measures appends and consumers on a broker, beside RocketMQ's own client.
    PYTHONPATH=tests "$python" -m rocketmq.stock_judge
    build_package
    PYTHONPATH=tests:tests/rocketmq/cluster "$python" tests/harness/loopback.py \
        "$venv_python" bench/programs/cluster.py
    ;;
failover)
    # Measures how long the clients of a shared store wait when its leader is killed.
    build_package
    "$venv_python" bench/programs/failover.py
    ;;
outbox)
    # Measures the outbox beside queues in SQLite and in PostgreSQL, which must be installed.
    build_package
    tools/supply/venv.sh outbox-venv requirements-outbox.txt
    PYTHONPATH=python:tests/frameworks/outbox "$python" tests/harness/loopback.py \
        target/outbox-venv/bin/python bench/outbox.py
    ;;
steady)
    # Measures appends while the page cache is full and retention deletes files. Writes more than
    # the machine has memory.
    build_package
    "$venv_python" bench/programs/steady.py
    ;;
workers)
    # Measures how evenly eight workers share jobs of uneven length, with and without the preset.
    build_package
    "$venv_python" bench/uneven_jobs.py
    ;;
*)
    echo "no benchmark $1" >&2
    echo "try quick, flushes, finding, calls, build, cluster, failover, outbox, steady or workers" \
        >&2
    exit 2
    ;;
esac
