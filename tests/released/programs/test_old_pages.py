"""The code on the pages of the last release's manual does what they show, with this version.

A page whose code blocks are all the same today is marked `long`, because other parts run it.

SPDX-License-Identifier: Apache-2.0
"""

import re
import shutil
import subprocess
import sys
import tomllib
from collections.abc import Iterable, Iterator
from pathlib import Path

import pytest

import release
from harness.build_outputs import CHECKOUT, built, rust_program
from harness.home import install
from harness.output import output_of
from harness.page_runs import environment_of_examples, run_first_steps, run_page, run_tutorial
from harness.pages import blocks_in, commands

PAGES = {name: blocks_in(text) for name, text in release.files().items() if name.endswith(".md")}
FIRST_STEPS = [
    "README.md",
    *(f"docs/{name}.md" for name in ("python", "c", "cpp", "java", "tutorial-log")),
]


def cases(pages: Iterable[str]) -> Iterator[object]:
    for page in pages:
        is_unchanged = PAGES[page] == blocks_in(release.in_checkout(page))
        yield pytest.param(page, marks=[pytest.mark.long] if is_unchanged else [])


def texts(page: str, language: str) -> list[str]:
    return [block.text for block in PAGES[page] if block.language == language]


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    home = tmp_path_factory.mktemp("home")
    install(home)
    yield home
    shutil.rmtree(home)


@pytest.mark.parametrize("page", [*cases(it for it in PAGES if PAGES[it] and "tutorial" not in it)])
def test_commands_do_what_the_page_shows(page: str, tmp_path: Path) -> None:
    run_page(PAGES[page], tmp_path)


@pytest.mark.needs_linux("LD_LIBRARY_PATH")
@pytest.mark.parametrize("page", [*cases(FIRST_STEPS)])
def test_the_first_programs_print_what_the_page_shows(
    page: str, home: Path, tmp_path: Path
) -> None:
    run_first_steps(PAGES[page], tmp_path, home)


@pytest.mark.parametrize("page", [*cases(["docs/tutorial.md"])])
def test_the_tutorial_does_what_it_shows(page: str, tmp_path: Path) -> None:
    run_tutorial(PAGES[page], tmp_path, environment_of_examples())


def test_the_first_program_in_rust_prints_what_the_page_shows(tmp_path: Path) -> None:
    source = tmp_path / "main.rs"
    source.write_text(texts("docs/rust.md", "rust")[0])
    [(_, shown)] = commands(texts("docs/rust.md", "console")[0])
    assert output_of(rust_program(source, tmp_path), tmp_path) == shown


SLAVE = """
import time
from cairnlog import Store

peers = "127.0.0.1,127.0.0.2"
master = Store.open(
    "first", role="async_master", ha_listen_address="127.0.0.1", replication_peers=peers
)
end = master.append("orders", "20 pears").end_offset
{opening}
with master, store:
    while store.positions().durable_offset < end:
        time.sleep(0.02)
    print(*(message.text() for message in store.scan()))
"""


@pytest.mark.long
@pytest.mark.needs_linux("a network of its own")
def test_the_slave_copies_its_master(tmp_path: Path) -> None:
    [opening] = texts("docs/replication.md", "python")
    program = SLAVE.format(opening=opening.replace("10.0.0.", "127.0.0."))
    loopback = [sys.executable, str(CHECKOUT / "tests/harness/loopback.py")]
    assert output_of([*loopback, sys.executable, "-c", program], tmp_path) == "20 pears\n"


def test_the_tool_has_the_commands_and_options_that_need_brokers_or_take_long() -> None:
    scripts = [it.text for page in PAGES.values() for it in page if it.note.startswith("not run")]
    found = re.findall(r"(?m)^cairnlog ([^#\n]*)", "".join(scripts))
    assert found
    for words in found:
        # The tool refuses an unknown word before it gets to `--help`.
        subprocess.run([built("cairnlog"), *words.split(), "--help"], check=True)


def test_the_python_package_has_the_extras_of_the_pages() -> None:
    named = re.findall(r"pip install \S*\[([\w,]+)\]", "".join(release.files().values()))
    project = tomllib.loads((CHECKOUT / "python/pyproject.toml").read_text())["project"]
    assert named
    assert set(",".join(named).split(",")) <= set(project["optional-dependencies"])
