"""Checks the width of lines, ASCII, leftovers and packed statements in all code files."""

import itertools
import re
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
CODE = {".rs", ".py", ".pyi", ".java", ".c", ".h", ".sh", ".js", ".css", ".html", ".go"}
# The width of the formatters.
MAX_COLUMNS = 100
LEFTOVER = re.compile(r"\b(TODO|FIXME|todo!|unimplemented!)|@Disabled|mark\.skip")
# A test in Rust is ignored only for the reasons that the runners know. They then run it, or name
# it.
WRONG_IGNORE = re.compile(r'#\[ignore\]|\bignore = "(?!slow: |needs Linux: )')
# `let (a, b) = (x, y);`. A pattern that tests its values, as in `let (Some(a), Some(b))`, is fine.
TUPLE_LET = re.compile(r"\blet \([a-z0-9_,()\s]+\)(:[^=]+)?\s*=\s*(?=\()")


def code_files() -> list[Path]:
    listed = subprocess.run(
        ["git", "-C", ROOT, "ls-files", "-z"], capture_output=True, text=True, check=True
    )
    files = [ROOT / name for name in listed.stdout.split("\0") if Path(name).suffix in CODE]
    return [path for path in files if path.is_file() and path != Path(__file__).resolve()]


def is_tuple(code: str) -> bool:
    """Whether the parenthesis at the start of the code encloses a list, and ends its statement."""
    depth = 0
    has_comma = False
    for token in re.finditer(r'"(\\.|[^"\\])*"|[][(){},]', code):
        depth += (token[0] in ("(", "[", "{")) - (token[0] in (")", "]", "}"))
        has_comma |= token[0] == "," and depth == 1
        if depth == 0:
            return has_comma and code.startswith(";", token.end())
    return False


@pytest.mark.parametrize("path", code_files(), ids=lambda path: str(path.relative_to(ROOT)))
def test_a_file_is_tidy(path: Path) -> None:
    text = path.read_text(encoding="utf-8")
    lines = text.splitlines()
    for number, line in enumerate(lines, start=1):
        assert len(line) <= MAX_COLUMNS, f"line {number} has {len(line)} columns"
        assert line.isascii(), f"line {number} is not ASCII"
        assert not LEFTOVER.search(line), f"line {number}: {line.strip()}"
        assert not WRONG_IGNORE.search(line), f"line {number}: {line.strip()}"
    assert text.endswith("\n")


def test_a_let_in_rust_binds_no_tuple_literal() -> None:
    found = []
    for path in code_files():
        # The manual quotes the examples.
        if path.suffix != ".rs" or path.is_relative_to(ROOT / "core" / "examples"):
            continue
        text = path.read_text(encoding="utf-8")
        for match in TUPLE_LET.finditer(text):
            if is_tuple(text[match.end() :]):
                number = text.count("\n", 0, match.start()) + 1
                found.append(f"{path.relative_to(ROOT)}:{number}")
    assert not found, "write one `let` for each value"


def test_each_public_part_of_the_java_package_has_a_comment() -> None:
    for path in (ROOT / "java").glob("**/src/main/java/**/*.java"):
        if "examples" in path.relative_to(ROOT).parts:
            continue
        lines = [line.strip() for line in path.read_text(encoding="utf-8").splitlines()]
        for above, line in itertools.pairwise(lines):
            if line.startswith("public "):
                assert above.endswith("*/") or above.startswith("@"), f"{path.name}: {line}"
