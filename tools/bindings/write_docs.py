"""Writes the manual's lists of statuses and metrics, from the engine's sources.

`tests/project/test_generators.py` compares both lists with what the library reports.

SPDX-License-Identifier: Apache-2.0
"""

import re
from collections.abc import Iterable, Sequence

from layout import ROOT, Files, replace_part

STATUSES = "core/log/src/types/status.rs"
METRICS = "core/log/src/runtime/metrics/prometheus.rs"
JOB_METRICS = "core/src/job_types/metrics.rs"
GROUP_OF_STATUSES = re.compile(r"/// \| (\d+)(?: to (\d+))? \| (.*) \|")
STATUS = re.compile(r'((?: */// .*\n)+) *\w+ = (\d+), "(\w+)";')
# A call that writes the help of a metric. Its first argument is a text or the variable `name`.
METRIC = re.compile(r'text\.(times|counter|begin)\(\s*(name|"\w+"),\s*"(.*?)",\s*(?:"(\w+)")?')
VARIABLE = re.compile(r'let name = "(\w+)";')
LABEL = re.compile(r',(\w+)=\\"')
STATE = re.compile(r'state=\\"(\w+)\\"|Job(?:State|Set)::(\w+)')


def write(files: Files) -> None:
    replace_part(files, "docs/reference/statuses.md", statuses(), source=STATUSES)
    for number, owner in enumerate(("GroupBacklog", "Metrics", "OutboxMetrics")):
        source = METRICS if owner == "Metrics" else JOB_METRICS
        rows = metrics(source, owner)
        replace_part(files, "docs/reference/metrics.md", rows, number, source="to_prometheus")


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    def line(cells: Sequence[str]) -> str:
        return "|" + "".join(f" {cell} |" if cell else " |" for cell in cells) + "\n"

    escaped = ([cell.replace("|", "\\|") for cell in row] for row in rows)
    return f"\n{line(header)}{'|---' * len(header)}|\n{''.join(map(line, escaped))}\n"


def statuses() -> str:
    """A section for each range of numbers."""
    _, _, rest = (ROOT / STATUSES).read_text().partition("\nnumbers! {\n")
    source, _, _ = rest.partition("\nnumbers! {\n")
    rows = [
        (number, f"`{name}`", " ".join(comment.replace("///", "").split()))
        for comment, number, name in STATUS.findall(source)
    ]
    sections = []
    for first, last, meaning in GROUP_OF_STATUSES.findall(source):
        title = f"Statuses {first} to {last}" if last else f"Status {first}"
        own = (row for row in rows if int(first) <= int(row[0]) <= int(last or first))
        sections.append(f"## {title}\n\n{meaning}\n{table(('Number', 'Status', 'Meaning'), own)}")
    return "\n" + "".join(sections)


def metrics(source_file: str, owner: str) -> str:
    """The table of the metrics that `to_prometheus` of a type writes."""
    _, _, rest = (ROOT / source_file).read_text().partition(f"\nimpl {owner} {{\n")
    source, _, _ = rest.partition("\n}\n")
    calls = list(METRIC.finditer(source))
    # All metrics of a type have the same labels, except that only some have a state or a follower.
    names = ("store", *LABEL.findall(source))
    shared = [f"`{name}`" for name in names if name not in ("state", "follower")]
    ends = [*(call.start() for call in calls[1:]), len(source)]
    rows = []
    for call, end in zip(calls, ends, strict=True):
        function, name, meaning, kind = call.groups()
        name = VARIABLE.findall(source[: call.start()])[-1] if name == "name" else name.strip('"')
        if function == "times":
            name, kind = f"cairnlog_{name}_seconds", "histogram"
        elif function == "counter":
            name, kind = f"cairnlog_{name}_total", "counter"
        states = [
            (text or variant).lower() for text, variant in STATE.findall(source, call.end(), end)
        ]
        labels = [*shared, f"`state` ({', '.join(states)})"] if states else shared
        if "follower" in LABEL.findall(source, call.end(), end):
            labels = [*labels, "`follower`"]
        rows.append((f"`{name}`", kind, ", ".join(labels), f"{meaning}."))
    return table(("Metric", "Type", "Labels", "Meaning"), rows)
