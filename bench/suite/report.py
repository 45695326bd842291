"""Formats the rows as Markdown tables."""

from collections.abc import Iterable, Iterator
from typing import Any

from . import calls, flushes
from .cases import ROOT
from .figures import LATENCIES, Row, Spread

# The first four tables have the form of those in `PAGE`.
FLUSH_HEADER = ["Append, then flush", "Figure", "cairnlog", f"with `{flushes.SYNC_MODE}`"]
FLUSH_HEADER += [peer.name for peer in flushes.PEERS]
WEAR_HEADER = ["Work", "Written"]
COST_HEADER = ["Messages", "Processor time of each", "Range", "Appends", "Closing"]
PACK_HEADER = ["Messages", "Disk space of each", "Written", "Replayed"]
# The main table of this page chooses the rows of the next table here, and gives their limits.
PAGE = ROOT / "docs" / "performance.md"
MAIN_HEADER = ["Work", "cairnlog", "Range", "Fastest other store", "Speed / its speed"]
MAIN_HEADER += ["Speed / baseline", "Speed / growing baseline", "What limits it"]
FLOORS = "floor", "growing_floor"
AGAINST_HEADER = ["Work", "This build", "Range", "Other build", "Range", "Speed / its speed"]
ALL_HEADER = ["Work", "Store", "Guarantee", "Rounds", "Median", "Range", "cairnlog's speed / its"]
ALL_HEADER += ["Target"]
CALL_HEADER = ["Call: time for a message", *calls.LANGUAGES]
SLOW_CALL_HEADER = ["Call above its limit", "Time", "Rust", "Bare call", "Time / limit"]
LATENCY_HEADER = ["Work", "Store", "p50", "p99", "p99.9", "p99.99", "Slowest", "Syncs a record"]


def number(value: float) -> str:
    """A number with three significant digits, and without an exponent."""
    rounded = float(f"{value:.3g}")
    return f"{rounded:,.0f}" if rounded >= 1000 else f"{rounded:g}"


def scale(value: float, unit: str) -> tuple[float, str]:
    """The divisor that makes a value easy to read, and the word after the number."""
    if unit == "bytes":
        return 1 << 20, " MiB"
    if unit == "written bytes":
        return 1, " bytes"
    if unit == "bytes/s":
        return 1e9, " GB"
    if unit in ("us", "ns"):
        return (1e3, " ms") if unit == "us" and value >= 1e3 else (1, f" {unit}")
    return (1e6, " million") if value >= 1e6 else (1, "")


def amount(value: float, unit: str) -> str:
    """A value with its unit."""
    divisor, word = scale(value, unit)
    return number(value / divisor) + word + (" a second" if unit.endswith("/s") else "")


def reached(spread: Spread, unit: str) -> list[str]:
    """The median, and the range of the rounds."""
    divisor, word = scale(spread["median"], unit)
    ends = " to ".join(number(spread[end] / divisor) for end in ("min", "max"))
    return [amount(spread["median"], unit), ends + word]


def speed(comparison: Row) -> str:
    """The median of a ratio of speeds, and its quartiles."""
    median, lower, upper = (number(comparison["speed"][at]) for at in ("median", "q1", "q3"))
    return f"{median} ({lower} to {upper})"


def judged(comparison: Row) -> str:
    return f"{speed(comparison)}, {comparison['verdict']}"


def target_text(row: Row) -> str:
    """The target, and whether it was met. Empty if there is no target."""
    if row["target"] is None:
        return ""
    ((kind, value),) = row["target"].items()
    limit = f"{value:g} of the baseline" if kind.startswith("ratio") else amount(value, row["unit"])
    return f"{'<=' if kind == 'at_most' else '>='} {limit}, {'met' if row['met'] else 'missed'}"


def rows_of(name: str, rows: list[Row]) -> list[Row]:
    return [row for row in rows if row.get("table") == name]


def median_cell(store: Row | None, figure: str, unit: str = "") -> str:
    """The median of one figure of a store. Empty if the store was not measured."""
    if store is None:
        return ""
    return amount(store[figure]["median"], unit) if figure in store else "not counted"


def flush_lines(rows: list[Row]) -> Iterator[list[str]]:
    """For each work, the rate, the p99 and the device's bytes, with a column for each store."""
    for row in rows_of("flushes", rows):
        measured = {peer["name"]: peer for peer in row["peers"]}
        others = [row["floor"], *(measured.get(peer.name) for peer in flushes.PEERS)]
        median, ends = reached(row["value"], "")
        rates = [f"{median} ({ends})", *(median_cell(store, "value") for store in others)]
        yield [row["title"], "messages a second", *rates]
        stores = [row, *others]
        yield ["", "p99", *(median_cell(store, "p99_us", "us") for store in stores)]
        yield ["", "bytes to the device", *(median_cell(store, "device_bytes") for store in stores)]


def wear_lines(rows: list[Row]) -> Iterator[list[str]]:
    for row in rows_of("wear", rows):
        yield [row["title"], median_cell(row, "value", row["unit"])]


def cost_lines(rows: list[Row]) -> Iterator[list[str]]:
    for row in rows_of("costs", rows):
        rate = median_cell(row, "messages_per_second", "messages/s")
        closing = median_cell(row, "closing_us", "us")
        yield [row["title"], *reached(row["value"], row["unit"]), rate, closing]


def pack_lines(rows: list[Row]) -> Iterator[list[str]]:
    for row in rows_of("packs", rows):
        rates = [median_cell(row, figure, row["unit"]) for figure in ("value", "replayed")]
        yield [row["title"], median_cell(row, "disk_bytes", "written bytes"), *rates]


def limits() -> dict[str, str]:
    """The work of each row in the main table of the page, and what limits it."""
    head = "\n".join(table(MAIN_HEADER, [])) + "\n"
    lines = PAGE.read_text(encoding="utf-8").split(head)[1].split("\n\n")[0].splitlines()
    cells = (line.strip("|").split("|") for line in lines)
    return {work.strip(): limit.strip() for work, *_, limit in cells}


def main_lines(rows: list[Row]) -> Iterator[list[str]]:
    """The measured rows of the main table. The fastest other store is the one with the worst
    ratio for cairnlog, because the stores can have different numbers of rounds."""
    measured = {row["name"]: row for row in rows}
    for work, limit in limits().items():
        if row := measured.get(work):
            other = ["", ""]
            if row["peers"]:
                peer = min(row["peers"], key=lambda peer: peer["speed"]["median"])
                value = amount(peer["value"]["median"], row["unit"]).removesuffix(" a second")
                other = [f"{peer['name']}: {value}", judged(peer)]
            floors = [speed(row[name]) if row.get(name) else "" for name in FLOORS]
            yield [work, *reached(row["value"], row["unit"]), *other, *floors, limit]


def finding_header(rows: list[Row]) -> list[str]:
    """Two columns for each store: the time of a work, and its comparison."""
    header = ["Use of a log"]
    for store, row in {row["store"]: row for row in rows_of("finding", rows)}.items():
        floor = row["floor"]
        header += [store, f"Time / that with {floor['name']}" if floor else "Speed / SQLite's"]
    return header


def finding_cells(row: Row | None) -> list[str]:
    """The two cells of a store. Empty if it cannot do the work."""
    if row is None:
        return ["", ""]
    ratios = [1 / row["floor"]["speed"]["median"]] if row["floor"] else []
    ratios += [peer["speed"]["median"] for peer in row["peers"]]
    return [median_cell(row, "value", "us"), "".join(map(number, ratios))]


def finding_lines(rows: list[Row]) -> Iterator[list[str]]:
    measured = {(row["title"], row["store"]): row for row in rows_of("finding", rows)}
    stores = dict.fromkeys(store for _, store in measured)
    for work in dict.fromkeys(work for work, _ in measured):
        cells = (cell for store in stores for cell in finding_cells(measured.get((work, store))))
        yield [work, *cells]


def call_lines(rows: list[Row]) -> Iterator[list[str]]:
    """The time of each call in each language, after the bare cost of a call."""
    cells = {(row["title"], row["language"]): row for row in rows_of("calls", rows)}
    if not cells:
        return
    bare = {row["language"]: amount(row["bare"], "ns") for row in reversed(cells.values())}
    yield ["a bare call", *(bare.get(it, "") if it != calls.TOOL else "" for it in calls.LANGUAGES)]
    for title in dict.fromkeys(title for title, _ in cells):
        yield [
            title,
            *(median_cell(cells.get((title, it)), "value", "ns") for it in calls.LANGUAGES),
        ]


def slow_call_lines(rows: list[Row]) -> Iterator[list[str]]:
    """The cells above twice Rust's time plus the bare cost of a call, the worst first."""

    def excess(row: Row) -> float:
        return float(row["value"]["median"] / row["target"]["at_most"])

    missed = [row for row in rows_of("calls", rows) if row["met"] is False]
    for row in sorted(missed, key=excess, reverse=True):
        times = [median_cell(side, "value", "ns") for side in (row, row["floor"])]
        yield [row["name"], *times, amount(row["bare"], "ns"), number(excess(row))]


def against_lines(rows: list[Row]) -> Iterator[list[str]]:
    """The lines that compare this build with another one."""
    for row in rows:
        if other := row.get("against"):
            both = [*reached(row["value"], row["unit"]), *reached(other["value"], row["unit"])]
            yield [row["name"], *both, judged(other) if "speed" in other else ""]


def all_lines(rows: list[Row]) -> Iterator[list[str]]:
    """For each row, the lines of cairnlog, its baseline, and the other stores."""
    for row in (row for row in rows if row.get("table") != "calls"):
        unit = row["unit"]
        own = [row.get("guarantee", ""), str(len(row["values"])), *reached(row["value"], unit)]
        yield [row["name"], "cairnlog", *own, "", target_text(row)]
        for floor in filter(None, map(row.get, FLOORS)):
            theirs = [str(floor["rounds"]), *reached(floor["value"], unit)]
            yield ["", f"baseline: {floor['name']}", "", *theirs, speed(floor), ""]
        for peer in row["peers"]:
            theirs = [str(peer["rounds"]), *reached(peer["value"], unit)]
            yield ["", peer["name"], peer.get("guarantee", ""), *theirs, judged(peer), ""]


def latency_lines(rows: list[Row]) -> Iterator[list[str]]:
    """The latencies of appends, and the number of syncs per record."""

    def cells(one: Row) -> list[str]:
        times = [amount(one["latency"][name]["median"] / 1000, "us") for name in LATENCIES]
        syncs = one["syncs_per_record"]
        return [*times, "not counted" if syncs is None else f"{syncs:.3g}"]

    for row in (row for row in rows if "latency" in row):
        yield [row["name"], "cairnlog", *cells(row)]
        yield from (["", peer["name"], *cells(peer)] for peer in row["peers"])


def table(header: list[str], lines: Iterable[list[str]]) -> list[str]:
    """Makes a Markdown table."""
    head = ["| " + " | ".join(header) + " |", "|" + "---|" * len(header)]
    return head + [
        "|" + "|".join(f" {cell} " if cell else " " for cell in line) + "|" for line in lines
    ]


def markdown(machine: dict[str, Any], rows: list[Row], remarks: list[str]) -> str:
    """The whole report: the machine, all tables, and the remarks."""
    before, after = machine["load_average"]
    text = f"{machine['cpu']}, {machine['system']} {machine['release']}; load average {before:.1f}"
    text += f" when it began, with what else ran there, {after:.1f} when it ended."
    by, processor = machine["syncs_counted_by"], machine["pinned_to"]
    text += f" Syncs are those that {by} counted." if by else " Nothing here can count syncs."
    pinned = "not pinned" if processor is None else f"pinned to processor {processor}"
    lines = [f"{text} Single threads are {pinned}. Ratios have their quartiles in brackets."]
    tables = [
        (FLUSH_HEADER, flush_lines),
        (WEAR_HEADER, wear_lines),
        (COST_HEADER, cost_lines),
        (PACK_HEADER, pack_lines),
        (MAIN_HEADER, main_lines),
        (finding_header(rows), finding_lines),
        (CALL_HEADER, call_lines),
        (SLOW_CALL_HEADER, slow_call_lines),
        (AGAINST_HEADER, against_lines),
        (ALL_HEADER, all_lines),
        (LATENCY_HEADER, latency_lines),
    ]
    for header, lines_of in tables:
        if body := list(lines_of(rows)):
            lines += ["", *table(header, body)]
    lines += ["", *(f"* {remark}" for remark in remarks)] if remarks else []
    return "\n".join(lines) + "\n"
