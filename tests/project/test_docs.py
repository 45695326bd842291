"""Checks the manual: its commands run, and its snippets belong to tested programs.

`make site` checks its links.

`harness/pages.py` says what the tests do with each code block.
`test_tutorial.py` and `test_first_steps.py` run the tutorials, whose commands need one shell.

SPDX-License-Identifier: Apache-2.0
"""

import re
import subprocess
import textwrap
from pathlib import Path

import pytest

from harness.build_outputs import CHECKOUT
from harness.page_runs import run_page
from harness.pages import blocks, is_whole_program

PROGRAMS = {"rust", "python", "java", "c", "cpp", "go", "js"}
NOT_RUN = {"text", "json", "properties", "xml", "toml", "cmake"}
# Other tests run the programs in these directories.
TESTED = (
    "core/examples/",
    "ffi/examples/",
    "python/examples/",
    "java/examples/",
    "java/src/test/java/io/cairnlog/examples/",
    "tests/rocketmq/stock/",
)
# The pages of each language, and the beginnings of the files that have its public names.
PUBLIC_NAMES = {
    "docs/python.md": ("python/cairnlog/",),
    "docs/java.md": ("java/src/main/",),
    "docs/c.md": ("include/",),
    "docs/cpp.md": ("include/",),
    "docs/reference/c.md": ("include/",),
    "docs/rust.md": ("core/src/store/", "core/log/src/", "core/src/delivery/", "core/src/read"),
}
NAMES_OF_OTHERS = {
    "daemon",
    "find_package",
    "post_fork",
    "spawn_blocking",
    "target_link_options",
    "web_application",
    "web_application_async",
}
# Paraphrases, and the standard terms that readers search for.
TERMS = {
    "in hand": "unacknowledged",
    "comes? (?:again|twice)": "is redelivered",
    "failed tr(?:y|ies)": "failed attempt",
    "power cuts?": "power failure",
    "go(?:es)? on(?! by name)": "resume, continue",
    "safe to repeat": "idempotent",
    "99 of 100": "p99",
    "mend(?:s|ed)?": "fix",
    "whoever|somebody": "the name of the actor",
    "(?<![`_.])withdraw(?:s|n|al)?": "cancel, purge",
    "(?:a|the|is|as) suspects?|suspects": "possible poison message",
    "(?:a|the|its) floors?|floors": "baseline",
    "a?sync stores?": 'store with `flush_mode="sync"`',
    "per cent": "percent",
    "(?:counts?|counted) as (?:a )?crash(?:es)?": "timeout, dead worker",
}
# The width at which paragraphs are wrapped.
MAX_COLUMNS = 132
FILE = re.compile(r"`((?:[\w.-]+/)+[\w.-]*)`")


def tracked() -> set[str]:
    listed = subprocess.run(
        ["git", "-C", CHECKOUT, "ls-files", "-z"], capture_output=True, text=True, check=True
    )
    return set(listed.stdout.split("\0")) - {""}


FILES = tracked()
FOLDERS_OF_PAGES = r"docs(?:/\w+)?|python|tests|bench|ffi/examples|core/src/tests/simulation"
PAGES = sorted(
    name for name in FILES if re.fullmatch(rf"(?:(?:{FOLDERS_OF_PAGES})/)?[\w-]+\.md", name)
)


def flattened(text: str) -> list[str]:
    """Returns the lines without indentation, which can differ between a page and its program."""
    return [line.strip() for line in textwrap.dedent(text).strip().splitlines()]


@pytest.mark.parametrize("page", PAGES)
def test_snippets_are_parts_of_programs_that_are_tested(page: str) -> None:
    for block in blocks(page):
        if block.note.startswith("run by "):
            reader = CHECKOUT / block.note.removeprefix("run by ")
            assert page in reader.read_text()
            continue
        if block.language not in PROGRAMS:
            assert block.language in NOT_RUN | {"console", "sh"}, f"what is {block.language!r}?"
            continue
        if is_whole_program(block) or block.note.startswith("add to: "):
            continue
        name = block.note.removeprefix("file: ")
        assert name.startswith(TESTED), f"no test runs {name or 'this'}:\n{block.text}"
        lines, wanted = flattened((CHECKOUT / name).read_text()), flattened(block.text)
        starts = range(len(lines) - len(wanted) + 1)
        found = any(lines[start : start + len(wanted)] == wanted for start in starts)
        assert found, f"{name} has no such lines:\n{block.text}"


@pytest.mark.parametrize("page", PUBLIC_NAMES)
def test_named_calls_exist(page: str) -> None:
    """Checks the names of functions and arguments, and all names with an underscore."""
    # A page also names options, and the functions of its examples.
    starts = (*PUBLIC_NAMES[page], "core/log/src/options/", "core/src/delivery/group/options.rs")
    sources = [(CHECKOUT / name).read_text() for name in FILES if name.startswith(starts)]
    sources += [block.text for block in blocks(page)]
    known = set(re.findall(r"\w+", " ".join(sources)))
    code = " ".join(re.findall(r"`([^`]*)`", prose(CHECKOUT / page)))
    names = set(re.findall(r"\w+(?=[(=])|\w+_\w+", re.sub(r'".*?"', "", code)))
    assert names
    # Names in capitals are variables of the environment or of a build.
    assert {name for name in names - known if not name.isupper()} - NAMES_OF_OTHERS == set()


@pytest.mark.parametrize("page", PAGES)
def test_a_page_uses_the_standard_terms(page: str) -> None:
    text = " ".join(prose(CHECKOUT / page).split())
    for paraphrase, term in TERMS.items():
        found = re.search(rf"\b(?:{paraphrase})\b", text, re.IGNORECASE)
        assert not found, f"write {term!r} in place of {found[0]!r}"


def test_the_figures_of_the_readme_are_those_of_the_page_on_performance() -> None:
    rows = re.findall(r"\| ([\d,]+) \| ([\d,]+) \|", prose(CHECKOUT / "README.md"))
    published = prose(CHECKOUT / "docs/performance.md").partition("| 1 KiB")[0].split()
    assert rows
    assert {figure for row in rows for figure in row} <= set(published)


def test_the_disk_space_in_the_readme_is_that_of_the_page_on_performance() -> None:
    sentences = re.split(r"\.\s", prose(CHECKOUT / "README.md"))
    (sentence,) = (one for one in sentences if "performance.md#packs" in one)
    packs = prose(CHECKOUT / "docs/performance.md").partition("### Packs")[2].partition("\n#")[0]
    figures = set(re.findall(r"\d+", sentence))
    assert figures
    assert figures <= set(packs.split())


@pytest.mark.parametrize("page", [page for page in PAGES if "tutorial" not in page])
def test_commands_do_what_the_page_shows(page: str, tmp_path: Path) -> None:
    run_page(blocks(page), tmp_path)


@pytest.mark.parametrize("page", PAGES)
def test_named_files_exist(page: str) -> None:
    top = {name.split("/")[0] for name in FILES if "/" in name}
    for name in FILE.findall(prose(CHECKOUT / page)):
        if name.split("/")[0] in top:
            assert (CHECKOUT / name).exists(), f"there is no {name}"


def prose(page: Path) -> str:
    """Returns a page without its code blocks."""
    return re.sub(r"^```.*?^```$", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


@pytest.mark.parametrize("page", PAGES)
def test_targets_of_make_exist(page: str) -> None:
    targets = re.findall(r"^([a-z-]+):(?!=)", (CHECKOUT / "Makefile").read_text(), re.MULTILINE)
    named = re.findall(r"(?:^|`)make ([a-z-]+)", (CHECKOUT / page).read_text(), re.MULTILINE)
    assert set(named) <= set(targets)


@pytest.mark.parametrize("page", PAGES)
def test_the_paragraphs_of_a_page_are_wrapped(page: str) -> None:
    for line in prose(CHECKOUT / page).splitlines():
        assert len(line) <= MAX_COLUMNS or line.startswith(("|", "[")), line
