"""Draws the plan of a workload from a seed: its topics, its rounds, and a script for each job.

Workers start together at the beginning of a round, and stop together at its end. Then the dead
letters are retried. There are two kinds of rounds:

* In a *lockstep* round, all jobs are ready before the workers start. Each worker takes the jobs of
  its topics one by one, which shows their priorities. Then all workers end these attempts at the
  same moment. So each job has one attempt in the round.
* In a *free* round, the workers compete while the jobs are appended. A job continues until it is
  finished, dead or held. An orderly group works beside them.

So the plan alone decides in which round each attempt happens, and how it ends.

SPDX-License-Identifier: Apache-2.0
"""

import itertools
import json
import random
from collections.abc import Iterator
from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from typing import Any

# The group of all topics but one, and the orderly group of that one.
WORKERS = "workers"
ORDERLY = "orderly"
KEYED_TOPIC = "keyed"
# It gets no jobs.
IDLE_TOPIC = "idle"
# No script of the orderly group is long enough to use up its retries.
MAX_RETRIES = {WORKERS: 2, ORDERLY: 16}
# No run lasts until a job with this delay is due.
CANCELLED_DELAY_SECONDS = 12 * 3600
MOST_ATTEMPTS = 5
MOST_GENERATIONS = 3


class Ending(StrEnum):
    ACKNOWLEDGE = "acknowledge"
    RETRY = "retry"
    SNOOZE = "snooze"
    GIVE_BACK = "give back"
    GIVE_UP = "give up"
    # The worker still has the job when it stops.
    HOLD = "hold"


class Way(StrEnum):
    APPEND = "append"
    APPEND_MANY = "append_many"
    APPEND_ASYNC = "append_async"
    OUTBOX = "outbox"


@dataclass(frozen=True)
class Topic:
    name: str
    priorities: int = 0
    """0 for a topic without priorities."""
    queues: int = 0


@dataclass(frozen=True)
class Step:
    """One attempt of a job."""

    round: int
    failures: int
    """The earlier attempts that count as failed."""
    ending: Ending
    follow_up: Job | None = None
    """The handler appends this job, with all properties of its own one."""


@dataclass(frozen=True)
class Job:
    name: str
    topic: str
    way: Way
    priority: int
    delay_seconds: int
    key: str | None
    trace: str
    """The value of a property. A follow-up inherits it, and the key, too."""
    script: tuple[Step, ...]
    """Empty for a job that is cancelled."""

    @property
    def group(self) -> str:
        return ORDERLY if self.topic == KEYED_TOPIC else WORKERS

    @property
    def append_names_queue(self) -> bool:
        """An outbox returns no queue, and the append of a delayed job returns that of the timer."""
        return self.way != Way.OUTBOX and not self.delay_seconds

    def encode(self) -> str:
        return json.dumps(asdict(self))

    @staticmethod
    def decode(fields: dict[str, Any]) -> Job:
        script = tuple(
            Step(
                step["round"],
                step["failures"],
                Ending(step["ending"]),
                step["follow_up"] and Job.decode(step["follow_up"]),
            )
            for step in fields["script"]
        )
        return Job(**{**fields, "way": Way(fields["way"]), "script": script})

    def with_follow_ups(self) -> Iterator[Job]:
        yield self
        for step in self.script:
            if step.follow_up:
                yield from step.follow_up.with_follow_ups()


@dataclass(frozen=True)
class Round:
    is_lockstep: bool
    workers: tuple[tuple[str, ...], ...]
    """The topics of each worker."""
    jobs: tuple[Job, ...] = ()
    """The jobs that producers append. Those with the same way are appended in this order."""

    @property
    def groups(self) -> list[str]:
        return [WORKERS] if self.is_lockstep else [WORKERS, ORDERLY]


@dataclass(frozen=True)
class Plan:
    topics: tuple[Topic, ...]
    rounds: tuple[Round, ...]

    def jobs(self) -> list[Job]:
        appended = (job for round in self.rounds for job in round.jobs)
        return [job for first in appended for job in first.with_follow_ups()]

    def attempts(self, round: int) -> list[tuple[Job, Step]]:
        return [(job, step) for job in self.jobs() for step in job.script if step.round == round]

    def dead_letters(self, round: int, group: str) -> int:
        steps = (step for job, step in self.attempts(round) if job.group == group)
        return sum(is_fatal(step.ending, step.failures, group) for step in steps)

    def has_priorities(self, topic: str) -> bool:
        return any(it.name == topic and it.priorities for it in self.topics)


def is_fatal(ending: Ending, failures: int, group: str) -> bool:
    """Whether the job becomes a dead letter."""
    return ending == Ending.GIVE_UP or (ending == Ending.RETRY and failures == MAX_RETRIES[group])


def draw_plan(seed: int) -> Plan:
    return _Drawing(seed).plan()


class _Drawing:
    def __init__(self, seed: int) -> None:
        self._chance = random.Random(seed)
        self._numbers = itertools.count()
        self._topics = self._draw_topics()
        self._rounds = self._draw_rounds()

    def plan(self) -> Plan:
        topics = (*self._topics, Topic(KEYED_TOPIC, queues=3), Topic(IDLE_TOPIC, queues=1))
        rounds = (
            replace(round, jobs=self._draw_jobs(number))
            for number, round in enumerate(self._rounds)
        )
        return Plan(topics, tuple(rounds))

    def _draw_topics(self) -> list[Topic]:
        chance = self._chance
        ranked = [Topic(f"ranked{it}", priorities=chance.randint(2, 4)) for it in range(4)]
        plain = [Topic(f"plain{it}", queues=chance.choice([1, 4])) for it in range(2)]
        return ranked + plain

    def _draw_rounds(self) -> list[Round]:
        middle = [
            Round(is_lockstep=True, workers=self._divide_topics(1)),
            Round(is_lockstep=True, workers=self._divide_topics(self._chance.randint(1, 3))),
            self._draw_free_round(),
        ]
        self._chance.shuffle(middle)
        first = Round(is_lockstep=True, workers=self._divide_topics(len(self._topics)))
        # This round shows the priorities of the jobs that the rounds in the middle have left.
        last_but_one = Round(is_lockstep=True, workers=self._divide_topics(1))
        return [first, *middle, last_but_one, self._draw_free_round()]

    def _draw_free_round(self) -> Round:
        """Each topic has two workers."""
        divisions = [self._divide_topics(self._chance.randint(1, 3)) for _ in range(2)]
        return Round(is_lockstep=False, workers=divisions[0] + divisions[1])

    def _divide_topics(self, workers: int) -> tuple[tuple[str, ...], ...]:
        names = [topic.name for topic in self._topics]
        self._chance.shuffle(names)
        return tuple(tuple(names[worker::workers]) for worker in range(workers))

    def _draw_jobs(self, round: int) -> tuple[Job, ...]:
        jobs = [self._draw_job(round) for _ in range(5)]
        if round == 0:
            jobs += self._draw_first_failures()
        if ORDERLY in self._rounds[round].groups:
            jobs += self._draw_keyed_jobs(round)
        self._chance.shuffle(jobs)
        return tuple(jobs)

    def _draw_first_failures(self) -> Iterator[Job]:
        """The first retry of each topic and priority creates a queue on a cluster."""
        for topic in self._topics:
            for priority in range(topic.priorities or 1):
                job = self._new_job(topic.name, self._chance.choice(list(Way)), priority)
                yield self._with_script(job, 0, first_ending=Ending.RETRY)

    def _draw_keyed_jobs(self, round: int) -> Iterator[Job]:
        """The jobs of one key are appended in one way. Otherwise they would have no order."""
        for number, way in enumerate(Way):
            for _ in range(self._chance.randint(2, 3)):
                job = replace(self._new_job(KEYED_TOPIC, way), key=f"key{round}-{number}")
                yield self._with_script(job, round)

    def _new_job(self, topic: str, way: Way, priority: int = 0) -> Job:
        name = f"job{next(self._numbers)}"
        key = self._chance.choice([None, f"key-of-{name}"])
        return Job(name, topic, way, priority, delay_seconds=0, key=key, trace=name, script=())

    def _draw_job(self, round: int, parent: Job | None = None, generation: int = 1) -> Job:
        chance = self._chance
        topic = chance.choice(self._topics)
        if parent and chance.random() < 0.25:
            topic = next((it for it in self._topics if it.name == parent.topic), topic)
        priority = chance.randrange(topic.priorities or 1)
        job = self._new_job(topic.name, chance.choice(list(Way)), priority)
        if parent:
            priority = chance.choice([0, priority])
            job = replace(job, priority=priority, key=parent.key, trace=parent.trace)
        if chance.random() < 0.15:
            return replace(job, delay_seconds=CANCELLED_DELAY_SECONDS)
        job = replace(job, delay_seconds=chance.choice([0, 0, 0, 1, 2]))
        return self._with_script(job, round, generation)

    def _with_script(
        self, job: Job, round: int, generation: int = 1, first_ending: Ending | None = None
    ) -> Job:
        script: list[Step] = []
        failures = 0
        ending = first_ending or self._draw_ending(job, script, round, failures)
        while True:
            next_round = round + self._rounds[round].is_lockstep
            follow_up = None
            if generation < MOST_GENERATIONS and self._chance.random() < 0.15:
                follow_up = self._draw_job(next_round, job, generation + 1)
            script.append(Step(round, failures, ending, follow_up))
            if ending == Ending.ACKNOWLEDGE:
                return replace(job, script=tuple(script))
            is_dead = is_fatal(ending, failures, job.group)
            if is_dead or ending == Ending.HOLD:
                next_round = self._later_rounds(job, round)[0]
            round = next_round
            failures = 0 if is_dead else failures + (ending == Ending.RETRY)
            ending = self._draw_ending(job, script, round, failures)

    def _draw_ending(self, job: Job, script: list[Step], round: int, failures: int) -> Ending:
        # A retried dead letter has left the order of its key.
        is_out_of_order = job.group == ORDERLY and script and script[0].round != round
        if is_out_of_order or len(script) + 1 == MOST_ATTEMPTS:
            return Ending.ACKNOWLEDGE
        endings = [*Ending, Ending.RETRY, Ending.ACKNOWLEDGE]
        if job.group == ORDERLY:
            # A held job would block the other keys of its queue, and the round could not end.
            endings = [*endings, Ending.ACKNOWLEDGE]
            endings.remove(Ending.HOLD)
        if not self._later_rounds(job, round):
            endings = [
                it for it in endings if it != Ending.HOLD and not is_fatal(it, failures, job.group)
            ]
        return self._chance.choice(endings)

    def _later_rounds(self, job: Job, round: int) -> list[int]:
        """The later rounds in which the group of a job works."""
        later = range(round + 1, len(self._rounds))
        return [it for it in later if job.group in self._rounds[it].groups]
