"""Runs an example of the last release, and compares its output.

SPDX-License-Identifier: Apache-2.0
"""

import re
import tomllib
from pathlib import Path

from harness.output import output_of

OUTPUTS = tomllib.loads(Path(__file__).with_name("outputs.toml").read_text())


def c_flags(source: Path) -> list[str]:
    """The standards are those of the release."""
    standard = "c++23" if source.suffix == ".cc" else "c23"
    return [f"-std={standard}", "-D_POSIX_C_SOURCE=200809L", "-O0"]


def run_example(command: list[str], source: Path, folder: Path) -> None:
    """The output is in the comment at the end of the example, or in outputs.toml."""
    store = folder / "store"
    if source.suffix != ".py":
        store.mkdir()
    printed = output_of([*command, str(store)], folder)
    comment = source.read_text().partition(" Output:\n")[2]
    if source.suffix in (".rs", ".java"):
        assert printed == OUTPUTS[source.name], printed
    elif comment:
        assert printed == re.sub(r"(?m)^(//|#) ?", "", comment), printed
