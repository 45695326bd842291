"""The tool: its commands and flags with their short forms, defaults and values, and its tests."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

from checkout import BUILT, Job, Outcome, Release, lost, must
from part_rust import suite_jobs


def jobs(releases: Sequence[Release], is_full: bool) -> Iterator[tuple[Release, Job]]:
    now = {line.split()[0]: line.split() for line in flags(BUILT / "cairnlog")}
    for release in releases:
        yield release, partial(interface, release, now)
    if is_full:
        yield from suite_jobs(releases, "cli")


def interface(release: Release, now: dict[str, list[str]]) -> Iterator[Outcome]:
    for line in (release.tree / "flags.txt").read_text().splitlines():
        flag = line.split()[0]
        yield lost(f"cairnlog {flag}", line.split(), now.get(flag, []))


def flags(tool: Path, *command: str) -> Iterator[str]:
    """The flags and arguments of a command and of all commands below it.

    A flag looks like `append:--queue -q default=0`. An argument has its position in place of a
    name, and the word `optional` if it may be left out.
    """
    text = must([tool, *command, "--help"])
    position = 0
    for entry in re.split(r"\n(?= +(?:-\w, )?--\w|  [<\[][A-Z])", text)[1:]:
        if flag := re.match(r" +(-\w)?(?:, )?(--[\w-]+)", entry):
            name, settings = flag[2], [flag[1] or ""]
        else:
            position += 1
            name, settings = str(position), ["optional" if entry.startswith("  [") else ""]
        defaults = re.findall(r"\[default: (.*?)\]", entry, re.DOTALL)
        settings += [f"default={' '.join(default.split())}" for default in defaults]
        values = " ".join(re.findall(r"\[possible\s+values: (.*?)\]", entry, re.DOTALL))
        settings += re.findall(r"[\w-]+", values)
        settings += re.findall(r"^ +- ([\w-]+)(?=:|$)", entry, re.MULTILINE)
        yield " ".join([f"{'/'.join(command)}:{name}", *filter(None, settings)])
    listed = text.partition("\nCommands:\n")[2].partition("\n\n")[0]
    for name in re.findall(r"^  (?!help\b)([\w-]+)", listed, re.MULTILINE):
        yield from flags(tool, *command, name)
