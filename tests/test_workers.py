"""A few seconds of `make workers` pass, and its model finds each kind of fault.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import subprocess
import sys

import pytest

from build_outputs import CHECKOUT
from workers.model import COUNTED, MAX_CRASHES, Job, Model


def test_a_short_run_passes():
    command = [sys.executable, "-m", "workers.run", "--minutes", "0.05", "python", "c"]
    subprocess.run(command, cwd=CHECKOUT / "tests", check=True)


def scene():
    """Worker "w" has the job `running`, `ready` is ready, and `later` is scheduled."""
    model = Model(clock=lambda: 10)
    for name, delay_ms in (("running", 0), ("ready", 0), ("later", 1000)):
        job = Job(name, "killer" if name == "ready" else "plain")
        model.appending(job, delay_ms)
        model.appended(job, name)
    model.got("w", "running", 0, False)
    model.begin_count()
    return model


def counts(*numbers):
    return dict(zip(COUNTED, numbers, strict=True))


def crash(model, times):
    for _ in range(times):
        model.got("v", "ready", 0, True)
        model.killed("v", is_polling=False)
    return model


def acknowledge(model):
    model.ending(model.jobs["running"], "acknowledge")()
    return model


def test_good_counts_are_accepted():
    model = scene()
    model.check_count(counts(1, 1, 1, 0))
    model.check_count(counts(0, 2, 1, 0))
    assert crash(model, MAX_CRASHES).settle(model.jobs["ready"], "dead")


FAULTS = [
    ("after its end", lambda m: m.got("w", "forgotten", 0, False)),
    ("after its end", lambda m: acknowledge(m).got("v", "running", 0, True)),
    ("two workers", lambda m: m.got("v", "running", 0, True)),
    ("early", lambda m: m.got("v", "later", 0, False)),
    ("with 1 failures", lambda m: crash(m, 1).got("v", "ready", 1, True)),
    ("not marked", lambda m: crash(m, 1).got("v", "ready", 0, False)),
    ("too many crashes", lambda m: crash(m, MAX_CRASHES + 1)),
    ("too few crashes", lambda m: crash(m, MAX_CRASHES - 1).settle(m.jobs["ready"], "dead")),
    ("not alone", lambda m: crash(m, 2).got("w", "ready", 0, True)),
    ("says dead", lambda m: (m.killed("w", is_polling=False), m.settle(m.jobs["running"], "dead"))),
    ("says finished", lambda m: m.settle(m.jobs["ready"], "unknown")),
    ("expected 2 to 2", lambda m: m.check_count(counts(0, 1, 1, 0))),
    ("expected 1 to 1", lambda m: m.check_count(counts(1, 1, 0, 0))),
    ("expected 0 to 0", lambda m: m.check_count(counts(1, 1, 1, 1))),
    ("Counter", lambda m: m.check_exactly({m.jobs["ready"]: "ready"}, counts(0, 1, 0, 0))),
    ("not finished", lambda m: m.check_dead_letters({})),
    ("wrong dead letters", lambda m: Model().check_dead_letters({"plain": "worker"})),
]


@pytest.mark.parametrize(("fault", "history"), FAULTS, ids=[fault for fault, _ in FAULTS])
def test_a_fault_is_found(fault, history):
    with pytest.raises(AssertionError, match=fault):
        history(scene())
