# The targets for all development tasks. They set up what they need inside the checkout.
# `make help` lists the common ones. CONTRIBUTING.md explains the three tiers of tests, and
# tests/harness/tiers.py lists their parts.

CARGO ?= cargo
PREFIX ?= /usr/local
PYTHON ?= python3
# A text file for the demo. The default is the engine's source code.
FILE ?=
# The seed of all random tests. Only `make test-long` draws new ones.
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

# Runs a module below tests/ as a program.
test_module = PYTHONPATH=tests $(PYTHON) -m
# Runs a command in a network that has only the loopback interface.
loopback = $(PYTHON) tests/harness/loopback.py

# The name of the target, or of its piece.
part = $@$(addprefix .,$(PIECE))
# Runs the tests in tests/ that belong to this part. tests/conftest.py assigns them.
pytest = $(in_network) $(venv)/bin/python -m pytest -q --durations=20 tests --part $(part)

# No target is a file, although some have the name of a directory.
.PHONY: $(shell sed -n 's/^\([a-z][a-z-]*\):.*/\1/p' Makefile)

# Recipes start with defined signals, umask, limits and variables. tests/harness/needs.sh reports a
# missing Python. Builds for users and measurements keep the settings of their caller.
defined_start := $(PYTHON) -I tests/harness/defined_start.py
SHELL := $(if $(shell command -v $(PYTHON) 2>/dev/null),$(defined_start) )/bin/sh
build install install-lite clean growth bench: SHELL := /bin/sh

# The optimized tool `cairnlog` and libraries for C, Java and Python, in target/release.
build:
	$(CARGO) build --release $(all) --lib --bin cairnlog

define common_targets
make demo       stores text, kills the writer, recovers, and reads it back in each language
make quick      runs the unit tests of the engine; NAME=word runs the tests with this word
make test       tests the store, jobs, the tool and each language
make check      runs the other tests and the linters, which a change must pass, too
make test-long  runs the long tests; PARTS="crash counts" chooses some
make fmt        formats the code
make generated  writes the generated code, the header and the lists in the manual
make counts     compares the instructions of calls and the sizes of libraries with their limits
make bench      measures the speed beside other stores; NAME=quick is the short form
make build      builds the optimized tool and libraries in target/release
make install    installs the C library in PREFIX
make doc        builds the manual as a site in target/site
make clean      deletes what was built

The Makefile has a comment for each of its other targets.
endef

# Lists the targets that a contributor needs.
help:
	@: $(info $(common_targets))

# Stores real text, kills the writer, recovers, and reads everything back in each language.
demo:
	@tests/harness/needs.sh demo
	@$(PYTHON) tests/project/demo/demo.py $(if $(FILE),--file "$(FILE)")

# Runs the unit tests of the engine and the log, without the slow ones. NAME=... runs all tests of
# the engine whose name contains it, also slow ones and those in core/tests/store. REPEAT=200 runs
# each so many times.
rust_tests = $(test_module) harness.rust --report target/$(part).json $(if $(ALL),,--part $(part)) \
	$(if $(NAME),--only $(NAME)) $(if $(REPEAT),--repeat $(REPEAT))
quick: export CARGO_INCREMENTAL ?= 1
quick:
	@mkdir -p target
	$(rust_tests)

# --- The tiers. PARTS="..." runs only these parts. Each part is also a target. --------------------

test:
	@tests/harness/needs.sh test
	@$(test_module) harness.run test $(PARTS)

check:
	@tests/harness/needs.sh check
	@$(test_module) harness.run check $(PARTS)

# Skips the parts that have passed on this tree. To run them again, choose another SEED.
test-long:
	@tests/harness/needs.sh test-long
	@$(test_module) harness.run $(if $(filter file,$(origin SEED)),,--seed $(SEED)) \
		test-long $(PARTS)

# These run the engine for so long that optimizing it saves time.
test-long model damage space simulation powercut faults sanitize: \
	export CARGO_PROFILE_DEV_OPT_LEVEL ?= 1

# --- Builds for the tests -------------------------------------------------------------------------

# Builds the libraries, the tool and the examples in Rust, in target/debug with the engine's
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
	$(test_module) rocketmq.stock_judge

# --- Parts of `make test` -------------------------------------------------------------------------

# Runs the tests in Rust. Each must leave no thread, descriptor, mapping or file. `make test` runs
# PIECE=product, which has most tests of an exclusive store and of the tool. `make check` runs
# PIECE=others. ALL=1 runs both, and those that are marked as slow. NAME and REPEAT are as for
# `quick`. Writes target/rust.json, or target/rust.PIECE.json.
rust: programs
	$(rust_tests)
	$(if $(NAME)$(filter product,$(PIECE)),,$(CARGO) test $(all) --doc)

# Runs the tests of the Python package. `make check` runs PIECE=others, which has those with several
# processes or a full disk. PIECE=a-e runs the other files that have such a letter after `test_`.
python_tests = $(sort $(patsubst python/%,%,$(wildcard $(1:%=python/tests/test_%*.py))))
python_others = $(call python_tests,removal replication shared task_children task_worker)
python_files = $(if $(filter others,$(PIECE)),$(python_others),\
	$(filter-out $(python_others),$(call python_tests,[$(PIECE)])))
python: python-package
	python/run-tests.sh test $(if $(PIECE),$(python_files))

# Kills a writer in each language, and runs the producer, the worker and the admin program of its
# page. `make check` runs PIECE=scans, which compares the scans and tails of all languages.
languages: python-package
	$(pytest)

# --- Parts of `make check` ------------------------------------------------------------------------

# Runs the tests and examples of both C libraries. ALL=1 also runs them under AddressSanitizer, and
# tries the static library and clang. The example of a key-value store is killed KILLS=20 times, and
# with ALL=1 1000 times.
c: programs
	KILLS=$(or $(KILLS),$(if $(ALL),1000,20)) BUILD_DIR=$(debug) tests/languages/c/run.sh
	$(if $(ALL),BUILD_DIR=$(debug) tests/languages/c/run.sh variants)

java: programs
	java/run-tests.sh

# Checks the types of the Python package, and compares its stub with the library.
python-types: python-package
	python/run-tests.sh types

# Checks the manual, the layout of the code, and the helpers of tests and benchmarks.
project: python-package
	$(pytest)

# Runs the first programs of the guides, and the tutorial for the log, as printed.
first-steps: python-package
	$(pytest)

# Checks formatting and lints of all languages except Java. A warning is an error. The last commands
# check what no other part of this tier builds: the log without the hooks of the tests, as users
# build it, the engine without its features, the documentation of both crates, and the models of
# `loom`.
lint:
	tools/supply/lint.sh
	$(PYTHON) tools/bindings/generate.py --check
	$(CARGO) fmt --all --check
	$(CARGO) fmt --manifest-path bench/peers/Cargo.toml --check
	$(CARGO) fmt --manifest-path tests/checkers/loom/Cargo.toml --check
	$(CARGO) fmt --manifest-path core/examples/outbox/Cargo.toml --check
	$(CARGO) fmt --manifest-path tests/checkers/fuzz/Cargo.toml --all --check
	$(CARGO) clippy $(all) --all-targets -- -D warnings
	$(CARGO) clippy $(all) --test cluster -- -D warnings
	$(CARGO) clippy --locked -p cairnlog-log --lib --test '*' -- -D warnings
	$(CARGO) clippy --locked -p cairnlog --no-default-features -- -D warnings
	RUSTDOCFLAGS=-Dwarnings $(CARGO) doc --no-deps --locked -p cairnlog-log -p cairnlog
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/loom $(CARGO) clippy --locked \
		--manifest-path tests/checkers/loom/Cargo.toml -- -D warnings

# Traces loads of the log with strace. Compares their system calls with the list in the reference,
# and that list with systemd's filter for services.
system-calls: python-package
	$(pytest)

# Opens the stores of the released versions (PIECE=stores). Runs the examples of the last release's
# manual, and programs with its headers (PIECE=programs). ALL=1 adds the examples that other parts
# run unchanged, and those for Spring Boot and for replication.
released: python-package
	$(pytest) $(if $(ALL),,-m 'not long')

# Kills writers in Rust, C, Python and Java KILLS=200 times with SIGKILL at random moments, and
# checks their stores. A failure prints the SEED and STORE that repeat it. Writes target/crash.json.
crash: python-package
	KILLS=$(or $(KILLS),200) STORE=$(STORE) tests/durability/crash/run.sh

# --- Parts of `make test-long` --------------------------------------------------------------------
# The tier also runs `crash`, and with ALL=1 `rust`, `c` and `released`. It runs some targets in
# pieces, which tests/harness/tiers.py lists. PIECE=... runs only one piece of such a target.

# Tests `cairnlog web` and Django's admin in Chromium, which must be installed. CHROMIUM=... names
# the program.
in_browser = PYTHONPATH=python:tests $(loopback) target/browser-venv/bin/python
browser: python-package
	tools/supply/venv.sh browser-venv requirements-browser.txt
	$(in_browser) -m pytest -q -s --confcutdir tests/frameworks/web \
		$(wildcard tests/frameworks/web/test_*.py)

# Builds the site, which fails for a broken link. Tries its search and a phone's width in Chromium.
build_site = tools/supply/venv.sh site-venv requirements-site.txt && \
	target/site-venv/bin/python tools/site/build.py $(debug)/cairnlog $(if $(REUSE),--reuse)
site: programs
	$(build_site)
	target/site-venv/bin/python -m mypy --strict --cache-dir target/site-mypy tools/site/*.py
	PYTHONPATH=tools/site:tests target/site-venv/bin/python -m pytest -q \
		--confcutdir tests/project/site tests/project/site

# Runs the tasks of Django and Celery in real workers, and kills them.
frameworks: python-package
	$(pytest)

# Runs the example with FastAPI for 300 customers, and kills its workers.
webhooks: in_network = $(loopback)
webhooks: python-package
	$(pytest)

# Runs all tests of the tool against the script `cairnlog` of the Python package. NAME=... runs only
# those whose name contains it.
python-tool: python-package
	$(test_module) languages.packages.python_tool $(NAME)

# Tests the starter on Spring Boot 3 and 4, and kills and stops its example application. On Boot 4,
# the example also gets a full disk and a stopped leader.
spring: in_network = $(loopback)
spring: python-package
	$(if $(filter boot-4,$(PIECE)),,tests/frameworks/spring/run.sh 3)
	$(if $(filter boot-3,$(PIECE)),,tests/frameworks/spring/run.sh 4)
	$(pytest)

# Runs the examples in Go and Node.js over the C ABI. Leaves one out if `go` or `npm` is missing.
go-and-node: programs
	$(test_module) languages.packages.go_and_node

# Installs cairnlog below target/ with the manual's commands, and tries it. The default languages
# share one build of the engine. LANGUAGES="rust shell" chooses the others, which each compile it
# again. ALL=1 tries all languages, and also the commands with a git URL and those without clusters.
# The compiler optimizes only with OPTIMIZED=1.
install_and_try = $(test_module) languages.packages.installed $(if $(OPTIMIZED),,--unoptimized)
installed: venv
	$(install_and_try) $(or $(LANGUAGES),$(if $(ALL),,python c java))
	$(if $(ALL),$(install_and_try) docs/install.md#from-git $(LANGUAGES))
	$(if $(ALL),$(install_and_try) docs/install.md#without-clusters $(LANGUAGES))

# Builds the libraries and the tool without the feature `cluster`. The tool must then use a
# directory, and refuse a cluster by name.
without-cluster: bare = $(CARGO_TARGET_DIR)/without-cluster
without-cluster:
	CARGO_TARGET_DIR=$(bare) CARGO_PROFILE_DEV_OPT_LEVEL=0 RUSTFLAGS=-Dwarnings \
		$(CARGO) build --locked --no-default-features \
		--config profile.dev.package.cairnlog-log.opt-level=0 \
		-p cairnlog-cli -p cairnlog-ffi -p cairnlog-jni -p cairnlog-python
	rm -rf $(bare)/store
	echo job | $(bare)/debug/cairnlog append $(bare)/store -t jobs --preset jobs
	test "$$($(bare)/debug/cairnlog cat $(bare)/store)" = job
	echo job | $(bare)/debug/cairnlog append rocketmq://127.0.0.1:9876 -t jobs 2>&1 \
		| grep 'build it with the Cargo feature cluster'

# Checks that the libraries, the tool and the tests compile for macOS and for musl. Needs rustup.
# The flags apply only to these systems, so the macros and build scripts of `programs` are reused.
other_systems = aarch64-apple-darwin x86_64-unknown-linux-musl
cross:
	rustup --quiet target add $(other_systems)
	RUSTFLAGS='-Ctarget-feature=-crt-static -Dwarnings' \
		$(CARGO) check $(all) --exclude cairnlog-bench --exclude cairnlog-test-soak \
		--all-targets $(addprefix --target ,$(other_systems))

# Runs the guides' programs and the tests of the log in each way that Java loads a jar, with two
# CPythons, under systemd's filter, and on aarch64 under QEMU. Variables name the runtimes;
# tests/README.md lists them. NAME=... runs only the tests whose name contains it.
hosts: python-package
	@$(test_module) languages.hosts.runtimes $(PIECE)
	$(pytest) $(if $(NAME),-k "$(NAME)")

# Runs the tests in Rust and Python on the code for macOS, and imitates the rules of its kernel.
# NAME=... runs only the tests in Rust whose name contains it.
portable: venv
	PYTHONPATH=tests $(venv)/bin/python tests/languages/portable/run.py \
		$(if $(NAME),--only $(NAME)) $(PIECE)

# Compares cairnlog with stock RocketMQ in random queries, and hands stores to brokers and back.
# One of them has JOBS=200000 delayed jobs. PIECE=languages is the smallest piece: RocketMQ reads
# the stores of every language, and continues one. In PIECE=frames, the programs zstd and lz4 read
# compressed bodies.
compat: python-package stock-judge
	$(pytest)

# Runs programs of all languages on clusters of stock RocketMQ, and kills their brokers. NAME=...
# runs only the tests whose name contains it. MINUTES=60 lets the test with bad days take so long.
cluster: in_network = $(loopback)
cluster: python-package stock-judge
	$(CARGO) build-tested --test cluster
	$(pytest) $(if $(NAME),-k "$(NAME)")

# Runs the outbox with PostgreSQL and MariaDB, which must be installed, and its examples in C and
# Rust. Also runs it in gunicorn and in uWSGI, which the first run compiles with Python's headers
# and libpython. NAME=... runs only the tests whose name contains it.
databases: in_network = $(loopback)
databases: python-package
	tools/supply/venv.sh uwsgi-venv requirements-uwsgi.txt
	$(CARGO) build --locked --manifest-path core/examples/outbox/Cargo.toml \
		--target-dir target/outbox-example --config profile.dev.debug=false
	java/run-tests.sh -Dtest=OutboxTest
	$(pytest) $(if $(NAME),-k "$(NAME)")

# Loads a log into pandas, polars and DuckDB, as the recipe does.
data-frames: python-package
	tools/supply/venv.sh data-frames-venv requirements-data-frames.txt
	$(pytest) -o pythonpath="$$(echo $(CURDIR)/target/data-frames-venv/lib/*/site-packages)"

# Runs the tests of the backends for Celery with its oldest supported version.
celery-oldest: python-package
	tools/supply/venv.sh celery-oldest-venv requirements-celery-oldest.txt
	PYTHONPATH=$(CURDIR)/python target/celery-oldest-venv/bin/python -m pytest -q \
		tests/frameworks/test_celery.py

# Opens STORES=100 randomly damaged stores with stock RocketMQ and with cairnlog, which must never
# keep less. ONLY=... is one store of a seed. Writes target/differential.json.
differential: programs stock-judge
	$(test_module) rocketmq.differential.run $(if $(STORES),--stores $(STORES)) \
		$(if $(ONLY),--only $(ONLY))

# Copies stores between cairnlog and stock RocketMQ, with kills, slow networks, and slow, small and
# full disks. Runs the scenarios in NAMES="...", or all. Kills ROUNDS=10 pairs.
replication: python-package stock-judge
	ROUNDS=$(or $(ROUNDS),10) $(loopback) \
		$(venv)/bin/python tests/rocketmq/replication/pairs.py $(or $(NAMES),$(PIECE))

scenarios = PYTHONPATH=tests $(venv)/bin/python -m durability.workers.run
rounds = $(if $(ROUNDS),--rounds $(ROUNDS)) $(if $(EVENTS),--events $(EVENTS))

# Deploys web applications in Python ROUNDS=20 times with each tool, while clients send orders.
# KINDS="hup term" chooses the tools. With KINDS=together, servers, workers in three languages and
# cron jobs share a store and get ROUNDS signals.
deployments: python-package
	$(scenarios) $(or $(KINDS),deployments) $(rounds)

# Kills, stops or closes the leader of a shared store, or kills a client, ROUNDS=200 times, while
# workers in four languages append, cancel and consume. EVENTS="kill close" chooses what happens.
failover: python-package
	$(scenarios) failover $(rounds)

# Kills producers and eight workers in three languages at random for MINUTES=8. Some jobs kill their
# worker. Compares the counts with a model, and checks that the directory stops growing. Then fills
# a small disk ROUNDS times, beside the kills. The pieces are scenarios of
# tests/durability/workers/run.py, which has their defaults. EVENTS="limit full" chooses how
# PIECE=full-disk fills the disk.
workers: python-package
	$(scenarios) $(or $(PIECE),crashes full-disk-crashes full-disk) \
		$(if $(MINUTES),--minutes $(MINUTES)) $(rounds)

# Compares the store with a simple model in ROUNDS=200 lists of random operations.
model: settings = CAIRNLOG_MODEL_CASES=$(or $(ROUNDS),200)
model: chosen_tests = --test model

# Damages one file in each of SEEDS=2000 random stores, and reads them in each way and role.
damage: settings = CAIRNLOG_DAMAGE_SEEDS=$(or $(SEEDS),2000)
damage: chosen_tests = --test store damage::

# Fills a small disk with SEEDS=180 random loads, under each rule of retention. So many have each
# kind of backlog once.
space: settings = CAIRNLOG_SPACE_SEEDS=$(or $(SEEDS),180)
space: chosen_tests = --lib tests::space::

# Compares jobs with a model in SEEDS=2000 random plans, in virtual time. FIRST=... is the first
# seed. SURVEY=3 goes on after failures, and shrinks 3 of each kind.
simulation: settings = CAIRNLOG_SIMULATION_SEEDS=$(or $(SEEDS),2000) \
	CAIRNLOG_SIMULATION_FIRST=$(FIRST) CAIRNLOG_SIMULATION_SURVEY=$(SURVEY)
simulation: chosen_tests = --lib tests::simulation::random_plans -- --nocapture

# Cuts the power after every operation of a script, on a model of a disk, and checks at least
# STATES=20000 states. Writes target/powercut.json.
powercut: settings = CAIRNLOG_POWERCUT_STATES=$(or $(STATES),20000) \
	CAIRNLOG_POWERCUT_REPORT=$(CURDIR)/target/powercut.json
powercut: chosen_tests = --lib tests::powercut -- --nocapture --include-ignored

model damage space simulation powercut: programs
	$(settings) $(CARGO) test $(all) $(chosen_tests)

# Cuts the power CUTS=420 times below ext4 and XFS, on a disk that records its writes. NAME=... runs
# only the runs of tests/durability/powerfail/scenarios.py whose name contains it, such as `xfs` or
# `same-boot`. Needs root, FUSE and loop devices. Writes target/powerfail.json.
powerfail: programs
	$(test_module) durability.powerfail.run --cuts $(or $(CUTS),420) $(if $(NAME),--only $(NAME))

# Lets every call of every operation fail, once, twice and for ever, with every error. Then lets the
# system fail: full disks, limits, removed directories. ROUNDS=5 tries 5 failures at each call.
# ALL=1 tries everything. Writes target/faults.json.
faults: python-package
	CAIRNLOG_FAULTS_REPORT=$(CURDIR)/target/faults.json \
		$(if $(ALL),CAIRNLOG_FAULTS_ALL=1,CAIRNLOG_FAULTS_ROUNDS=$(or $(ROUNDS),1)) \
		$(CARGO) test $(all) --lib tests::faults
	$(test_module) durability.faults.faults $(if $(ALL),--all)
	$(pytest)

# Like `rust`, but on the disk and with LeakSanitizer, which finds objects that nothing points to.
# Writes target/leaks.json.
leaks: programs
	$(test_module) harness.rust --leak-sanitizer $(if $(NAME),--only $(NAME)) \
		--report target/leaks.json

# Runs the tests in Rust, C and Python under AddressSanitizer and ThreadSanitizer, with an
# instrumented engine. ALL=1 adds the tests in Rust that are marked as slow. NAME=...
# runs the tests whose name contains it. Writes target/sanitize/PIECE.json. Needs
# rustup, and clang with the LLVM version of rustc, which is 23. CLANG=... names it.
sanitize: venv
	$(test_module) checkers.sanitize.run $(if $(ALL),--all) \
		$(if $(NAME),--only $(NAME)) $(PIECE)

# Runs the engine's locks and signals in every possible order of threads. NAME=... runs only the
# models whose name contains it. LOOM_MAX_PREEMPTIONS=2 tries fewer orders.
loom:
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/loom $(CARGO) run --quiet --locked \
		--manifest-path tests/checkers/loom/Cargo.toml -- $(NAME)

# Lints the code in tests/checkers/fuzz/. Then runs libFuzzer under AddressSanitizer, for SECONDS=40
# on each target or only on TARGET=name. SECONDS=0 runs only the stored inputs. Prints seeds,
# executions and coverage, and writes them to target/fuzz.json. Inputs that fail go to
# tests/checkers/fuzz/artifacts.
fuzz:
	CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/fuzz $(CARGO) clippy -p cairnlog-fuzz-bodies \
		--manifest-path tests/checkers/fuzz/Cargo.toml --all-targets --locked -- -D warnings
	$(PYTHON) tests/checkers/fuzz/run.py --seed $(SEED) --seconds $(or $(SECONDS),40) \
		$(if $(TARGET),--target $(TARGET))

# Uses a store in every way for MINUTES=8, and checks whether the process grows. Writes
# target/soak.json.
soak: programs
	$(CARGO) test $(all) --bin cairnlog-test-soak --test short
	$(PYTHON) tests/durability/soak/run.py --seed $(SEED) --minutes $(or $(MINUTES),8)

# Compares the number of instructions of an append and other calls, and the sizes of the libraries,
# with bench/counts.json. Needs valgrind.
counts: counted
	$(PYTHON) bench/counts.py

# Runs every case of the benchmarks once, with small amounts.
bench-smoke: python-package
	$(CARGO) test $(all) --bin cairnlog-bench --test smoke
	$(pytest)

# Checks licences, sources and known vulnerabilities of all crates, with cargo-deny. If that is not
# installed, the first run builds it.
deny:
	tools/supply/deny.sh

# Writes the product's bill of materials in CycloneDX format to target/sbom, and compares it with
# the linked crates.
sbom: python-package
	tools/supply/sbom.sh
	$(pytest)

# --- Tests outside the tiers ----------------------------------------------------------------------

# Checks the code with raw memory under miri. Memory of the process replaces the mappings. Needs a
# nightly compiler of Rust 1.100 or later, with miri and rust-src. TESTS=... runs other tests.
miri = CARGO_TARGET_DIR=$(CARGO_TARGET_DIR)/miri PROPTEST_CASES=4 \
	MIRIFLAGS=-Zmiri-disable-isolation $(CARGO) +nightly miri test --locked -p cairnlog-log --lib --
miri:
	$(miri) $(or $(TESTS),mapped::region mapped::staging codec::properties flush::group)

# Runs Celery's own integration tests with cairnlog and with Redis, which must be installed.
# NAME=... runs only those whose name contains it. They mostly wait, for about 20 minutes.
celery-suite: python-package
	tools/supply/celery-source.sh
	$(loopback) target/celery-venv/bin/python tests/frameworks/celery_suite.py \
		$(if $(NAME),-k "$(NAME)")

# --- Files that are written from the sources ------------------------------------------------------

fmt:
	tools/supply/lint.sh format
	$(CARGO) fmt --all
	$(CARGO) fmt --manifest-path bench/peers/Cargo.toml
	$(CARGO) fmt --manifest-path tests/checkers/loom/Cargo.toml
	$(CARGO) fmt --manifest-path core/examples/outbox/Cargo.toml
	$(CARGO) fmt --manifest-path tests/checkers/fuzz/Cargo.toml --all

# Runs tests that write their files. With the packages of .cargo/config.toml, they share its build.
bless = BLESS=1 $(CARGO) test $(all) --exclude cairnlog-bench --exclude cairnlog-test-soak

# Writes the plain calls and the lists of options, statuses and read outcomes in all languages,
# Native.java, and the manual's lists of options, statuses and metrics.
generated:
	$(PYTHON) tools/bindings/generate.py
	$(MAKE) header
	$(bless) --test library generated::
	$(bless) --lib natives::generated
	$(MAKE) abi python-package
	target/venv/bin/python tools/bindings/stub.py

# Writes include/cairnlog.h from the sources of the C ABI.
header:
	$(bless) --test library header::

# Writes the lists of symbols and struct layouts in ffi/abi.
abi: programs
	$(bless) --test library abi::

# Writes the present numbers of instructions and sizes to bench/counts.json.
counts-bless: counted
	$(PYTHON) bench/counts.py --bless

counted:
	$(CARGO) build --release $(all) --lib --bin cairnlog-counts

# Takes the picture of `cairnlog web` for the manual. Needs Chromium.
picture: python-package
	tools/supply/venv.sh browser-venv requirements-browser.txt
	$(in_browser) tests/frameworks/web/picture.py

# --- Packages and benchmarks ----------------------------------------------------------------------

# Builds packages that install without a compiler, in dist/. Tries those for this machine, and those
# for Linux also in systems without a compiler.
dist: venv
	$(PYTHON) tools/supply/dist.py $(PLATFORMS)
	$(test_module) languages.packages.installed docs/install.md#packages
	$(test_module) languages.packages.elsewhere

# Installs the C library with its pkg-config file and CMake package.
# CARGO_FLAGS=--no-default-features leaves out the support for clusters.
install:
	$(CARGO) build --release --locked -p cairnlog-ffi $(CARGO_FLAGS)
	ffi/install.sh "$(PREFIX)" "$(release)"

# Like `install`, for the small C library, which has only the log.
install-lite:
	$(CARGO) build --profile lite --locked -p cairnlog-lite
	ffi/install.sh "$(PREFIX)" "$(CARGO_TARGET_DIR)/lite" cairnlog-lite

# Builds and runs a benchmark. The default is all of bench/suite, in the same rounds as other
# stores. bench/start.sh lists the others: NAME=quick, flushes, finding, calls, build, cluster,
# failover, outbox, steady or workers.
bench:
	bench/start.sh $(NAME)

# Builds or installs the other stores, in target/peers.
peers:
	bench/peers/build.sh

# Measures how costs grow with the size of a store, up to 100 million messages, and draws them. Says
# first how much disk, memory and time it needs. ONLY=messages measures one case.
growth:
	$(CARGO) build --release $(all) --bins
	tools/supply/venv.sh plot-venv requirements-plot.txt
	target/plot-venv/bin/python bench/growth.py $(if $(ONLY),--only $(ONLY))

# Builds the manual with the references of all languages, as a site in target/site. Needs a JDK and
# Doxygen. REUSE=1 keeps the tool's help and the references of Java, C and Rust from the last run.
doc:
	$(if $(REUSE),,$(CARGO) build-tested --bin cairnlog)
	$(build_site)

clean:
	$(CARGO) clean
