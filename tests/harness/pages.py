"""Reads the code blocks of the manual.

The language of a code block decides what a test does with it:

* `console`: commands after `$ `, and their output. The commands of a page run in one directory, in
  their order. `...` stands for any text, and on a line of its own for any lines.
* `sh`: a script. It runs in the same directory, unless `<!-- not run: REASON -->` is above it.
* A programming language: a part of the program that `<!-- file: PATH -->` above it names.
* `python` without such a comment: a whole program. It runs in the same directory.
* Any language below `<!-- add to: PATH -->`: lines that are appended to this file of the directory.
* `sh` below `<!-- in the background -->`: a command that runs until the end of the page.
* Any of them below `<!-- run by PATH -->`: the test at PATH reads the page.

SPDX-License-Identifier: Apache-2.0
"""

import re
from dataclasses import dataclass
from pathlib import Path

from harness.build_outputs import CHECKOUT

BLOCK = re.compile(r"(?:^<!-- (.*?) -->\n)?^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


@dataclass(frozen=True)
class Block:
    """A code block of a page, and the comment above it."""

    note: str
    language: str
    text: str


def blocks_in(text: str) -> list[Block]:
    return [Block(*found) for found in BLOCK.findall(text)]


def blocks(page: str, root: Path = CHECKOUT) -> list[Block]:
    return blocks_in((root / page).read_text())


def saved_files(page: list[Block]) -> dict[str, str]:
    """Returns the name and the text of each file that the reader saves."""
    saved = (block for block in page if block.note.startswith("add to: "))
    return {block.note.removeprefix("add to: "): block.text for block in saved}


def is_whole_program(block: Block) -> bool:
    return block.language == "python" and not block.note


def commands(console: str) -> list[tuple[str, str]]:
    """Returns each command with its output. A line after `> ` continues the command."""
    found: list[tuple[str, str]] = []
    for line in console.splitlines():
        if line.startswith("$ "):
            found.append((line[2:], ""))
        elif line.startswith("> ") and not found[-1][1]:
            found[-1] = (f"{found[-1][0]}\n{line[2:]}", "")
        else:
            found[-1] = (found[-1][0], f"{found[-1][1]}{line}\n")
    return found


def matching(shown: str) -> str:
    """Returns the regular expression for the output that a page shows."""
    return "".join(
        r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + r"\n"
        for line in shown.splitlines()
    )
