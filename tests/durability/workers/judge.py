"""The judge of all scenarios: it notes what the processes report, and names each broken promise.

Its rules do not depend on the order in which the reports of different processes arrive. model.py
adds the rules that do, for a scenario that directs each call.

SPDX-License-Identifier: Apache-2.0
"""

from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from typing import NamedTuple

# For each kind of job that must become a dead letter, a word of its reason.
DEAD_KINDS = {"killer": "worker", "hopeless": "hopeless"}


class Position(NamedTuple):
    physical_offset: int
    queue_id: int
    queue_offset: int


@dataclass(eq=False)
class Job:
    """A job whose append has begun. No other one has its name."""

    name: str
    kind: str = "plain"
    """"killer" if the job kills each worker, "hopeless" if it is given up."""
    delay_ms: int = 0
    key: str = ""
    unique_key: str = ""
    spaces: int = 0
    append: str = "doubtful"
    """"acknowledged", "refused", or "doubtful" if the producer was killed before the answer."""
    position: Position | None = None
    is_repeated: bool = False
    id: str = ""


@dataclass
class Delivery:
    """A job in a worker.

    | State | Meaning |
    |---|---|
    | running | the worker has not begun to end the attempt |
    | ending | the worker may have made `call`. If it is killed now, the call may or may not count |
    | ended | the call counts |
    | released | the job is ready again, and the attempt does not count |
    | doubtful | ended or released: the disk may have had no room for the retry of a listener |
    | refused | the call has returned false |
    """

    worker: str
    attempt: int
    state: str = "running"
    call: str = ""


class Record(NamedTuple):
    """A job in the log: in the topic, or in the timer if it waits."""

    name: str
    position: Position
    waits: bool = False


class Tally(NamedTuple):
    """The jobs that another group has done, whose programs do not say which process had a job."""

    group: str
    names: list[str]
    most_again: int = 0


class Judge:
    """Everything that has happened to the jobs of one store."""

    def __init__(self) -> None:
        self.jobs: dict[str, Job] = {}
        self.deliveries: dict[str, list[Delivery]] = defaultdict(list)
        self.has_workers = True
        self.tallies: list[Tally] = []
        # What `cancel` has returned for a key. None if the call has not returned.
        self.cancels: dict[str, int | None] = {}
        # For a key, a physical offset that was written after its `cancel` had returned.
        self.ends_of_cancels: dict[str, int] = {}
        self.killed_workers: set[str] = set()
        self.figures: Counter[str] = Counter()

    def appending(self, job: Job) -> None:
        self.jobs[job.name] = job

    def got(self, worker: str, name: str, attempt: int) -> Delivery:
        self.deliveries[name].append(Delivery(worker, attempt))
        return self.deliveries[name][-1]

    def killed(self, worker: str) -> None:
        self.killed_workers.add(worker)

    def faults(self, log: list[Record] | None, dead_letters: dict[str, str]) -> list[str]:
        """Returns a sentence for each broken promise, after all workers have ended.

        `log` is None if retention deletes it. `dead_letters` has the reason for each name.
        """
        if log is None:
            stored = {job.name for job in self.jobs.values() if job.append == "acknowledged"}
            stored |= self.deliveries.keys() & self.jobs.keys()
            due = {one for one in stored if one in self.deliveries or not self.jobs[one].delay_ms}
            found = []
        else:
            stored = {record.name for record in log}
            due = {record.name for record in log if not record.waits}
            found = [*self._of_appends(log), *self._of_delays(log)]
        return [
            *found,
            *self._of_refusals(stored),
            *self._of_cancels(stored - due),
            *(self._of_workers(due) if self.has_workers else ()),
            *self._of_tallies(due),
            *self._of_dead_letters(due, dead_letters),
        ]

    def _of_appends(self, log: list[Record]) -> Iterator[str]:
        stored: dict[str, list[Position]] = defaultdict(list)
        for record in log:
            if record.name not in self.jobs:
                yield f"stored, but never sent: {record.name}"
            elif record.waits == bool(self.jobs[record.name].delay_ms):
                stored[record.name].append(record.position)
        # Jobs with the same unique key count as one.
        alike = defaultdict(list)
        for job in self.jobs.values():
            alike[job.unique_key or job.name].append(job)
        for group in alike.values():
            found = [(job.name, at) for job in group for at in stored[job.name]]
            if len(found) > 1:
                yield f"stored more than once: {found} of {group}"
                continue
            for job in (job for job in group if job.append == "acknowledged"):
                if not found:
                    yield f"lost: {job}"
                elif job.position not in (None, found[0][1]):
                    yield f"wrong position: {job} is stored as {found[0]}"
                elif job.is_repeated != (job.name != found[0][0]):
                    yield f"wrong about a repetition: {job} is stored as {found[0]}"

    def _of_delays(self, log: list[Record]) -> Iterator[str]:
        copies = Counter((record.name, record.waits) for record in log)
        for record in log:
            job = self.jobs.get(record.name)
            if record.waits or not job or not job.delay_ms:
                continue
            if copies[job.name, False] > copies[job.name, True]:
                yield f"delivered too often: {job} is in the topic {copies[job.name, False]} times"
            offset = record.position.physical_offset
            if offset > self.ends_of_cancels.get(job.key, offset):
                yield f"delivered after its cancel: {job}"

    def _of_refusals(self, stored: set[str]) -> Iterator[str]:
        for job in self.jobs.values():
            if job.append == "refused" and job.name in stored:
                yield f"stored, but refused: {job}"

    def _of_cancels(self, never_due: set[str]) -> Iterator[str]:
        missing = defaultdict(list)
        for name in never_due & self.jobs.keys():
            missing[self.jobs[name].key].append(name)
        for key in missing.keys() - self.cancels.keys():
            yield from (f"neither delivered nor cancelled: {self.jobs[n]}" for n in missing[key])
        for key, count in self.cancels.items():
            if count not in (None, len(missing[key])):
                yield f"wrong count of cancel: {count} for {key}, not delivered: {missing[key]}"

    def _of_workers(self, due: set[str]) -> Iterator[str]:
        for name in self.deliveries.keys() - due:
            yield f"consumed, but not in the topic: {name}, {self.deliveries[name]}"
        for name in due & self.jobs.keys():
            deliveries = self.deliveries.get(name, [])
            if fault := self._of_one_job(self.jobs[name], deliveries):
                yield f"{fault}: {name}, {deliveries}"

    def _of_one_job(self, job: Job, deliveries: list[Delivery]) -> str | None:
        """Each attempt ends once. Each one but the last ends with a retry."""
        for one in deliveries:
            if one.state == "refused":
                return "taken from a worker that lives"
            if one.state in ("running", "ending") and one.worker not in self.killed_workers:
                return "never ended by a worker that lives"
        last = max((one.attempt for one in deliveries), default=0)
        for attempt in range(last + 1):
            some = [one for one in deliveries if one.attempt == attempt]
            ended = [one.call for one in some if one.state == "ended"]
            calls = ended or [one.call for one in some if one.state in ("ending", "doubtful")]
            if len(ended) > 1:
                return "consumed again"
            if attempt < last and not any(call.startswith("retry") for call in calls):
                return "retried without a failure"
        is_over = job.kind == "killer" or "acknowledge" in calls or "give_up" in calls
        return None if is_over else "not consumed"

    def _of_tallies(self, due: set[str]) -> Iterator[str]:
        for group, names, most_again in self.tallies:
            if missing := due - set(names):
                yield f"not consumed: by {group}, {sorted(missing)}"
            if unknown := set(names) - due:
                yield f"consumed, but not in the topic: by {group}, {sorted(unknown)}"
            again = [name for name, times in Counter(names).items() if times > 1]
            if len(again) > most_again:
                yield f"consumed again: by {group}, {again}"

    def _of_dead_letters(self, due: set[str], reasons: dict[str, str]) -> Iterator[str]:
        jobs = (self.jobs[name] for name in due & self.jobs.keys())
        words = {job.name: DEAD_KINDS[job.kind] for job in jobs if job.kind in DEAD_KINDS}
        for name in words.keys() ^ reasons.keys():
            yield f"wrong dead letter: {name} has the reason {reasons.get(name)!r}"
        for name in words.keys() & reasons.keys():
            if words[name] not in reasons[name]:
                yield f"dead for a wrong reason: {name}, {reasons[name]!r}"
