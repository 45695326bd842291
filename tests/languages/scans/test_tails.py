"""One table of tails gives the same in each language, and on each kind of thread.

Each program gets the options of its stores as arguments. It reads one step from each line of its
input, a verb and two words, and prints `ok`, an answer, or `error` and a status:

    open PATH -         opens a store. `reader` opens a reader, `client` a leader and its client,
                        and `beside` a writer and a reader, of which the second has the tails
    queue OFFSET -      begins a tail of queue 0 of the topic `t`. `topic` follows that topic,
                        `scan` scans it, and `named` does so under a name. Each first closes the
                        last one. In place of 0, the last three can have `mark` for the bookmark.
                        `named` can have `other` for that topic, and `end` for a new name
    mark - -            keeps the bookmark, also for later stores
    names - -           prints the name, the selection and whether there is a lag, for each follower
    next MAX MS         prints `got` and the queue offsets of up to MAX messages
    commit - -
    append TOPIC BYTES
    flush - -
    durable - -         prints whether the whole log is durable
    remove - -          deletes all log files but the last
    close - -
    later append|close|build -   after a moment, on another thread. To build is to open and close
    end - -             waits for that thread, and closes everything

SPDX-License-Identifier: Apache-2.0
"""

import subprocess
import sys
from pathlib import Path

import pytest

import cairnlog
from harness.build_outputs import built, c_program, java_program

HERE = Path(__file__).parent
# The stores sync only if they are asked to.
OPTIONS = ["segment_size_bytes=64K", "flush_interval_ms=1h", "page_cache_busy_timeout_ms=1h"]
LONG = 100_000
TAILS = ("queue", "topic")
ALL = (*TAILS, "named")
OF_LOG = ("topic", "scan", "named")
APPEND = "append t 1"
FILL = ["append t 4000"] * 40
GONE = "error OFFSET_OUT_OF_RANGE"
CLOSED = "error STORE_CLOSED"
CHANGED = "error CORRUPTION"
REFUSED = "error INVALID_ARGUMENT"

# Each row has the kinds for which it holds, and its steps. `BEGIN` stands for the kind. A step
# whose answer is not `ok` comes with it, or with several that are right.
ROWS = {
    "a timeout of 0 finds what is not durable": (
        ALL,
        ["BEGIN 0", APPEND, "append t 4000", ("next 9 0", "got 0 1"), ("durable", "yes")],
    ),
    "a wait ends with a lone message": (
        ALL,
        ["BEGIN 0", "later append", (f"next 9 {LONG}", "got 0"), ("durable", "yes")],
    ),
    "unwanted messages get no sync": (
        ALL,
        [
            *("BEGIN 0", "append other 1", ("next 9 0", "got"), ("next 9 20", "got")),
            *(("durable", "no"), APPEND, ("next 9 0", "got 0"), ("durable", "yes")),
        ],
    ),
    "a read takes as many as it is asked for": (
        ALL,
        [
            *("BEGIN 0", *[APPEND] * 300, (f"next 1 {LONG}", "got 0")),
            (f"next 280 {LONG}", " ".join(["got", *map(str, range(1, 281))])),
        ],
    ),
    "a tail finds each message before its call": (
        TAILS,
        ["BEGIN 0", APPEND, ("next 9 0", "got 0"), APPEND, ("next 9 0", "got 1")],
    ),
    "a named scan asks for another sync after its end, or when it waits": (
        ["named"],
        [
            *("BEGIN 0", APPEND, ("next 9 0", "got 0"), ("next 9 0", "got"), APPEND),
            *(("next 9 0", "got 1"), APPEND, (f"next 9 {LONG}", "got 2")),
        ],
    ),
    "a commit does not cover what was read ahead": (
        ["named"],
        [
            *("BEGIN 0", *[APPEND] * 5, ("next 2 0", "got 0 1"), "commit", "BEGIN 0"),
            ("next 9 0", "got 2 3 4"),
        ],
    ),
    "a close ends a wait": (
        ALL,
        ["BEGIN 0", "later close", (f"next 9 {LONG}", ("got", CLOSED))],
    ),
    "a close fails a read with messages left": (
        ALL,
        ["BEGIN 0", *FILL, "flush", "close", ("next 99 0", CLOSED)],
    ),
    "retention fails a read that it overtakes": (
        ALL,
        ["BEGIN 0", *FILL, "flush", "remove", ("next 9 0", GONE), (f"next 9 {LONG}", GONE)],
    ),
    "a tail cannot begin after the end": (
        ["queue"],
        [("BEGIN 1", GONE), APPEND, ("BEGIN 2", GONE), "BEGIN 1", ("next 9 0", "got")],
    ),
    "a bookmark does not cover what was read ahead": (
        OF_LOG,
        [
            *("BEGIN 0", *[APPEND] * 5, ("next 2 0", "got 0 1"), "mark", ("next 9 0", "got 2 3 4")),
            *("BEGIN mark", "mark", ("next 1 0", "got 2"), "BEGIN mark", ("next 9 0", "got 2 3 4")),
        ],
    ),
    "the bookmark of the last row is not one of this log": (
        OF_LOG,
        [("BEGIN mark", CHANGED), *["append t 2"] * 5, ("BEGIN mark", CHANGED)],
    ),
    "retention fails a bookmark that it overtakes": (
        OF_LOG,
        ["BEGIN 0", "mark", *FILL, "flush", "remove", ("BEGIN mark", GONE)],
    ),
    "a queue has no bookmark": (["queue"], ["BEGIN 0", ("mark", REFUSED)]),
    "a name keeps its selection": (
        ["named"],
        [APPEND, "BEGIN 0", ("BEGIN other", REFUSED), ("names", "uplink topic=t lags")],
    ),
    "only a new name begins at the end": (
        ["named"],
        [
            *(APPEND, "BEGIN end", ("names", "uplink topic=t"), APPEND, "BEGIN end"),
            ("next 9 0", "got 1"),
        ],
    ),
}
# A writer takes a moment to notice a new reader, so only these rows run beside one.
BESIDE = ("a timeout of 0 finds what is not durable", "a wait ends with a lone message")
LOST_QUEUE = [
    *("BEGIN 0", ("next 9 0", "error CORRUPTION"), ("next 9 20", "error CORRUPTION")),
    *("later build", (f"next 9 {LONG}", "got 0")),
]


def commands_of(language, folder):
    if language == "python":
        return [[sys.executable, HERE / "tail.py", way] for way in ("thread", "async")]
    if language == "rust":
        return [[built("cairnlog-test-tail"), "thread"]]
    if language == "java":
        program = java_program(HERE / "Tail.java", folder)
        return [[*program, way] for way in ("platform", "virtual")]
    if language == "cc":
        return [[*c_program(HERE / "tail.cc", folder), "thread"]]
    if language == "lite":
        return [[*c_program(HERE / "tail.c", folder, "-DLITE", library="cairnlog-lite"), "cursor"]]
    program = c_program(HERE / "tail.c", folder)
    return [[*program, way] for way in ("tail", "cursor")]


def with_lost_queue(path):
    with cairnlog.Store.open(path, segment_size_bytes="64K") as store:
        store.append("t", "m")
    (path / "consumequeue" / "t" / "0" / ("0" * 20)).unlink()
    return path


def rows_for(language, folder):
    """Yields the name, the kind and the steps of each row, with those that open and end it."""
    is_full = language != "lite"
    for number, (name, (kinds, steps)) in enumerate(ROWS.items()):
        openings = ["open", *["client"] * is_full, *["beside"] * (name in BESIDE)]
        for kind in (it for it in kinds if is_full or it not in TAILS):
            for opening in openings:
                path = folder / f"{number}-{kind}-{opening}"
                yield f"{name}, {opening}", kind, [f"{opening} {path}", *steps, "end"]
    if is_full:
        path = with_lost_queue(folder / "lost")
        yield "a tail waits for a lost queue", "queue", [f"reader {path}", *LOST_QUEUE, "end"]


@pytest.mark.parametrize("language", ["python", "rust", "c", "lite", "cc", "java"])
def test_a_table_of_tails_gives_the_same_in_each_language(language, tmp_path):
    for command in commands_of(language, tmp_path):
        lines, expected = [], []
        for name, kind, steps in rows_for(language, tmp_path / "stores" / command[-1]):
            for step in steps:
                line, answers = (step, "ok") if isinstance(step, str) else step
                lines.append(" ".join([*line.replace("BEGIN", kind).split(), "-", "-"][:3]))
                expected.append((name, kind, [answers] if isinstance(answers, str) else answers))
        text = "".join(f"{line}\n" for line in lines)
        ended = subprocess.run(
            [*command, *OPTIONS], input=text, capture_output=True, text=True, timeout=300
        )
        assert ended.returncode == 0, ended.stderr[-3000:]
        for line, (*row, answers), printed in zip(
            lines, expected, ended.stdout.splitlines(), strict=True
        ):
            assert printed in answers, (command[-1], row, line)
