"""Runs Javadoc, Doxygen, rustdoc and the tool, which generate the references."""

import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

import tool_help
from places import REFERENCES, ROOT

# The references that are sites of their own.
IN_HTML = ("java", "spring", "c", "rust")
JAVA = ["-Xdoclint:reference", "--source-path", "java/src/main/java", "--module", "io.cairnlog"]
# Without Spring's jars, which Maven would have to download, its types only lack their packages.
SPRING = [
    *("--ignore-source-errors", "-Xdoclint:none"),
    *("--source-path", "java/spring-boot-starter/src/main/java", "io.cairnlog.spring"),
]


def run(program: str, *arguments: str | Path, **variables: str) -> None:
    if not shutil.which(program):
        sys.exit(f"The site needs {program}, which is not installed.")
    ended = subprocess.run(
        [program, *arguments],
        cwd=ROOT,
        env={**os.environ, **variables},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    if ended.returncode:
        sys.exit(f"{ended.stdout}{program} has failed.")


def javadoc(arguments: list[str], output: Path) -> None:
    run(
        "javadoc",
        *("-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-quiet", "-notimestamp"),
        *("-windowtitle", "cairnlog for Java", "-d", output / "html"),
        *("-header", '<a href="{@docRoot}/../java.html">cairnlog manual</a>', *arguments),
    )


def doxygen(output: Path) -> None:
    run("doxygen", "tools/site/Doxyfile", OUTPUT=str(output), PYTHON=sys.executable)


def rustdoc(output: Path) -> None:
    # In a directory of its own, cargo does not lock out the builds of the tests.
    target = ROOT / "target/rustdoc"
    cargo = os.environ.get("CARGO", "cargo")
    packages = ("-p", "cairnlog-log", "-p", "cairnlog")
    arguments = ("doc", "--no-deps", "--locked", *packages, "--target-dir", target)
    run(cargo, *arguments, RUSTDOCFLAGS="-Dwarnings")
    shutil.copytree(target / "doc", output / "html")
    # Rustdoc's help and settings link to this page, but it does not write it.
    (output / "html/index.html").write_text('<a href="cairnlog/index.html">cairnlog</a>\n')


def generate(tool: Path, *, reuse: bool) -> None:
    generators: dict[str, Callable[[Path], None]] = {
        "cli": partial(tool_help.write, tool),
        "java": partial(javadoc, JAVA),
        "spring": partial(javadoc, SPRING),
        "c": doxygen,
        "rust": rustdoc,
    }
    for name, generator in generators.items():
        output = REFERENCES / name
        if reuse and (output / "complete").exists():
            continue
        print(f"Generating {output.relative_to(ROOT)}", flush=True)
        shutil.rmtree(output, ignore_errors=True)
        output.mkdir(parents=True)
        generator(output)
        (output / "complete").touch()
