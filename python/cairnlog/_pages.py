"""Iterators over the jobs of all pages."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator
from itertools import chain

from ._native import JobInfo, ReadableStore


def _pages(store: ReadableStore, group: str, topic: str, state: str) -> Iterator[list[JobInfo]]:
    cursor = None
    while True:
        page = store.job_page(group, topic, state, cursor, 1000)
        yield page.jobs
        if (cursor := page.cursor) is None:
            return


def all_jobs(store: ReadableStore, group: str, topic: str, state: str) -> Iterator[JobInfo]:
    """Reads the first page at once, so that the call itself raises for a wrong argument."""
    pages = _pages(store, group, topic, state)
    return chain(next(pages), chain.from_iterable(pages))


async def all_jobs_in_loop(
    store: ReadableStore, group: str, topic: str, state: str
) -> AsyncIterator[JobInfo]:
    pages = _pages(store, group, topic, state)
    while (jobs := await asyncio.to_thread(lambda: next(pages, None))) is not None:
        for job in jobs:
            yield job
