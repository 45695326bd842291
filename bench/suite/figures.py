"""Rows of the report, and the statistics in them."""

import statistics
from collections.abc import Sequence
from typing import Any

Row = dict[str, Any]
Spread = dict[str, float]

# The latencies in every row of appends.
LATENCIES = ["p50_ns", "p99_ns", "p999_ns", "p9999_ns", "max_ns"]
# The units in which a lower value is better.
COSTS = ("us", "ns", "bytes", "written bytes", "wake-ups/s")


def spread(values: Sequence[float]) -> Spread:
    """The lowest value, the quartiles, and the highest value."""
    # `quantiles` needs two values.
    padded = values if len(values) > 1 else [*values, *values]
    lower, median, upper = statistics.quantiles(padded, method="inclusive")
    return {"min": min(values), "q1": lower, "median": median, "q3": upper, "max": max(values)}


def verdict(ratio: Spread) -> str:
    """Judges a ratio of speeds. One lucky round does not decide, because the quartiles do."""
    if ratio["q1"] > 1:
        return "ahead"
    return "behind" if ratio["q3"] < 1 else "level"


def comparison(name: str, unit: str, ours: Sequence[float], theirs: Sequence[float]) -> Row:
    """Compares cairnlog with a baseline, a peer or another build, round by round. A `speed` above 1
    means that cairnlog is better, also if the unit is a time."""
    pairs = zip(ours, theirs, strict=True)
    speed = spread([other / own if unit in COSTS else own / other for own, other in pairs])
    return {
        "name": name,
        "rounds": len(theirs),
        "value": spread(theirs),
        "speed": speed,
        "verdict": verdict(speed),
    }


def row(
    name: str,
    unit: str,
    values: Sequence[float],
    floor_name: str = "",
    floors: Sequence[float] = (),
    target: dict[str, float] | None = None,
) -> Row:
    """Makes the row of one figure. `values` and `floors` have one number for each round. `target`
    has one key: `at_least`, `at_most`, or `ratio_at_least` for the ratio to the baseline."""
    made: Row = {
        "name": name,
        "unit": unit,
        "values": list(values),
        "value": spread(values),
        "floor": comparison(floor_name, unit, values, floors) if floors else None,
        "peers": [],
        "target": target,
        "met": None,
    }
    if target is not None:
        ((kind, limit),) = target.items()
        reached = (made["floor"]["speed"] if kind.startswith("ratio") else made["value"])["median"]
        made["met"] = reached <= limit if kind == "at_most" else reached >= limit
    return made


def latency(results: list[dict[str, Any]]) -> dict[str, Spread]:
    """The spread of each latency over all rounds."""
    return {name: spread([result[name] for result in results]) for name in LATENCIES}
