"""Names the ways in which outcomes may differ, and finds errors that must never happen.

SPDX-License-Identifier: Apache-2.0
"""

from collections.abc import Callable
from dataclasses import dataclass

from .bases import Base
from .views import NONE, Damaged, Kept, Numbers, Ours, Stock

_FILES = ("MISSING_FILE", "FOREIGN_FILE", "WRONG_FILE_SIZE")


@dataclass(frozen=True)
class Outcome:
    """The results of RocketMQ and cairnlog for one store, and the records that it had."""

    base: Base
    damaged: Damaged
    stock: Stock
    ours: Ours

    @property
    def stock_keeps(self) -> Numbers:
        """All undamaged records that RocketMQ returns from the log or from a queue."""
        kept = self.stock.kept
        return kept.log | kept.queues if kept else NONE

    def behind(self, end: int) -> Numbers:
        """The undamaged records at or after the offset `end`."""
        truth = self.base.truth
        return frozenset(number for number in self.damaged.intact if truth[number].offset >= end)


def failures(outcome: Outcome) -> list[str]:
    """Returns a sentence for each error that must never happen."""
    ours = outcome.ours
    # A damaged queue offset in a record can make its queue much longer.
    long = bool(outcome.damaged.altered)
    told = [one for one in ours.complaints if not (long and " goes from " in one)]
    if any(complaint.startswith(("panicked", "failed")) for complaint in ours.complaints):
        return told
    if ours.kept is not None:
        told += _failures_of(outcome, ours.kept, "the open store")
        told += _lost(outcome, ours.kept.log, "in the log of the open store")
        told += _queues_behind_log(outcome, ours.kept)
        if ours.kept.not_rebuilt and not outcome.damaged.log_changed:
            told.append("queues were not built again although the log is as it was")
        return told
    if ours.changed:
        told.append(f"opening was refused, and changed {', '.join(ours.changed)}")
    told += _lost(outcome, ours.read, "found by a reader of the refused store")
    if ours.cut is not None:
        told += _failures_of(outcome, ours.cut, "the cut store")
        told += _lost(outcome, ours.cut.log | ours.cut_set_aside, "in the cut store or lost+found")
    return told


def _failures_of(outcome: Outcome, kept: Kept, what: str) -> list[str]:
    altered = set(outcome.damaged.altered.values())
    return [
        f"{what} returns something wrong at {place}"
        for place, crc in kept.wrong
        if crc not in altered
    ]


def _lost(outcome: Outcome, kept: Numbers, where: str) -> list[str]:
    told = []
    for who, good in (
        ("RocketMQ keeps", outcome.stock_keeps),
        ("is intact", outcome.damaged.intact),
    ):
        missing = sorted(good - kept)
        if missing:
            first = outcome.base.truth[missing[0]]
            told.append(
                f"{len(missing)} not {where}: the first, which {who}, lay at {first.offset}"
            )
    return told


def _queues_behind_log(outcome: Outcome, kept: Kept) -> list[str]:
    """Every record in the log must be in its queue, or the queue must report damage there. This
    does not hold if a damaged record claims another queue offset."""
    truth = outcome.base.truth
    dispatched = {number for number in kept.log if truth[number].place}
    missing = sorted(dispatched - kept.queues - kept.reported)
    if not missing or outcome.damaged.altered:
        return []
    return [f"{len(missing)} not in their queues: the first is {truth[missing[0]].place}"]


def _same(outcome: Outcome) -> bool:
    """Both have the same messages, in the log and by queue."""
    stock, ours = outcome.stock.kept, outcome.ours.kept
    if stock is None or ours is None:
        return False
    # Both may return the same altered record from the log.
    wrong = {one for one in ours.wrong if one[0][0] != "log"}
    return (stock.log, stock.queues, set(stock.wrong)) == (ours.log, ours.queues, wrong)


def _neither_opens(outcome: Outcome) -> bool:
    """A file is too short or too long, or has a strange name."""
    # cairnlog needs a reason: damage in the log or in a state file.
    good = outcome.ours.refused == "CORRUPTION" and not outcome.damaged.log_changed
    good = good and "/config/" not in outcome.ours.said
    return outcome.stock.kept is None and outcome.ours.kept is None and not good


def _rocketmq_does_not_open(outcome: Outcome) -> bool:
    """RocketMQ refuses or throws. cairnlog has everything good: it builds queues, index and
    checkpoint again from the log."""
    return outcome.stock.kept is None and outcome.ours.kept is not None


def _queue_reported(outcome: Outcome) -> bool:
    """RocketMQ returns another message or none, and cairnlog an error for the damaged unit. Opening
    does not read what the checkpoint says is good."""
    ours = outcome.ours.kept
    return ours is not None and bool(ours.reported & ours.log) and _not_more(outcome)


def _files_do_not_fit(outcome: Outcome) -> bool:
    """A log file is missing, there twice or misnamed. RocketMQ loads what there is."""
    return outcome.stock.kept is not None and outcome.ours.refused in _FILES


def _refused(outcome: Outcome) -> bool:
    """RocketMQ does not look at the damage, returns the damaged record or skips it. A reader could
    not tell that something is missing, so cairnlog refuses the store."""
    corrupt = outcome.ours.refused == "CORRUPTION" and outcome.damaged.log_changed
    return outcome.stock.kept is not None and corrupt


def _state_file(outcome: Outcome) -> bool:
    """A file in `config/` and its `.bak` are both damaged. RocketMQ 5.3.3 does not start, and 4.9.8
    takes what it can. cairnlog names the file."""
    corrupt = outcome.ours.refused == "CORRUPTION" and "/config/" in outcome.ours.said
    return outcome.stock.kept is not None and corrupt


def _checkpoint_ahead(outcome: Outcome) -> bool:
    """RocketMQ closed the store, and its checkpoint names a message that is newer than the log. A
    damaged checkpoint looks like a log that has lost its end, so cairnlog refuses both."""
    ours = outcome.ours
    said = ours.refused == "CORRUPTION" and "the newest messages are missing" in ours.said
    return outcome.stock.kept is not None and said and ours.cut is not None


def _refused_not_cut(outcome: Outcome) -> bool:
    """RocketMQ ends the log at the damage and drops good records after it. cairnlog does so only if
    it is asked."""
    stock = outcome.stock.kept
    return _refused(outcome) and stock is not None and bool(outcome.behind(stock.end))


def _both_open(outcome: Outcome) -> bool:
    return outcome.stock.kept is not None and outcome.ours.kept is not None


def _altered(outcome: Outcome) -> bool:
    """Both return an altered record, or cairnlog refuses it. The CRC of the format covers only the
    body."""
    return _both_open(outcome) and bool(outcome.damaged.altered)


def _wrong_from_rocketmq(outcome: Outcome) -> bool:
    """RocketMQ returns another or a damaged message. cairnlog compares each record with its unit,
    its offset and its CRC."""
    stock = outcome.stock.kept
    return _both_open(outcome) and stock is not None and bool(stock.wrong) and _not_more(outcome)


def _cut_by_rocketmq(outcome: Outcome) -> bool:
    """RocketMQ ends the log earlier. cairnlog does not read again what queues and checkpoint say is
    good, and readers check each record."""
    stock, ours = outcome.stock.kept, outcome.ours.kept
    return stock is not None and ours is not None and stock.log < ours.log and _not_more(outcome)


def _behind_in_rocketmq(outcome: Outcome) -> bool:
    """RocketMQ has the record, but not in its queue. After a clean shutdown it does not check
    whether queues are complete."""
    stock, ours = outcome.stock.kept, outcome.ours.kept
    return stock is not None and ours is not None and stock.log == ours.log and _not_more(outcome)


def _not_more(outcome: Outcome) -> bool:
    """Whether cairnlog returns every undamaged record that RocketMQ returns. Records also count if
    cairnlog reports damage in their queue and returns them after building the queue again."""
    stock, ours = outcome.stock.kept, outcome.ours.kept
    return (
        stock is not None
        and ours is not None
        and (stock.log <= ours.log and stock.queues <= ours.queues | ours.reported)
    )


RULES: dict[str, Callable[[Outcome], bool]] = {
    "same": _same,
    "neither-opens": _neither_opens,
    "rocketmq-does-not-open": _rocketmq_does_not_open,
    "files-do-not-fit": _files_do_not_fit,
    "state-file-refused": _state_file,
    "refused-not-cut": _refused_not_cut,
    "refused-not-passed-over": _refused,
    "checkpoint-ahead-of-the-log": _checkpoint_ahead,
    "altered-outside-the-body": _altered,
    "queue-damage-reported": _queue_reported,
    "wrong-from-rocketmq": _wrong_from_rocketmq,
    "cut-by-rocketmq": _cut_by_rocketmq,
    "queues-behind-in-rocketmq": _behind_in_rocketmq,
}
"""The first rule that matches gives the outcome its name."""


def classify(outcome: Outcome) -> str | None:
    """Returns the name of the first rule that matches. None means an unexpected outcome."""
    for name, holds in RULES.items():
        if holds(outcome):
            return name
    return None
