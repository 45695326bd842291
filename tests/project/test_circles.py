"""No source files use each other in a circle, but for a module and its own parts.

So each file can be understood after those that it uses.
"""

import re
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[2]
CRATES = ["core/log/src", "core/src", "cli/src", "ffi/src", "java/native/src", "python/src"]
PATH = r"(?:crate|super|self)(?:::\w+)+"
USE = r"(?m)^ *(?:pub(?:\(\w+\))? )?use ([^;]+);"


def branches(tree: str, prefix: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yields each path of a `use` with the name that it gets: `a::{b, c as d}` has two."""
    tree = tree.strip()
    head, brace, rest = tree.partition("{")
    if not brace:
        path, _, name = tree.partition(" as ")
        parts = (*prefix, *path.strip().split("::"))
        parts = parts[:-1] if parts[-1] == "self" else parts
        yield parts, name or parts[-1]
        return
    prefix = (*prefix, *filter(None, head.strip().split("::")))
    part, depth = "", 0
    for letter in rest[: rest.rindex("}")] + ",":
        if letter == "," and depth == 0:
            if part.strip():
                yield from branches(part, prefix)
            part = ""
            continue
        depth += {"{": 1, "}": -1}.get(letter, 0)
        part += letter


class Crate:
    """The modules of a crate, by path. The root has the empty path."""

    def __init__(self, root: Path) -> None:
        self.code: dict[tuple[str, ...], str] = {}
        self.names: dict[tuple[str, ...], dict[str, tuple[str, ...]]] = {}
        for path in sorted(root.rglob("*.rs")):
            module = path.relative_to(root).with_suffix("").parts
            module = module[:-1] if module[-1] in ("mod", "lib", "main") else module
            code = path.read_text().partition("#[cfg(test)]\nmod tests {")[0]
            code = re.sub(r"//.*|#\[cfg\(doc\)\]\n *use [^;]+;", "", code)
            if module[:1] != ("tests",):
                # `lib.rs` and `main.rs` are both the root.
                self.code[module] = self.code.get(module, "") + code
        for module, code in self.code.items():
            used = re.findall(USE, code)
            self.names[module] = {
                name: self.absolute(module, path) for tree in used for path, name in branches(tree)
            }

    def absolute(self, module: tuple[str, ...], path: tuple[str, ...]) -> tuple[str, ...]:
        """Returns a path from the root of the crate. Empty if it leads to another crate."""
        if path[0] == "crate":
            return path[1:]
        if path[0] in ("self", "super"):
            while path[:1] == ("super",):
                module, path = module[:-1], path[1:]
            return module + tuple(part for part in path if part != "self")
        return module + path if (*module, path[0]) in self.code else ()

    def owner(self, path: tuple[str, ...]) -> tuple[str, ...] | None:
        """Returns the module that defines what a path names."""
        module: tuple[str, ...] = ()
        for place, part in enumerate(path):
            if (*module, part) in self.code:
                module = (*module, part)
                continue
            passed_on = self.names[module].get(part)
            if passed_on and passed_on != (*module, part):
                return self.owner(passed_on + path[place + 1 :])
            break
        return module or None

    def uses(self) -> dict[tuple[str, ...], set[tuple[str, ...]]]:
        """Returns the modules whose definitions each module uses."""
        found = {}
        for module, code in self.code.items():
            # What a module only passes on, it does not use.
            own = re.sub(r"\bpub(?:\(\w+\))? use [^;]+;", "", code)
            paths = [path for tree in re.findall(USE, own) for path, _ in branches(tree)]
            paths += [tuple(path.split("::")) for path in re.findall(PATH, own)]
            owners = {self.owner(self.absolute(module, path)) for path in paths}
            # A part may use what its module has for all parts.
            above = {module[:length] for length in range(len(module) + 1)}
            found[module] = {owner for owner in owners if owner} - above
        return found


def circles(uses: dict[tuple[str, ...], set[tuple[str, ...]]]) -> list[set[str]]:
    """Returns the groups of modules that can reach each other."""

    def reach(module: tuple[str, ...]) -> set[tuple[str, ...]]:
        seen: set[tuple[str, ...]] = set()
        todo = [module]
        while todo:
            new = uses.get(todo.pop(), set()) - seen
            seen |= new
            todo += new
        return seen

    reached = {module: reach(module) for module in uses}
    groups = {
        frozenset("::".join(other) for other in reached[module] if module in reached[other])
        for module in uses
        if module in reached[module]
    }
    return sorted((set(group) for group in groups), key=sorted)


@pytest.mark.parametrize("crate", CRATES)
def test_no_files_use_each_other(crate: str) -> None:
    assert not circles(Crate(ROOT / crate).uses())
