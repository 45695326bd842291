"""Lays out comments and code, and writes the generated parts of files.

SPDX-License-Identifier: Apache-2.0
"""

import re
import subprocess
import textwrap
from collections.abc import Callable
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
COLUMNS = 100
NOTICE = "`make generated` writes this file from tools/bindings/table.py."
BEGIN = "`make generated` writes from here on, from {source}."
END = "`make generated` writes up to here."

#: The texts of files, by their paths in the repository.
Files = dict[str, str]


def paragraphs(doc: str, none: str, refer: Callable[[str], str]) -> list[str]:
    """The paragraphs of a text of the table, with the words of one language."""
    doc = re.sub(r"\{(\w+)\}", lambda found: none if found[1] == "none" else refer(found[1]), doc)
    return [" ".join(part.split()) for part in re.split(r"\n\s*\n", doc) if part.strip()]


def wrap(text: str, first: str, rest: str = "") -> str:
    return textwrap.fill(
        text,
        COLUMNS,
        initial_indent=first,
        subsequent_indent=rest or first,
        break_long_words=False,
        break_on_hyphens=False,
    )


def comment(parts: list[str], margin: str) -> str:
    """A comment whose lines begin with a margin such as `/// `."""
    return f"\n{margin.rstrip()}\n".join(wrap(part, margin) for part in parts) + "\n"


def fitting(*layouts: str) -> str:
    """The first layout whose lines are short enough."""
    for layout in layouts:
        if all(len(line) <= COLUMNS for line in layout.splitlines()):
            return layout
    raise ValueError(f"no layout of this code is short enough: {layouts[0]}")


def rust(about: str, code: str) -> str:
    """A whole file of Rust, formatted."""
    text = f"{wrap(about, '//! ')}\n//!\n//! {NOTICE}\n\n{code}"
    command = ["rustfmt", "--edition", "2024"]
    return subprocess.run(
        command, input=text, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=True
    ).stdout


def replace_part(
    files: Files, path: str, code: str, number: int = 0, source: str = "tools/bindings/table.py"
) -> None:
    """Replaces the lines between two markers of a file. `number` counts such parts."""
    lines = (files.get(path) or (ROOT / path).read_text()).splitlines(keepends=True)
    marks = (BEGIN.format(source=source), END)
    begin, end = ([at for at, it in enumerate(lines) if mark in it][number] for mark in marks)
    files[path] = "".join([*lines[: begin + 1], code, *lines[end:]])
