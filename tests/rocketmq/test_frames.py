"""The programs zstd and lz4 read the bodies that cairnlog has compressed.

An append checks its result only with the decoder of the same library. These programs have the
decoders on which RocketMQ's clients are built.

SPDX-License-Identifier: Apache-2.0
"""

import random
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from cairnlog import Message, Store, encode_batch
from harness.log_records import body_as_stored

# Where a record has its system flag.
SYS_FLAG_AT = 36
SYS_FLAGS = {"lz4": 0x101, "zstd": 0x201}


def contents() -> Iterator[bytes]:
    """Each kind of block, with sizes around those of the blocks of both methods."""
    draw = random.Random(1)
    orders = b"".join(b"order %d of pears, " % draw.randrange(10**6) for _ in range(50_000))
    letters = bytes(draw.choices(b"eeeetttaaoin shrdlu", k=len(orders)))
    mixed = b"".join(bytes(150_000) + draw.randbytes(150_000) for _ in range(4))
    for size in (300, 4_000, 65_535, 65_536, 65_537, 131_071, 131_072, 131_073, 1_000_000):
        yield from (orders[:size], mixed[:size], letters[: size // 2] + orders[: size - size // 2])


def stored_body(store: Store, physical_offset: int, method: str) -> bytes:
    record = bytes(next(store.scan(physical_offset, unpack=False)).record)
    assert int.from_bytes(record[SYS_FLAG_AT:][:4]) == SYS_FLAGS[method]
    return body_as_stored(record)


def decompressed_by(program: str, body: bytes) -> bytes:
    return subprocess.check_output([program, "-d", "-c"], input=body)


@pytest.mark.parametrize("method", SYS_FLAGS)
def test_the_program_of_a_method_reads_our_bodies(tmp_path: Path, method: str) -> None:
    with Store.open(tmp_path, segment_size_bytes="16M") as store:
        for content in contents():
            placed = store.append("t", content, compression=method)
            body = stored_body(store, placed.physical_offset, method)
            assert decompressed_by(method, body) == content


@pytest.mark.parametrize("method", SYS_FLAGS)
def test_the_program_of_a_method_reads_a_padded_pack(tmp_path: Path, method: str) -> None:
    with Store.open(tmp_path, segment_size_bytes="16M") as store:
        for count in (*range(40, 80), 100_000):
            items = encode_batch([Message("t", "x")] * count)
            placed = store.append_packed("t", items, compression=method)
            body = stored_body(store, placed.physical_offset, method)
            assert len(body) >= count
            # The first item has a note that the append removes.
            assert decompressed_by(method, body) == items[:4] + bytes(8) + items[12:]
