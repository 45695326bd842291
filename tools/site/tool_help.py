"""Writes the long help of the tool and of all its commands as one page."""

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path


def sections(tool: Path, command: tuple[str, ...] = ()) -> Iterator[str]:
    text = subprocess.check_output([tool, *command, "--help"], text=True).strip()
    heading = "#" * max(2, len(command) + 1)
    yield f"{heading} {' '.join(('cairnlog', *command))}\n\n```text\n{text}\n```\n"
    listed = re.search(r"^Commands:\n((?:  .*\n?)+)", text, re.MULTILINE)
    for name in re.findall(r"^  ([a-z][\w-]*)", listed[1] if listed else "", re.MULTILINE):
        if name != "help":
            yield from sections(tool, (*command, name))


def write(tool: Path, output: Path) -> None:
    start = "# The tool\n\n`cairnlog help COMMAND` prints these texts. [Shell](../shell.md) has"
    parts = [f"{start} the common tasks.\n", *sections(tool)]
    (output / "cli.md").write_text("\n".join(parts), "utf-8")
