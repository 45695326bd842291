"""Iterators over the jobs of all pages."""

import asyncio
from collections.abc import AsyncIterator, Iterator
from itertools import chain

from ._native import JobInfo, ReadableStore

_PAGE_JOBS = 1000


def _pages(
    store: ReadableStore, group: str, topic: str, state: str, key: str | None
) -> Iterator[list[JobInfo]]:
    cursor = None
    while True:
        if key is None:
            page = store.job_page(group, topic, state, cursor, _PAGE_JOBS)
        else:
            page = store.job_page_with_key(group, topic, state, key, cursor, _PAGE_JOBS)
        yield page.jobs
        if (cursor := page.cursor) is None:
            return


def all_jobs(
    store: ReadableStore, group: str, topic: str, state: str, key: str | None
) -> Iterator[JobInfo]:
    """Reads the first page at once, so that the call itself raises for a wrong argument."""
    pages = _pages(store, group, topic, state, key)
    return chain(next(pages), chain.from_iterable(pages))


async def all_jobs_in_loop(
    store: ReadableStore, group: str, topic: str, state: str, key: str | None
) -> AsyncIterator[JobInfo]:
    pages = _pages(store, group, topic, state, key)
    while (jobs := await asyncio.to_thread(lambda: next(pages, None))) is not None:
        for job in jobs:
            yield job
