"""Measures the build of another checkout with the same cases, in the same rounds."""

import dataclasses
import pathlib
import types

from . import costs, figures, flushes, wear
from .cases import Case, Context, Results

PREFIX = "other build: "


class OtherBuild:
    """The cases and rows of another checkout."""

    def __init__(self, checkout: pathlib.Path, context: Context, parts: list[types.ModuleType]):
        self.checkout = checkout
        self.context = dataclasses.replace(
            context,
            binaries=checkout / "target" / "release",
            package=checkout / "python",
            peer_words=frozenset(),
            is_own_build=False,
        )
        # The programs in C and Java are compiled against the sources of this checkout.
        self.parts = [part for part in parts if part not in (flushes, costs, wear)]

    def add_cases(self, cases: list[Case]) -> list[Case]:
        """Inserts the case of the other build directly after each case of this one."""
        twins = {case.name: case for part in self.parts for case in part.cases(self.context)}
        made = []
        for case in cases:
            made += [case, self.redirected(twins[case.name])] if case.name in twins else [case]
        return made

    def redirected(self, case: Case) -> Case:
        return dataclasses.replace(
            case, name=PREFIX + case.name, measure=lambda _: case.measure(self.context)
        )

    def compare(self, rows: list[figures.Row], results: Results) -> None:
        """Adds the comparison with the other build to each row that it has."""
        theirs = {
            name.removeprefix(PREFIX): rounds
            for name, rounds in results.items()
            if name.startswith(PREFIX)
        }
        own = {row["name"]: row for row in rows}
        for part in self.parts:
            for other in part.rows(self.context, theirs):
                row = own[other["name"]]
                row["against"] = figures.comparison(
                    str(self.checkout), row["unit"], row["values"], other["values"]
                )
