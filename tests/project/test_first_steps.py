"""Runs the first programs of the manual, and the tutorial for the log, as they are printed.

Each page gets an empty directory. The home directory has the libraries of this build, at the places
where the README's commands install them. `make installed` runs those commands.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import platform
import shutil
import subprocess
import zipfile
from collections.abc import Iterator
from pathlib import Path

import pytest

import cairnlog
from harness.build_outputs import CHECKOUT, QUICK_JVM, built
from page_shell import open_shell
from test_docs import blocks, commands, environment_of_examples

pytestmark = [pytest.mark.part("first-steps"), pytest.mark.needs_linux("LD_LIBRARY_PATH")]

GUIDES = ("docs/python.md", "docs/c.md", "docs/java.md")


def install_jar(home: Path) -> None:
    """Packs classes and native library as Maven does, which takes much longer."""
    classes = home / "classes"
    sources = sorted((CHECKOUT / "java/src/main").rglob("*.java"))
    javac = ["javac", *(f"-J{option}" for option in QUICK_JVM), "--release", "11"]
    subprocess.run([*javac, "-d", classes, *sources], check=True)
    folder = home / ".m2/repository/io/cairnlog/cairnlog" / cairnlog.__version__
    folder.mkdir(parents=True)
    library = built("libcairnlog_jni.so")
    libc = "" if platform.libc_ver()[0] == "glibc" else "-musl"
    with zipfile.ZipFile(folder / f"cairnlog-{cairnlog.__version__}.jar", "w") as jar:
        jar.write(library, f"META-INF/native/linux-{platform.machine()}{libc}/{library.name}")
        for file in classes.rglob("*.class"):
            jar.write(file, file.relative_to(classes))


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    home = tmp_path_factory.mktemp("home")
    install = [CHECKOUT / "ffi/install.sh", home / "cairnlog", built("libcairnlog.so").parent]
    subprocess.run(install, check=True)
    install_jar(home)
    yield home
    shutil.rmtree(home)


def files_of(page: str) -> dict[str, str]:
    """Returns the name and the text of each file that the reader saves."""
    saved = (block for block in blocks(page) if block.note.startswith("add to: "))
    return {block.note.removeprefix("add to: "): block.text for block in saved}


@pytest.mark.parametrize("page", ["README.md", *GUIDES, "docs/cpp.md", "docs/tutorial-log.md"])
def test_the_programs_print_what_the_page_shows(page: str, home: Path, tmp_path: Path) -> None:
    for name, text in files_of(page).items():
        (tmp_path / name).write_text(text)
    typed = commands("".join(block.text for block in blocks(page) if block.language == "console"))
    assert typed
    with open_shell(tmp_path, {**environment_of_examples(), "HOME": str(home)}) as shell:
        # From Java 24 on, the JVM warns about native libraries, and then prints an empty line.
        shell.run("""java() { command java "$@" 2>&1 | grep -Ev '^(WARNING: |$)'; }""")
        for command, shown in typed:
            shell.expect(command, shown)
        assert shell.run("jobs -r") == ""


def test_the_readme_has_the_programs_of_the_guides() -> None:
    of_guides = {name: text for guide in GUIDES for name, text in files_of(guide).items()}
    assert files_of("README.md") == of_guides
