"""Measures packs of 1,000 messages from C, beside single messages."""

import functools
import json
import pathlib
import random
from collections.abc import Callable

from . import figures, loads
from .cases import Case, Context, Results
from .compiling import compiled
from .syncs import Result, printed

MESSAGES = {"full": 3_000_000, "quick": 1_000_000, "smoke": 2_000}
DIFFERENT_ORDERS = 10_000
# A text log that each Debian and Ubuntu has.
TEXT_LOG = pathlib.Path("/var/log/dpkg.log")
# The lines of one pack. A shorter log would repeat in it.
LEAST_LINES = 1000
SINGLE = "single"
WAYS = {SINGLE: "single messages", "lz4": "packs, LZ4", "zstd": "packs, zstd"}


def orders() -> bytes:
    """Lines of JSON with about 135 bytes, in which customer, amount and trace are random."""
    chance = random.Random(1)
    lines = []
    for number in range(DIFFERENT_ORDERS):
        order = {
            "order": 1_000_000 + number,
            "customer": f"c-{chance.randrange(50_000):05}",
            "state": chance.choice(["placed", "paid", "shipped"]),
            "currency": "EUR",
            "cents": chance.randrange(100_000),
            "warehouse": f"north-{chance.randrange(8)}",
            "trace": chance.randbytes(8).hex(),
        }
        lines.append(json.dumps(order, separators=(",", ":")))
    return "\n".join(lines).encode()


def inputs() -> dict[str, Callable[[], bytes]]:
    """The inputs that this machine has, by their names."""
    has_log = TEXT_LOG.is_file() and TEXT_LOG.read_bytes().count(b"\n") >= LEAST_LINES
    return {"orders": orders} | ({"a text log": TEXT_LOG.read_bytes} if has_log else {})


def measure(lines_of: Callable[[], bytes], way: str, context: Context) -> Result:
    messages = MESSAGES[context.amount]
    program = compiled(context, loads.SOURCES / "packs.c")
    with loads.new_store(context) as store:
        lines = pathlib.Path(store).with_name("lines")
        lines.write_bytes(lines_of())
        rates = printed([*program, store, str(lines), str(messages), way])
        blocks = sum(file.stat().st_blocks for file in pathlib.Path(store).rglob("*"))
    return rates | {"disk_bytes": blocks * 512 / messages}


def cases(_context: Context) -> list[Case]:
    """One case for each input and way."""
    return [
        Case(f"{name}, {title}", functools.partial(measure, lines_of, way), name, memory=True)
        for name, lines_of in inputs().items()
        for way, title in WAYS.items()
    ]


def rows(context: Context, results: Results) -> list[figures.Row]:
    """One row for each case. The baseline of a pack is the rate of single messages."""
    made = []
    for case in cases(context):
        rounds = results[case.name]
        singles = results[f"{case.group}, {WAYS[SINGLE]}"]
        row = figures.row(
            f"write {case.name}",
            "messages/s",
            [result["written"] for result in rounds],
            WAYS[SINGLE],
            [result["written"] for result in singles if singles is not rounds],
        )
        for figure in ("replayed", "disk_bytes"):
            row[figure] = figures.spread([result[figure] for result in rounds])
        made.append(row | {"table": "packs", "title": case.name})
    return made
