"""Engine modules use only those above them in the table of docs/internals/architecture.md."""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from test_circles import PATH, Crate, branches

ROOT = Path(__file__).resolve().parents[2]
ENGINE = ROOT / "core" / "src"
LOG = ROOT / "core" / "log" / "src"
# They use everything: the list of public names, tests, their helpers, and the entries of fuzzing.
OUTSIDE = {"lib", "tests", "test_hooks", "fuzzing"}

in_both_crates = pytest.mark.parametrize("crate", [LOG, ENGINE], ids=["log", "engine"])


def layers(crate: Path = ENGINE) -> dict[str, list[str]]:
    """Returns the folders in the order of the table, each with the modules that it names."""
    page = (ROOT / "docs" / "internals" / "architecture.md").read_text()
    table = page.partition(f"| In `{crate.relative_to(ROOT)}/` |")[2].partition("\n\n")[0]
    rows = (line.split("|") for line in table.splitlines()[2:])
    return {row[1].strip(" `"): re.findall(r"`(\w+)`", row[2]) for row in rows}


def sources(crate: Path = ENGINE) -> Iterator[tuple[str, Path, str]]:
    """Yields module, file and code of each source file, without comments and tests."""
    texts = {path: path.read_text() for path in sorted(crate.rglob("*.rs"))}
    for path, text in texts.items():
        module = path.relative_to(crate).parts[0].removesuffix(".rs")
        parent = texts.get(path.parent / "mod.rs", "")
        is_test = f"#[cfg(test)]\nmod {path.stem};" in parent or path.parent.name == "tests"
        if module in OUTSIDE or is_test:
            continue
        code = re.split(r"(?m)^#\[cfg\((?:all\()?test\b.*\n(?:#.*\n)*mod tests \{", text)[0]
        yield module, path, re.sub(r"//.*", "", code)


def uses(crate: Path) -> set[tuple[str, str, str]]:
    """Returns each use of another module: the module, the used one, and the file."""
    return {
        (module, used, str(path.relative_to(crate)))
        for module, path, code in sources(crate)
        for used in re.findall(r"\bcrate::(\w+)", code)
        if used != module
    }


@in_both_crates
def test_the_table_has_every_module_once(crate: Path) -> None:
    assert sorted(layers(crate)) == sorted({module for module, _, _ in sources(crate)})


@in_both_crates
def test_no_module_uses_one_below_it(crate: Path) -> None:
    order = [*(name for name in layers(LOG) if name not in layers(crate)), *layers(crate)]
    wrong = [
        f"{path}: `{module}` uses `{used}`"
        for module, used, path in sorted(uses(crate))
        if used not in order or order.index(used) > order.index(module)
    ]
    assert wrong == []


def test_the_engine_knows_nothing_of_sharing() -> None:
    order = list(layers())
    assert order.index("backend") < order.index("engine") < order.index("shared")
    for module, path, code in sources():
        if module in ("backend", "engine"):
            assert not re.search(r"\bshared::|Socket|_socket\b|UnixStream", code), path


@in_both_crates
def test_no_module_of_a_folder_uses_a_later_one(crate: Path) -> None:
    wrong = []
    for folder, path, code in sources(crate):
        order, parts = layers(crate)[folder], path.relative_to(crate).with_suffix("").parts
        if not order or parts[1] == "mod":
            continue
        # From a file, so many steps lead up to its folder.
        up = "super::" * (len(parts) - 1 - (parts[-1] == "mod"))
        used = set(re.findall(rf"(?:crate::{folder}::|(?<!::){up})(\w+)", code))
        later = used.intersection(order[order.index(parts[1]) + 1 :])
        wrong += [f"{path.relative_to(crate)} uses `{name}`" for name in sorted(later)]
    assert wrong == []


# They use `std::fs` itself, for files and directories that are not inside an open store.
PAST_THE_DISK = {
    # The directory of a backup, and the state files of a store that is given by its path.
    "backup/copy.rs",
    "backup/destination.rs",
    # The user's `broker.conf`.
    "options/broker_conf.rs",
    "options/properties_file.rs",
    # Removes new directories by their names, because an open directory cannot remove itself.
    "opening/created.rs",
    # The certificates that the address of a cluster names.
    "cluster/client/tls.rs",
    # The link `/etc/localtime`.
    "delivery/delay/every/zone.rs",
}


def test_files_are_used_through_the_disk() -> None:
    """An open store finds its files through `Disk`, even after its directory was moved."""
    found = {
        str(path.relative_to(crate))
        for crate in (LOG, ENGINE)
        for module, path, code in sources(crate)
        if module != "sys" and re.search(r"\bfs::|std::fs\b", code)
    }
    assert found == PAST_THE_DISK


def test_only_sys_names_an_operating_system() -> None:
    names = r"target_os|cfg\(unix|_portable|os::(unix|fd)|Unix[SL]|libc::(?!atexit)|rustix|/proc"
    found = [
        f"{path.relative_to(ROOT)}: {name[0]}"
        for crate in ("core/log", "core", "cli", "ffi", "python", "java/native")
        for module, path, code in sources(ROOT / crate / "src")
        if module != "sys" and (name := re.search(names, code))
    ]
    assert found == []


# Lower these limits when the numbers fall. If a binding needs more, first look for a rule in it
# that belongs into the engine.
MAX_NAMES_FOR_BINDINGS = 50
MAX_HIDDEN_ITEMS = 268


@in_both_crates
def test_only_the_module_for_bindings_has_hidden_exports(crate: Path) -> None:
    assert "#[doc(hidden)]\npub use" not in (crate / "lib.rs").read_text()


def test_the_hidden_interface_does_not_grow() -> None:
    files = [(module, code) for crate in (LOG, ENGINE) for module, _, code in sources(crate)]
    exports = "".join(code for module, code in files if module == "bindings")
    names = re.findall(r"(\w+)\s*(?:,|;|\})", exports)
    assert len(set(names)) <= MAX_NAMES_FOR_BINDINGS
    assert sum(code.count("doc(hidden)") for _, code in files) <= MAX_HIDDEN_ITEMS


def test_no_folder_of_groups_uses_a_later_one() -> None:
    """The order is that of the table in the first comment of `delivery/group/mod.rs`."""
    group = ("delivery", "group")
    folder = ENGINE.joinpath(*group)
    order = re.findall(r"(?m)^//! \| `(\w+)(?:/|\.rs)` \|", (folder / "mod.rs").read_text())
    # `Crate` follows `super::` and re-exports to the module that defines a name.
    crate = Crate(ENGINE)
    parts = {module: module[2] for module in crate.code if module[:2] == group and module[2:]}
    assert sorted(order) == sorted(set(parts.values()))
    wrong = []
    for module, part in parts.items():
        code = crate.code[module]
        paths = [path for tree in re.findall(r"\buse ([^;]+);", code) for path, _ in branches(tree)]
        paths += [tuple(path.split("::")) for path in re.findall(PATH, code)]
        for path in paths:
            absolute = crate.absolute(module, path)
            used = parts.get(crate.owner(absolute) or (), part)
            if absolute == (*group, "*") or order.index(used) > order.index(part):
                wrong.append(f"{'/'.join(module[2:])} uses `{'::'.join(path)}`")
    assert sorted(set(wrong)) == []
