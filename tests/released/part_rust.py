"""Rust: the defaults of the engine, and the programs of a release, compiled with this engine.

The compiler checks every test and example. It makes code only for the tests that run.
"""

from __future__ import annotations

import os
import re
import shutil
import tomllib
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

from checkout import (
    BUILT,
    HERE,
    ROOT,
    TESTING,
    WORK,
    Ended,
    Job,
    Outcome,
    Release,
    crates,
    files,
    in_parallel,
    lost,
    must,
    outcome,
    run,
)
from choice import Choice, Sources, tests_in
from definitions import IN_EACH_ROLE

# The tests of a release compare their own version with that of the tool, which is this one.
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
VERSION_PARTS = [f"CARGO_PKG_VERSION_{part}" for part in ("MAJOR", "MINOR", "PATCH")]
# These use nearly every function that the engine has.
LIBRARIES = ("ffi/src/lib.rs", "java/native/src/lib.rs")
CHECK_ONLY = "--emit=metadata"
# Without this variable, the models of the releases before 0.1.0 draw a seed of their own.
SEED = {"CAIRNLOG_MODEL_SEED": os.environ.get("CAIRNLOG_SEED", "1")}

Chosen = dict[Path, list[str]]


def jobs(releases: Sequence[Release], is_full: bool) -> Iterator[tuple[Release, Job]]:
    crates()
    now = defaults()
    known = documented(ROOT)
    for release in releases:
        recorded = (release.tree / "defaults.txt").read_text().splitlines()
        yield release, partial(list, [lost("defaults", recorded, now)])
        for library in LIBRARIES:
            yield release, partial(compiles, release, release.tree / library)
        for calls in files(release.notes, "*.rs"):
            copied = Path(shutil.copy(calls, release.tree / "core"))
            yield release, partial(compiles, release, copied)
        if new := sorted(documented(release.tree) - known):
            known.update(new)
            yield release, partial(documentation, release, new)
    yield from test_jobs(releases, is_full, "core")


def test_jobs(
    releases: Sequence[Release], is_full: bool, package: str
) -> Iterator[tuple[Release, Job]]:
    """One job for each test program of a package."""
    crates()
    choice = Choice(is_full)
    choice.add_checkout(sources(ROOT / package))
    for release in releases:
        chosen = choice.tests(sources(release.tree / package))
        for main, modules in programs(release.tree / package / "tests").items():
            yield release, partial(program, release, main, modules, chosen)
        manifest = tomllib.loads((release.tree / package / "Cargo.toml").read_text())
        # These programs need brokers, so they are only compiled.
        for target in manifest.get("test", []):
            if not target.get("test", True):
                yield release, partial(checked, release, release.tree / package / target["path"])


def sources(package: Path) -> Sources:
    return Sources(files(package, "tests/**/*.rs"), files(package, "examples/*.rs"))


def programs(tests: Path) -> dict[Path, list[Path]]:
    """The main file of each test program, with all its files that have tests.

    Files that can be modules become one program, because each program takes seconds to link.
    """
    found = {main: modules_of(main) for main in files(tests, "*/main.rs")}
    merged = []
    for path in files(tests, "*.rs"):
        if re.search(r"current_exe|global_allocator|mod counting|crate::", path.read_text()):
            found[path] = [path]
        else:
            merged.append(path)
    if merged:
        modules = [f"mod {path.stem};\n" for path in merged]
        for path in merged:
            # A file that is a module looks for its own modules in a directory with its name.
            path.write_text(path.read_text().replace("mod common;", "use crate::common;"))
        if any("crate::common" in path.read_text() for path in merged):
            modules.append("mod common;\n")
        (tests / "merged.rs").write_text("".join(modules))
        found[tests / "merged.rs"] = merged
    return found


def modules_of(main: Path) -> list[Path]:
    """A main file and its modules. Its directory can also have files of another program."""
    names = re.findall(r"\bmod (\w+);", main.read_text())
    patterns = [pattern for name in names for pattern in (f"{name}.rs", f"{name}/**/*.rs")]
    return [main, *files(main.parent, *patterns)]


def package_of(source: Path) -> Path:
    return next(parent for parent in source.parents if (parent / "Cargo.toml").is_file())


def rustc(source: Path, output: Path, *flags: str, compiler: str = "rustc") -> Ended:
    """Compiles a file of a release against the crates of this checkout."""
    package = package_of(source)
    manifest = tomllib.loads((package / "Cargo.toml").read_text())
    needed = {"cairnlog": "cairnlog"} if package.name == "core" else {}
    for kind in ("dependencies", "dev-dependencies"):
        for name, wanted in manifest.get(kind, {}).items():
            needed[name.replace("-", "_")] = wanted.get("package", name).replace("-", "_")
    externs = []
    for name, wanted in needed.items():
        if path := crates().get(wanted):
            externs += ["--extern", f"{name}={path}"]
    environment = {
        "CARGO_MANIFEST_DIR": package,
        "CARGO_BIN_EXE_cairnlog": BUILT / "cairnlog",
        "CARGO_TARGET_TMPDIR": output.parent,
        "CARGO_PKG_NAME": manifest["package"]["name"],
        "CARGO_PKG_DESCRIPTION": "",
        "CARGO_PKG_VERSION": VERSION,
        **dict(zip(VERSION_PARTS, VERSION.split("."), strict=True)),
    }
    output.parent.mkdir(parents=True, exist_ok=True)
    common = ["--edition", "2024", "--cap-lints", "allow", "-L", f"dependency={BUILT}/deps"]
    common += ["-Cstrip=debuginfo"]
    return run([compiler, *common, *flags, *externs, source, "-o", output], package, environment)


def compiles(release: Release, library: Path) -> Iterator[Outcome]:
    name = str(library.relative_to(release.tree))
    output = release.work / "libraries" / name.replace("/", "-")
    yield outcome(name, rustc(library, output, "--crate-type=lib", CHECK_ONLY))


def checked(release: Release, main: Path) -> Iterator[Outcome]:
    """Compiles a test program without making code."""
    output = release.work / "checked" / main.stem
    yield outcome(str(main.relative_to(release.tree)), rustc(main, output, "--test", CHECK_ONLY))


def keep_only(modules: list[Path], chosen: Chosen) -> None:
    """Turns the tests that do not run into plain functions, which the compiler still checks.

    A test stays if a string names it, because another test may start it as a child process.
    """
    texts = {path: path.read_text() for path in modules}
    named = set(re.findall(r'[":](\w+)"', "".join(texts.values())))
    for path, text in texts.items():
        unused = {test.name for test in tests_in(path)} - named - set(chosen.get(path, []))
        for name in unused:
            text = re.sub(rf"#\[test\](?=\s*(#\[.*\s*)*fn {name}\()", "", text)
        # In one step, because the compiler may read this file for another program.
        changed = path.with_suffix(".new")
        changed.write_text(IN_EACH_ROLE.sub(partial(without, unused), text))
        changed.replace(path)


def without(unused: set[str], call: re.Match[str]) -> str:
    """A call of `in_each_role!` without some of its tests."""
    names = [name for name in re.findall(r"\w+", call[1]) if name not in unused]
    return f"in_each_role!({', '.join(names)});" if names else ""


def program(release: Release, main: Path, modules: list[Path], chosen: Chosen) -> Iterator[Outcome]:
    """Compiles a test program, and runs each chosen test in a process of its own."""
    name, package = str(main.relative_to(release.tree)), package_of(main)
    built = release.work / package.name
    stem = main.parent.name if main.name == "main.rs" else main.stem
    binary = built / "deps" / stem
    wanted = [(path, test) for path in modules for test in chosen.get(path, [])]
    if stem == "examples":
        yield from examples(release, package, [test for _, test in wanted])
    keep_only(modules, chosen)
    compiled = rustc(main, binary, "--test", *([] if wanted else [CHECK_ONLY]))
    yield outcome(name, compiled)
    if compiled[0] or not wanted:
        return
    listed = re.findall(r"^(\S+): test$", must([binary, "--list"]), re.MULTILINE)

    def run_test(one: tuple[Path, str]) -> Outcome:
        path, test = one
        inside = test if path == main else f"{path.stem}::{test}"
        shown = f"{path.relative_to(release.tree)}::{test}"
        in_roles = [full for full in listed if inside in (full, full.rpartition("::")[0])]
        if not in_roles:
            return Outcome(shown, f"{name} has no test {inside}")
        ends = (run([binary, "--exact", full], package, SEED, TESTING) for full in in_roles)
        return outcome(shown, next((ended for ended in ends if ended[0]), (0, "")))

    yield from in_parallel(run_test, wanted)


def examples(release: Release, package: Path, tests: list[str]) -> list[Outcome]:
    """Checks each example, and builds it if a chosen test runs it."""
    lines = [
        line
        for test in tests_in(package / "tests/examples.rs")
        if test.name in tests
        for line in test.lines
    ]

    def build(example: Path) -> Outcome:
        flags = [] if any(f'"{example.stem}"' in line for line in lines) else [CHECK_ONLY]
        output = release.work / package.name / "examples" / example.stem
        return outcome(str(example.relative_to(release.tree)), rustc(example, output, *flags))

    return in_parallel(build, files(package, "examples/**/*.rs"))


def documented(root: Path) -> set[str]:
    """The examples in the comments of the engine, with their fences."""
    found: set[str] = set()
    for path in files(root, "core/src/**/*.rs"):
        lines = re.findall(r"^ *//[/!] ?(.*)$", path.read_text(), re.MULTILINE)
        found.update(re.findall(r"```[\w,]*\n.*?```", "\n".join(lines), re.DOTALL))
    return {example for example in found if not example.startswith("```text")}


def documentation(release: Release, chosen: list[str]) -> Iterator[Outcome]:
    """Runs examples from comments."""
    source = release.tree / "core/documented.rs"
    source.write_text("".join(f"//! {line}\n" for line in "\n\n".join(chosen).splitlines()))
    ended = rustc(source, release.work / "documented", "--test", compiler="rustdoc")
    yield outcome("the examples in the comments of core/src", ended)


def defaults() -> list[str]:
    """The defaults of this engine, as in defaults.txt."""
    engine, binary = f"cairnlog={crates()['cairnlog']}", WORK / "defaults"
    command = ["rustc", "--edition", "2024", "-Cstrip=debuginfo", "-L", f"dependency={BUILT}/deps"]
    WORK.mkdir(parents=True, exist_ok=True)
    must([*command, "--extern", engine, HERE / "defaults.rs", "-o", binary])
    return must([binary]).splitlines()
