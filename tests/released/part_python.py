"""Python: the signatures of the package beside the stubs of a release, its tests and examples.

The tests include those of Django and Celery, with their real workers.
"""

from __future__ import annotations

import re
import tempfile
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path

from checkout import (
    PYTHON,
    ROOT,
    TESTING,
    Job,
    Outcome,
    Release,
    Word,
    files,
    outcome,
    reported,
    run,
)
from choice import Choice, Sources
from definitions import code

# This test has one case for each example.
EXAMPLES_TEST = ("python/tests/test_documentation.py", "test_examples")
# The number of test functions for which another pytest is started.
TESTS_PER_PROCESS = 60
# A parameter that was added breaks no program, and private names are not for programs.
HARMLESS = re.compile(r"stub does not have|^cairnlog[\w.]*\._[a-z]\w* is |^cairnlog._event_loop")

# mypy must guess these, because the base classes of the frameworks have no types.
GUESSED = re.compile(r"^cairnlog\.(celery|django)\..*(generated_(kw)?args|metaclass differs)")

# Programs cannot reach these parts of the adapters' private modules. A task has got more slots.
INTERNAL = re.compile(
    r"^cairnlog\.(django\._(settings|worker)\.|celery\._transport\.Channel\.descriptors )"
    r"|^cairnlog\.django\._backend\.Task\.__slots__ "
)


def jobs(releases: Sequence[Release], is_full: bool) -> Iterator[tuple[Release, Job]]:
    choice = Choice(is_full)
    choice.add_checkout(Sources(files(ROOT, "python/tests/*.py")))
    choice.add_checkout(frameworks(ROOT))
    for example in files(ROOT, "python/examples/*.py"):
        choice.is_new(example_code(example))
    for release in releases:
        yield release, partial(signatures, release)
        chosen = choice.tests(Sources(files(release.tree, "python/tests/*.py")))
        tests = [
            f"{path}::{name}"
            for path, names in chosen.items()
            for name in names
            if name != EXAMPLES_TEST[1]
        ]
        for example in files(release.tree, "python/examples/*.py"):
            if choice.is_wanted(example, "main") and choice.is_new(example_code(example)):
                tests.append(f"{release.tree}/{'::'.join(EXAMPLES_TEST)}[{example.name}]")
        for start in range(0, len(tests), TESTS_PER_PROCESS):
            some = tests[start:][:TESTS_PER_PROCESS]
            yield release, partial(pytest, release, "python/pyproject.toml", some, str(start))
        for path, names in choice.tests(frameworks(release.tree)).items():
            some = [f"{path}::{name}" for name in names]
            yield release, partial(pytest, release, "tests/pytest.ini", some, path.stem)
        if mailer := files(release.tree, "python/examples/mailer/*.py"):
            yield release, partial(types, release, mailer)


def frameworks(root: Path) -> Sources:
    return Sources(files(root, "tests/frameworks/**/*.py"))


def example_code(example: Path) -> tuple[str, ...]:
    """The statements of an example, and the output that it must print."""
    return *code(example), example.read_text().partition("# Output:\n")[2]


def signatures(release: Release) -> Iterator[Outcome]:
    environment: dict[str, Word] = {
        "MYPYPATH": release.tree / "python",
        "MYPY_CACHE_DIR": release.work / "mypy",
        "DJANGO_SETTINGS_MODULE": "django.conf.global_settings",
    }
    check: list[Word] = [PYTHON, "-m", "mypy.stubtest", "--concise", "--ignore-missing-stub"]
    if (release.tree / "python/cairnlog/celery").exists():
        # The frameworks have no types, which these settings tell mypy.
        check += ["--mypy-config-file", release.tree / "python/pyproject.toml"]
    _, output = run([*check, "cairnlog"], release.work, environment)
    lines = [line for line in output.splitlines() if not HARMLESS.search(line)]
    lines = [line for line in lines if not (GUESSED.search(line) or INTERNAL.search(line))]
    yield Outcome("python/cairnlog", "\n".join(lines))


def types(release: Release, programs: list[Path]) -> Iterator[Outcome]:
    """Checks the calls of programs that cannot run alone."""
    environment = {"MYPYPATH": ROOT / "python", "MYPY_CACHE_DIR": release.work / "mypy-programs"}
    check: list[Word] = [PYTHON, "-m", "mypy", "--check-untyped-defs", "--follow-imports=silent"]
    yield outcome("python/examples/mailer", run([*check, *programs], release.work, environment))


def pytest(release: Release, settings: str, tests: list[str], name: str) -> Iterator[Outcome]:
    report = release.work / f"python-{name}.xml"
    command: list[Word] = [PYTHON, "-P", "-m", "pytest", "-q", "-p", "no:cacheprovider"]
    command += ["-c", release.tree / settings, f"--junitxml={report}", *tests]
    # By default all runs of pytest share a directory, and each cleans it up at its end.
    with tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as temporary:
        ended = run([*command, f"--basetemp={temporary}"], release.work, lanes=TESTING)
    yield from reported(report, ended)
