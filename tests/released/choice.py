"""Chooses the tests and examples of the releases that have to run.

A test is known by its code and by the code of all helpers and examples that it uses, not by its
name or its file. It need not run if this checkout has the same code, because the tests of this
checkout run anyway. The same holds if a newer release has the same code.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path

from definitions import Definition, code, definitions

Code = tuple[str, ...]
Chosen = dict[Path, list[str]]
"""The names of the tests that run, for each file that has some."""


@dataclass(frozen=True)
class Sources:
    """The files of one language in one checkout."""

    tests: Sequence[Path]
    """The files with tests or with their helpers."""
    examples: Sequence[Path] = ()


class Choice:
    """Remembers the code that runs, for one language. Ask about the newest release first."""

    def __init__(self) -> None:
        self._known: set[Code] = set()

    def is_new(self, lines: Code) -> bool:
        """Whether this code has to run. From now on it counts as code that runs."""
        is_new = lines not in self._known
        self._known.add(lines)
        return is_new

    def add_checkout(self, sources: Sources) -> None:
        """Notes the tests of this checkout."""
        self.tests(sources)

    def tests(self, sources: Sources) -> Chosen:
        """Returns the tests of a release that have to run."""
        shared = [found for path in sources.tests if is_shared(path) for found in definitions(path)]
        chosen = defaultdict(list)
        for path in sources.tests:
            helpers = [*definitions(path), *shared]
            for test in tests_in(path):
                if self.is_new(code_of(test, helpers, sources.examples)):
                    chosen[path].append(test.name)
        return dict(chosen)


def code_of(test: Definition, helpers: Iterable[Definition], examples: Iterable[Path]) -> Code:
    """The statements by which a test is known."""
    lines = [line for part in (test, *used_by(test, helpers)) for line in part.lines]
    text = "\n".join(lines)
    for example in examples:
        if f'"{example.stem}"' in text or f"{example.stem} . class" in text:
            lines += code(example)
    return tuple(lines)


def tests_in(path: Path) -> list[Definition]:
    return [found for found in definitions(path) if found.is_test]


def is_shared(path: Path) -> bool:
    """Whether a file has only helpers, for the tests in other files."""
    return not tests_in(path) and path.parent.name != "examples"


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
