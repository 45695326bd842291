"""Reads the records of a log, also those that a scan leaves out."""

from collections.abc import Iterator

from cairnlog import MessageView, ReadableStore


def all_records(store: ReadableStore) -> Iterator[MessageView]:
    offset = store.min_offset
    while batch := store.read_log(offset, max_messages=1024):
        yield from batch
        offset = batch.next_offset
