"""The long tier skips what has passed on this tree, and passes only if all its parts have.

The tests run the real runner on a small repository with a Makefile of its own.

SPDX-License-Identifier: Apache-2.0
"""

import os
import signal
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.build_outputs import CHECKOUT
from harness.tiers import PARAMETERS

MAX_SECONDS = 120
# Each part notes its name and seed. Then it runs the script that the test has left for it.
MAKEFILE = """
name = $@$(addprefix .,$(PIECE))
programs first second:
\t@echo $(name) $(SEED) >>target/started
\t@if test -f target/$(name).sh; then . target/$(name).sh; fi
"""
RUNNER = """
import pathlib
from harness import run
from harness.tiers import Part
run.ROOT = pathlib.Path.cwd()
run.LANES = run.LONG_LANES = 1
run.TIERS["test-long"] = (
    Part("first", ("programs",)),
    *Part("second", needs=("tool",)).in_pieces("a", "b"),
)
raise SystemExit(run.main())
"""
EVERY_PART = ["programs", "first", "second.a", "second.b"]


@dataclass(frozen=True)
class Ended:
    """A run of the tier."""

    status: int
    output: str
    started: list[str]
    seeds: dict[str, str]


class Checkout:
    """A repository whose long tier has the parts in EVERY_PART."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.target = root / "target"
        self.target.mkdir()
        (self.target / "missing").touch()
        (root / ".gitignore").write_text("/target/\n")
        (root / "Makefile").write_text(MAKEFILE)
        (root / "source").write_text("one")
        self.git("init")
        self.git("add", ".")

    def git(self, *words: str) -> None:
        subprocess.run(["git", *words], cwd=self.root, check=True, capture_output=True)

    def let(self, part: str, script: str) -> None:
        (self.target / f"{part}.sh").write_text(script)

    def run(self, *words: str, **variables: str) -> Ended:
        (self.target / "started").write_text("")
        # The make that runs this test must not pass on its own variables.
        unwanted = {"MAKEFLAGS", "SEED", *PARAMETERS}
        environment = {name: value for name, value in os.environ.items() if name not in unwanted}
        environment |= {"PYTHONPATH": str(CHECKOUT / "tests"), "TMPDIR": str(self.target)}
        with subprocess.Popen(
            [sys.executable, "-c", RUNNER, "test-long", *words],
            cwd=self.root,
            env=environment | variables,
            stdout=subprocess.PIPE,
            text=True,
            # A part can then send a signal to the whole run, as a terminal does.
            process_group=0,
        ) as process:
            try:
                output, _ = process.communicate(timeout=MAX_SECONDS)
            finally:
                with suppress(ProcessLookupError, PermissionError):
                    os.killpg(process.pid, signal.SIGKILL)
        lines = [line.split() for line in (self.target / "started").read_text().splitlines()]
        seeds = {line[0]: line[1] for line in lines if len(line) > 1}
        return Ended(process.returncode, output, [line[0] for line in lines], seeds)


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    return Checkout(tmp_path)


def test_a_second_run_has_nothing_to_do(checkout: Checkout) -> None:
    first = checkout.run()
    assert (first.status, first.started) == (0, EVERY_PART)
    second = checkout.run()
    assert (second.status, second.started) == (0, [])
    assert second.output.endswith("\n3 passed, 0 failed\n")


def test_some_parts_can_run_now_and_the_others_later(checkout: Checkout) -> None:
    some = checkout.run("second")
    assert (some.status, some.started) == (0, ["second.a", "second.b"])
    assert "not passed yet: first\n" in some.output
    others = checkout.run()
    assert (others.status, others.started) == (0, ["programs", "first"])
    assert "3 of 3 parts have passed" in others.output


def test_only_a_failed_part_keeps_its_temporary_files(checkout: Checkout) -> None:
    checkout.let("first", 'echo failed >"$TMPDIR/journal"; exit 1')
    checkout.let("second.a", 'echo passed >"$TMPDIR/journal"')
    ended = checkout.run()
    (journal,) = checkout.target.glob("*/journal")
    assert journal.read_text() == "failed\n"
    assert f"its temporary files stay in {journal.parent}\n" in ended.output


def test_a_failed_part_runs_again_with_its_seed_and_its_build(checkout: Checkout) -> None:
    checkout.let("first", "exit 1")
    failed = checkout.run()
    seed = failed.seeds["first"]
    assert failed.status == 1
    assert f"failed: make first SEED={seed}\n" in failed.output
    checkout.let("first", "true")
    resumed = checkout.run()
    assert (resumed.status, resumed.started) == (0, ["programs", "first"])
    assert resumed.seeds == {"first": seed}


def test_a_fix_is_tested_with_the_seed_that_found_the_fault(checkout: Checkout) -> None:
    checkout.let("second.a", "exit 1")
    # The runner never draws this seed.
    assert checkout.run("--seed=1").status == 1
    checkout.let("second.a", "true")
    (checkout.root / "source").write_text("fixed")
    fixed = checkout.run()
    assert (fixed.status, fixed.started) == (0, EVERY_PART)
    assert [part for part, seed in fixed.seeds.items() if seed == "1"] == ["second.a"]


def test_a_failure_with_another_seed_cancels_a_pass(checkout: Checkout) -> None:
    assert checkout.run("--seed=5").status == 0
    assert checkout.run("--seed=5").started == []
    checkout.let("second.b", "exit 1")
    assert checkout.run("--seed=6").started == EVERY_PART
    again = checkout.run()
    assert (again.status, again.seeds) == (1, {"second.b": "6"})


def test_a_pass_counts_only_for_its_parameters(checkout: Checkout) -> None:
    assert checkout.run(MINUTES="0.1").status == 0
    assert checkout.run(MINUTES="0.1").started == []
    assert checkout.run().started == EVERY_PART


CHANGES: dict[str, Callable[[Path], object]] = {
    "content": lambda source: source.write_text("two"),
    "name": lambda source: source.rename(source.with_name("sources")),
    "mode": lambda source: source.chmod(0o755),
    "removed": lambda source: source.unlink(),
    "untracked": lambda source: source.with_name("new").touch(),
    "link": lambda source: source.with_name("new").symlink_to("nowhere"),
}


@pytest.mark.parametrize("change", CHANGES)
def test_after_an_uncommitted_change_all_parts_run_again(checkout: Checkout, change: str) -> None:
    assert checkout.run().status == 0
    CHANGES[change](checkout.root / "source")
    assert checkout.run().started == EVERY_PART


def test_staging_and_new_times_do_not_change_the_tree(checkout: Checkout) -> None:
    (checkout.root / "new").touch()
    assert checkout.run().status == 0
    checkout.git("add", "new")
    os.utime(checkout.root / "source", (0, 0))
    assert checkout.run().started == []


def test_no_part_counts_after_the_tree_has_changed_during_a_run(checkout: Checkout) -> None:
    source = checkout.root / "source"
    os.utime(source, (0, 0))
    # The content is the same afterwards, but a compiler could have read the other one.
    checkout.let("second.a", "printf two >source; printf one >source")
    disturbed = checkout.run()
    assert disturbed.status == 1
    assert "the tree has changed during the run: source\n" in disturbed.output
    checkout.let("second.a", "true")
    resumed = checkout.run()
    assert (resumed.status, resumed.started) == (0, ["second.a", "second.b"])


@pytest.mark.parametrize("name", ["INT", "TERM", "KILL"])
def test_a_stopped_run_resumes_with_the_part_that_was_running(
    checkout: Checkout, name: str
) -> None:
    checkout.let("second.a", f"kill -{name} 0")
    stopped = checkout.run()
    assert stopped.status != 0
    assert stopped.started == ["programs", "first", "second.a"]
    checkout.let("second.a", "true")
    resumed = checkout.run()
    assert (resumed.status, resumed.started) == (0, ["second.a", "second.b"])
    assert resumed.seeds["second.a"] == stopped.seeds["second.a"]


def test_a_part_without_its_tool_has_not_passed(checkout: Checkout) -> None:
    (checkout.target / "missing").write_text("tool|the tool is not installed\n")
    partial = checkout.run()
    assert (partial.status, partial.started) == (1, ["programs", "first"])
    assert "left out: the tool is not installed\n" in partial.output
    assert partial.output.endswith("\n2 passed, 0 failed, 2 left out\n")
    (checkout.target / "missing").write_text("")
    resumed = checkout.run()
    assert (resumed.status, resumed.started) == (0, ["second.a", "second.b"])


def test_a_later_run_still_names_the_cases_that_a_part_left_out(checkout: Checkout) -> None:
    checkout.let("first", "echo LEFT OUT: full disks")
    assert checkout.run().status == 0
    later = checkout.run()
    assert later.started == []
    assert "left out: full disks\n" in later.output


def test_a_part_with_a_damaged_record_runs_again(checkout: Checkout) -> None:
    assert checkout.run().status == 0
    (checkout.target / "test-long" / "record" / "second.b.json").write_text('{"tree": "')
    resumed = checkout.run()
    assert (resumed.status, resumed.started) == (0, ["second.b"])


def test_no_flag_of_make_hides_a_failure(checkout: Checkout) -> None:
    checkout.let("first", "exit 1")
    assert checkout.run("first", MAKEFLAGS="i").status == 1


def test_a_part_that_cannot_start_has_failed(checkout: Checkout) -> None:
    (checkout.target / "test-long" / "first.log").mkdir(parents=True)
    ended = checkout.run()
    assert ended.status == 1
    assert ended.output.endswith("3 passed, 1 failed\n")


def test_a_smaller_run_does_not_lose_the_seed_that_found_a_fault(checkout: Checkout) -> None:
    checkout.let("first", "exit 1")
    seed = checkout.run("first").seeds["first"]
    checkout.let("first", "true")
    assert "with SEEDS=1" in checkout.run("first", SEEDS="1").output
    assert checkout.run("first").seeds["first"] == seed


def test_one_piece_cannot_stand_for_the_others(checkout: Checkout) -> None:
    ended = checkout.run("second", PIECE="a")
    assert ended.status == 2
    assert ended.started == []
