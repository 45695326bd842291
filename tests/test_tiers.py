"""Each test belongs to exactly one tier, so that none is forgotten when it moves.

conftest.py checks the same for the tests of this directory.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import json
import re
import subprocess
import threading
import time
from collections import Counter

import pytest

import run
from build_outputs import CHECKOUT
from progress import Progress
from tiers import BUILDS, COMMANDS, TIERS, Part

MAKEFILE = (CHECKOUT / "Makefile").read_text()
PREREQUISITES = {
    target: words.split() for target, words in re.findall(r"^([a-z-]+):(.*)$", MAKEFILE, re.M)
}
PARTS = [part for parts in TIERS.values() for part in parts]


def recipe(target):
    return re.search(rf"^{target}:.*\n((?:\t.*\n)*)", MAKEFILE, re.M)[1]


def all_prerequisites(target):
    return {name for one in PREREQUISITES[target] for name in (one, *all_prerequisites(one))}


def test_each_target_is_in_one_tier_or_is_no_test():
    listed = [*TIERS, *COMMANDS, *(part.name for part in (*BUILDS, *PARTS))]
    assert Counter(listed) == Counter(list(PREREQUISITES))


@pytest.mark.parametrize("part", [*BUILDS, *PARTS], ids=lambda part: part.name)
def test_a_part_waits_for_the_builds_that_its_target_needs(part):
    assert set(part.after) == all_prerequisites(part.name) - set(COMMANDS)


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
    recipes = "".join(recipe(part.name) for part in TIERS["test-long"])
    commands = "".join(re.findall(r"\$\(CARGO\) test .*\n", recipes))
    assert targets
    assert [target for target in targets if not re.search(rf"{target}\s", commands)] == []


def test_continuous_integration_runs_the_demo_and_the_first_two_tiers():
    script = (CHECKOUT / ".ci/run").read_text()
    assert re.findall(r"^make (.*)$", script, re.M) == ["demo", "test", "check"]


@pytest.mark.parametrize("tier", TIERS)
def test_the_manual_names_the_parts_of_each_tier(tier):
    row = re.search(rf"^\| `make {tier}` \|.*", (CHECKOUT / "CONTRIBUTING.md").read_text(), re.M)
    named = re.findall(r"`([a-z-]+)`", row[0])
    assert sorted(named) == sorted(part.name for part in TIERS[tier])


def test_a_part_that_needs_the_machine_runs_alone(monkeypatch, tmp_path):
    running, together = set(), []

    def make(part, *_):
        running.add(part.name)
        time.sleep(0.05)
        together.append(set(running))
        running.remove(part.name)
        return run.Result(0, "", 0, 0)

    monkeypatch.setattr(run, "make", make)
    parts = [Part(name, is_alone=name.isupper()) for name in "AbcDe"]
    with Progress() as progress:
        tier = run.Run(parts, tmp_path, [], progress)
        lanes = [threading.Thread(target=tier.work) for _ in range(3)]
        for lane in lanes:
            lane.start()
        for lane in lanes:
            lane.join()
    assert sorted(tier.passed) == sorted("AbcDe")
    assert [names for names in together if names & {"A", "D"}] == [{"A"}, {"D"}]


def test_the_summary_names_the_tests_that_have_failed(monkeypatch, tmp_path):
    output = "ok one\nFAILED two: too late\n" + "ok\n" * 100 + "[ERROR] three\nerrors: 0\n"
    monkeypatch.setattr(run, "make", lambda *_: run.Result(1, output, 0, 0))
    with Progress() as progress:
        tier = run.Run([Part("a"), Part("b", ("a",))], tmp_path, [], progress)
        tier.work()
    assert tier.failed == {"a": ["FAILED two: too late", "[ERROR] three"], "b": []}
