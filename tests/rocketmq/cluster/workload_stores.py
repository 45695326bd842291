"""The two kinds of store on which a workload runs, and how it looks into each.

SPDX-License-Identifier: Apache-2.0
"""

import json
import re
from collections.abc import Iterator
from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass
from functools import partial

import cairnlog
from servers import LIMIT_SECONDS, LIST_VALUES, Server, wait_for

# The request of `mqadmin consumerProgress`.
CONSUME_STATS = 208
# No lease ends during a run, however slow the machine is.
OPTIONS = {"preset": "jobs", "cluster_timeout_ms": LIMIT_SECONDS * 1000, "cluster_lease_ms": "1h"}


@dataclass(frozen=True)
class InDirectory:
    store: cairnlog.Store

    def open(self) -> AbstractContextManager[cairnlog.Store]:
        """All programs use the same object."""
        return nullcontext(self.store)

    def knows_group(self, group: str) -> bool:
        return group in self.store.groups()

    def ready(self, group: str, topics: list[str]) -> int:
        count = sum(self.store.backlog(group, topic).ready for topic in topics)
        # It includes the jobs that are not in their queues yet.
        assert self.store.wait_dispatched(self.store.max_offset, LIMIT_SECONDS)
        return count


@dataclass(frozen=True)
class OnCluster:
    name_server: Server
    broker: Server
    address: str
    """The address for the programs. It can lead through a proxy."""

    def open(self) -> cairnlog.Store:
        """Each program has its own connections, and its own knowledge of the routes."""
        return cairnlog.Store.open(self.address, **OPTIONS)

    def knows_group(self, group: str) -> bool:
        """Whether the name server has recorded a topic of the group."""
        return bool(self.name_server.ask(LIST_VALUES, namespace=f"CAIRNLOG_RETRIES_{group}"))

    def ready(self, group: str, topics: list[str]) -> int:
        """Asks the broker, because `backlog` counts a retry in a shared queue for each topic."""
        queues = self._queues(group, [*topics, f"%CAIRN_RETRY%{group}"])
        return sum(queue["brokerOffset"] - queue["consumerOffset"] for queue in queues)

    def records(self, group: str, topics: list[str]) -> int:
        """Counts the records in some topics, and in those for the group's failed jobs."""
        queues = self._queues(group, [*topics, f"%CAIRN_RETRY%{group}", f"%DLQ%{group}"])
        return sum(queue["brokerOffset"] for queue in queues)

    def _queues(self, group: str, topics: list[str]) -> Iterator[dict[str, int]]:
        for topic in topics:
            # A busy broker refuses requests.
            ask = partial(self.broker.ask, CONSUME_STATS, consumerGroup=group, topic=topic)
            text = wait_for(ask)
            # The answer is not JSON, because the keys of its table are objects.
            yield from map(json.loads, re.findall(r"}:({[^{}]*})", text))
