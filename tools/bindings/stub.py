"""Writes the help of the native module into its type stub, so that editors show it.

    target/venv/bin/python tools/bindings/stub.py [--check]

SPDX-License-Identifier: Apache-2.0
"""

import ast
import importlib
import inspect
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path

STUB = Path(__file__).resolve().parents[2] / "python" / "cairnlog" / "_native.pyi"
COLUMNS = 100
Definition = ast.FunctionDef | ast.ClassDef


def paragraphs(text: str, width: int) -> Iterator[str]:
    """Wraps the text and the entries of lists. Examples keep their lines."""
    for paragraph in text.split("\n\n"):
        lines = paragraph.splitlines()
        if any(line.lstrip().startswith((">>>", "...", "|", "- ")) for line in lines):
            yield paragraph
            continue
        margin = " " * (len(lines[0]) - len(lines[0].lstrip()))
        entries: list[list[str]] = []
        for line in lines:
            if not entries or (margin and not line.startswith(f"{margin} ")):
                entries.append([])
            entries[-1].append(line.strip())
        yield "\n".join(
            textwrap.fill(
                " ".join(entry),
                width,
                initial_indent=margin,
                subsequent_indent=margin and f"{margin}    ",
                break_long_words=False,
                break_on_hyphens=False,
            )
            for entry in entries
        )


def docstring(text: str, column: int) -> str:
    """The text as a docstring whose lines begin at a column."""
    margin = " " * column
    wrapped = paragraphs(inspect.cleandoc(text), COLUMNS - column - 6)
    whole = "\n\n".join(wrapped).replace("\\", "\\\\")
    if "\n" in whole:
        whole += "\n"
    lines = f'"""{whole}"""'.splitlines()
    return "\n".join(f"{margin}{line}".rstrip() for line in lines)


def help_of(owner: object, node: Definition) -> str:
    """The help of a definition. Empty if Python would show only that of a base class."""
    own = vars(owner).get(node.name)
    own = getattr(own, "__func__", own)
    text = getattr(own, "__doc__", None) or ""
    return "" if node.name.startswith("__") and node.name != "__init__" else text


def replacements(nodes: list[ast.stmt], owner: object) -> Iterator[tuple[ast.stmt, str, bool]]:
    """The first statement of each definition, its help, and whether the statement goes."""
    seen = set()
    for node in nodes:
        if not isinstance(node, Definition):
            continue
        first = node.body[0]
        is_text = isinstance(first, ast.Expr) and isinstance(first.value, ast.Constant)
        text = "" if node.name in seen else help_of(owner, node)
        seen.add(node.name)
        yield first, text, is_text
        if isinstance(node, ast.ClassDef):
            yield from replacements(node.body, getattr(owner, node.name))


def place_of(statement: ast.stmt) -> tuple[int, int]:
    """The line and the column where a statement begins, with its decorators."""
    decorators: list[ast.expr] = getattr(statement, "decorator_list", [])
    return min([statement.lineno, *(one.lineno for one in decorators)]), statement.col_offset


def with_help(stub: str) -> str:
    """The stub with the help of the module that is installed."""
    lines = stub.splitlines()
    found = replacements(ast.parse(stub).body, importlib.import_module("cairnlog._native"))
    # From the end, so that the numbers of the lines before stay right.
    for first, text, goes in sorted(found, key=lambda one: place_of(one[0]), reverse=True):
        start, end = place_of(first)[0] - 1, (first.end_lineno or first.lineno) - 1
        head = lines[start][: first.col_offset]
        if head.strip():
            # `def f(self) -> None: ...`
            if text:
                column = len(head) - len(head.lstrip()) + 4
                lines[start : end + 1] = [head.rstrip(), docstring(text, column)]
        elif goes:
            own = [docstring(text, first.col_offset)] if text else [f"{head}..."]
            lines[start : end + 1] = own
        elif text:
            lines.insert(start, docstring(text, first.col_offset))
    return "\n".join(lines) + "\n"


def main() -> None:
    before = STUB.read_text()
    after = with_help(before)
    if after == before:
        return
    if "--check" in sys.argv:
        sys.exit("the help in _native.pyi is old: run tools/bindings/stub.py")
    STUB.write_text(after)


if __name__ == "__main__":
    main()
