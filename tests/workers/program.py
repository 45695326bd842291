"""A producer or worker of a job queue, which obeys commands from the standard input.

    program.py DIRECTORY

Program.java and program.c do the same. Each command is a line, and its answer a line that ends
with `ok`. Any error ends the process.

| Command | What it does | Answer |
|---|---|---|
| `open NAME=VALUE...` | opens the store with these options | |
| `append NAME DELAY_MS SPACES` | appends a job with its name as unique key and body | its id |
| `backlog` | counts the jobs | `READY RUNNING SCHEDULED DEAD` |
| `state ID` | asks for the state of a job | the state |
| `join` | joins the group | |
| `poll SLOT TIMEOUT_MS` | takes a job into slot 0 or 1 | `NAME FAILURES IS_REDELIVERY`, if any |
| `acknowledge SLOT`, `retry SLOT`, `retry_after SLOT DELAY_MS` | ends an attempt | 1 or 0 |
| `give_up SLOT`, `give_back SLOT` | ends an attempt; the reason is `hopeless` | 1 or 0 |

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import sys
from typing import Any

import cairnlog

GROUP, TOPIC = "workers", "jobs"


def main() -> None:
    jobs: dict[str, cairnlog.Delivery] = {}
    for line in sys.stdin:
        answer: list[Any] = []
        match line.split():
            case ["open", *options]:
                named: dict[str, Any] = dict(option.split("=") for option in options)
                store = cairnlog.Store.open(sys.argv[1], **named)
            case ["append", name, delay_ms, size]:
                body, delay = name + " " * int(size), int(delay_ms) / 1000 or None
                answer = [store.append(TOPIC, body, delay=delay, unique_key=name).offset_message_id]
            case ["backlog"]:
                counts = store.backlog(GROUP, TOPIC)
                answer = [counts.ready, counts.running, counts.scheduled, counts.dead]
            case ["state", job_id]:
                answer = [store.job_state(GROUP, job_id)]
            case ["join"]:
                consumer = store.consumer(GROUP, TOPIC, retry_delays=["100ms"])
            case ["poll", slot, timeout_ms]:
                for job in consumer.poll(timeout=int(timeout_ms) / 1000):
                    jobs[slot] = job
                    answer = [job.message.text().strip(), job.reconsume_times, int(job.redelivered)]
            case ["acknowledge", slot]:
                answer = [int(jobs.pop(slot).acknowledge())]
            case ["retry", slot]:
                answer = [int(jobs.pop(slot).retry_later())]
            case ["retry_after", slot, delay_ms]:
                answer = [int(jobs.pop(slot).retry_later(delay=int(delay_ms) / 1000))]
            case ["give_up", slot]:
                answer = [int(jobs.pop(slot).give_up("hopeless"))]
            case ["give_back", slot]:
                answer = [int(jobs.pop(slot).give_back())]
            case _:
                sys.exit(f"no command: {line}")
        print(*answer, "ok", flush=True)


if __name__ == "__main__":
    main()
