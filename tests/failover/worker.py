"""A producer and consumer of a shared store, which obeys commands from the standard input.

    worker.py DIRECTORY

Worker.java and `cairnlog-test-writer worker` do the same. Each command is a line, and its answer a
line that begins with `ok`. The first `ok` says that the process has started.

| Command | What it does | Answer |
|---|---|---|
| `open NAME=VALUE...` | opens the store with these options, and starts the consumer | |
| `append MESSAGE...` | `append` for one message, `append_many` for more | their positions |
| `cancel KEY` | cancels delayed jobs | their number |
| `join` | returns when the present leader knows the consumer | |
| `close` | finishes its unacknowledged messages, and closes the store | |

A message is `BODY,DELAY_MS,KEY,UNIQUE_KEY`, where only the body must not be empty. A position is
`PHYSICAL_OFFSET,QUEUE_ID,QUEUE_OFFSET,IS_REPEATED`.

The consumer prints `got BODY ATTEMPT` for each message of a poll. It retries the first attempt of a
body that ends with `!`, and acknowledges all others. Then it prints `finished BODY ATTEMPT`, or
`refused BODY ATTEMPT` if that call has returned false. Any error ends the process.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import os
import sys
import threading
import traceback
from typing import Any

import cairnlog

TOPIC = "jobs"
GROUP = "workers"


def say(*words: object) -> None:
    os.write(1, " ".join(map(str, words)).encode() + b"\n")


def fields(message: str) -> dict[str, Any]:
    body, delay_ms, key, unique_key = message.split(",")
    return {
        "body": body,
        "delay": int(delay_ms) / 1000 if delay_ms else None,
        "keys": [key] if key else None,
        "unique_key": unique_key or None,
    }


class Session:
    """An open store with its consumer."""

    def __init__(self, directory: str, options: dict[str, Any]) -> None:
        self.store = cairnlog.Store.open(directory, **options)
        self.consumer = self.store.consumer(GROUP, TOPIC, start_from="first", retry_delays=[0.05])
        self.is_closing = False
        self.thread = threading.Thread(target=self.consume, daemon=True)
        self.thread.start()

    def consume(self) -> None:
        try:
            while not self.is_closing:
                self.finish(self.consumer.poll(8, 0.1))
        except BaseException:
            traceback.print_exc()
            os._exit(1)

    def finish(self, deliveries: list[cairnlog.Delivery]) -> None:
        for one in deliveries:
            say("got", one.message.text(), one.reconsume_times)
        for one in deliveries:
            body, attempt = one.message.text(), one.reconsume_times
            fails = body.endswith("!") and attempt == 0
            was_held = one.retry_later() if fails else one.acknowledge()
            say("finished" if was_held else "refused", body, attempt)

    def append(self, messages: list[str]) -> list[str]:
        if len(messages) == 1:
            results = [self.store.append(TOPIC, **fields(messages[0]))]
        else:
            many = [cairnlog.Message(TOPIC, **fields(message)) for message in messages]
            results = self.store.append_many(many)
        return [f"{r.physical_offset},{r.queue_id},{r.queue_offset},{r.repeated}" for r in results]

    def close(self) -> None:
        self.is_closing = True
        self.thread.join()
        self.store.close()


def main() -> None:
    say("ok")
    for line in sys.stdin:
        answer: list[Any] = []
        match line.split():
            case ["open", *options]:
                session = Session(sys.argv[1], dict(option.split("=") for option in options))
            case ["append", *messages]:
                answer = session.append(messages)
            case ["cancel", key]:
                answer = [session.store.cancel(TOPIC, key)]
            case ["join"]:
                _ = session.consumer.assigned
            case ["close"]:
                session.close()
            case _:
                sys.exit(f"no command: {line}")
        say("ok", *answer)


if __name__ == "__main__":
    main()
