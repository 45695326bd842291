"""Modules of the engine use only those above them in the table of docs/architecture.md."""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
ENGINE = ROOT / "core" / "src"
# They use everything: the list of public names, tests, and the entry points of fuzzing.
OUTSIDE = {"lib", "tests", "fuzzing"}


def layers() -> list[str]:
    """Returns the modules in the order of the table."""
    page = (ROOT / "docs" / "architecture.md").read_text()
    table = page.partition("| In `core/src/` |")[2].partition("\n\n")[0]
    cells = (line.split("|")[1] for line in table.splitlines()[2:])
    return [name for cell in cells for name in re.findall(r"`(\w+)`", cell)]


def sources() -> Iterator[tuple[str, Path, str]]:
    """Yields module, file and code of each source file, without comments and tests."""
    texts = {path: path.read_text() for path in sorted(ENGINE.rglob("*.rs"))}
    for path, text in texts.items():
        module = path.relative_to(ENGINE).parts[0].removesuffix(".rs")
        parent = texts.get(path.parent / "mod.rs", "")
        if module in OUTSIDE or f"#[cfg(test)]\nmod {path.stem};" in parent:
            continue
        code = re.split(r"(?m)^#\[cfg\((?:all\()?test\b.*\n(?:#.*\n)*mod tests \{", text)[0]
        yield module, path, re.sub(r"//.*", "", code)


def uses() -> set[tuple[str, str, str]]:
    """Returns each use of another module: the module, the used one, and the file."""
    return {
        (module, used, str(path.relative_to(ENGINE)))
        for module, path, code in sources()
        for used in re.findall(r"\bcrate::(\w+)", code)
        if used != module
    }


def test_the_table_has_every_module_once() -> None:
    assert sorted(layers()) == sorted({module for module, _, _ in sources()})


def test_no_module_uses_one_below_it() -> None:
    order = layers()
    wrong = [
        f"{path}: `{module}` uses `{used}`"
        for module, used, path in sorted(uses())
        if used not in order or order.index(used) > order.index(module)
    ]
    assert wrong == []


# They use `std::fs` itself, for files and directories that are not inside an open store.
PAST_THE_DISK = {
    # The directory of a backup, and the state files of a store that is given by its path.
    "backup/copy.rs",
    "backup/destination.rs",
    # The user's `broker.conf`.
    "options/broker_conf.rs",
    # Removes new directories by their names, because an open directory cannot remove itself.
    "opening/created.rs",
}


def test_files_are_used_through_the_disk() -> None:
    """An open store finds its files through `Disk`, even after its directory was moved."""
    found = {
        str(path.relative_to(ENGINE))
        for module, path, code in sources()
        if module != "sys" and re.search(r"\bfs::|std::fs\b", code)
    }
    assert found == PAST_THE_DISK
