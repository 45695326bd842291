"""The rules that the judge can add if a scenario directs each call, and so knows their order.

The scenario reports each call before it makes it, and each answer. While a call runs, or after a
kill, a job can be in several states. A pause ends this doubt: then each job has exactly one.

SPDX-License-Identifier: Apache-2.0
"""

import itertools
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field

from durability.workers.judge import Delivery, Job, Judge

# The default of the preset, and the number of crashes after which a job runs alone.
MAX_CRASHES, SUSPECT = 5, 2
# The store counts whole milliseconds.
ROUNDING_SECONDS = 0.005
COUNTED = ("ready", "running", "scheduled", "dead")
# A poll can have taken a ready job, although its answer has not arrived yet.
AVAILABLE = frozenset({"ready", "running"})


@dataclass(eq=False)
class TrackedJob(Job):
    """A job with the states in which it can be."""

    states: frozenset[str] = frozenset({"unknown"})
    not_before: float = 0
    """Until this time, a job that can be scheduled is in no later state."""
    holder: str | None = None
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


class Model(Judge):
    """A judge that also checks each delivery and count at once, and raises AssertionError."""

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        super().__init__()
        self.clock = clock
        # The jobs that were not yet seen finished or dead in a pause.
        self.unfinished: dict[str, TrackedJob] = {}
        self.dead: dict[str, TrackedJob] = {}
        # Each of them may be a crash of a job that the test has not seen.
        self.kills_in_polls = 0
        # The acknowledgements that the leader may not have yet, by worker.
        self._unconfirmed: dict[str, list[tuple[TrackedJob, Delivery]]] = {}

    def possible(self, job: TrackedJob) -> frozenset[str]:
        return job.states - AVAILABLE if self.clock() < job.not_before else job.states

    def _set(self, job: TrackedJob, states: set[str] | frozenset[str]) -> None:
        job.earlier |= self.possible(job)
        job.states = frozenset(states)

    def _due(self, delay_ms: int) -> float:
        return self.clock() + delay_ms / 1000 - ROUNDING_SECONDS

    def appending(self, job: Job) -> None:
        assert isinstance(job, TrackedJob)
        super().appending(job)
        self.unfinished[job.name], job.kills_in_polls = job, self.kills_in_polls
        self._set(job, AVAILABLE | {"unknown"} | ({"scheduled"} if job.delay_ms else set()))
        job.not_before = self._due(job.delay_ms) if job.delay_ms else 0

    def appended(self, job: TrackedJob) -> None:
        job.append = "acknowledged"
        self._set(job, job.states - {"unknown"})

    def refused(self, job: TrackedJob) -> None:
        job.append = "refused"
        del self.unfinished[job.name]

    def polled(self, worker: str, name: str, failures: int, is_redelivery: bool) -> TrackedJob:
        self.got(worker, name, failures)
        job = self.unfinished.get(name)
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
        for done, delivery in self._unconfirmed.pop(worker, []):
            delivery.state = "ended"
            self._set(done, {"finished"})
        return job

    def held_by(self, worker: str) -> list[TrackedJob]:
        return [job for job in self.unfinished.values() if job.holder == worker]

    def ending(self, job: TrackedJob, call: str, delay_ms: int = 0) -> Callable[[bool], None]:
        """Notes that the holder ends the attempt. Call the result with true when that call has
        succeeded, and with false if the disk had no room for it."""
        delivery, job.holder, deliveries = self.deliveries[job.name][-1], None, job.deliveries
        delivery.state, delivery.call = "ending", call
        due = self._due(delay_ms)
        states = {
            "acknowledge": {"running", "finished"},
            "give_up": {"dead"},
            "give_back": AVAILABLE,
        }.get(call, AVAILABLE | {"scheduled"})
        self._set(job, states | {"running"})
        self.figures[call] += 1
        job.may_return = call not in ("acknowledge", "give_up")
        crashes = job.crashes
        if call.startswith("retry"):
            job.failures += 1
            job.crashes = 0
        if call == "acknowledge":
            self._unconfirmed.setdefault(delivery.worker, []).append((job, delivery))

        def ended(had_room: bool) -> None:
            if not had_room:
                assert job.deliveries == deliveries, f"delivered to two workers: {job}"
                assert call not in ("acknowledge", "give_back"), f"{call} needs no room: {job}"
                delivery.state, job.holder, job.may_return = "running", delivery.worker, True
                job.failures = delivery.attempt
                job.crashes = crashes
                self._set(job, {"running"})
                return
            if call != "acknowledge":
                delivery.state = "released" if call == "give_back" else "ended"
            # Another worker can get the job before this answer arrives.
            if job.deliveries == deliveries:
                self._set(job, states)
                job.not_before = due if delay_ms else 0

        return ended

    def killed(self, worker: str) -> None:
        super().killed(worker)
        for job in self.held_by(worker):
            job.holder, job.crashes = None, job.crashes + 1
            self._set(job, AVAILABLE | ({"dead"} if job.kind == "killer" else set()))
            self.figures["crashes"] += 1
        for job, _ in self._unconfirmed.pop(worker, []):
            job.may_return = True
            self._set(job, AVAILABLE | {"finished"})

    def begin_count(self) -> None:
        for job in self.unfinished.values():
            job.earlier.clear()

    def check_count(self, counts: dict[str, int]) -> None:
        """Checks counts that the store has made at some time since `begin_count`."""
        jobs = [job.earlier | self.possible(job) for job in self.unfinished.values()]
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

    def in_doubt(self) -> list[TrackedJob]:
        """The jobs about which a pause must ask the store."""
        return [job for job in self.unfinished.values() if job.states != {"finished"}]

    def settle(self, job: TrackedJob, state: str) -> bool:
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

    def check_exactly(self, states: dict[TrackedJob, str], counts: dict[str, int]) -> None:
        """Checks the counts of a pause with the settled states, and forgets the jobs that ended."""
        expected = Counter(states.values()) + Counter(dead=len(self.dead))
        assert counts == {state: expected[state] for state in COUNTED}, f"{expected}: {counts}"
        self.figures["exact counts"] += 1
        self.dead |= {job.name: job for job in self.unfinished.values() if job.states == {"dead"}}
        ended = ({"finished"}, {"dead"})
        self.unfinished = {n: job for n, job in self.unfinished.items() if job.states not in ended}
        for _, delivery in itertools.chain(*self._unconfirmed.values()):
            delivery.state = "ended"
        self._unconfirmed.clear()

    def check_end(self) -> None:
        assert not self.unfinished, f"stuck: {list(self.unfinished.values())[:5]}"
