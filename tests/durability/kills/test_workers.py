"""A short scenario of tests/durability/workers passes, and its judge finds each kind of fault.

SPDX-License-Identifier: Apache-2.0
"""

import asyncio
import subprocess
import sys

import pytest

from durability.workers import run, scenario
from durability.workers.crashes import Crashes
from durability.workers.judge import Job, Judge, Position, Record, Tally
from durability.workers.model import COUNTED, MAX_CRASHES, Model, TrackedJob
from harness.build_outputs import CHECKOUT


def test_a_short_run_passes():
    words = ["crashes", "--minutes", "0.05", "--languages", "python", "c"]
    subprocess.run(
        [sys.executable, "-m", "durability.workers.run", *words], cwd=CHECKOUT / "tests", check=True
    )


def test_a_poll_without_room_lets_a_pause_begin_and_its_worker_finish_other_jobs(tmp_path):
    class Blocked:
        name = "blocked"

        async def call(self, command):
            assert not refusals, "the poll was repeated in one step"
            raise scenario.NoRoom("poll", "DISPATCH_BLOCKED")

    refusals = []
    crashes = Crashes(tmp_path, run.parse(["crashes", "--languages", "python"]))
    crashes.refused = lambda *refusal: refusals.append(refusal)
    crashes.may_step.set()
    with crashes.journal, crashes.errors:
        assert asyncio.run(crashes.take(Blocked(), 1, 0)) == []
    assert refusals == [("poll", "DISPATCH_BLOCKED")]
    assert crashes.steps == 0


# The worker in Python with a defect, for each job whose name has a 7.
DEFECTIVE_WORKER = """
import sys
sys.path.insert(0, {folder!r})
import worker

finish = worker.Worker.finish

def defective(self, job):
    if "7" in worker.name_of(job) and not job.redelivered:
        {defect}
        return True
    return finish(self, job)

worker.Worker.finish = defective
worker.main()
"""
DEFECTS = {
    "never ended by a worker that lives": "job.acknowledge()",
    "consumed again": "worker.report('finished', job), job.give_back()",
}


@pytest.mark.parametrize("fault", DEFECTS)
def test_a_worker_that_drops_or_doubles_jobs_is_found(fault, monkeypatch, tmp_path):
    source = DEFECTIVE_WORKER.format(folder=str(scenario.HERE), defect=DEFECTS[fault])
    monkeypatch.setitem(scenario.PROGRAMS, "python", lambda _: [sys.executable, "-c", source])
    words = ["failover", "--rounds", "2", "--events", "close", "--languages", "python"]
    with pytest.raises(AssertionError, match=fault):
        run.SCENARIOS["failover"](tmp_path, run.parse(words)).run()


def at(number):
    return Position(100 * number, 0, number)


def stored(name, number, **more):
    return Job(name, append="acknowledged", position=at(number), **more)


def work(judge, worker, name, attempt=0, state="ended", call="acknowledge"):
    delivery = judge.got(worker, name, attempt)
    delivery.state, delivery.call = state, call


def good():
    judge = Judge()
    for job in (
        stored("plain", 0),
        stored("first", 1, unique_key="u"),
        stored("duplicate", 1, unique_key="u", is_repeated=True),
        stored("soon", 2, delay_ms=1, key="k"),
        stored("cancelled", 3, delay_ms=1000, key="k"),
        Job("fails"),
        Job("never stored"),
        Job("no room", append="refused"),
    ):
        judge.appending(job)
    log = [
        Record("plain", at(0)),
        Record("first", at(1)),
        Record("soon", at(2), waits=True),
        Record("cancelled", at(3), waits=True),
        Record("soon", at(4)),
        Record("fails", at(5)),
    ]
    judge.cancels["k"], judge.ends_of_cancels["k"] = 1, 500
    judge.killed("killed")
    work(judge, "killed", "plain", state="ending")
    work(judge, "b", "fails", 1)
    work(judge, "a", "fails", call="retry")
    for name in ("plain", "first", "soon"):
        work(judge, "a", name)
    return judge, log


def test_a_good_history_has_no_fault():
    judge, log = good()
    judge.tallies.append(Tally("billing", ["plain", "plain", "first", "soon", "fails"], 1))
    assert judge.faults(log, {}) == []
    del judge.jobs["duplicate"]
    assert judge.faults(None, {}) == []


@pytest.mark.parametrize(("worker", "state"), [("killed", "ending"), ("a", "doubtful")])
def test_a_retry_in_doubt_may_count_or_not(worker, state):
    judge, log = good()
    work(judge, worker, "fails", state=state, call="retry")
    assert judge.faults(log, {}) == []
    del judge.deliveries["fails"][1]
    assert judge.faults(log, {}) == []


def change(name, **fields):
    return lambda judge, _: vars(judge.jobs[name]).update(fields)


def worked(*arguments, **more):
    return lambda judge, _: work(judge, *arguments, **more)


def tally(*names):
    return lambda judge, _: judge.tallies.append(Tally("mail", ["first", "soon", "fails", *names]))


def only_begun(judge, _):
    judge.deliveries["plain"].clear()
    work(judge, "killed", "plain", state="running")


# The judge finds these only with the log.
CHANGES_OF_THE_LOG = [
    ("lost", lambda _, log: log.pop(0)),
    ("stored more than once", lambda _, log: log.append(Record("plain", at(6)))),
    ("stored more than once", lambda _, log: log.append(Record("fails", at(6)))),
    ("stored more than once", lambda _, log: log.append(Record("duplicate", at(6)))),
    ("stored more than once", lambda _, log: log.append(Record("soon", at(6), waits=True))),
    ("stored, but never sent", lambda judge, _: judge.jobs.pop("plain")),
    ("stored, but refused", lambda _, log: log.append(Record("no room", at(6)))),
    ("wrong position", change("plain", position=Position(0, 0, 1))),
    ("wrong position", change("duplicate", position=at(0))),
    ("wrong position", change("soon", position=at(4))),
    ("wrong about a repetition", change("first", is_repeated=True)),
    ("wrong about a repetition", change("duplicate", is_repeated=False)),
    ("delivered too often", lambda _, log: log.append(Record("soon", at(6)))),
    ("delivered after its cancel", lambda judge, _: judge.ends_of_cancels.update(k=399)),
    ("consumed, but not in the topic", worked("a", "cancelled")),
    ("not consumed", lambda _, log: log.append(Record("never stored", at(6)))),
]
CHANGES = [
    ("stored, but refused", change("plain", append="refused")),
    ("neither delivered nor cancelled", lambda judge, _: judge.cancels.clear()),
    ("wrong count of cancel", lambda judge, _: judge.cancels.update(k=0)),
    ("wrong count of cancel", lambda judge, _: judge.cancels.update(k=2)),
    ("consumed, but not in the topic", worked("a", "unknown")),
    ("not consumed", lambda judge, _: judge.deliveries.pop("first")),
    ("not consumed", lambda judge, _: judge.deliveries["fails"].pop(0)),
    ("not consumed", only_begun),
    ("consumed again", worked("a", "first")),
    ("consumed again", worked("killed", "first")),
    ("consumed again", worked("a", "fails", 1)),
    ("never ended", lambda judge, _: judge.killed_workers.clear()),
    ("retried without a failure", worked("a", "plain", 1)),
    ("taken from", worked("a", "plain", state="refused")),
    ("wrong dead letter", change("plain", kind="killer")),
    ("not consumed: by mail", tally()),
    ("consumed again: by mail", tally("plain", "plain")),
    ("consumed, but not in the topic: by mail", tally("plain", "unknown")),
]


@pytest.mark.parametrize(("fault", "change"), CHANGES_OF_THE_LOG + CHANGES)
def test_a_fault_is_found_with_the_log(fault, change):
    judge, log = good()
    change(judge, log)
    assert any(found.startswith(fault) for found in judge.faults(log, {}))


@pytest.mark.parametrize(("fault", "change"), CHANGES)
def test_a_fault_is_found_without_the_log(fault, change):
    judge, _ = good()
    del judge.jobs["duplicate"]
    change(judge, None)
    assert any(found.startswith(fault) for found in judge.faults(None, {}))


def test_a_dead_letter_needs_its_reason():
    judge, log = good()
    assert judge.faults(log, {"plain": "hopeless"})[0].startswith("wrong dead letter")
    judge.jobs["plain"].kind = "hopeless"
    assert judge.faults(log, {"plain": "hopeless"}) == []
    assert judge.faults(log, {"plain": "worker"})[0].startswith("dead for a wrong reason")


def scene():
    """Worker "w" has the job `running`, `ready` is ready, and `later` is scheduled."""
    model = Model(clock=lambda: 10)
    for name, delay_ms in (("running", 0), ("ready", 0), ("later", 1000)):
        job = TrackedJob(name, "killer" if name == "ready" else "plain", delay_ms)
        model.appending(job)
        model.appended(job)
    model.polled("w", "running", 0, False)
    model.begin_count()
    return model


def counts(*numbers):
    return dict(zip(COUNTED, numbers, strict=True))


def crash(model, times):
    for _ in range(times):
        model.polled("v", "ready", 0, True)
        model.killed("v")
    return model


def end(model, call, had_room=True):
    model.ending(model.jobs["running"], call)(had_room)
    return model


def test_good_counts_are_accepted():
    model = scene()
    model.check_count(counts(1, 1, 1, 0))
    model.check_count(counts(0, 2, 1, 0))
    assert crash(model, MAX_CRASHES).settle(model.jobs["ready"], "dead")


def test_a_retry_begins_without_crashes():
    model = crash(scene(), 1)
    job = model.polled("v", "ready", 0, True)
    model.ending(job, "retry")(False)
    assert job.crashes == 1
    model.ending(job, "retry")(True)
    model.polled("v", "ready", 1, True)
    model.killed("v")
    assert model.polled("w", "ready", 1, True).crashes == 1


FAULTS = [
    ("after its end", lambda m: m.polled("w", "forgotten", 0, False)),
    ("after its end", lambda m: end(m, "acknowledge").polled("v", "running", 0, True)),
    ("two workers", lambda m: m.polled("v", "running", 0, True)),
    ("two workers", lambda m: end(m, "retry", had_room=False).polled("v", "running", 0, True)),
    ("needs no room", lambda m: end(m, "acknowledge", had_room=False)),
    ("early", lambda m: m.polled("v", "later", 0, False)),
    ("with 1 failures", lambda m: crash(m, 1).polled("v", "ready", 1, True)),
    ("not marked", lambda m: crash(m, 1).polled("v", "ready", 0, False)),
    ("too many crashes", lambda m: crash(m, MAX_CRASHES + 1)),
    ("too few crashes", lambda m: crash(m, MAX_CRASHES - 1).settle(m.jobs["ready"], "dead")),
    ("not alone", lambda m: crash(m, 2).polled("w", "ready", 0, True)),
    ("says dead", lambda m: (m.killed("w"), m.settle(m.jobs["running"], "dead"))),
    ("says finished", lambda m: m.settle(m.jobs["ready"], "unknown")),
    ("expected 2 to 2", lambda m: m.check_count(counts(0, 1, 1, 0))),
    ("expected 1 to 1", lambda m: m.check_count(counts(1, 1, 0, 0))),
    ("expected 0 to 0", lambda m: m.check_count(counts(1, 1, 1, 1))),
    ("Counter", lambda m: m.check_exactly({m.jobs["ready"]: "ready"}, counts(0, 1, 0, 0))),
    ("stuck", lambda m: m.check_end()),
]


@pytest.mark.parametrize(("fault", "history"), FAULTS, ids=[fault for fault, _ in FAULTS])
def test_the_model_finds_a_fault(fault, history):
    with pytest.raises(AssertionError, match=fault):
        history(scene())
