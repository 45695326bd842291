# The targets for all development tasks. Continuous integration uses the same targets. `make demo`
# and `make test` set up what they need inside the checkout.

CARGO ?= cargo
PREFIX ?= /usr/local
PYTHON ?= python3
# The lowest number of kills of `make crash`.
KILLS ?= 200
# A text file for the demo. The default is every line of the repository's own text files.
FILE ?=

venv := target/venv
release := $(CURDIR)/target/release
debug := $(CURDIR)/target/debug

# Each build names all packages, because cargo compiles shared crates again for a different choice.
all := --workspace --locked
# The Python package works with every interpreter that has the stable ABI.
export PYO3_BUILD_EXTENSION_MODULE := 1
export PYO3_NO_PYTHON := 1

# The scripts below look for the built files here.
export CARGO_TARGET_DIR := $(CURDIR)/target
export CAIRNLOG_TARGET := $(release)

.PHONY: build dist programs demo test check lint fmt generated header abi rust model c python
.PHONY: python-package java compat compat-long released loom loom-short miri address sanitize
.PHONY: soak leaks fuzz fuzz-short faults powercut crash differential deny sbom
.PHONY: stock-judge replication deployments install installed bench bench-quick
.PHONY: bench-processes browser picture
.PHONY: growth peers counts counts-bless counted doc clean

# The tool `cairnlog` and the libraries for C, Java and Python, in target/release.
build:
	$(CARGO) build --release $(all) --lib --bin cairnlog

# Builds the libraries, the programs of tests and benchmarks, and the tests in Rust, in target/debug
# with the engine's assertions. They are one target, because cargo compiles the engine again for
# each other choice of them.
programs:
	$(CARGO) build $(all) --lib --bins --tests

# Stores real text, kills the writer, recovers, and reads everything back in each language.
demo:
	@PYTHON=$(PYTHON) tests/needs.sh demo
	@$(PYTHON) tests/demo/demo.py $(if $(FILE),--file "$(FILE)")

# Runs all tests. tests/run.py has the list.
test:
	@PYTHON=$(PYTHON) tests/needs.sh test
	@$(PYTHON) tests/run.py

# The checks of continuous integration besides the tests. They are formatting and lints, the number
# of instructions of an append, some thousand inputs for each fuzz target, the order of threads in
# locks, and the tests that take too long for `make test`.
check: lint counts fuzz-short loom-short compat-long

# Checks formatting and lints of all languages except Java. A warning is an error.
lint:
	PYTHON=$(PYTHON) supply/lint.sh
	$(CARGO) fmt --all --check
	$(CARGO) fmt --manifest-path bench/peers/Cargo.toml --check
	$(CARGO) fmt --manifest-path tests/loom/Cargo.toml --check
	$(CARGO) fmt --manifest-path fuzz/Cargo.toml --all --check
	$(CARGO) clippy $(all) --all-targets -- -D warnings
	$(CARGO) clippy --manifest-path fuzz/Cargo.toml -p cairnlog-fuzz-bodies --all-targets \
		--locked -- -D warnings

# Compares the number of instructions of an append and other calls with bench/counts.json. Needs
# valgrind.
counts: counted
	$(PYTHON) bench/counts.py

# Writes the present numbers of instructions to bench/counts.json.
counts-bless: counted
	$(PYTHON) bench/counts.py --bless

counted:
	$(CARGO) build --release $(all) --bin cairnlog-counts

# Runs all tests in Rust: of the engine, the C ABI, the JNI library and the tool.
rust: programs
	$(CARGO) test $(all)

# Compares the store with a simple model in random operations, for longer than `make rust`.
# ROUNDS=... is the number of cases. A failure prints the seed that repeats it.
model:
	CAIRNLOG_MODEL_CASES=$(ROUNDS) $(if $(SEED),CAIRNLOG_MODEL_SEED=$(SEED)) \
		$(CARGO) test $(all) --test model

# Runs the engine's locks and signals in every possible order of threads. NAME=... runs only the
# models whose name contains it.
loom:
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/loom $(CARGO) run --quiet --locked \
		--manifest-path tests/loom/Cargo.toml -- $(NAME)

# Like `loom`, but with fewer interruptions of threads. Takes a minute.
loom-short:
	LOOM_MAX_PREEMPTIONS=2 $(MAKE) --no-print-directory loom

# Checks the code with raw memory under miri. Memory of the process replaces the mappings. Needs a
# nightly compiler with miri and rust-src, and takes minutes. TESTS=... runs other tests.
miri = CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/miri PROPTEST_CASES=4 \
	MIRIFLAGS=-Zmiri-disable-isolation $(CARGO) +nightly miri test --locked -p cairnlog --lib --
miri:
	$(miri) $(or $(TESTS),mapped::region mapped::staging codec::properties flush::group)

# Runs the tests in Rust, C and Python under AddressSanitizer and ThreadSanitizer, with an
# instrumented engine. SANITIZER=address or thread and PART=rust, c or python run only one of them.
# ONLY=... runs the tests whose name contains it. Writes target/sanitize.json. Needs a nightly
# compiler with rust-src, and clang with the same LLVM version. Takes an hour on two cores.
sanitize:
	$(PYTHON) tests/sanitize/run.py $(if $(SANITIZER),--sanitizer $(SANITIZER)) \
		$(if $(PART),--part $(PART)) $(if $(ONLY),--only $(ONLY))

# Runs the tests of the C ABI in Rust under AddressSanitizer, because they use the engine through raw
# pointers. The compiler that builds everything else can do this.
address:
	RUSTC_BOOTSTRAP=1 RUSTFLAGS='-Zsanitizer=address --cfg cairnlog_address_sanitizer' \
		CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/address ASAN_OPTIONS=handle_sigbus=0 \
		$(CARGO) test --locked -p cairnlog-ffi --lib --target $$(rustc --print host-tuple)

# Uses a store in every way for MINUTES=30, and checks whether the process grows. Writes
# target/soak.json.
soak:
	$(CARGO) build --release --locked -p cairnlog-test-soak
	$(PYTHON) tests/soak/run.py $(if $(MINUTES),--minutes $(MINUTES)) $(if $(SEED),--seed $(SEED))

# Cuts the power after every operation of a script, on a model of a disk. STATES=... is the number
# of states to check, and SEED=... repeats a run. Writes target/powercut.json. `make rust` checks
# fewer states. `make compat` checks that the system calls are made.
powercut: programs
	CAIRNLOG_POWERCUT_STATES=$(or $(STATES),20000) $(if $(SEED),CAIRNLOG_SEED=$(SEED)) \
		CAIRNLOG_POWERCUT_REPORT=$(CURDIR)/target/powercut.json \
		$(CARGO) test $(all) tests::powercut -- --nocapture

# Lets every call of every operation fail, once, twice and for ever, with every error. Then lets the
# system fail: full disks, limits, removed directories. ROUNDS=5 tries 5 failures at each call.
# ALL=1 tries everything (15 minutes). SEED=... repeats a run. Writes target/faults.json.
faults: programs
	CAIRNLOG_FAULTS_REPORT=$(CURDIR)/target/faults.json \
		$(if $(ALL),CAIRNLOG_FAULTS_ALL=1,CAIRNLOG_FAULTS_ROUNDS=$(or $(ROUNDS),1)) \
		$(if $(SEED),CAIRNLOG_SEED=$(SEED)) $(CARGO) test $(all) tests::faults
	CAIRNLOG_TARGET=$(debug) PYTHONPATH=tests $(PYTHON) -m faults.faults $(if $(ALL),--all) \
		$(if $(SEED),--seed $(SEED))

# Runs Rust tests, each in its own process, and reports what they leave: threads, descriptors,
# mappings, files, and objects that nothing points to. Runs a random fifth of the tests. ALL=1 runs
# all, NAME=... those whose name contains it, and SEED=... repeats a choice. Writes
# target/leaks.json. Before that, it checks that each kind of leak is found. The tests in C, Java
# and Python look for leaks themselves.
leaks: programs
	CARGO=$(CARGO) $(PYTHON) tests/leaks/leaks.py $(if $(ALL),--all) $(if $(NAME),--only $(NAME)) \
		$(if $(SEED),--seed $(SEED)) --report target/leaks.json

# Runs every target of fuzz/ on its stored inputs and on some thousand generated ones, with the
# stable compiler. INPUTS=1000 generates ten times as many, SEED=7 different ones.
fuzz-short:
	CAIRNLOG_FUZZ_SEED=$(SEED) CAIRNLOG_FUZZ_INPUTS=$(INPUTS) $(CARGO) test --locked \
		--manifest-path fuzz/Cargo.toml -p cairnlog-fuzz-bodies -- --nocapture

# Runs libFuzzer under AddressSanitizer, for SECONDS=600 on each target or only on TARGET=name.
# SEED=7 sets libFuzzer's seed. Prints seeds, executions and coverage, and writes them to
# target/fuzz.json. Inputs that fail go to fuzz/artifacts. Needs a nightly compiler and cargo-fuzz.
fuzz:
	$(PYTHON) fuzz/run.py $(if $(SECONDS),--seconds $(SECONDS)) $(if $(SEED),--seed $(SEED)) \
		$(if $(TARGET),--target $(TARGET))

# Runs the tests and examples of the C ABI in C and C++, also under AddressSanitizer.
c: programs
	BUILD_DIR=$(debug) tests/c/run.sh

python: python-package
	python/run-tests.sh debug

# Installs the Python package in target/venv, where other tests use it too.
python-package:
	python/run-tests.sh build debug

java: programs
	CAIRNLOG_TARGET=$(debug) java/run-tests.sh

# Builds the program that reads a store with stock RocketMQ.
stock-judge:
	$(PYTHON) tests/stock_judge.py

# Runs the tests that use several languages or compare cairnlog with stock RocketMQ, and those of
# the docs.
compat: programs python-package
	CAIRNLOG_TARGET=$(debug) $(venv)/bin/python -m pytest -q -m "not long" tests

# Copies stores between cairnlog and stock RocketMQ, with kills, slow networks, and slow, small and
# full disks. Runs the scenarios in NAMES="...", or all. ROUNDS=100 kills a hundred pairs.
replication: programs python-package stock-judge
	CAIRNLOG_TARGET=$(debug) ROUNDS=$(or $(ROUNDS),10) $(PYTHON) tests/loopback.py \
		$(venv)/bin/python tests/replication/pairs.py $(NAMES)

# Deploys web applications in Python 20 times with each tool, while clients send orders. ROUNDS=100
# deploys them more often. KINDS="hup term" chooses the tools. With KINDS=together, servers, workers
# in three languages and cron jobs share a store and get ROUNDS signals, 1000 in about ten minutes.
deployments: python-package
	CAIRNLOG_TARGET=$(debug) $(PYTHON) tests/loopback.py $(venv)/bin/python \
		tests/deployments.py --rounds $(or $(ROUNDS),20) $(KINDS)

# Tests `cairnlog web` in Chromium, which must be installed. CHROMIUM=... names the program.
in_browser = CAIRNLOG_TARGET=$(debug) PYTHONPATH=python:tests $(PYTHON) tests/loopback.py \
	target/browser-venv/bin/python
browser: python-package
	PYTHON=$(PYTHON) supply/venv.sh browser-venv requirements-browser.txt
	$(in_browser) -m pytest -q -s --confcutdir tests/web $(wildcard tests/web/test_*.py)

# Takes the picture of `cairnlog web` in docs/operations.md. Needs Chromium, and a minute.
picture: python-package
	PYTHON=$(PYTHON) supply/venv.sh browser-venv requirements-browser.txt
	$(in_browser) tests/web/picture.py

# Runs every case of the benchmarks once, and compares the bill of materials with the linked crates.
compat-long: programs python-package
	CAIRNLOG_TARGET=$(debug) $(venv)/bin/python -m pytest -q -m long tests

# Runs programs of the released versions with the present libraries: the tests and examples that have
# changed since then. Also compares functions, flags and defaults. ALL=1 runs all tests and examples
# of these versions.
released: programs python-package
	CAIRNLOG_TARGET=$(debug) $(PYTHON) tests/released/run.py $(if $(ALL),--all)

# Kills writers in Rust, C, Python and Java with SIGKILL at random moments, and checks their stores.
# KILLS=... is the number of kills: 200 by default, 5000 for a long run. A failure prints the SEED
# and STORE that repeat it. Writes target/crash.json.
crash: programs python-package
	CAIRNLOG_TARGET=$(debug) KILLS=$(KILLS) SEED=$(SEED) STORE=$(STORE) tests/crash/run.sh

# Opens randomly damaged stores with stock RocketMQ and with cairnlog, which must never keep less.
# Without options, these are the same 100 stores each time. STORES=5000 takes half an hour and uses
# new stores, and SEED=... repeats them. ONLY=... is one store of a seed. Writes
# target/differential.json.
differential: programs
	CAIRNLOG_TARGET=$(debug) PYTHONPATH=tests $(PYTHON) -m differential.run \
		$(if $(STORES),--stores $(STORES),--seed 11) $(if $(SEED),--seed $(SEED)) $(if $(ONLY),--only $(ONLY))

# Checks licences, sources and known vulnerabilities of all crates. The first run builds cargo-deny.
deny:
	CARGO=$(CARGO) supply/deny.sh

# Writes the product's bill of materials in CycloneDX format to target/sbom.
sbom:
	PYTHON=$(PYTHON) supply/sbom.sh

fmt:
	PYTHON=$(PYTHON) supply/lint.sh format
	$(CARGO) fmt --all
	$(CARGO) fmt --manifest-path bench/peers/Cargo.toml
	$(CARGO) fmt --manifest-path tests/loom/Cargo.toml
	$(CARGO) fmt --manifest-path fuzz/Cargo.toml --all

# Writes the lists of options, statuses and read outcomes in all languages. They come from
# core/src/options/mod.rs and core/src/status.rs.
generated: header
	BLESS=1 $(CARGO) test $(all) --test generated --test abi
	python/run-tests.sh build debug
	target/venv/bin/python python/stub.py

# Writes include/cairnlog.h from the sources of the C ABI.
header:
	BLESS=1 $(CARGO) test $(all) --test header

# Writes the lists of symbols and struct layouts that later versions must keep.
abi:
	BLESS=1 $(CARGO) test $(all) --test abi

# Installs cairnlog for each language below target/ with the README's commands, and tries it. Does the
# same with the commands that take a git URL, but saves the minutes of optimizing the same code again.
installed:
	$(PYTHON) tests/installed.py $(LANGUAGES)
	CARGO_PROFILE_RELEASE_OPT_LEVEL=0 CARGO_PROFILE_RELEASE_LTO=off \
		$(PYTHON) tests/installed.py docs/packages.md#from-git $(LANGUAGES)

# Builds packages that install without a compiler, in dist/. Tries those for this machine, and those
# for Linux also in systems without a compiler.
dist:
	$(PYTHON) supply/dist.py $(PLATFORMS)
	$(PYTHON) tests/installed.py docs/packages.md
	$(PYTHON) tests/elsewhere.py

# Installs the C library with its pkg-config file and CMake package.
install:
	$(CARGO) build --release --locked -p cairnlog-ffi
	ffi/install.sh "$(PREFIX)" "$(release)"

# Runs all benchmarks of bench/suite, in the same rounds as other stores. Also measures the limits
# of this machine.
bench: peers
	$(CARGO) build --release $(all)
	python/run-tests.sh build
	$(PYTHON) bench/run.py

# Builds the programs that use the other stores, in target/peers. ROCKSDB=1 adds RocksDB, which
# compiles for up to an hour.
peers:
	PYTHON=$(PYTHON) CARGO=$(CARGO) bench/peers/build.sh

# Measures several processes that share a store, beside SQLite, LMDB and Chronicle Queue.
bench-processes: peers
	$(PYTHON) -m pip install --quiet --upgrade --target target/peers/python \
		--requirement bench/peers/requirements-lmdb.txt
	python/run-tests.sh build
	$(venv)/bin/python bench/processes.py

# Measures how costs grow with the size of a store, up to 100 million messages, and draws them. Says
# first how much disk, memory and time it needs. ONLY=messages measures one case.
growth:
	$(CARGO) build --release $(all) --bins
	PYTHON=$(PYTHON) supply/venv.sh plot-venv requirements-plot.txt
	target/plot-venv/bin/python bench/growth.py $(if $(ONLY),--only $(ONLY))

# Like `bench`, but without the other stores and with smaller amounts. Takes a few
# minutes.
bench-quick:
	$(CARGO) build --release $(all)
	python/run-tests.sh build
	$(PYTHON) bench/run.py --quick

doc:
	$(CARGO) doc --no-deps --locked -p cairnlog

clean:
	$(CARGO) clean
