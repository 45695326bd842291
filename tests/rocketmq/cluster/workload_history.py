"""The history of a workload: what a run has seen or a plan expects, and how two histories differ.

A history has only facts that do not depend on timing.

SPDX-License-Identifier: Apache-2.0
"""

from collections import defaultdict
from dataclasses import dataclass, field, fields, replace
from typing import NamedTuple

from workload_plan import ORDERLY, Ending, Job, Plan


@dataclass(frozen=True)
class Attempt:
    round: int
    topic: str
    failures: int
    keys: tuple[str, ...]
    trace: str | None
    owner_of_id: str
    """The job that was first delivered with the id of this attempt."""
    has_first_id: bool
    ending: Ending | None
    """None if the script of the job has no such attempt."""

    def __str__(self) -> str:
        return " ".join(f"{name}={value}" for name, value in vars(self).items())


class Cancellation(NamedTuple):
    """The results of two calls of `cancel` for one job."""

    first: int
    second: int


@dataclass
class History:
    attempts: dict[str, list[Attempt]] = field(default_factory=lambda: defaultdict(list))
    """By the name of the job."""
    order_of_key: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    """The name of the job of each attempt in the orderly group, without retried dead letters."""
    first_queue: dict[str, int] = field(default_factory=dict)
    """The queue of a job's first attempt, in a topic with priorities."""
    distance_to_named_queue: dict[str, int] = field(default_factory=dict)
    """The queue of a job's first attempt, less the queue that its append has returned."""
    priorities_taken: dict[str, list[int]] = field(default_factory=dict)
    """For each worker of a lockstep round, the planned priorities in the order of its polls."""
    cancellation: dict[str, Cancellation] = field(default_factory=dict)
    retried_dead_letters: dict[str, int] = field(default_factory=dict)
    """For each round and group."""

    def add_attempt(self, job: Job, attempt: Attempt) -> None:
        self.attempts[job.name].append(attempt)
        if job.group == ORDERLY and attempt.round == job.script[0].round:
            self.order_of_key[str(job.key)].append(job.name)


def in_round(round: int, name: object) -> str:
    return f"{name} in round {round}"


def expected_history(plan: Plan) -> History:
    history = History()
    for job in plan.jobs():
        keys = (job.key,) if job.key else ()
        for step in job.script:
            attempt = Attempt(
                round=step.round,
                topic=job.topic,
                failures=step.failures,
                keys=keys,
                trace=job.trace,
                owner_of_id=job.name,
                has_first_id=True,
                ending=step.ending,
            )
            history.add_attempt(job, attempt)
        if not job.script:
            history.cancellation[job.name] = Cancellation(first=1, second=0)
        elif plan.has_priorities(job.topic):
            history.first_queue[job.name] = job.priority
        if job.append_names_queue:
            history.distance_to_named_queue[job.name] = 0
    for number, round in enumerate(plan.rounds):
        for group in round.groups:
            history.retried_dead_letters[in_round(number, group)] = plan.dead_letters(number, group)
        for topics in round.workers if round.is_lockstep else ():
            priorities = [job.priority for job, _ in plan.attempts(number) if job.topic in topics]
            history.priorities_taken[in_round(number, topics)] = sorted(priorities, reverse=True)
    return history


def as_on_a_cluster(history: History, plan: Plan) -> History:
    """Applies the differences in docs/reference/cluster.md to the history of a directory."""
    attempts = dict(history.attempts)
    for job in plan.jobs():
        if job.group == ORDERLY:
            attempts[job.name] = _orderly_job_uses_up_an_attempt_when_given_back(attempts[job.name])
    return replace(history, attempts=attempts)


def _orderly_job_uses_up_an_attempt_when_given_back(attempts: list[Attempt]) -> list[Attempt]:
    changed = []
    given_back = 0
    for attempt in attempts:
        changed.append(replace(attempt, failures=attempt.failures + given_back))
        given_back += attempt.ending == Ending.GIVE_BACK
        if attempt.ending == Ending.GIVE_UP:
            given_back = 0
    return changed


def differences(expected: History, found: History, plan: Plan) -> list[str]:
    """Describes each fact that differs."""
    origins = _origins(plan)
    texts = []
    for kind in fields(History):
        wanted, seen = getattr(expected, kind.name), getattr(found, kind.name)
        for name in wanted | seen:
            if wanted.get(name) != seen.get(name):
                subject = f"{kind.name.replace('_', ' ')} of {origins.get(name, name)}"
                texts.append(
                    f"{subject}\n  expected: {_show(wanted.get(name))}"
                    f"\n  found:    {_show(seen.get(name))}"
                )
    return texts


def _origins(plan: Plan) -> dict[str, str]:
    """Says for each job how it is appended."""
    origins = {
        job.name: f"{job.name} ({job.way} to {job.topic}, priority {job.priority}, "
        f"delay {job.delay_seconds} s)"
        for job in plan.jobs()
    }
    for job in plan.jobs():
        for number, step in enumerate(job.script, 1):
            if step.follow_up:
                origins[step.follow_up.name] += f", from attempt {number} of {origins[job.name]}"
    return origins


def _show(fact: object) -> str:
    if isinstance(fact, list) and fact and isinstance(fact[0], Attempt):
        return "".join(f"\n    {attempt}" for attempt in fact)
    return str(fact)
