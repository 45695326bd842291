"""The messages of the part `calls`: lines of a text for which nothing was tuned."""

import dataclasses
import functools
import itertools
import json
import pathlib
from collections.abc import Iterator

from .cases import ROOT, Context

LARGE_BYTES = 13_000
# A longer line is cut into several bodies.
MAX_LINE_CHARACTERS = 1000
PROPERTIES = {"region": "north", "source": "web"}


@dataclasses.dataclass(frozen=True)
class Input:
    """A kind of messages."""

    is_large: bool
    # Whether each message has a key of its own, a tag and two properties.
    has_fields: bool

    def __str__(self) -> str:
        size = "large" if self.is_large else "small"
        return f"{size} with fields" if self.has_fields else size

    def bodies(self, context: Context) -> list[str]:
        """The bodies of the stored messages. Appends take the first ones again."""
        count = 100 if context.amount == "smoke" else 1000 if self.is_large else 20_000
        return bodies_of(context.text, self.is_large, count)

    def for_tool(self, bodies: list[str]) -> Iterator[str]:
        """The lines from which the tool appends these messages."""
        for number, body in enumerate(bodies):
            fields = {"tags": "info", "keys": [f"key-{number}"], "properties": PROPERTIES}
            yield json.dumps({"body": body} | fields) if self.has_fields else body


INPUTS = [Input(is_large, has_fields) for is_large in (False, True) for has_fields in (False, True)]


def lines_of(text: pathlib.Path | None) -> Iterator[str]:
    """The lines of a file that are not blank. The default is the manual."""
    for file in [text] if text else sorted((ROOT / "docs").rglob("*.md")):
        content = file.read_text(encoding="utf-8", errors="replace").replace("\0", " ")
        for line in filter(str.strip, content.splitlines()):
            yield from map("".join, itertools.batched(line, MAX_LINE_CHARACTERS, strict=False))


def joined(lines: Iterator[str]) -> Iterator[str]:
    body = ""
    for line in lines:
        body += f"{line} "
        if len(body) >= LARGE_BYTES:
            yield body
            body = ""


@functools.cache
def bodies_of(text: pathlib.Path | None, is_large: bool, count: int) -> list[str]:
    lines = itertools.cycle(lines_of(text))
    bodies = list(itertools.islice(joined(lines) if is_large else lines, count))
    if not bodies:
        raise SystemExit(f"{text} has no text")
    return bodies


def write_lines(path: pathlib.Path, lines: Iterator[str] | list[str]) -> pathlib.Path:
    path.write_text("".join(f"{line}\n" for line in lines), encoding="utf-8")
    return path
