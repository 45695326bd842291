"""The judge of `make failover` accepts a good history, and finds each kind of fault.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import pytest

from failover.judge import History, Position, Record, Report, Sent, faults


def at(number):
    return Position(100 * number, 0, number)


def work(worker, body, attempt=0):
    return [Report(worker, what, body, attempt) for what in ("got", "finished")]


def good():
    sent = [
        Sent("plain", position=at(0)),
        Sent("first", unique_key="u", position=at(1)),
        Sent("duplicate", unique_key="u", position=at(1), is_repeated=True),
        Sent("soon", delay_ms=1, key="k", position=at(2)),
        Sent("cancelled", delay_ms=1000, key="k", position=at(3)),
        Sent("fails!"),
        Sent("never stored"),
    ]
    log = [
        Record("plain", at(0)),
        Record("first", at(1)),
        Record("soon", at(2), waits=True),
        Record("cancelled", at(3), waits=True),
        Record("soon", at(4)),
        Record("fails!", at(5)),
    ]
    reports = [Report("killed", "got", "plain", 0), *work("b", "fails!", 1)]
    reports += [line for body in ("plain", "first", "soon", "fails!") for line in work("a", body)]
    return History(sent, {"k": 1}, {"k": 500}, reports, {"killed"}), log


def test_a_good_history_has_no_fault():
    assert faults(*good()) == []


def test_a_killed_worker_may_have_appended_a_retry():
    history, log = good()
    history.reports += [Report("killed", "got", "fails!", 0), *work("a", "fails!", 1)]
    assert faults(history, log) == []


def test_the_call_of_a_killed_worker_may_finish_what_another_one_got():
    history, log = good()
    history.reports.remove(Report("a", "finished", "fails!", 0))
    history.reports += [Report("killed", "got", "fails!", 0), Report("a", "refused", "fails!", 0)]
    assert faults(history, log) == []


CHANGES = [
    ("lost", lambda h, log: log.pop(0)),
    ("stored more than once", lambda h, log: log.append(Record("plain", at(6)))),
    ("stored more than once", lambda h, log: log.append(Record("fails!", at(6)))),
    ("stored more than once", lambda h, log: log.append(Record("duplicate", at(6)))),
    ("stored more than once", lambda h, log: log.append(Record("soon", at(6), waits=True))),
    ("stored, but never sent", lambda h, log: h.sent.pop(0)),
    ("wrong position", lambda h, log: setattr(h.sent[0], "position", Position(0, 0, 1))),
    ("wrong position", lambda h, log: setattr(h.sent[2], "position", at(0))),
    ("wrong position", lambda h, log: setattr(h.sent[3], "position", at(4))),
    ("wrong about a repetition", lambda h, log: setattr(h.sent[1], "is_repeated", True)),
    ("wrong about a repetition", lambda h, log: setattr(h.sent[2], "is_repeated", False)),
    ("delivered too often", lambda h, log: log.append(Record("soon", at(6)))),
    ("neither delivered nor cancelled", lambda h, log: h.cancels.clear()),
    ("wrong count of cancel", lambda h, log: h.cancels.update(k=0)),
    ("wrong count of cancel", lambda h, log: h.cancels.update(k=2)),
    ("delivered after its cancel", lambda h, log: h.ends_of_cancels.update(k=399)),
    ("consumed, but not in the topic", lambda h, log: h.reports.extend(work("a", "cancelled"))),
    ("not consumed", lambda h, log: log.append(Record("never stored", at(6)))),
    ("not consumed", lambda h, log: h.reports.__delitem__(slice(1, 3))),
    ("consumed again", lambda h, log: h.reports.extend(work("a", "first"))),
    ("consumed again", lambda h, log: h.reports.extend(work("killed", "first"))),
    ("consumed again", lambda h, log: h.reports.extend(work("a", "fails!", 1))),
    ("consumed again", lambda h, log: h.killed.clear()),
    ("retried without a failure", lambda h, log: h.reports.extend(work("a", "plain", 1))),
    ("taken from", lambda h, log: h.reports.append(Report("a", "refused", "first", 0))),
]


@pytest.mark.parametrize(("fault", "change"), CHANGES, ids=[fault for fault, _ in CHANGES])
def test_a_fault_is_found(fault, change):
    history, log = good()
    change(history, log)
    assert any(found.startswith(fault) for found in faults(history, log))
