"""Which rows a relay confirms, and which ones wait.

SPDX-License-Identifier: Apache-2.0
"""

import time

import pytest

from cairnlog import JobState, Outbox, Store
from databases import new_database
from harness.log_records import all_records
from shop_with_outbox import SMALL, failing
from test_outbox import add, relay_and_die, replace_all_log_files, rows, work

INSERT = "INSERT INTO cairnlog_outbox (topic, body, options) VALUES (?, ?, ?)"


def copy_of(database, store, directory):
    copy = new_database(database.kind, directory)
    Outbox(store, copy.connect).create_tables()
    ((name,),) = database.run("SELECT outbox FROM cairnlog_outbox_store")
    copy.run("INSERT INTO cairnlog_outbox_store (one, outbox) VALUES (1, ?)", name)
    return copy


def remembered(store, ids):
    replace_all_log_files(store)
    notes = "".join(it.text() for it in all_records(store) if it.property("CAIRN_NOTE") == "outbox")
    return [id for id in ids if id in notes]


@pytest.mark.parametrize("share_a_note", [False, True])
def test_a_copy_of_a_database_confirms_only_its_own_rows(
    tmp_path, store, database, outbox, share_a_note
):
    outbox.relay()
    copy = copy_of(database, store, tmp_path)
    ids = [add(outbox, database, "invoice")]
    relay_and_die(store, database)
    with copy.transaction() as connection:
        ids += [outbox.append(connection, "mails", "other") for _ in range(100)]
    relay_and_die(store, copy)
    assert work(store) == ["invoice", *["other"] * 100]
    if share_a_note:
        assert remembered(store, ids) == ids
    assert Outbox(store, copy.connect).relay() == 0 and rows(copy) == 0
    store.close()
    for file in (tmp_path / "store/jobtable").glob("*"):
        file.unlink()

    with Store.open(tmp_path / "store", **SMALL) as store:
        assert remembered(store, ids) == ids[:1]
        assert Outbox(store, database.connect).relay() == 0 and rows(database) == 0
        assert work(store) == [] and remembered(store, ids) == []


def test_a_row_with_a_priority_waits_for_its_topic(store, database, outbox):
    forms = ['{"priority":2}', '{"tag": "a",\r\n\t"priority" : 2}']
    with database.transaction() as connection:
        for number in range(600):
            database.execute(connection, INSERT, "texts", b"%d" % number, forms[number % 2])
    database.run(INSERT, "texts", b"plain", '{"priority": 0, "properties": {"priority": "1"}}')
    urgent = add(outbox, database, priority=2)
    assert outbox.relay() == 2 and store.job_state("g", urgent) is JobState.READY
    assert work(store, "texts") == ["plain"]

    statements = []
    other = Outbox(store, lambda: failing(database, statements.append))
    assert other.relay() == 0 and other.relay() == 0
    assert sum(sql.startswith("SELECT seq") for sql in statements) == 1
    assert outbox.metrics().waiting == 600 and outbox.metrics().refused == 0

    store.create_topic("texts", priorities=3)
    assert outbox.relay() == 600
    assert work(store, "texts") == [str(number) for number in range(600)]


def test_a_priority_is_refused_for_a_topic_that_was_created_without(store, database, outbox):
    store.create_topic("texts", 2)
    for topic in ("texts", "a b"):
        database.run(INSERT, topic, b"wrong", '{"priority": 1}')
    assert outbox.relay() == 0 and outbox.metrics().refused == 2


def test_an_append_to_the_table_of_another_store_warns_once(
    tmp_path, store, database, outbox, caplog
):
    with Store.open(tmp_path / "other", **SMALL) as other:
        foreign = Outbox(other, database.connect)
        add(foreign, database)
        outbox.relay()
        for appending in (Outbox(store, database.connect), foreign, foreign):
            add(appending, database)
    # The engine's messages are logged in their order.
    database.run(INSERT, "", b"wrong", "{}")
    assert outbox.relay() == 3
    while "is refused" not in caplog.text:
        time.sleep(0.01)
    assert caplog.text.count("belongs to another store") == 1
