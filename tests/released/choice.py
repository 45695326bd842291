"""Chooses the tests of the releases that have to run.

A test is known by its code, not by its name or its file. It need not run if this checkout has the
same code, because its own tests run anyway, or if the same code of a newer release was chosen.

* The quick form compares the test's function, and the tables and examples that the function names.
  Statements that were added since do not count. It leaves out the tests in timed.txt.
* The full form also compares all helpers that the test uses, and every difference counts.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import cache
from pathlib import Path

from checkout import HERE
from definitions import Definition, code, definitions

# A constant of at least so many characters is a table or a program, and so a part of its test.
TABLE_LENGTH = 200

Code = tuple[str, ...]


@dataclass(frozen=True)
class Sources:
    """The files of one language in one checkout."""

    tests: Sequence[Path]
    """The files with tests or with their helpers."""
    examples: Sequence[Path] = ()


@cache
def timed() -> list[str]:
    """The patterns in timed.txt."""
    lines = (HERE / "timed.txt").read_text().splitlines()
    return [line for line in lines if line and not line.startswith("#")]


class Choice:
    """Remembers the code that runs, for one language. Ask about the newest release first."""

    def __init__(self, is_full: bool) -> None:
        self.is_full = is_full
        self._known: set[Code] = set()
        self._by_line: dict[str, list[Code]] = defaultdict(list)

    def is_new(self, lines: Code) -> bool:
        """Whether this code has to run. From now on it counts as code that runs."""
        if lines in self._known:
            return False
        if not self.is_full:
            for other in self._by_line[max(lines, key=len)]:
                rest = iter(other)
                if all(line in rest for line in lines):
                    return False
        self._known.add(lines)
        for line in set(lines):
            self._by_line[line].append(lines)
        return True

    def is_wanted(self, path: Path, name: str) -> bool:
        """Whether this form runs a test, as far as timed.txt decides that."""
        file = path.parent.name if path.name == "main.rs" else path.stem
        return self.is_full or not any(fnmatchcase(f"{file}::{name}", line) for line in timed())

    def add_checkout(self, sources: Sources) -> None:
        """Notes the tests of this checkout."""
        for path in sources.tests:
            for test in tests_in(path):
                self.is_new(self.code_of(test, path, sources))

    def tests(self, sources: Sources) -> dict[Path, list[str]]:
        """The names of the tests of a release that have to run, for each file that has some."""
        chosen = defaultdict(list)
        for path in sources.tests:
            for test in tests_in(path):
                if self.is_wanted(path, test.name) and self.is_new(
                    self.code_of(test, path, sources)
                ):
                    chosen[path].append(test.name)
        return dict(chosen)

    def code_of(self, test: Definition, path: Path, sources: Sources) -> Code:
        """The statements by which a test is known."""
        if self.is_full:
            shared = [other for other in sources.tests if is_shared(other)]
            parts = used_by(
                test, [found for file in (path, *shared) for found in definitions(file)]
            )
        else:
            tables = [found for found in definitions(path) if is_table(found)]
            parts = used_by(test, tables)
        lines = [line for part in (test, *parts) for line in part.lines]
        for example in sources.examples:
            if any(
                f'"{example.stem}"' in line or f"{example.stem} . class" in line for line in lines
            ):
                lines += code(example)
        return tuple(lines)


def tests_in(path: Path) -> list[Definition]:
    return [found for found in definitions(path) if found.is_test]


@cache
def is_shared(path: Path) -> bool:
    """Whether a file has only helpers, for the tests in other files."""
    return not tests_in(path) and path.parent.name != "examples"


def is_table(found: Definition) -> bool:
    return not found.is_function and sum(map(len, found.lines)) >= TABLE_LENGTH


def used_by(test: Definition, candidates: Iterable[Definition]) -> list[Definition]:
    """The candidates that a test names, and those that these name, in an order that lasts."""
    by_name: dict[str, list[Definition]] = defaultdict(list)
    for candidate in candidates:
        if not candidate.is_test:
            by_name[candidate.name].append(candidate)
    used: list[Definition] = []
    words = set(test.words)
    while words:
        for found in by_name.pop(words.pop(), []):
            used.append(found)
            words |= found.words
    return sorted(used, key=lambda found: (found.name, found.lines))
