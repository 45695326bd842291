"""Runs the first programs of the manual, and the tutorial for the log, as they are printed.

Each page gets an empty directory. The home directory has the libraries of this build, at the places
where the commands of docs/install.md put them. `make installed` runs those commands.

SPDX-License-Identifier: Apache-2.0
"""

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.home import install
from harness.page_runs import run_first_steps
from harness.pages import blocks, saved_files

pytestmark = [pytest.mark.part("first-steps"), pytest.mark.needs_linux("LD_LIBRARY_PATH")]

GUIDES = ("docs/python.md", "docs/c.md", "docs/java.md")


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    home = tmp_path_factory.mktemp("home")
    install(home)
    yield home
    shutil.rmtree(home)


@pytest.mark.parametrize("page", [*GUIDES, "docs/cpp.md", "docs/tutorial-log.md"])
def test_the_programs_print_what_the_page_shows(page: str, home: Path, tmp_path: Path) -> None:
    run_first_steps(blocks(page), tmp_path, home)


def test_the_readme_has_the_first_program_of_the_guide_for_python() -> None:
    of_readme, of_guide = (saved_files(blocks(page)) for page in ("README.md", "docs/python.md"))
    assert of_readme["first.py"] == of_guide["first.py"]
