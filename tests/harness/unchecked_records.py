"""Stores records that an append would refuse, as a broker can. No worker may have read them yet."""

import zlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

from cairnlog import AppendResult, Store

_RECORD_CRC = b"__CRC32#"
_SYS_FLAG = slice(36, 40)
_ZSTD = 0x201


def rewrite(store: Store, placed: AppendResult, change: Callable[[bytes], bytes]) -> None:
    """Changes a record in its log file, and corrects the CRC at its end. Its size must stay."""
    record = change(bytes(store.read_at(placed.physical_offset).record))
    checked = record[: record.rindex(_RECORD_CRC)]
    digits = f"{zlib.crc32(checked) & 0x7FFFFFFF:010}"[::-1]
    index = placed.physical_offset % store.segment_size_bytes
    path = Path(store.path) / "commitlog" / f"{placed.physical_offset - index:020}"
    with path.open("r+b") as file:
        file.seek(index)
        file.write(checked + _RECORD_CRC + f"\x01{digits}\x02".encode())


def append_unreadable(store: Store, topic: str, **fields: Any) -> None:
    """Appends a body that is marked as compressed, but is not."""

    def mark(record: bytes) -> bytes:
        return record[: _SYS_FLAG.start] + _ZSTD.to_bytes(4) + record[_SYS_FLAG.stop :]

    placed = store.append(topic, b"no zstd", **fields)
    store.wait_dispatched(placed.end_offset)
    rewrite(store, placed, mark)
