"""Times each call that moves messages in each language, beside the same call from Rust.

A cell is a call in one language and role, with one input. Its limit is twice Rust's time, plus the
bare cost of a call in its language.
"""

import contextlib
import dataclasses
import functools
import itertools
import pathlib
import re
import statistics
import tempfile
import time

from . import figures
from .call_inputs import INPUTS, Input
from .call_programs import FILES, Scene, Turn
from .cases import Case, Context, Results
from .syncs import Result

RUST = "Rust"
TOOL = "the tool"
LANGUAGES = [*FILES, TOOL]
ROLES = ["writer", "client", "reader"]
# The reads are first, so that they find only the stored messages.
TITLES = {
    "scan": "scan",
    "cursor": "cursor",
    "tail": "tail",
    "offset": "read by queue offset",
    "key": "read by key",
    "poll": "poll and acknowledge",
    "append": "append",
    "many": "append many",
    "batch": "batch",
    "pack": "pack",
    "flush": "append and flush",
}
READS = ["scan", "cursor", "tail", "offset", "key"]
APPENDS = ["append", "many", "batch", "pack", "flush"]
# The programs visit the stored messages with this step.
STRIDE = 7919
# The turns of a call take this share of `--seconds`. Java must also compile its code.
SHARE_OF_SECONDS = 0.15
JAVA_FACTOR = 4
MIN_TURNS = 3
# The turns of a call append at most so many bytes of bodies.
MAX_WRITTEN_BYTES = 40 << 20


@dataclasses.dataclass(frozen=True)
class Program:
    """The cells that one process measures."""

    language: str
    role: str
    input: Input

    @property
    def name(self) -> str:
        return f"calls: {self.language}, {self.input}, {self.role}"

    def row_name(self, call: str) -> str:
        return f"{self.language}: {TITLES[call]}, {self.input}, {self.role}"

    def has(self, call: str) -> bool:
        has_fields = self.input.has_fields
        if (call == "key" and not has_fields) or (self.role == "reader" and call not in READS):
            return False
        if self.language != TOOL:
            return True
        # The tool always reads as a reader, and its packs take no fields of single messages.
        if call in READS:
            return self.role == "reader" and call != "cursor"
        return call in ("poll", "append", "flush") or (call == "pack" and not has_fields)

    def calls(self, context: Context) -> list[str]:
        """The calls that `--work` chooses. Rust makes those of all languages."""
        languages = LANGUAGES if self.language == RUST else [self.language]
        programs = [dataclasses.replace(self, language=language) for language in languages]
        return [
            call
            for call in TITLES
            if any(it.has(call) and re.search(context.work, it.row_name(call)) for it in programs)
        ]

    def count(self, call: str, stored: int) -> int:
        """The messages of a turn."""
        if call in ("offset", "key"):
            return 1 if self.language == TOOL else min(200, stored)
        if call == "flush":
            return 100 if self.language == TOOL else 10
        if call in APPENDS and self.language != TOOL:
            return max(100, stored // 20)
        return stored


def fastest(turn: Turn, call: str, count: int, scene: Scene, seconds: float) -> float:
    """The nanoseconds for a message in the fastest turn. Checks what each turn has read."""
    stride = STRIDE if call in ("offset", "key") else 1
    bodies = scene.bodies
    moved = sum(len(bodies[number * stride % len(bodies)].encode()) for number in range(count))
    expected = moved if call in (*READS, "poll") else 0
    max_turns = MAX_WRITTEN_BYTES // moved if call in APPENDS else float("inf")
    min_turns = 1 if scene.context.amount == "smoke" else MIN_TURNS
    end = time.monotonic() + seconds
    times: list[int] = []
    while len(times) < min_turns or (time.monotonic() < end and len(times) < max_turns):
        nanoseconds, size = turn(call, count)
        if size != expected:
            raise RuntimeError(f"{call} has read {size} bytes of bodies, and not {expected}")
        times.append(nanoseconds)
    return max(1, min(times)) / count


def measure(program: Program, context: Context) -> Result:
    """Measures one round. Each call has its time and its bare cost, for a message."""
    seconds = context.seconds * SHARE_OF_SECONDS
    seconds *= JAVA_FACTOR if program.language == "Java" else 1
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(dir=context.directory))
        scene = Scene(context, pathlib.Path(directory), program.input)
        scene.fill()
        if program.role != "writer":
            # The first process in a shared store is its leader.
            stack.enter_context(scene.started(RUST, "client"))
        counts = {call: program.count(call, len(scene.bodies)) for call in program.calls(context)}
        if program.language == TOOL:
            turn: Turn = scene.tool_turn
            bare = {
                call: fastest(turn, "scan" if call in READS else call, 1, scene, 0) / count
                for call, count in counts.items()
            }
        else:
            turn = stack.enter_context(scene.started(program.language, program.role))
            bare = dict.fromkeys(counts, fastest(turn, "nothing", 10_000, scene, seconds / 4))
        return {
            call: {"time": fastest(turn, call, count, scene, seconds), "bare": bare[call]}
            for call, count in counts.items()
        }


def programs(context: Context) -> list[Program]:
    every = itertools.product(ROLES, INPUTS, LANGUAGES)
    made = (Program(language, role, input) for role, input, language in every)
    return [program for program in made if program.calls(context)]


def cases(context: Context) -> list[Case]:
    """One case for each program. The languages take turns."""
    return [
        Case(it.name, functools.partial(measure, it), f"calls: {it.input}, {it.role}")
        for it in programs(context)
    ]


def row(program: Program, call: str, results: Results) -> figures.Row:
    def rounds(language: str, figure: str) -> list[float]:
        name = dataclasses.replace(program, language=language).name
        return [result[call][figure] for result in results[name]]

    times = rounds(program.language, "time")
    bare = statistics.median(rounds(program.language, "bare"))
    if program.language == RUST:
        made = figures.row(program.row_name(call), "ns", times)
    else:
        of_rust = rounds(RUST, "time")
        target = {"at_most": 2 * statistics.median(of_rust) + bare}
        made = figures.row(program.row_name(call), "ns", times, RUST, of_rust, target)
    title = f"{TITLES[call]}, {program.input}, {program.role}"
    return made | {"table": "calls", "title": title, "language": program.language, "bare": bare}


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each cell."""
    chosen = [(program, program.calls(context)) for program in programs(context)]
    return [
        row(program, call, results) for call in TITLES for program, calls in chosen if call in calls
    ]
