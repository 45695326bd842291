"""The states in which each job of `make workers` can be, and the rules that the store must keep.

run.py reports each call before it makes it, and each answer. While a call runs, or after a kill, a
job can be in several states. A pause ends this doubt: then each job has exactly one.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

# The default of the preset, and the number of crashes after which a job runs alone.
MAX_CRASHES, SUSPECT = 5, 2
# The store counts whole milliseconds.
ROUNDING_SECONDS = 0.005
COUNTED = ("ready", "running", "scheduled", "dead")
# A poll can have taken a ready job, although its answer has not arrived yet.
AVAILABLE = frozenset({"ready", "running"})


@dataclass(eq=False)
class Job:
    """`kind` is "plain", "killer" if the job kills each worker, or "hopeless" if it is given up."""

    name: str
    kind: str = "plain"
    id: str = ""
    states: frozenset[str] = frozenset({"unknown"})
    not_before: float = 0
    """Until this time, a job that can be scheduled is in no later state."""
    holder: object = None
    """The worker that has the job and has not begun to end the attempt."""
    may_return: bool = True
    """False after an acknowledgement of a worker that lives, and after a give-up."""
    deliveries: int = 0
    failures: int = 0
    crashes: int = 0
    kills_in_polls: int = 0
    """`Model.kills_in_polls` at the time of the append."""
    earlier: set[str] = field(default_factory=set)
    """The states in which it could be since the present count began."""


class Model:
    """All jobs that were not yet seen finished in a pause. A broken rule is an AssertionError."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self.clock = clock
        self.jobs: dict[str, Job] = {}
        self.dead: dict[str, Job] = {}
        self.figures: Counter[str] = Counter()
        # Each of them may be a crash of a job that the test has not seen.
        self.kills_in_polls = 0
        # The acknowledgements that the leader may not have yet, by worker.
        self._unconfirmed: dict[object, list[Job]] = {}

    def possible(self, job: Job) -> frozenset[str]:
        return job.states - AVAILABLE if self.clock() < job.not_before else job.states

    def _set(self, job: Job, states: set[str] | frozenset[str]) -> None:
        job.earlier |= self.possible(job)
        job.states = frozenset(states)

    def _due(self, delay_ms: int) -> float:
        return self.clock() + delay_ms / 1000 - ROUNDING_SECONDS

    def appending(self, job: Job, delay_ms: int) -> None:
        self.jobs[job.name], job.kills_in_polls = job, self.kills_in_polls
        self._set(job, AVAILABLE | {"unknown"} | ({"scheduled"} if delay_ms else set()))
        job.not_before = self._due(delay_ms) if delay_ms else 0
        self.figures["jobs"] += 1

    def appended(self, job: Job, job_id: str) -> None:
        job.id = job_id
        self._set(job, job.states - {"unknown"})

    def got(self, worker: object, name: str, failures: int, is_redelivery: bool) -> Job:
        job = self.jobs.get(name)
        assert job and job.may_return, f"delivered after its end: {job or name}"
        assert job.holder is None, f"delivered to two workers: {job}"
        assert self.clock() >= job.not_before, f"delivered early: {job}"
        assert failures == job.failures, f"delivered with {failures} failures: {job}"
        assert is_redelivery or not job.deliveries, f"not marked as a redelivery: {job}"
        assert job.crashes < MAX_CRASHES, f"delivered after too many crashes: {job}"
        job.holder, job.deliveries = worker, job.deliveries + 1
        self._set(job, {"running"})
        held = self.held_by(worker)
        assert len(held) == 1 or all(one.crashes < SUSPECT for one in held), f"not alone: {held}"
        # A poll that the leader has answered has also brought it all acknowledgements.
        for done in self._unconfirmed.pop(worker, []):
            self._set(done, {"finished"})
        return job

    def held_by(self, worker: object) -> list[Job]:
        return [job for job in self.jobs.values() if job.holder is worker]

    def ending(self, job: Job, call: str, delay_ms: int = 0) -> Callable[[], None]:
        """Notes that the holder ends the attempt. Call the result when that call has succeeded."""
        worker, job.holder, deliveries = job.holder, None, job.deliveries
        due = self._due(delay_ms)
        states = {
            "acknowledge": {"running", "finished"},
            "give_up": {"dead"},
            "give_back": AVAILABLE,
        }.get(call, AVAILABLE | {"scheduled"})
        self._set(job, states | {"running"})
        self.figures[call] += 1
        job.may_return = call not in ("acknowledge", "give_up")
        job.failures += call.startswith("retry")
        if call == "acknowledge":
            self._unconfirmed.setdefault(worker, []).append(job)

        def ended() -> None:
            # Another worker can get the job before this answer arrives.
            if job.deliveries == deliveries:
                self._set(job, states)
                job.not_before = due if delay_ms else 0

        return ended

    def killed(self, worker: object, *, is_polling: bool) -> None:
        self.kills_in_polls += is_polling
        for job in self.held_by(worker):
            job.holder, job.crashes = None, job.crashes + 1
            self._set(job, AVAILABLE | ({"dead"} if job.kind == "killer" else set()))
            self.figures["crashes"] += 1
        for job in self._unconfirmed.pop(worker, []):
            job.may_return = True
            self._set(job, AVAILABLE | {"finished"})

    def begin_count(self) -> None:
        for job in self.jobs.values():
            job.earlier.clear()

    def check_count(self, counts: dict[str, int]) -> None:
        """Checks counts that the store has made at some time since `begin_count`."""
        jobs = [job.earlier | self.possible(job) for job in self.jobs.values()]
        for states in (*({state} for state in COUNTED), AVAILABLE, AVAILABLE | {"scheduled"}):
            known = len(self.dead) if "dead" in states else 0
            least = known + sum(job <= states for job in jobs)
            # A job that passes through a retry or a delay meanwhile can count in each state.
            passes = (job & states for job in jobs if "scheduled" in job)
            most = known + sum(map(len, passes))
            most += sum(bool(job & states) for job in jobs if "scheduled" not in job)
            found = sum(counts[state] for state in states)
            assert least <= found <= most, f"expected {least} to {most} {sorted(states)}: {counts}"
        self.figures["counts within bounds"] += 1

    def in_doubt(self) -> list[Job]:
        """The jobs about which a pause must ask the store."""
        return [job for job in self.jobs.values() if job.states != {"finished"}]

    def settle(self, job: Job, state: str) -> bool:
        """Takes the state that the store names during a pause. Returns false if the store still
        has work to do on the job, such as to notice that its worker is dead."""
        # Retention can have deleted a finished job.
        state = "finished" if state == "unknown" else state
        assert state in self.possible(job), f"the store says {state}: {job}"
        if state == "running" and job.holder is None:
            return False
        if state == "dead" and job.kind == "killer":
            unseen = self.kills_in_polls - job.kills_in_polls
            assert job.crashes + unseen >= MAX_CRASHES, f"dead after too few crashes: {job}"
        if state in ("finished", "dead"):
            job.may_return = False
            self._set(job, {state})
        elif state == "ready":
            self._set(job, job.states - {"scheduled", "finished"})
        return True

    def check_exactly(self, states: dict[Job, str], counts: dict[str, int]) -> None:
        """Checks the counts of a pause with the settled states, and forgets the jobs that ended."""
        expected = Counter(states.values()) + Counter(dead=len(self.dead))
        assert counts == {state: expected[state] for state in COUNTED}, f"{expected}: {counts}"
        self.figures["exact counts"] += 1
        self.dead |= {job.name: job for job in self.jobs.values() if job.states == {"dead"}}
        ended = ({"finished"}, {"dead"})
        self.jobs = {name: job for name, job in self.jobs.items() if job.states not in ended}
        self._unconfirmed.clear()

    def check_dead_letters(self, reasons: dict[str, str]) -> None:
        """Checks the end. `reasons` has the name and the reason of each dead letter."""
        assert not self.jobs, f"not finished: {list(self.jobs.values())[:5]}"
        assert set(reasons) == set(self.dead), (
            f"wrong dead letters: {set(reasons) ^ set(self.dead)}"
        )
        for name, job in self.dead.items():
            word = "hopeless" if job.kind == "hopeless" else "worker"
            assert word in reasons[name], f"dead for the reason {reasons[name]!r}: {job}"
