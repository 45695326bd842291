"""A producer and worker of a shared store, which obeys commands from the standard input.

    worker.py DIRECTORY

Worker.java and worker.c do the same. Each command is a line, and its answer a line that begins with
`ok`. The first `ok` says that the process has started. If the disk has no room for a call, the
answer is `full STATUS`. Any other error ends the process.

| Command | What it does | Answer |
|---|---|---|
| `open NAME=VALUE...` | opens the store with these options | |
| `append JOB...` | `append` for one job, `append_many` for more | their results |
| `cancel KEY` | cancels delayed jobs | their number |
| `backlog` | counts the jobs | `READY RUNNING SCHEDULED DEAD` |
| `state ID` | asks for the state of a job | the state |
| `subscribe NAME=VALUE...` | creates the consumer, with these options | |
| `join` | returns when the present leader knows the consumer | |
| `poll SLOT TIMEOUT_MS` | takes a job into slot 0 or 1 | `NAME ATTEMPT IS_REDELIVERY`, if any |
| `acknowledge SLOT`, `retry SLOT`, `retry_after SLOT DELAY_MS` | ends an attempt | 1 or 0 |
| `give_up SLOT`, `give_back SLOT` | ends an attempt; the reason is `hopeless` | 1 or 0 |
| `work WORK_MS` | starts a thread that polls the consumer | |
| `listen WORK_MS GROUP TOPIC NAME=VALUE...` | starts a listener with one thread | |
| `close` | finishes the running jobs, and closes the store | |
| `wait` | reads no more commands, and ends in order after `SIGTERM` or `SIGHUP` | |

A job is `NAME,DELAY_MS,KEY,UNIQUE_KEY[,SPACES]`, where only the name must not be empty. Its body is
the name and the spaces. A result is `PHYSICAL_OFFSET,QUEUE_ID,QUEUE_OFFSET,IS_REPEATED[,ID]`.

The thread and the listener retry the first attempt of a name that ends with `!`, and acknowledge
all others. They report each step as a line `WHAT NAME ATTEMPT`:

* The thread prints `got` for each job of a poll. It prints `finished` after the call that ends the
  attempt, or `refused` if that call has returned false. If the disk has no room for a call, it
  prints `waits CALL STATUS`, keeps its jobs, and repeats the call later.
* The listener prints `begins` and `returns`.

`cairnlog-test-writer worker`, in Rust, knows `open`, `append`, `cancel`, `join` and `close`,
without the fields in brackets. Its `open` includes `work 0` and
`subscribe start_from=first retry_delays=50ms max_crashes=0`.

SPDX-License-Identifier: Apache-2.0
"""

import os
import signal
import sys
import threading
import time
import traceback
from contextlib import ExitStack
from typing import Any

import cairnlog

GROUP, TOPIC = "workers", "jobs"
NO_ROOM = ("DISK_FULL", "DISK_USAGE_HIGH", "DISPATCH_BLOCKED")


def say(*words: object) -> None:
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


def lack_of_room(error: cairnlog.Error) -> str:
    """Returns the status if a full disk can cause it. Otherwise it raises the error."""
    if error.status.name not in NO_ROOM:
        raise error
    return error.status.name


def name_of(job: cairnlog.Delivery) -> str:
    return job.message.text().rstrip()


def report(what: str, job: cairnlog.Delivery) -> None:
    say(what, name_of(job), job.reconsume_times)


def fails(name: str, attempt: int) -> bool:
    return name.endswith("!") and attempt == 0


def fields(job: str) -> dict[str, Any]:
    name, delay_ms, key, unique_key, *spaces = job.split(",")
    return {
        "body": name + " " * int(*spaces),
        "delay": int(delay_ms) / 1000 if delay_ms else None,
        "keys": [key] if key else None,
        "unique_key": unique_key or None,
    }


def consumer_options(words: list[str]) -> dict[str, Any]:
    kinds = {"retry_delays": lambda text: [text], "max_crashes": int}
    pairs = (word.split("=") for word in words)
    return {name: kinds.get(name, str)(value) for name, value in pairs}


class Worker:
    """An open store with its consumer."""

    def __init__(self, directory: str, options: dict[str, Any], opened: ExitStack) -> None:
        self.opened = opened
        self.store = opened.enter_context(cairnlog.Store.open(directory, **options))
        self.slots: dict[str, cairnlog.Delivery] = {}
        self.work_seconds = 0.0
        self.is_closing = threading.Event()

    def work(self) -> None:
        kept: list[cairnlog.Delivery] = []
        try:
            while not self.is_closing.is_set():
                jobs = self.poll()
                for job in jobs:
                    report("got", job)
                if self.work_seconds:
                    time.sleep(self.work_seconds)
                kept = [job for job in kept + jobs if not self.finish(job)]
        except BaseException:
            traceback.print_exc()
            os._exit(1)

    def poll(self) -> list[cairnlog.Delivery]:
        try:
            return self.consumer.poll(8, 0.1)
        except cairnlog.Error as error:
            say("waits", "poll", lack_of_room(error))
            time.sleep(0.1)
            return []

    def finish(self, job: cairnlog.Delivery) -> bool:
        """Returns false if the disk has no room."""
        is_failure = fails(name_of(job), job.reconsume_times)
        try:
            was_held = job.retry_later() if is_failure else job.acknowledge()
        except cairnlog.Error as error:
            say("waits", "retry" if is_failure else "acknowledge", lack_of_room(error))
            return False
        report("finished" if was_held else "refused", job)
        return True

    def listen(self, job: cairnlog.Delivery) -> bool:
        report("begins", job)
        time.sleep(self.work_seconds)
        report("returns", job)
        return not fails(name_of(job), job.reconsume_times)

    def append(self, jobs: list[str]) -> list[str]:
        if len(jobs) == 1:
            results = [self.store.append(TOPIC, **fields(jobs[0]))]
        else:
            many = [cairnlog.Message(TOPIC, **fields(job)) for job in jobs]
            results = self.store.append_many(many)
        return [
            f"{r.physical_offset},{r.queue_id},{r.queue_offset},{r.repeated},{r.offset_message_id}"
            for r in results
        ]

    def obey(self, words: list[str]) -> list[Any]:
        match words:
            case ["append", *jobs]:
                return self.append(jobs)
            case ["cancel", key]:
                return [self.store.cancel(TOPIC, key)]
            case ["backlog"]:
                counts = self.store.backlog(GROUP, TOPIC)
                return [counts.ready, counts.running, counts.scheduled, counts.dead]
            case ["state", job_id]:
                return [self.store.job_state(GROUP, job_id)]
            case ["subscribe", *options]:
                self.consumer = self.store.consumer(GROUP, TOPIC, **consumer_options(options))
            case ["join"]:
                _ = self.consumer.assigned
            case ["poll", slot, timeout_ms]:
                for job in self.consumer.poll(timeout=int(timeout_ms) / 1000):
                    self.slots[slot] = job
                    return [name_of(job), job.reconsume_times, int(job.redelivered)]
            case ["acknowledge", slot]:
                return [int(self.slots[slot].acknowledge())]
            case ["retry", slot]:
                return [int(self.slots[slot].retry_later())]
            case ["retry_after", slot, delay_ms]:
                return [int(self.slots[slot].retry_later(delay=int(delay_ms) / 1000))]
            case ["give_up", slot]:
                return [int(self.slots[slot].give_up("hopeless"))]
            case ["give_back", slot]:
                return [int(self.slots[slot].give_back())]
            case ["work", work_ms]:
                self.work_seconds = int(work_ms) / 1000
                thread = threading.Thread(target=self.work, daemon=True)
                thread.start()
                self.opened.callback(thread.join)
                self.opened.callback(self.is_closing.set)
            case ["listen", work_ms, group, topic, *options]:
                self.work_seconds = int(work_ms) / 1000
                named = consumer_options(options)
                listener = self.store.subscribe(group, topic, self.listen, threads=1, **named)
                self.opened.enter_context(listener)
            case ["close"]:
                self.opened.close()
            case _:
                sys.exit(f"no command: {words}")
        return []


def wait_for_signal() -> None:
    for stop in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(stop, lambda *_: sys.exit())
    say("ok")
    # `signal.pause` would miss a signal that arrives just before it.
    while True:
        time.sleep(0.1)


def main() -> None:
    say("ok")
    with ExitStack() as opened:
        for line in sys.stdin:
            try:
                match line.split():
                    case ["open", *options]:
                        named = dict(option.split("=") for option in options)
                        worker = Worker(sys.argv[1], named, opened)
                        say("ok")
                    case ["wait"]:
                        wait_for_signal()
                    case words:
                        say("ok", *worker.obey(words))
            except cairnlog.Error as error:
                print(f"{line[:40].strip()}: {error}", file=sys.stderr)
                say("full", lack_of_room(error))


if __name__ == "__main__":
    main()
