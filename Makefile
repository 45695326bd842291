# The targets for all development tasks. They set up what they need inside the checkout.
# CONTRIBUTING.md explains the three tiers of tests, and tests/tiers.py lists their parts.

CARGO ?= cargo
PREFIX ?= /usr/local
PYTHON ?= python3
# A text file for the demo. The default is the engine's source code.
FILE ?=
# The seed of all random tests. Only `make test-long` draws a new one.
SEED ?= 1

venv := target/venv
release := $(CURDIR)/target/release
debug := $(CURDIR)/target/debug

# Each build names all packages, because cargo compiles shared crates again for a different choice.
all := --workspace --locked
# The Python package works with every interpreter that has the stable ABI.
export PYO3_BUILD_EXTENSION_MODULE := 1
export PYO3_NO_PYTHON := 1

export CARGO PYTHON
export CAIRNLOG_SEED := $(SEED)
export PROPTEST_RNG_SEED := $(SEED)
# The scripts below look for the built files here.
export CARGO_TARGET_DIR := $(CURDIR)/target
export CAIRNLOG_TARGET := $(debug)

# Runs the tests in tests/ that belong to the target. tests/conftest.py assigns them.
pytest = $(in_network) $(venv)/bin/python -m pytest -q tests --part $@

# No target is a file, although some have the name of a directory.
.PHONY: $(shell sed -n 's/^\([a-z][a-z-]*\):.*/\1/p' Makefile)

# Recipes start with defined signals, umask, limits and variables. tests/needs.sh reports a missing
# Python. Builds for users and measurements keep the settings of their caller.
SHELL := $(if $(shell command -v $(PYTHON) 2>/dev/null),$(PYTHON) -I tests/defined_start.py )/bin/sh
build install clean growth bench bench-quick: SHELL := /bin/sh
bench-cluster bench-failover bench-steady bench-workers: SHELL := /bin/sh

# The optimized tool `cairnlog` and libraries for C, Java and Python, in target/release.
build:
	$(CARGO) build --release $(all) --lib --bin cairnlog

# Stores real text, kills the writer, recovers, and reads everything back in each language.
demo:
	@tests/needs.sh demo
	@$(PYTHON) tests/demo/demo.py $(if $(FILE),--file "$(FILE)")

# Runs the engine's tests without roles, many seeds, kills and bindings. NAME=... runs those of the
# engine whose name contains it, also slow ones. REPEAT=200 runs each so many times.
rust_tests = $(PYTHON) tests/rust.py --part $@ --report target/$@.json \
	$(if $(NAME),--only $(NAME)) $(if $(REPEAT),--repeat $(REPEAT))
quick:
	@mkdir -p target
	$(rust_tests)

# --- The tiers. PARTS="..." runs only these parts. Each part is also a target. --------------------

test:
	@tests/needs.sh test
	@$(PYTHON) tests/run.py test $(PARTS)

check:
	@tests/needs.sh check
	@$(PYTHON) tests/run.py check $(PARTS)

test-long:
	@tests/needs.sh test-long
	@$(PYTHON) tests/run.py $(if $(filter file,$(origin SEED)),--new-seed) test-long $(PARTS)

# --- Builds for the tests -------------------------------------------------------------------------

# Builds the libraries, the tool and the tests in Rust, in target/debug with the engine's
# assertions. .cargo/config.toml has the command.
programs:
	$(CARGO) programs

# Makes target/venv, with the Python packages that the tests use.
venv:
	python/run-tests.sh environment

# Installs the Python package in target/venv.
python-package: venv programs
	python/run-tests.sh build debug

# Builds the program that reads a store with stock RocketMQ.
stock-judge:
	$(PYTHON) tests/stock_judge.py

# --- Parts of `make test` -------------------------------------------------------------------------

# Runs the tests in Rust: of the engine, the C ABI, the JNI library and the tool. Each must leave no
# thread, descriptor, mapping or file. NAME and REPEAT are as for `quick`. Writes
# target/rust.json.
rust: programs
	$(rust_tests)
	$(if $(NAME),,$(CARGO) test $(all) --doc)

# Runs the tests and examples of the C ABI in C and C++.
c: programs
	BUILD_DIR=$(debug) tests/c/run.sh

python: python-package
	python/run-tests.sh test

java: python-package
	java/run-tests.sh
	$(pytest)

# Checks the manual, the layout of the code, and the helpers of tests and benchmarks.
project: python-package
	$(pytest)

# --- Parts of `make check` ------------------------------------------------------------------------

# Like `rust`, with the tests that tests/rust_parts.py lists as slow.
rust-slow: programs
	$(rust_tests)

# Checks formatting and lints of all languages except Java. A warning is an error.
lint:
	supply/lint.sh
	$(PYTHON) bindings/generate.py --check
	$(CARGO) fmt --all --check
	$(CARGO) fmt --manifest-path bench/peers/Cargo.toml --check
	$(CARGO) fmt --manifest-path tests/loom/Cargo.toml --check
	$(CARGO) fmt --manifest-path core/examples/outbox/Cargo.toml --check
	$(CARGO) fmt --manifest-path fuzz/Cargo.toml --all --check
	$(CARGO) clippy $(all) --all-targets --test cluster -- -D warnings
	$(CARGO) clippy --manifest-path fuzz/Cargo.toml -p cairnlog-fuzz-bodies --all-targets \
		--locked -- -D warnings

# Compares the number of instructions of an append and other calls with bench/counts.json. Needs
# valgrind.
counts: counted
	$(PYTHON) bench/counts.py

# Opens the stores of the released versions, and compares their functions, flags and defaults. Runs
# their tests and examples that have changed since. ALL=1 runs every distinct one.
released: python-package
	$(pytest)
	$(PYTHON) tests/released/run.py $(if $(ALL),--all)

# Like `crash`, with 40 kills.
crash-short: python-package
	KILLS=40 tests/crash/run.sh

# Like `c`, but as C17 and under AddressSanitizer. Also tries the static library and clang.
c-variants: programs
	BUILD_DIR=$(debug) tests/c/run.sh variants

# Tests `cairnlog web` and Django's admin in Chromium, which must be installed. CHROMIUM=... names
# the program.
in_browser = PYTHONPATH=python:tests $(PYTHON) tests/loopback.py target/browser-venv/bin/python
browser: python-package
	supply/venv.sh browser-venv requirements-browser.txt
	$(in_browser) -m pytest -q -s --confcutdir tests/web $(wildcard tests/web/test_*.py)

# Builds the site, which fails for a broken link. Tries its search and a phone's width in Chromium.
build_site = supply/venv.sh site-venv requirements-site.txt && \
	target/site-venv/bin/python site/build.py $(debug)/cairnlog $(if $(REUSE),--reuse)
site: programs
	$(build_site)
	target/site-venv/bin/python -m mypy --strict --cache-dir target/site-mypy site/*.py
	PYTHONPATH=site:tests target/site-venv/bin/python -m pytest -q --confcutdir tests/site tests/site

# Runs the tasks of Django and Celery in real workers, and kills them.
frameworks: python-package
	$(pytest)

# Tests the starter on Spring Boot 3, and kills and stops its example application. Needs Java 17.
spring: in_network = $(PYTHON) tests/loopback.py
spring: python-package
	tests/spring/run.sh 3 -DexcludedGroups=slow
	$(pytest)

# Lets stock RocketMQ read the stores of every language, and hands one store to a broker and back.
stock-short: python-package stock-judge
	$(pytest)

# Like `deployments`, with 8 signals to programs in three languages that share a store.
scenarios = PYTHONPATH=tests $(venv)/bin/python -m workers.run
deployment-short: python-package
	$(scenarios) together --rounds 8

# Runs the examples in Go and Node.js over the C ABI. Leaves one out if `go` or `npm` is missing.
go-and-node: programs
	$(PYTHON) tests/go_and_node.py

# Installs cairnlog below target/ with the README's commands, and tries it. The compiler does not
# optimize. The default languages share one build of the engine. LANGUAGES="rust shell" chooses the
# others, which each compile it again.
installed:
	$(PYTHON) tests/installed.py --unoptimized $(or $(LANGUAGES),python c java)

# Checks that the product and its tests compile for macOS and for musl. Needs rustup.
other_systems := aarch64-apple-darwin x86_64-unknown-linux-musl
cross:
	rustup --quiet target add $(other_systems)
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/cross RUSTFLAGS='-Ctarget-feature=-crt-static -Dwarnings' \
		$(CARGO) check $(all) --exclude cairnlog-bench --exclude cairnlog-test-soak \
		--all-targets $(addprefix --target ,$(other_systems))

# --- Parts of `make test-long` --------------------------------------------------------------------

# Like `installed`, but optimized and for all languages. Also tries the commands with a git URL.
installed-long:
	$(PYTHON) tests/installed.py $(LANGUAGES)
	$(PYTHON) tests/installed.py --unoptimized docs/operations.md#from-git $(LANGUAGES)

# Builds the libraries and the tool without the feature `cluster`. The tool must then use a
# directory, and refuse a cluster by name.
without-cluster: bare = $(CARGO_TARGET_DIR)/without-cluster
without-cluster:
	CARGO_TARGET_DIR=$(bare) RUSTFLAGS=-Dwarnings $(CARGO) build --locked --no-default-features \
		--config profile.dev.package.cairnlog.opt-level=0 \
		-p cairnlog-cli -p cairnlog-ffi -p cairnlog-jni -p cairnlog-python
	rm -rf $(bare)/store
	echo job | $(bare)/debug/cairnlog append $(bare)/store -t jobs --preset jobs
	test "$$($(bare)/debug/cairnlog cat $(bare)/store)" = job
	echo job | $(bare)/debug/cairnlog append rocketmq://127.0.0.1:9876 -t jobs 2>&1 \
		| grep 'build it with the Cargo feature cluster'

# Runs the tests in Rust and Python on the code for macOS, and imitates the rules of its kernel.
# NAME=... runs only the tests in Rust whose name contains it.
portable: venv
	PYTHONPATH=tests $(venv)/bin/python tests/portable/run.py $(if $(NAME),--only $(NAME))

# Runs all tests and examples of the released versions with the present libraries.
released-all: python-package
	$(PYTHON) tests/released/run.py --all

# Builds the last release from git, once, and shares stores with it, as its leader and its client.
# Also checks how a later format can keep that release out.
mixed-versions: python-package
	PYTHONPATH=tests $(PYTHON) tests/mixed/versions.py
	$(pytest)

# Compares cairnlog with stock RocketMQ in random queries, and hands stores to brokers and back.
# One of them has JOBS=200000 delayed jobs.
compat: python-package stock-judge
	$(pytest)

# Runs programs of all languages on clusters of stock RocketMQ, and kills their brokers. NAME=...
# runs only the tests whose name contains it. MINUTES=60 lets the test with bad days take so long.
cluster: in_network = $(PYTHON) tests/loopback.py
cluster: python-package stock-judge
	$(CARGO) build-tested --test cluster
	$(pytest) $(if $(NAME),-k "$(NAME)")

# Runs the outbox with PostgreSQL and MariaDB, which must be installed, and its examples in C and
# Rust. NAME=... runs only the tests whose name contains it.
databases: in_network = $(PYTHON) tests/loopback.py
databases: python-package
	$(CARGO) build --locked --manifest-path core/examples/outbox/Cargo.toml \
		--target-dir target/outbox-example
	java/run-tests.sh -Dtest=OutboxTest
	$(pytest) $(if $(NAME),-k "$(NAME)")

# Runs Celery's own integration tests with cairnlog and with Redis, which must be installed.
# NAME=... runs only those whose name contains it. Takes 20 minutes, and mostly waits.
celery-suite: python-package
	supply/celery-source.sh
	$(PYTHON) tests/loopback.py target/celery-venv/bin/python tests/frameworks/celery_suite.py \
		$(if $(NAME),-k "$(NAME)")

# Runs the tests of the backends for Celery with its oldest supported version.
celery-oldest: python-package
	supply/venv.sh celery-oldest-venv requirements-celery-oldest.txt
	PYTHONPATH=$(CURDIR)/python target/celery-oldest-venv/bin/python -m pytest -q \
		tests/frameworks/test_celery.py

# Like `spring`, with the same starter on Boot 4. Also runs it without its optional dependencies,
# and gives the example a full disk and a stopped leader.
spring-long: in_network = $(PYTHON) tests/loopback.py
spring-long: python-package
	tests/spring/run.sh 3 -Dgroups=slow
	tests/spring/run.sh 4
	$(pytest)

# Opens STORES=100 randomly damaged stores with stock RocketMQ and with cairnlog, which must never
# keep less. 5000 stores take half an hour. ONLY=... is one store of a seed. Writes
# target/differential.json.
differential: programs stock-judge
	PYTHONPATH=tests $(PYTHON) -m differential.run $(if $(STORES),--stores $(STORES)) \
		$(if $(ONLY),--only $(ONLY))

# Copies stores between cairnlog and stock RocketMQ, with kills, slow networks, and slow, small and
# full disks. Runs the scenarios in NAMES="...", or all. Kills ROUNDS=10 pairs.
replication: python-package stock-judge
	ROUNDS=$(or $(ROUNDS),10) $(PYTHON) tests/loopback.py \
		$(venv)/bin/python tests/replication/pairs.py $(NAMES)

rounds = $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(EVENTS),--events $(EVENTS))

# Deploys web applications in Python ROUNDS=20 times with each tool, while clients send orders.
# KINDS="hup term" chooses the tools. With KINDS=together, servers, workers in three languages and
# cron jobs share a store and get ROUNDS signals, 1000 in about ten minutes.
deployments: python-package
	$(scenarios) $(or $(KINDS),deployments) $(rounds)

# Kills, stops or closes the leader of a shared store, or kills a client, ROUNDS=200 times, while
# workers in four languages append, cancel and consume. EVENTS="kill close" chooses what happens.
failover: python-package
	$(scenarios) failover $(rounds)

# Kills producers and eight workers in three languages at random for MINUTES=30. Some jobs kill
# their worker. Compares the counts with a model, and checks that the directory stops growing.
# Then fills a small disk ROUNDS=12 times, beside the kills. SCENARIOS=full-disk runs only this
# scenario of tests/workers/run.py, and EVENTS="limit full" chooses how it fills the disk.
workers: python-package
	$(scenarios) $(or $(SCENARIOS),crashes full-disk-crashes full-disk) \
		--minutes $(or $(MINUTES),30) $(rounds)

# Kills writers in Rust, C, Python and Java KILLS=200 times with SIGKILL at random moments, and
# checks their stores. A failure prints the SEED and STORE that repeat it. Writes target/crash.json.
crash: python-package
	KILLS=$(or $(KILLS),200) STORE=$(STORE) tests/crash/run.sh

# Compares the store with a simple model in ROUNDS=200 lists of random operations.
model: programs
	CAIRNLOG_MODEL_CASES=$(or $(ROUNDS),200) $(CARGO) test $(all) --test model

# Compares jobs with a model in SEEDS=20000 random plans, in virtual time. FIRST=... is the first
# seed. SURVEY=3 goes on after failures, and shrinks 3 of each kind.
simulation: programs
	CAIRNLOG_SIMULATION_SEEDS=$(or $(SEEDS),20000) CAIRNLOG_SIMULATION_FIRST=$(FIRST) \
		CAIRNLOG_SIMULATION_SURVEY=$(SURVEY) \
		$(CARGO) test $(all) --lib tests::simulation::random_plans -- --nocapture

# Cuts the power after every operation of a script, on a model of a disk, and checks STATES=20000
# states. Writes target/powercut.json.
powercut: programs
	CAIRNLOG_POWERCUT_STATES=$(or $(STATES),20000) \
		CAIRNLOG_POWERCUT_REPORT=$(CURDIR)/target/powercut.json \
		$(CARGO) test $(all) --lib tests::powercut -- --nocapture

# Lets every call of every operation fail, once, twice and for ever, with every error. Then lets the
# system fail: full disks, limits, removed directories. ROUNDS=5 tries 5 failures at each call.
# ALL=1 tries everything (15 minutes). Writes target/faults.json.
faults: programs
	CAIRNLOG_FAULTS_REPORT=$(CURDIR)/target/faults.json \
		$(if $(ALL),CAIRNLOG_FAULTS_ALL=1,CAIRNLOG_FAULTS_ROUNDS=$(or $(ROUNDS),1)) \
		$(CARGO) test $(all) --lib tests::faults
	PYTHONPATH=tests $(PYTHON) -m faults.faults $(if $(ALL),--all)

# Like `rust`, but on the disk and with LeakSanitizer, which finds objects that nothing points to.
# Writes target/leaks.json.
leaks: programs
	$(PYTHON) tests/rust.py --leak-sanitizer $(if $(NAME),--only $(NAME)) --report target/leaks.json

# Runs the tests of the C ABI in Rust under AddressSanitizer, because they use the engine through
# raw pointers. The compiler that builds everything else can do this.
address:
	RUSTC_BOOTSTRAP=1 RUSTFLAGS='-Zsanitizer=address --cfg cairnlog_address_sanitizer' \
		CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/address CARGO_INCREMENTAL=0 \
		ASAN_OPTIONS=handle_sigbus=0 \
		$(CARGO) test --locked -p cairnlog-ffi --lib --target $$(rustc --print host-tuple)

# Runs the tests in Rust, C and Python under AddressSanitizer and ThreadSanitizer, with an
# instrumented engine. SANITIZER=address or thread and PART=rust, c or python run only one of them.
# ONLY=... runs the tests whose name contains it. Writes target/sanitize.json. Needs a nightly
# compiler with rust-src, and clang with the same LLVM version. Takes an hour on two cores.
sanitize:
	$(PYTHON) tests/sanitize/run.py $(if $(SANITIZER),--sanitizer $(SANITIZER)) \
		$(if $(PART),--part $(PART)) $(if $(ONLY),--only $(ONLY))

# Checks the code with raw memory under miri. Memory of the process replaces the mappings. Needs a
# nightly compiler with miri and rust-src, and takes minutes. TESTS=... runs other tests.
miri = CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/miri PROPTEST_CASES=4 \
	MIRIFLAGS=-Zmiri-disable-isolation $(CARGO) +nightly miri test --locked -p cairnlog --lib --
miri:
	$(miri) $(or $(TESTS),mapped::region mapped::staging codec::properties flush::group)

# Runs the engine's locks and signals in every possible order of threads. NAME=... runs only the
# models whose name contains it. LOOM_MAX_PREEMPTIONS=2 tries fewer orders.
loom:
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/loom $(CARGO) run --quiet --locked \
		--manifest-path tests/loom/Cargo.toml -- $(NAME)

# Runs every target of fuzz/ on its stored inputs and on some thousand generated ones, with the
# stable compiler. INPUTS=1000 generates ten times as many.
fuzz-short:
	CAIRNLOG_FUZZ_INPUTS=$(INPUTS) $(CARGO) test --locked \
		--manifest-path fuzz/Cargo.toml -p cairnlog-fuzz-bodies -- --nocapture

# Runs libFuzzer under AddressSanitizer, for SECONDS=60 on each target or only on TARGET=name.
# Prints seeds, executions and coverage, and writes them to target/fuzz.json. Inputs that fail go to
# fuzz/artifacts. Needs a nightly compiler and cargo-fuzz.
fuzz:
	$(PYTHON) fuzz/run.py --seed $(SEED) --seconds $(or $(SECONDS),60) \
		$(if $(TARGET),--target $(TARGET))

# Uses a store in every way for MINUTES=5, and checks whether the process grows. Writes
# target/soak.json.
soak:
	$(CARGO) test $(all) --bin cairnlog-test-soak --test short
	$(CARGO) build --release $(all) --bin cairnlog-test-soak
	CAIRNLOG_TARGET=$(release) $(PYTHON) tests/soak/run.py --seed $(SEED) \
		--minutes $(or $(MINUTES),5)

# Runs every case of the benchmarks once, with small amounts.
bench-smoke: python-package
	$(CARGO) test $(all) --bin cairnlog-bench --test smoke
	$(pytest)

# Checks licences, sources and known vulnerabilities of all crates. The first run builds cargo-deny.
deny:
	supply/deny.sh

# Writes the product's bill of materials in CycloneDX format to target/sbom, and compares it with
# the linked crates.
sbom: python-package
	supply/sbom.sh
	$(pytest)

# --- Files that are written from the sources ------------------------------------------------------

fmt:
	supply/lint.sh format
	$(CARGO) fmt --all
	$(CARGO) fmt --manifest-path bench/peers/Cargo.toml
	$(CARGO) fmt --manifest-path tests/loom/Cargo.toml
	$(CARGO) fmt --manifest-path core/examples/outbox/Cargo.toml
	$(CARGO) fmt --manifest-path fuzz/Cargo.toml --all

# Writes the lists of options, statuses and read outcomes in all languages, and Native.java. They
# come from core/src/options/mod.rs, core/src/delivery/group/options.rs, core/src/types/status.rs
# and java/native/src/natives.rs.
generated:
	$(PYTHON) bindings/generate.py
	$(MAKE) header
	BLESS=1 $(CARGO) test $(all) --test library -- generated:: abi::
	BLESS=1 $(CARGO) test $(all) --lib natives::generated
	python/run-tests.sh build debug
	target/venv/bin/python bindings/stub.py

# Writes include/cairnlog.h from the sources of the C ABI.
header:
	BLESS=1 $(CARGO) test $(all) --test library header::

# Writes the lists of symbols and struct layouts that later versions must keep.
abi:
	BLESS=1 $(CARGO) test $(all) --test library abi::

# Writes the present numbers of instructions to bench/counts.json.
counts-bless: counted
	$(PYTHON) bench/counts.py --bless

counted:
	$(CARGO) build --release $(all) --bin cairnlog-counts

# Takes the picture of `cairnlog web` for the manual. Needs Chromium, and a minute.
picture: python-package
	supply/venv.sh browser-venv requirements-browser.txt
	$(in_browser) tests/web/picture.py

# --- Packages and benchmarks ----------------------------------------------------------------------

# Builds packages that install without a compiler, in dist/. Tries those for this machine, and those
# for Linux also in systems without a compiler.
dist:
	$(PYTHON) supply/dist.py $(PLATFORMS)
	$(PYTHON) tests/installed.py docs/operations.md#packages
	$(PYTHON) tests/elsewhere.py

# Installs the C library with its pkg-config file and CMake package.
install:
	$(CARGO) build --release --locked -p cairnlog-ffi
	ffi/install.sh "$(PREFIX)" "$(release)"

# Runs all benchmarks of bench/suite, in the same rounds as other stores. Also measures the limits
# of this machine.
bench: peers bench-build
	$(PYTHON) bench/run.py

# Builds what the benchmarks measure: the optimized programs and Python package.
bench-build:
	$(CARGO) build --release $(all)
	python/run-tests.sh build

# Builds or installs the other stores, in target/peers. SLOW_PEERS="" leaves out those in Rust that
# compile for 20 minutes. ROCKSDB=1 adds RocksDB, which compiles for up to an hour.
peers:
	bench/peers/build.sh

# Measures how long the clients of a shared store wait when its leader is killed.
bench-failover:
	python/run-tests.sh build
	$(venv)/bin/python bench/programs/failover.py

# Measures appends and consumers on a broker, beside RocketMQ's own client.
bench-cluster: stock-judge
	python/run-tests.sh build
	PYTHONPATH=tests:tests/cluster $(PYTHON) tests/loopback.py \
		$(venv)/bin/python bench/programs/cluster.py

# Measures appends while the page cache is full and retention deletes files. Writes more than the
# machine has memory.
bench-steady:
	python/run-tests.sh build
	$(venv)/bin/python bench/programs/steady.py

# Measures the outbox beside queues in SQLite and in PostgreSQL, which must be installed.
bench-outbox:
	python/run-tests.sh build
	supply/venv.sh outbox-venv requirements-outbox.txt
	PYTHONPATH=python:tests/outbox $(PYTHON) tests/loopback.py \
		target/outbox-venv/bin/python bench/outbox.py

# Measures how evenly eight workers share jobs of uneven length, with and without the preset.
bench-workers:
	python/run-tests.sh build
	$(venv)/bin/python bench/uneven_jobs.py

# Measures how costs grow with the size of a store, up to 100 million messages, and draws them. Says
# first how much disk, memory and time it needs. ONLY=messages measures one case.
growth:
	$(CARGO) build --release $(all) --bins
	supply/venv.sh plot-venv requirements-plot.txt
	target/plot-venv/bin/python bench/growth.py $(if $(ONLY),--only $(ONLY))

# Like `bench`, but without the other stores and with smaller amounts. Takes a few
# minutes.
bench-quick: bench-build
	$(PYTHON) bench/run.py --quick

# Builds the manual with the references of all languages, as a site in target/site. Needs a JDK and
# Doxygen. REUSE=1 keeps the tool's help and the references of Java, C and Rust from the last run.
doc:
	$(if $(REUSE),,$(CARGO) build-tested --bin cairnlog)
	$(build_site)

clean:
	$(CARGO) clean
