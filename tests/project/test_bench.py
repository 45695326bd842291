"""The benchmarks run and report their results. These tests do not judge the speeds."""

import dataclasses
import itertools
import json
import os
import select
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

import cairnlog
from harness.build_outputs import CHECKOUT, built
from harness.systems import shared_library

sys.path.insert(0, str(CHECKOUT / "bench"))

import counts
from suite import (
    against,
    calls,
    cases,
    device,
    figures,
    finding,
    flushes,
    jobs,
    loads,
    peers,
    report,
    syncs,
    wear,
)

# Replaces the program that runs other stores. One store syncs, and the other only says so. Appends
# without a sync fail, and leave a file behind.
STAND_IN = """#!{python}
import json, os, sys
if "--help" in sys.argv:
    print("[possible values: raft-engine, okaywal]")
    sys.exit()
words = {{sys.argv[at]: sys.argv[at + 1] for at in range(1, len(sys.argv) - 1)}}
file = os.open(sys.argv[1] + "/log", os.O_WRONLY | os.O_CREAT)
if words["--mode"] == "async":
    sys.exit("it fails on purpose")
for number in range(20):
    os.write(file, b"record")
    if words["--peer"] == "raft-engine":
        os.fdatasync(file)
times = {{f"p{{part}}_ns": 1000 for part in (50, 99, 999, 9999)}}
rate = {{"messages": 20, "messages_per_second": 1e4, "max_ns": 1000, "mode": words["--mode"]}}
print(json.dumps(times | rate))
"""


def smoke_context(directory: Path, *peer_words: str) -> cases.Context:
    return cases.Context(*[directory] * 4, frozenset(peer_words), "smoke", 1, 0.1, None, None)


def run(directory: Path, *words: str | Path) -> tuple[dict, str]:
    """Runs the benchmarks. Returns the report as JSON and as text."""
    output = directory / "out" / "bench.json"
    command = [sys.executable, CHECKOUT / "bench" / "run.py", "--smoke", "--output", output]
    command += ["--directory", directory / "stores", "--peers", directory / "peers", *words]
    command += ["--binaries", built("cairnlog").parent]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert output.with_suffix(".md").read_text() == done.stdout
    assert not list((directory / "stores").iterdir()), "left behind"
    return json.loads(output.read_text()), done.stdout


@pytest.mark.part("bench-smoke")
def test_every_case_ends_in_a_row(tmp_path: Path) -> None:
    program = tmp_path / "peers" / "release" / "peer-bench"
    program.parent.mkdir(parents=True)
    program.write_text(STAND_IN.format(python=sys.executable))
    program.chmod(0o755)
    made, text = run(tmp_path)
    rows = {row["name"]: row for row in made["rows"]}
    assert len(rows) == len(made["rows"])
    expected = {f"{language}: append, small, writer" for language in calls.LANGUAGES}
    expected |= {
        "wake-ups of an idle store",
        "first durable append of a new store, above a raw sync",
    }
    assert expected | set(report.limits()) <= set(rows)
    assert set(rows["wake-ups of an idle store"]["syncs"]) <= {0, None}, "an idle store syncs"
    for name, row in rows.items():
        others = [*row["peers"], *filter(None, [row["floor"]])]
        for spread in (row["value"], *(one[part] for one in others for part in ("value", "speed"))):
            assert 0 <= spread["min"] <= spread["median"] <= spread["max"], row
            assert spread["min"] > 0 or row.get("title") == wear.IDLE, row
        assert (row["target"] is None) == (row["met"] is None), row
        assert f"| {row['title'] if row.get('table') == 'calls' else name} |" in text
        assert all(f"{one['name']} |" in text for one in others)
    work = "durable appends, 1 thread"
    stores = {peer["name"]: peer for peer in rows[work]["peers"]}
    assert set(stores) == {"raft-engine 0.4.2", "okaywal 0.3.1"}
    assert stores["okaywal 0.3.1"]["speed"]["median"] == rows[work]["value"]["median"] / 1e4
    assert [peer["name"] for peer in rows["durable appends, 4 processes"]["peers"]] == ["SQLite"]
    # The report names the stores that have no results.
    failure = "raft-engine 0.4.2: appends without a sync, 1 thread: it fails on purpose"
    assert failure in made["remarks"]
    missing = " ".join(remark for remark in made["remarks"] if remark.startswith("Missing"))
    for name in ("RocketMQ 5.5.1", "huey", "honker", "Redis stream", "LMDB"):
        assert name in missing
    assert all(remark in text for remark in made["remarks"])
    # With one thread, each synced append needs its own sync. With 512 in flight, several share one.
    counted = [
        rows[work]["syncs_per_record"],
        rows[f"{work} with 512 in flight"]["syncs_per_record"],
        stores["raft-engine 0.4.2"]["syncs_per_record"],
        stores["okaywal 0.3.1"]["syncs_per_record"],
    ]
    if made["machine"]["syncs_counted_by"] is None:
        assert counted == [None] * 4
    else:
        assert counted[0] >= 1 > counted[1] > 0 and counted[2:] == [1, 0]


def work_in_tables(text: str) -> list[list[str]]:
    """The first column of each table in Markdown."""
    tables = [block for block in text.split("\n\n") if block.startswith("|")]
    return [[line.split("|")[1].strip() for line in table.splitlines()] for table in tables]


@pytest.mark.part("bench-smoke")
def test_the_report_begins_with_append_and_flush(tmp_path: Path) -> None:
    made, text = run(tmp_path, "--only", "wear", "costs", "flushes")
    is_counted = device.is_counted(tmp_path)
    assert is_counted != ("has no block device" in text)
    *tables, _all_rows = work_in_tables(text)
    published = work_in_tables((CHECKOUT / "docs" / "performance.md").read_text())
    assert tables[0] == published[0]
    assert len(tables) == (3 if is_counted else 2)
    assert all(table in published for table in tables)

    installed = [
        peer.name
        for peer in flushes.PEERS
        if not peer.library or peers.pkg_config(peer.library, "--modversion")
    ]
    for row in report.rows_of("flushes", made["rows"]):
        assert [peer["name"] for peer in row["peers"]] == installed, made["remarks"]
    for row, language in zip(made["rows"], ("C", "Python", "Java"), strict=False):
        assert row["name"] == f"append and flush, 100 bytes, {language}"
        for store in (row, row["floor"], *row["peers"]):
            assert store["p99_us"]["min"] > 0
            # Each flush writes at least a sector. Other programs can only add to the count.
            assert not is_counted or store["device_bytes"]["min"] >= device.SECTOR_BYTES, store
    for row in report.rows_of("wear", made["rows"]):
        assert row["title"] == wear.IDLE or row["value"]["min"] >= wear.TRICKLE.size, row
    for row in report.rows_of("costs", made["rows"]):
        assert row["value"]["min"] > 0 and row["closing_us"]["min"] > 0


@pytest.mark.part("bench-smoke")
def test_packs_are_measured_beside_single_messages(tmp_path: Path) -> None:
    made, text = run(tmp_path, "--only", "packs")
    published = work_in_tables((CHECKOUT / "docs" / "performance.md").read_text())
    measured = work_in_tables(text)[0]
    assert measured in [table[: len(measured)] for table in published]
    single, lz4, zstd = made["rows"][:3]
    assert single["floor"] is None and zstd["floor"]["value"] == single["value"]
    assert zstd["disk_bytes"]["max"] < lz4["disk_bytes"]["min"] < single["disk_bytes"]["min"]


@pytest.mark.part("bench-smoke")
def test_searches_are_compared_with_sqlite_and_with_the_usual_store(tmp_path: Path) -> None:
    made, text = run(tmp_path, "--only", "finding", "--large-stores")
    rows = {(row["title"], row["store"]): row for row in made["rows"]}
    usual = rows["shell: a rare topic", "600 messages"]
    for store in ("6,000 messages", "20 topics", "no queues"):
        assert rows["shell: a rare topic", store]["floor"]["value"] == usual["value"]
        assert ("read all", store) not in rows
        assert (("one by queue offset", store) in rows) == (store != "no queues")
    for row in rows.values():
        is_compared = row["floor"] is None and shutil.which("sqlite3") is not None
        assert [peer["name"] for peer in row["peers"]] == [finding.SQLITE.name] * is_compared
    larger = rows["shell: a rare topic", "6,000 messages"]["value"]["median"]
    ratio = report.number(larger / usual["value"]["median"])
    assert f"| {report.amount(larger, 'us')} | {ratio} |" in text
    assert work_in_tables(text)[0][2:] == [work for work, store in rows if store == "600 messages"]


@pytest.mark.part("bench-smoke")
def test_calls_are_timed_with_the_lines_of_any_file(tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.write_bytes(b"first\r\n\n\xff\0 caf\xc3\xa9\n" + b"long " * 1000)
    work = "(pack|key|poll.*), small with fields, client"
    made, text = run(tmp_path, "--only", "calls", "--text", log, "--work", work)
    rows = {(row["title"], row["language"]): row for row in made["rows"]}
    titles = list(dict.fromkeys(title for title, _ in rows))
    assert len(titles) == 3 and work_in_tables(text)[0][2:] == ["a bare call", *titles]
    assert {language for _, language in rows} == set(calls.LANGUAGES)
    for (title, language), row in rows.items():
        if language != calls.RUST:
            limit = 2 * rows[title, calls.RUST]["value"]["median"] + row["bare"]
            assert row["target"] == {"at_most": limit}


def test_the_calls_above_their_limit_are_listed_worst_first(tmp_path: Path) -> None:
    context = dataclasses.replace(smoke_context(tmp_path), work=": append, small, writer")
    times = {"Rust": 100, "C": 250, "Java": 500, "Python": 1000, "asyncio": 251, "the tool": 90}
    results = {
        program.name: [{"append": {"time": times[program.language], "bare": 50}}]
        for program in calls.programs(context)
    }
    lines = list(report.slow_call_lines(calls.rows(context, results)))
    assert [line[0].partition(":")[0] for line in lines] == ["Python", "Java", "asyncio"]
    assert lines[0][1:] == ["1,000 ns", "100 ns", "50 ns", "4"]


@pytest.mark.part("bench-smoke")
def test_a_load_appends_the_messages_that_it_names(tmp_path: Path) -> None:
    build = {"binaries": built("cairnlog").parent, "package": CHECKOUT / "python"}
    context = dataclasses.replace(smoke_context(tmp_path), **build)
    load = loads.Load(
        200, threads=2, topics=3, has_key=True, has_tag_and_property=True, max_messages=6
    )
    with loads.ready(loads.in_c(context), str(tmp_path / "store"), load) as running:
        assert running.finish()["messages"] == 12
    with cairnlog.Store.open_reader(tmp_path / "store") as store:
        messages = list(store.scan())
        assert sum(len(message.body) for message in messages[:-12]) == 32_000_000
        measured = messages[-12:]
        assert sorted(message.topic for message in measured) == sorted(["t0", "t1", "t2"] * 4)
        assert len({message.keys[0] for message in measured}) == 12
        for message in measured:
            assert len(message.body) == 200
            assert message.tag == "paid"
            assert message.properties["region"] == "north"


def test_the_report_names_a_missing_library_and_a_missing_device(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PKG_CONFIG_LIBDIR", str(tmp_path))
    monkeypatch.delenv("PKG_CONFIG_PATH", raising=False)
    monkeypatch.setattr(device, "counters", lambda _: tmp_path / "missing")
    context = smoke_context(tmp_path, "rocksdb", "file")
    result = {"messages_per_second": 5000, "p99_us": 300, "device_bytes": 0}
    results = {case.name: [result] for case in flushes.cases(context)}
    rates, p99, written, *_ = report.flush_lines(flushes.rows(context, results))
    assert rates[2:] == ["5,000 (5,000 to 5,000)", "5,000", "", "", "5,000"]
    assert p99[2:] == ["300 us", "300 us", "", "", "300 us"]
    assert written[2:] == ["not counted", "not counted", "", "", "not counted"]
    remark = peers.remarks(context, flushes.PEERS, results)[-1]
    assert remark.startswith("Missing, because pkg-config does not find the library rocksdb")
    assert "has no block device" in device.remarks(tmp_path)[0]
    assert wear.cases(context) == []


def other_checkout(other: Path) -> Path:
    """A checkout whose files are links to those of this one."""
    (other / "target" / "release").mkdir(parents=True)
    for output in built("cairnlog-bench").parent.iterdir():
        (other / "target" / "release" / output.name).symlink_to(output)
    (other / "python").mkdir()
    for name in ("python/cairnlog", "include", "java"):
        (other / name).symlink_to(CHECKOUT / name)
    return other


@pytest.mark.part("bench-smoke")
def test_another_build_is_measured_with_its_own_package(tmp_path: Path) -> None:
    other = other_checkout(tmp_path / "other")
    # Python runs this file when it starts with the other package.
    log = tmp_path / "started"
    (other / "python" / "sitecustomize.py").write_text(f"open({str(log)!r}, 'a').write('x')")
    made, text = run(tmp_path, "--only", "jobs", "--rounds", "2", "--against", other, "--with")
    assert log.read_text() == "x" * 2 * len(jobs.OURS)
    for row in made["rows"]:
        assert row["against"]["rounds"] == 2 and row["against"]["value"] != row["value"]
    assert "| Other build |" in text and "* Not chosen: huey" in text


@pytest.mark.part("bench-smoke")
def test_another_build_runs_the_parts_in_c_and_java(tmp_path: Path) -> None:
    other = other_checkout(tmp_path / "other")
    made, text = run(tmp_path, "--only", "flushes", "costs", "wear", "--against", other, "--with")
    assert [row["name"] for row in made["rows"] if "against" not in row] == []
    assert "The other build" not in text


@pytest.mark.part("bench-smoke")
def test_the_report_names_a_part_that_another_build_cannot_run(tmp_path: Path) -> None:
    other = other_checkout(tmp_path / "other")
    (other / "target" / "release" / shared_library("cairnlog")).unlink()
    made, text = run(tmp_path, "--only", "packs", "processes", "--against", other, "--with")
    assert "* The other build cannot run the part `packs`. orders, single messages: " in text
    assert "lacks these rows" not in text
    for row in made["rows"]:
        assert ("against" in row) == (row.get("table") != "packs")


def test_a_figure_of_zero_has_no_ratio_and_a_lacking_row_is_named(tmp_path: Path) -> None:
    other = against.OtherBuild(tmp_path, smoke_context(tmp_path), [])
    idle = figures.row("idle", "written bytes", [0])
    idle["against"] = other.comparison(idle, figures.row("idle", "written bytes", [4096]))
    rows = [idle, figures.row("new work", "us", [1])]
    assert [line[1::2] for line in report.against_lines(rows)] == [["0 bytes", "4,100 bytes", ""]]
    assert other.remarks(rows) == ["The other build lacks these rows: new work."]


@pytest.mark.parametrize(
    ("ratios", "expected"),
    [
        ([0.5, 1.01, 1.1, 1.2, 1.3], "ahead"),
        ([0.9, 1.0, 1.5, 2.0, 9.0], "level"),
        ([0.5, 0.6, 0.7, 1.0, 1.1], "level"),
        ([0.5, 0.6, 0.7, 0.99, 2.0], "behind"),
        ([1.0], "level"),
    ],
)
def test_the_quartiles_decide_who_is_ahead(ratios: list[float], expected: str) -> None:
    # The machine has another speed in each round.
    theirs = [2.0**number for number in range(len(ratios))]
    ours = [ratio * rate for ratio, rate in zip(ratios, theirs, strict=True)]
    made = figures.comparison("peer", "jobs/s", ours, theirs)
    assert made["verdict"] == expected
    assert list(made["speed"].values()) == ratios * (5 // len(ratios))
    # For a time, less is better.
    assert figures.comparison("peer", "us", theirs, ours)["speed"] == made["speed"]


def test_the_main_table_has_the_form_of_the_page() -> None:
    work, limit = next(iter(report.limits().items()))
    row = figures.row(work, "records/s", [4000, 9000, 6000], "floor", [8000, 9000, 6000])
    for name, rates in (("slow", [1, 1, 1]), ("fast", [2000, None, 2000])):
        rounds = [{"rate": rate} if rate else {"failure": "no"} for rate in rates]
        peers.add(row, peers.Peer(name, name, "Rust"), rounds, "rate")
    ours, floor = ["6,000 a second", "4,000 to 9,000"], "1 (0.75 to 1)"
    theirs = ["fast: 2,000", "2.5 (2.25 to 2.75), ahead"]
    lines = report.main_lines([figures.row("not on the page", "us", [1]), row])
    assert list(lines) == [[work, *ours, *theirs, floor, "", limit]]


def test_job_queues_are_compared_with_those_that_survive_the_same(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(peers.Peer, "why_missing", lambda *_: None)
    context = smoke_context(tmp_path)
    result = {figure: 1.0 for _, _, figure in jobs.FIGURES}
    rows = jobs.rows(context, {case.name: [result] for case in jobs.cases(context)})
    for row in rows:
        survives = {one["guarantee"].partition(";")[0] for one in (row, *row["peers"])}
        assert len(survives) == 1 and row["peers"], row
    assert len({peer["name"] for row in rows for peer in row["peers"]}) == len(jobs.PEERS)


@pytest.mark.parametrize("size", [2, 3, 5])
def test_each_case_runs_before_each_other_one_equally_often(size: int) -> None:
    group = [cases.Case(str(number), lambda _: {}, "group") for number in range(size)]
    orders = [cases.in_turn(group, number) for number in range(4)]
    for one, other in itertools.combinations(group, 2):
        assert sum(order.index(one) < order.index(other) for order in orders) == 2


# Waits until its main thread is pinned. A thread that it then starts waits until it is not.
PINNED = """
import os, sys, threading, time
def wait_for(processors):
    while os.sched_getaffinity(0) != processors:
        time.sleep(0.001)
allowed = os.sched_getaffinity(0)
with open("/proc/thread-self/comm", "w") as name:
    name.write("measuring")
wait_for({max(allowed)})
background = threading.Thread(target=wait_for, args=(allowed,))
background.start()
background.join()
print(sorted(os.sched_getaffinity(0)))
"""


@pytest.mark.needs_linux("sched_setaffinity and /proc")
def test_only_the_measuring_thread_is_pinned() -> None:
    last = max(os.sched_getaffinity(0))
    pin = [sys.executable, str(cases.PROGRAMS / "pinning.py"), str(last), "measuring"]
    assert syncs.printed([*pin, sys.executable, "-c", PINNED]) == [last]
    with pytest.raises(subprocess.CalledProcessError) as failed:
        syncs.printed([*pin, "echo", "{}"])
    assert "no thread with the name measuring" in failed.value.stderr


def test_syncs_are_counted_for_each_record() -> None:
    result = {"mode": "sync", "messages": 100}
    assert syncs.per_record([result | syncs.counted(result, 50)] * 2) == 0.5
    # The messages of the warm-up count, too.
    warm = {"mode": "sync", "messages": 100, "appended": 150}
    assert syncs.per_record([warm | syncs.counted(warm, 150)]) == 1
    assert syncs.per_record([warm | syncs.counted(warm, 150), warm]) is None


def test_either_program_counts_syncs(tmp_path: Path) -> None:
    assert syncs.perf_count("# started\n\n12,,ext4:ext4_sync_file_enter,119750574,100.00,,\n") == 12
    table = "% time seconds usecs/call calls errors syscall\n--- --- --- --- --- ---\n"
    table += "99.00    0.000053           5        10           fdatasync\n"
    table += " 1.00    0.000001           1         2         1 msync\n------ - - -\n"
    assert syncs.strace_count(f"{table}100.00 0.000054 5 12 1 total\n") == 12
    way = syncs.counter(tmp_path)
    assert way is None or syncs.works(way, tmp_path)


def test_what_hangs_is_killed_with_all_it_started(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(syncs, "TIMEOUT_SECONDS", 0.5)
    fifo = tmp_path / "fifo"
    os.mkfifo(fifo)
    reading = os.open(fifo, os.O_RDONLY | os.O_NONBLOCK)
    # The pipe ends when this end is closed, and the command's child has ended.
    with fifo.open("wb"), pytest.raises(subprocess.TimeoutExpired):
        syncs.printed(["sh", "-c", f"sleep 300 >{fifo} & wait"])
    has_ended = select.select([reading], [], [], 120)[0]
    os.close(reading)
    assert has_ended


def test_what_prints_no_figures_has_failed() -> None:
    with pytest.raises(subprocess.CalledProcessError) as failed:
        syncs.printed(["sh", "-c", "echo none"])
    assert failed.value.stderr == "printed no figures, but 'none\\n'"
    with pytest.raises(subprocess.CalledProcessError) as failed:
        syncs.printed(["sh", "-c", "echo why >&2"])
    assert failed.value.stderr == "why"


def test_a_library_may_grow_by_5_percent_and_no_more(tmp_path: Path) -> None:
    growth = json.loads(counts.KEPT.read_text())["allowed_growth"]
    saved = {f"the library for {language}": 1000 for language in counts.LIBRARIES}
    for language, size in {"C": 1051, "Java": 1050, "Python": 500}.items():
        (tmp_path / counts.LIBRARIES[language]).write_bytes(bytes(size))
    found = counts.differences(saved, counts.library_sizes(tmp_path), growth, "bytes")
    assert list(found) == ["the library for C: grew from 1000 to 1051 bytes, by 5.1 %"]


def test_a_size_that_is_new_or_missing_is_a_difference() -> None:
    assert list(counts.differences({"old": 7}, {"new": 7}, 0.05, "bytes")) == [
        "new: not counted before, 7 bytes now",
        "old: is counted no more",
    ]
