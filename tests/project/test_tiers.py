"""Each test belongs to a tier, so that none is forgotten when it moves.

conftest.py checks the same for the tests of this directory.

SPDX-License-Identifier: Apache-2.0
"""

import json
import re
import signal
import subprocess
from concurrent.futures import wait

import pytest

from harness import run
from harness.build_outputs import CHECKOUT
from harness.progress import Progress
from harness.tiers import BUILDS, COMMANDS, PARAMETERS, TIERS, Part

MAKEFILE = (CHECKOUT / "Makefile").read_text()
# The targets, prerequisites and recipe of each rule. A line with `=` only sets a variable.
RULES = re.findall(r"^([a-z][a-z -]*):([^=\n]*)\n((?:\t.*\n)*)", MAKEFILE, re.M)
PREREQUISITES = {target: words.split() for targets, words, _ in RULES for target in targets.split()}
RECIPES = {target: recipe for targets, _, recipe in RULES for target in targets.split()}
PARTS = [part for parts in TIERS.values() for part in parts]


def all_prerequisites(target):
    return {name for one in PREREQUISITES[target] for name in (one, *all_prerequisites(one))}


def test_each_target_is_in_a_tier_or_is_listed_as_outside():
    in_tiers = {part.target for part in (*BUILDS, *PARTS)}
    assert sorted([*TIERS, *COMMANDS, *in_tiers]) == sorted(PREREQUISITES)


def test_the_help_lists_targets():
    printed = subprocess.check_output(["make", "help"], cwd=CHECKOUT, text=True)
    listed = set(re.findall(r"^make (\S+) ", printed, re.M))
    assert {"demo", *TIERS} < listed < set(PREREQUISITES)


def test_no_two_tiers_run_the_same_command():
    commands = [tuple(part.arguments) for part in PARTS]
    assert len(set(commands)) == len(commands)


@pytest.mark.parametrize("tier", TIERS)
def test_the_parts_of_a_tier_have_different_names(tier):
    names = [part.name for part in TIERS[tier]]
    assert len(set(names)) == len(names)


@pytest.mark.parametrize("part", [*BUILDS, *PARTS], ids=lambda part: part.name)
def test_a_part_waits_for_the_builds_that_its_target_needs(part):
    assert set(part.after) == all_prerequisites(part.target) - set(COMMANDS)


def test_the_long_tier_knows_each_variable_that_changes_a_part():
    tools = {"CARGO", "CARGO_TARGET_DIR", "CURDIR", "MAKE", "PYTHON"}
    of_other_targets = {"CARGO_FLAGS", "FILE", "PARTS", "PLATFORMS", "PREFIX", "TESTS"}
    used = set(re.findall(r"\$\(([A-Z_]+)\)", MAKEFILE))
    assert used - set(PARAMETERS) == {"SEED", *tools, *of_other_targets}


def test_the_rust_tests_that_make_test_does_not_build_are_in_the_long_tier():
    excluded = re.findall(r"--exclude ([\w-]+)", (CHECKOUT / ".cargo/config.toml").read_text())
    command = ["cargo", "metadata", "--no-deps", "--format-version=1"]
    metadata = json.loads(subprocess.check_output(command, cwd=CHECKOUT))
    targets = [
        f"--{target['kind'][0]} {target['name']}"
        for package in metadata["packages"]
        for target in package["targets"]
        if package["name"] in excluded and target["test"]
    ]
    recipes = "".join(RECIPES[part.target] for part in TIERS["test-long"])
    commands = "".join(re.findall(r"\$\(CARGO\) test .*\n", recipes))
    assert targets
    assert [target for target in targets if not re.search(rf"{target}\s", commands)] == []


def test_each_file_of_the_python_package_is_in_one_piece():
    chosen = []
    for part in (part for part in PARTS if part.target == "python"):
        command = ["make", "--dry-run", "--assume-old=python-package", *part.arguments]
        printed = subprocess.check_output(command, cwd=CHECKOUT, text=True)
        chosen += [CHECKOUT / "python" / name for name in re.findall(r"tests/test_\S+", printed)]
    tests = CHECKOUT / "python" / "tests"
    assert sorted(chosen) == sorted(tests.rglob("test_*.py"))


def test_continuous_integration_runs_the_demo_and_the_first_two_tiers():
    script = (CHECKOUT / ".ci/run").read_text()
    assert re.findall(r"^make (.*)$", script, re.M) == ["demo", "test", "check"]


@pytest.mark.parametrize("tier", TIERS)
def test_the_manual_names_the_parts_of_each_tier(tier):
    row = re.search(rf"^\| `make {tier}` \|.*", (CHECKOUT / "CONTRIBUTING.md").read_text(), re.M)
    named = re.findall(r"`([a-z-]+)`", row[0])
    assert sorted(named) == sorted({part.target for part in TIERS[tier]})


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (Part("a", is_alone=True), Part("b")),
        (Part("a"), Part("b", is_alone=True)),
        (Part("a.one"), Part("a.two")),
    ],
    ids=["the first is alone", "the second is alone", "pieces of one target"],
)
def test_a_part_waits_for_one_that_it_must_not_run_beside(monkeypatch, tmp_path, one, other):
    assert parts_that_run_together(monkeypatch, tmp_path, [one, other])[0] == [one.name]


def test_other_parts_run_together_as_far_as_there_are_lanes(monkeypatch, tmp_path):
    monkeypatch.setattr(run, "LANES", 2)
    parts = [Part("a"), Part("b", ("a",)), Part("c"), Part("d")]
    assert parts_that_run_together(monkeypatch, tmp_path, parts)[0] == ["a", "c"]


def parts_that_run_together(monkeypatch, logs, parts):
    """Runs the parts, which all pass. Returns the running ones for each time that the run waits."""
    together = []

    def observed_wait(running, **options):
        together.append([part.name for part in running.values()])
        return wait(running, **options)

    monkeypatch.setattr(run, "wait", observed_wait)
    monkeypatch.setattr(run, "make", lambda *_: run.Result(0, "", 0, 0))
    with Progress() as progress:
        tier = run.Run(list(parts), logs, progress)
        tier.work()
    assert sorted(tier.passed) == sorted(part.name for part in parts)
    return together


@pytest.mark.parametrize("status", [0, 2, -signal.SIGINT])
def test_no_part_begins_after_ctrl_c_with_whatever_status_make_ends(monkeypatch, tmp_path, status):
    started = []

    def make(part, *_):
        started.append(part.name)
        # This signal does not wake the main thread, so the part ends before the handler runs.
        signal.raise_signal(signal.SIGINT)
        return run.Result(status, "", 0, 0)

    monkeypatch.setattr(run, "make", make)
    monkeypatch.setattr(run, "LANES", 1)
    with Progress() as progress:
        tier = run.Run([Part("a"), Part("b")], tmp_path, progress)
        tier.work()
    assert tier.is_stopped
    assert (started, tier.passed, tier.failed) == (["a"], [], {})


def test_the_summary_names_the_tests_that_have_failed(monkeypatch, tmp_path):
    output = "ok one\nFAILED two: too late\n" + "ok\n" * 100 + "[ERROR] three\nerrors: 0\n"
    monkeypatch.setattr(run, "make", lambda *_: run.Result(1, output, 0, 0))
    with Progress() as progress:
        tier = run.Run([Part("a"), Part("b", ("a",))], tmp_path, progress)
        tier.work()
    assert tier.failed == {"a": ["FAILED two: too late", "[ERROR] three"], "b": []}
