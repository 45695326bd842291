"""Reads the records of a log, also those that a scan leaves out."""

from collections.abc import Iterator

from cairnlog import MessageView, ReadableStore


def all_records(store: ReadableStore) -> Iterator[MessageView]:
    offset = store.min_offset
    while batch := store.read_log(offset, max_messages=1024):
        yield from batch
        offset = batch.next_offset


def body_as_stored(record: bytes | memoryview) -> bytes:
    """Cuts the body out of a record. A compressed one stays compressed."""
    ipv6_hosts = (int.from_bytes(record[36:40]) & 0x30).bit_count()
    rest = record[84 + 12 * ipv6_hosts :]
    return bytes(rest[4:][: int.from_bytes(rest[:4])])
