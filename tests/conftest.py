"""Assigns each test of this directory to one part of a tier, which runs it with `--part`.

The marker `part` names the part. Without the marker, the name of the file decides. The marker
`needs_linux` leaves a test out on other systems. A `pytest` that chooses no tests runs those of
`DEFAULT_PARTS`.

SPDX-License-Identifier: Apache-2.0
"""

import importlib
from collections.abc import Sequence
from pathlib import Path

import pytest

from harness.systems import USES_LINUX
from harness.tiers import TIERS
from rocketmq.stock_judge import why_not

WITH_STOCK = [
    "rocketmq/cluster",
    "rocketmq/test_compat.py",
    "rocketmq/test_differential.py",
    "rocketmq/test_languages.py",
    "rocketmq/test_stock_*.py",
]
# The first pattern that matches a file gives its part. A name in braces is a parameter of the test.
PARTS_OF_FILES = {
    "rocketmq/test_compat.py": "compat.languages",
    "rocketmq/test_frames.py": "compat.frames",
    "rocketmq/test_languages.py": "compat.languages",
    "rocketmq/test_stock_backup.py": "compat.languages",
    "rocketmq/test_stock_handover.py": "compat.handover",
    "rocketmq/test_stock_judge.py": "compat.stores",
    "rocketmq/test_stock_queries.py": "compat.stores",
    "rocketmq/test_differential.py": "compat.stores",
    "rocketmq/test_stock_*.py": "compat.brokers",
    "languages/*.py": "languages.others",
    "languages/scans/*.py": "languages.scans",
    "released/programs/*.py": "released.programs",
    "released/*.py": "released.stores",
    "cluster/test_access.py": "cluster.access",
    "cluster/test_bad_days.py": "cluster.bad-days-{release}",
    "cluster/test_handover_history.py": "cluster.handover-history",
    "cluster/test_handover_programs.py": "cluster.handover",
    "cluster/test_limits_of_brokers.py": "cluster.retries",
    "cluster/test_outages.py": "cluster.outages",
    "cluster/test_relay_outages.py": "cluster.relay-outages",
    "cluster/test_retries.py": "cluster.retries",
    "cluster/test_roles.py": "cluster.roles-{release}",
    "cluster/test_two_masters.py": "cluster.two-masters",
    "cluster/test_workload.py": "cluster.workload-{release}",
    "cluster/*.py": "cluster.frameworks",
    "hosts/*.py": "hosts.{piece}",
    "frameworks/test_webhooks.py": "webhooks",
    "frameworks/*.py": "frameworks",
    "spring/*.py": "spring.boot-4",
    "*": "project",
}
# These targets collect only one folder or file, because collecting all takes seconds. The others
# collect all, and fail if such a target would miss one of its tests.
PLACES_OF_TARGETS = {
    "data-frames": "frameworks/test_data_frames.py",
    "first-steps": "project/test_first_steps.py",
    "languages": "languages",
    "released": "released",
    "system-calls": "languages/hosts/test_system_calls.py",
}
# These need only the Python package. Most others take long, or need a network of their own.
DEFAULT_PARTS = ("languages", "project")
collect_ignore_glob = WITH_STOCK if why_not() else []
# `make browser` and `make site` run these.
collect_ignore = ["frameworks/web", "project/site"]
LEFT_OUT = pytest.StashKey[list[str]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--part", help="runs only the tests of this part, or of this target's pieces")


def runs_default_parts(config: pytest.Config) -> bool:
    option = config.option
    return not (option.file_or_dir or option.part or option.keyword or option.markexpr)


def place_of(part: str) -> Path:
    """Returns the folder or file that has all tests of a part."""
    return Path(__file__).parent / PLACES_OF_TARGETS.get(part.partition(".")[0], "")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    place = place_of(config.option.part or "")
    if not (collection_path.is_relative_to(place) or place.is_relative_to(collection_path)):
        return True
    # Collecting the last release's programs needs the history of git, unlike all other parts.
    is_other_part = config.option.part not in (None, "released", "released.programs")
    if collection_path.match("released/programs") and (is_other_part or runs_default_parts(config)):
        return True
    return None


def pytest_sessionstart(session: pytest.Session) -> None:
    """A single file may need no package, so this checks only if no path is given."""
    if session.config.option.file_or_dir:
        return
    try:
        importlib.import_module("cairnlog")
    except ImportError as error:
        raise pytest.UsageError(
            f"The tests cannot import cairnlog: {error}\n"
            "First run this in the root of the checkout:\n"
            "    make python-package && . target/venv/bin/activate"
        ) from error


def part_of(item: pytest.Item) -> str:
    if marker := item.get_closest_marker("part"):
        return str(marker.args[0])
    part = next(part for pattern, part in PARTS_OF_FILES.items() if item.path.match(pattern))
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    return part.format_map(parameters)


def belongs_to(item: pytest.Item, wanted: Sequence[str]) -> bool:
    part = part_of(item)
    return part in wanted or part.partition(".")[0] in wanted


def parts_that_run_pytest() -> set[str]:
    """Returns the parts of the tiers whose recipe runs the tests of this directory."""
    rules = (Path(__file__).parents[1] / "Makefile").read_text().split("\n\n")
    lines = [line for rule in rules if "\t$(pytest)" in rule for line in rule.splitlines()]
    targets = {line.partition(":")[0] for line in lines}
    return {part.name for parts in TIERS.values() for part in parts if part.target in targets}


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    known = parts_that_run_pytest()
    for item in items:
        part = part_of(item)
        if part not in known or not item.path.is_relative_to(place_of(part)):
            raise pytest.UsageError(f"no tier runs {item.nodeid}: its part is {part}")
    if config.option.part or runs_default_parts(config):
        wanted = [config.option.part] if config.option.part else DEFAULT_PARTS
        config.hook.pytest_deselected(
            items=[item for item in items if not belongs_to(item, wanted)]
        )
        items[:] = [item for item in items if belongs_to(item, wanted)]
    config.stash[LEFT_OUT] = []
    for item in [] if USES_LINUX else list(items):
        if marker := item.get_closest_marker("needs_linux"):
            config.stash[LEFT_OUT].append(f"{item.nodeid}: it needs Linux, for {marker.args[0]}")
            config.hook.pytest_deselected(items=[item])
            items.remove(item)


def pytest_terminal_summary(
    terminalreporter: pytest.TerminalReporter, config: pytest.Config
) -> None:
    """Reports which tests were left out. For a part, harness/run.py names those with RocketMQ."""
    for line in config.stash.get(LEFT_OUT, []):
        terminalreporter.write_line(f"LEFT OUT: {line}")
    if runs_default_parts(config):
        default = " and ".join(DEFAULT_PARTS)
        terminalreporter.write_line(f"LEFT OUT: all parts but {default}: the tiers run them")
    elif not config.getoption("part") and (why := why_not()):
        terminalreporter.write_line(f"LEFT OUT: tests with stock RocketMQ: {why}")
