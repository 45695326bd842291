"""Measures the build of another checkout with the same cases, in the same rounds.

An older build can lack a call or a program that a part needs. The report then names that part, and
each other row that has no comparison.
"""

import dataclasses
import pathlib
import subprocess
import types

from . import figures, peers
from .cases import Case, Context, Results
from .syncs import Result

PREFIX = "other build: "


def results_of_other(results: Results) -> Results:
    """The rounds of the other build, by the names that the parts know."""
    return {
        name.removeprefix(PREFIX): rounds
        for name, rounds in results.items()
        if name.startswith(PREFIX)
    }


class OtherBuild:
    """The cases and rows of another checkout."""

    def __init__(self, checkout: pathlib.Path, context: Context, parts: list[types.ModuleType]):
        self.checkout = checkout
        self.own_context = context
        self.context = dataclasses.replace(
            context,
            binaries=checkout / "target" / "release",
            package=checkout / "python",
            peer_words=frozenset(),
        )
        self.parts = parts
        # The parts that the other build cannot run, each with its first failure.
        self.failures: dict[types.ModuleType, str] = {}
        # The names of the rows of these parts.
        self.failed_rows: set[str] = set()

    def add_cases(self, cases: list[Case]) -> list[Case]:
        """Inserts the case of the other build directly after each case of this one."""
        twins = {
            case.name: self.redirected(part, case)
            for part in self.parts
            for case in part.cases(self.context)
        }
        made = []
        for case in cases:
            made += [case, twins[case.name]] if case.name in twins else [case]
        return made

    def redirected(self, part: types.ModuleType, case: Case) -> Case:
        """The case for the other build. Its failure ends only the other build's part."""

        def measure(_: Context) -> Result:
            try:
                return case.measure(self.context)
            except (subprocess.SubprocessError, OSError, RuntimeError) as error:
                self.failures[part] = f"{case.name}: {peers.reason_of(error)}"
                return {}

        def goes_on(results: Results) -> bool:
            return part not in self.failures and case.goes_on(results_of_other(results))

        return dataclasses.replace(case, name=PREFIX + case.name, measure=measure, goes_on=goes_on)

    def compare(self, rows: list[figures.Row], results: Results) -> None:
        """Adds the comparison with the other build to each row that it has."""
        theirs = {}
        for part in self.parts:
            if part in self.failures:
                self.failed_rows |= {row["name"] for row in part.rows(self.own_context, results)}
            else:
                made = part.rows(self.context, results_of_other(results))
                theirs |= {row["name"]: row for row in made}
        for row in rows:
            if other := theirs.get(row["name"]):
                row["against"] = self.comparison(row, other)

    def comparison(self, row: figures.Row, other: figures.Row) -> figures.Row:
        """A figure of 0, such as the bytes of an idle store, gives no ratio."""
        name = str(self.checkout)
        if 0 in (*row["values"], *other["values"]):
            return {"name": name, "rounds": len(other["values"]), "value": other["value"]}
        return figures.comparison(name, row["unit"], row["values"], other["values"])

    def remarks(self, rows: list[figures.Row]) -> list[str]:
        """The parts and the rows that were not compared. Call this after `compare`."""
        lines = [
            f"The other build cannot run the part `{part.__name__.rpartition('.')[2]}`. {failure}"
            for part, failure in self.failures.items()
        ]
        names = [row["name"] for row in rows if "against" not in row]
        if lacking := [name for name in names if name not in self.failed_rows]:
            lines.append(f"The other build lacks these rows: {'; '.join(lacking)}.")
        return lines
