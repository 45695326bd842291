"""The results of the stock store and of cairnlog for a damaged store, compared with its records.

SPDX-License-Identifier: Apache-2.0
"""

import zlib
from dataclasses import dataclass, field, replace
from pathlib import Path

from rocketmq.stock_judge import Record

from .bases import Base, Truth, slice_of

Place = tuple[str, int, int]
Numbers = frozenset[int]
"""Records, as indexes into the base's `truth`."""
NONE: Numbers = frozenset()
_ERROR = -1
# The topic of the message that is appended to each store after the check.
_AFTERWARDS = "afterwards"
_RECORD_CRC_BYTES = 20


@dataclass(frozen=True)
class Kept:
    """The content of an open store."""

    log: Numbers = NONE
    """Records that a read at their position in the log returns unchanged."""
    queues: Numbers = NONE
    """Records that a read of their queue returns unchanged."""
    reported: Numbers = NONE
    """Records whose queue offset gives an error. After the queues are built again, it gives the
    record. If they cannot be built because the log is damaged elsewhere, the record must be in the
    log."""
    wrong: tuple[tuple[Place, int], ...] = ()
    """Places that return a wrong record, or a record where there was none, with its CRC-32."""
    end: int = 0
    """One past the last byte of the log."""
    not_rebuilt: bool = False
    """Whether the log was too damaged to build the queues again."""


@dataclass(frozen=True)
class Stock:
    """The result of RocketMQ for a store."""

    kept: Kept | None
    """None if RocketMQ could not load the store or threw an exception."""
    said: str = ""


@dataclass(frozen=True)
class Ours:
    """The result of cairnlog for a store."""

    kept: Kept | None
    """None if cairnlog refused to open the store."""
    set_aside: Numbers = NONE
    """Records that opening copied to lost+found."""
    damage: str | None = None
    """The damage that opening reported."""
    refused: str = ""
    """The status of the refusal."""
    said: str = ""
    changed: tuple[str, ...] = ()
    """Files that a refused opening has changed. There must be none."""
    read: Numbers = NONE
    """Records that read-only readers find in a store that cairnlog refuses to open."""
    cut: Kept | None = None
    """The content after opening with the permission to cut the log. None if that is refused too."""
    cut_set_aside: Numbers = NONE
    complaints: tuple[str, ...] = ()
    """Errors that must never happen."""


@dataclass
class Damaged:
    """The state of the records after the damage."""

    intact: set[int] = field(default_factory=set)
    """Records with all bytes unchanged, in a log file of the right size."""
    log_changed: bool = False
    """Whether any byte or file name of the log changed."""
    altered: dict[int, int] = field(default_factory=dict)
    """Records in which only bytes without a CRC changed, with the CRC-32 of the changed record."""


def look_at_damage(root: Path, base: Base) -> Damaged:
    """Compares the log files with the records that they had."""
    damaged = Damaged(log_changed=_log(root) != _log(base.root))
    for number, record in enumerate(base.truth):
        name = f"{record.offset - record.offset % base.segment_bytes:020d}"
        path = root / "commitlog" / name
        if not path.is_file() or path.stat().st_size != base.segment_bytes:
            continue
        data = slice_of(root, base.segment_bytes, record.offset, record.size)
        if data == record.data:
            damaged.intact.add(number)
        elif data is not None and _only_altered(record, data, base.record_crc):
            damaged.altered[number] = zlib.crc32(data)
    return damaged


def _log(root: Path) -> dict[str, bytes | None]:
    files = (root / "commitlog").glob("*")
    return {path.name: path.read_bytes() if path.is_file() else None for path in files}


def _only_altered(record: Truth, data: bytes, record_crc: bool) -> bool:
    begin, end = record.body
    # The CRC of the whole record is a property. If its bytes changed, readers do not recognize it
    # and skip the check.
    if record_crc and data[-_RECORD_CRC_BYTES:] == record.data[-_RECORD_CRC_BYTES:]:
        return False
    # Readers need the size, the magic number and the body CRC to find and check the body, so they
    # detect a change of these.
    head = slice(0, 12)
    return data[begin:end] == record.data[begin:end] and data[head] == record.data[head]


def stock_view(line: Record, base: Base) -> Stock:
    """Parses a survey of tests/rocketmq/stock."""
    if not line.get("loaded") or "threw" in line:
        return Stock(None, str(line.get("threw", "does not load")))
    kept = _kept(line["kept"], line["queues"], base, line["max"])
    return Stock(kept, str(line.get("threw_at_read", "")))


def our_view(line: Record, base: Base) -> Ours:
    """Parses the output of ``cairnlog-test-writer look``."""
    for name in ("panicked", "failed"):
        if name in line:
            return Ours(None, complaints=(f"{name}: {line[name]}",))
    if "opened" in line:
        told = line["opened"]
        return Ours(
            _ours_kept(told, base),
            _equal(told["lost_and_found"], base),
            told["damage"],
            complaints=tuple(told["complaints"]),
        )
    cut = line.get("cut")
    return Ours(
        None,
        refused=line["refused"],
        said=line["said"],
        changed=tuple(line["changed"]),
        read=_equal(line["read"], base),
        cut=_ours_kept(cut, base) if cut else None,
        cut_set_aside=_equal(cut["lost_and_found"], base) if cut else NONE,
        complaints=tuple(cut["complaints"]) if cut else (),
    )


def _ours_kept(told: Record, base: Base) -> Kept:
    kept = _kept(told["kept"], told["queues"], base, told["end"], told["scanned"])
    if told["rebuilt"] is None:
        return replace(kept, reported=kept.reported & kept.log, not_rebuilt=True)
    rebuilt = _kept(told["kept"], told["rebuilt"], base, told["end"])
    return replace(kept, reported=kept.reported & rebuilt.queues, wrong=kept.wrong + rebuilt.wrong)


def _kept(
    found: list[int | None],
    queues: list[Record],
    base: Base,
    end: int,
    scanned: list[tuple[int, int]] | None = None,
) -> Kept:
    places = {record.place: number for number, record in enumerate(base.truth) if record.place}
    served: set[int] = set()
    reported: set[int] = set()
    wrong: list[tuple[Place, int]] = []
    for queue in queues:
        for index, crc in enumerate(queue["found"], queue["min"]):
            place = (queue["topic"], queue["queue"], index)
            number = places.get(place)
            if crc is None or queue["topic"] == _AFTERWARDS:
                continue
            if crc == _ERROR:
                reported |= {number} if number is not None else set()
            elif number is not None and base.truth[number].crc == crc:
                served.add(number)
            else:
                wrong.append((place, crc))
    at = {record.offset: record.crc for record in base.truth}
    wrong += [(("log", 0, where), crc) for where, crc in scanned or () if at.get(where) != crc]
    log = _equal(found, base)
    return Kept(log, frozenset(served), frozenset(reported), tuple(wrong), end)


def _equal(found: list[int | None], base: Base) -> Numbers:
    pairs = enumerate(zip(found, base.truth, strict=True))
    return frozenset(number for number, (crc, record) in pairs if crc == record.crc)
