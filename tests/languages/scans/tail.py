"""Runs the tails of test_tails.py.

    tail.py thread|async OPTION=VALUE...

SPDX-License-Identifier: Apache-2.0
"""

import asyncio
import inspect
import sys
import threading
from contextlib import ExitStack
from typing import Any

import cairnlog
from cairnlog.aio import AsyncStore, AsyncStoreReader

IN_LOOP = sys.argv[1] == "async"
OPTIONS: dict[str, Any] = dict(option.split("=") for option in sys.argv[2:])


async def result_of(call: Any) -> Any:
    return await call if inspect.isawaitable(call) else call


class Row:
    bookmark = ""

    def __init__(self, verb: str, path: str) -> None:
        self.path = path
        self.opened = ExitStack()
        self.tail: Any = None
        self.store: Any
        if verb == "reader":
            self.store = cairnlog.Store.open_reader(path)
        else:
            if verb == "client":
                self.opened.enter_context(cairnlog.Store.open(path, shared=True, **OPTIONS))
            self.store = cairnlog.Store.open(path, shared=verb == "client", **OPTIONS)
        self.opened.enter_context(self.store)
        readable = cairnlog.Store.open_reader(path) if verb == "beside" else self.store
        wrap: Any = AsyncStoreReader if verb in ("reader", "beside") else AsyncStore
        self.readable = wrap(readable) if IN_LOOP else readable

    def later(self, what: str) -> None:
        if what == "append":
            self.store.append("t", "m")
        elif what == "close":
            self.store.close()
        else:
            cairnlog.Store.open(self.path, **OPTIONS).close()

    async def begin(self, kind: str, start: str) -> None:
        if self.tail is not None:
            self.tail.close()
        bookmark = Row.bookmark if start == "mark" else None
        if kind == "queue":
            self.tail = self.readable.tail("t", 0, int(start))
        elif kind == "topic":
            self.tail = self.readable.follow(0, topic="t", bookmark=bookmark)
        else:
            self.tail = self.readable.scan(
                topic="other" if start == "other" else "t",
                name="uplink" if kind == "named" else None,
                bookmark=bookmark,
                initial_offset=self.store.max_offset if start == "end" else None,
            )
        if IN_LOOP:
            await self.tail.__aenter__()

    async def take(self, verb: str, first: str, second: str) -> str:
        match verb:
            case "queue" | "topic" | "scan" | "named":
                await self.begin(verb, first)
            case "mark":
                if not hasattr(type(self.tail), "bookmark"):
                    return "error INVALID_ARGUMENT"
                Row.bookmark = self.tail.bookmark
            case "names":
                [name] = await result_of(self.readable.followers())
                assert self.store.metrics().follower_lag_bytes == {name.name: name.lag_bytes}
                return f"{name.name} {name.selection}{' lags' * (name.lag_bytes > 0)}"
            case "next":
                found = await result_of(self.tail.next_messages(int(first), int(second) / 1000))
                return " ".join(["got", *(str(message.queue_offset) for message in found)])
            case "commit":
                await result_of(self.tail.commit())
            case "append":
                self.store.append(first, bytes(int(second)))
            case "flush":
                self.store.flush()
            case "durable":
                is_durable = self.store.positions().durable_offset == self.store.max_offset
                return "yes" if is_durable else "no"
            case "remove":
                self.store.remove_before(self.store.max_offset)
            case "close":
                self.store.close()
            case "later":
                timer = threading.Timer(0.05, self.later, [first])
                self.opened.callback(timer.join)
                timer.start()
            case _:
                self.opened.close()
                await result_of(self.readable.close())
        return "ok"


async def main() -> None:
    for verb, first, second in map(str.split, sys.stdin.readlines()):
        if verb in ("open", "client", "reader", "beside"):
            row = Row(verb, first)
            print("ok")
            continue
        try:
            print(await row.take(verb, first, second))
        except cairnlog.Error as error:
            print("error", error.status.name)


if __name__ == "__main__":
    asyncio.run(main())
