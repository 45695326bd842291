"""A job commits with the rows of a database, and is appended once, whatever its relays do.

SPDX-License-Identifier: Apache-2.0
"""

import json
import logging
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import UTC, datetime, timedelta

import pytest
from prometheus_client import CollectorRegistry

import cairnlog
from cairnlog import JobState, Outbox, Store
from cairnlog.prometheus import StoreCollector
from cairnlog.testing import drain
from databases import Database
from harness.log_records import all_records
from shop_with_outbox import SMALL, Died, failing


def add(outbox, database, body="Ada", topic="mails", **fields):
    with database.transaction() as connection:
        return outbox.append(connection, topic, body, **fields)


def work(store, topic="mails"):
    done = []
    drain(store, "g", topic, lambda job: done.append(job.message.text()))
    return done


def rows(database):
    return database.run("SELECT COUNT(*) FROM cairnlog_outbox")[0][0]


def relay_with(store, database, start, act):
    """Relays, and calls `act` before the first statement that begins so."""
    acts = [act]
    before = lambda sql: sql.startswith(start) and acts and acts.pop()()  # noqa: E731
    count = Outbox(store, lambda: failing(database, before)).relay()
    assert not acts
    return count


def die():
    raise Died


def relay_and_die(store, database):
    with pytest.raises(Died):
        relay_with(store, database, "DELETE", die)


def replace_all_log_files(store):
    end = store.max_offset
    while store.min_offset < end:
        for _ in range(10):
            store.append("filler", bytes(15_000))
        work(store, "filler")
        store.flush()
        store.remove_expired()


def test_a_job_exists_if_and_only_if_its_transaction_commits(store, database, outbox):
    with closing(database.connect()) as connection:
        outbox.append(connection, "mails", "rolled back")
        connection.rollback()
        first = outbox.append(connection, "mails", "first")
        database.execute(connection, "SAVEPOINT part")
        outbox.append(connection, "mails", "undone")
        database.execute(connection, "ROLLBACK TO part")
        outbox.append(connection, "mails", "second")
        assert store.job_state("g", first) is JobState.UNKNOWN
        connection.commit()
    assert outbox.relay() == 2 and outbox.relay() == 0 and rows(database) == 0
    assert store.job_state("g", first) is JobState.READY
    assert work(store) == ["first", "second"]


def test_an_open_transaction_holds_no_other_one_back(kind, store, database, outbox):
    add(outbox, database, "before")
    outbox.relay()
    with database.transaction() as connection:
        outbox.append(connection, "mails", "slow")
        # SQLite has one writer at a time.
        others = [] if kind == "sqlite" else [add(outbox, database, "fast") for _ in range(3)]
        assert outbox.relay() == len(others)
    assert outbox.relay() == 1
    assert work(store) == ["before", *["fast"] * len(others), "slow"]


def test_a_job_keeps_its_fields(store, database, outbox):
    body, properties = bytes(range(256)), {"trace": "gr\xfc\xdfe \U0001f600 %s ? ' \0"}
    fields = {"tag": "new", "keys": ["a", "b"], "properties": properties, "flag": 7, "priority": 2}
    before = datetime.now(UTC) - timedelta(seconds=1)
    later = add(outbox, database, body, delay=3600, expires=60, **fields)
    level = add(outbox, database, "level", "texts", delay_level=18, queue_id=3)
    after = datetime.now(UTC)
    time.sleep(0.05)
    outbox.relay()
    job = store.job("g", later.upper())
    assert before < job.due - timedelta(hours=1) <= after
    assert before < store.job("g", level).due - timedelta(hours=2) <= after
    message, own = job.message, job.message.properties
    assert (message.content(), message.tag, message.keys, message.flag) == (
        body,
        "new",
        ["a", "b"],
        7,
    )
    assert (own["trace"], own["CAIRN_OUTBOX_ID"], own["REAL_QID"]) == (
        properties["trace"],
        later,
        "2",
    )
    assert int(own["CAIRN_EXPIRES_MS"]) == int(own["TIMER_DELIVER_MS"]) + 60_000
    assert store.job("g", level).message.properties["REAL_QID"] == "3"


def test_a_late_relay_delivers_no_stale_job(store, database, outbox):
    add(outbox, database, "stale", expires=0.01)
    add(outbox, database, "fresh", expires=3600)
    time.sleep(0.05)
    assert outbox.relay() == 2 and work(store) == ["fresh"]


def test_a_late_relay_still_debounces(store, database, outbox):
    ids = [add(outbox, database, str(at), debounce_key="k", delay=0.01) for at in range(3)]
    add(outbox, database, "other", debounce_key="l", delay=0.01)
    time.sleep(0.05)
    relay_and_die(store, database)
    assert outbox.relay() == 0 and rows(database) == 0 and work(store) == ["2", "other"]
    assert store.job_state("g", ids[0]) is JobState.UNKNOWN


@pytest.mark.parametrize("level", ["READ UNCOMMITTED", "SERIALIZABLE"])
def test_the_isolation_level_of_the_program_does_not_count(kind, store, database, outbox, level):
    def connect():
        connection = database.connect()
        if kind != "sqlite":
            scope = "CHARACTERISTICS AS" if kind == "postgresql" else ""
            database.execute(connection, f"SET SESSION {scope} TRANSACTION ISOLATION LEVEL {level}")
        return connection

    outbox.relay()
    with closing(database.connect()) as connection:
        outbox.append(connection, "mails", "never committed")
        assert Outbox(store, connect).relay() == 0


def test_several_processes_create_the_tables(store, database):
    with ThreadPoolExecutor(6) as threads:
        list(threads.map(Outbox.create_tables, [Outbox(store, database.connect)] * 6))
    assert rows(database) == 0


@pytest.mark.parametrize("kind", ["sqlite"], indirect=True)
def test_sqlite_can_have_wrong_text_and_another_encoding(tmp_path, store, database, outbox):
    database.run("INSERT INTO cairnlog_outbox (topic, body) VALUES (CAST(x'ff' AS TEXT), 'x')")
    add(outbox, database, "first")
    assert outbox.relay() == 1 and outbox.metrics().refused == 1
    wide = Database("sqlite", f"{tmp_path}/wide.db")
    with wide.transaction() as connection:
        connection.executescript("PRAGMA encoding='UTF-16'; CREATE TABLE orders (name)")
    outbox = Outbox(store, wide.connect)
    outbox.create_tables(), add(outbox, wide, "second")
    assert outbox.relay() == 1 and work(store) == ["first", "second"]


def test_the_id_of_a_row_names_its_job_in_all_calls(store, database, outbox):
    scheduled, ready, failed = (add(outbox, database, delay=delay) for delay in (3600, 0, 7200))
    outbox.relay()
    assert store.cancel("mails", scheduled) == 1 and store.cancel_job(ready)
    assert store.run_now("g", failed)
    with Store.open_reader(store.path) as reader:
        assert reader.find_by_message_id("mails", failed).text() == "Ada"
    drain(store, "g", "mails", lambda _: False, max_reconsume_times=1)
    states = [store.job_state("g", id).name for id in (scheduled, ready, failed)]
    assert states == ["CANCELLED", "CANCELLED", "DEAD"]
    replace_all_log_files(store)
    assert store.retry_dead_letter("g", failed) and work(store) == ["Ada"]


def test_a_job_does_not_pass_the_id_of_its_row_on(store, database, outbox):
    first = add(outbox, database)
    outbox.relay()
    properties = store.job("g", first).message.properties
    direct = store.append("mails", "direct", properties=properties).offset_message_id
    second = add(outbox, database, properties=properties)
    assert (
        outbox.relay() == 1 and "CAIRN_OUTBOX_ID" not in store.job("g", direct).message.properties
    )
    assert store.job("g", second).message.properties["CAIRN_OUTBOX_ID"] == second


@pytest.mark.parametrize(
    ("topic", "body", "fields", "text"),
    [
        ("a b", "x", {}, "topic"),
        ("mails", bytes(17_000), {}, "body"),
        ("mails", "x", {"keys": ["a b"]}, "space"),
        ("mails", "x", {"properties": {"long": "x" * 32_700}}, "properties"),
        ("plain", "x", {"priority": 1}, "no priorities"),
        ("mails", "x", {"deliver_at": 1_900_000_000}, "seconds"),
        ("mails", "x", {"reconsume_times": 1}, "reconsume_times"),
    ],
    ids=lambda value: str(value)[:12],
)
def test_a_wrong_job_fails_inside_its_transaction(database, outbox, topic, body, fields, text):
    with database.transaction() as connection:
        with pytest.raises(cairnlog.Error, match=text):
            outbox.append(connection, topic, body, **fields)
        outbox.append(connection, "mails", "right")
    assert outbox.relay() == 1 and rows(database) == 0


def test_a_refused_row_stays_and_blocks_no_other(store, database, outbox):
    wrong = {
        "{": "a JSON object",
        '{"delay": 5}': "found delay",
        '{"keys": "a"}': "an array of strings",
        '{"priority": -1}': "priority is wrong",
        '{"expires_at_ms": 1900000000}': "in seconds",
        '{"unique_key": "a", "debounce_key": "b"}': "at most one",
        json.dumps({"keys": ["a\0 b"]}): "space",
    }
    insert = "INSERT INTO cairnlog_outbox (topic, body, options) VALUES (?, ?, ?)"
    for options in wrong:
        database.run(insert, "mails", b"wrong", options)
    database.run("INSERT INTO cairnlog_outbox (id, topic, body) VALUES ('7', 'mails', 'wrong')")
    database.run("INSERT INTO cairnlog_outbox (topic, body) VALUES ('mails', 'of a trigger')")
    database.run("UPDATE cairnlog_outbox SET created_at_ms = created_at_ms - 90000")
    assert timedelta(seconds=90) <= outbox.metrics().oldest_age < timedelta(seconds=600)
    assert outbox.relay() == 1 and work(store) == ["of a trigger"]
    errors = database.run("SELECT error FROM cairnlog_outbox ORDER BY seq")
    for (error,), text in zip(errors, [*wrong.values(), "UUID"], strict=True):
        assert text in error
    registry = CollectorRegistry()
    registry.register(StoreCollector(store, "shop", outbox))
    sample = registry.get_sample_value
    assert sample("cairnlog_outbox_rows", {"store": "shop", "state": "refused"}) == len(errors)
    assert sample("cairnlog_outbox_oldest_row_seconds", {"store": "shop"}) == 0
    database.run("UPDATE cairnlog_outbox SET options = '{}', error = NULL")
    assert outbox.relay() == len(wrong)


@pytest.mark.parametrize("retention", [False, True])
@pytest.mark.parametrize(
    ("fields", "meanwhile"),
    [
        ({}, "work"),
        ({}, "cancel"),
        ({}, "purge"),
        ({"delay": 3600}, "cancel"),
        ({"delay": 3600, "expires": 60, "priority": 1}, "work"),
        ({"unique_key": "k"}, "cancel"),
        ({"unique_key": "k", "unique": "until_finished"}, "work"),
        ({"debounce_key": "k", "delay": 3600}, "work"),
    ],
    ids=str,
)
def test_a_row_is_not_relayed_twice(
    tmp_path, store, database, outbox, fields, meanwhile, retention
):
    ids = [add(outbox, database, **fields) for _ in range(2)]
    relay_and_die(store, database)
    match meanwhile:
        case "work":
            assert work(store)
        case "cancel":
            assert sum(map(store.cancel_job, ids))
        case "purge":
            store.purge_topic("mails")
    if retention:
        replace_all_log_files(store)
    store.close()
    for file in (tmp_path / "store/jobtable").glob("*"):
        file.unlink()
    with Store.open(tmp_path / "store", **SMALL) as store:
        assert rows(database) == 2 and Outbox(store, database.connect).relay() == 0
        assert rows(database) == 0 and work(store) == []


@pytest.mark.parametrize("retention", [False, True])
def test_a_relay_that_sleeps_with_its_rows_repeats_none(store, database, outbox, retention):
    def meanwhile():
        assert outbox.relay() == 1 and work(store) == ["Ada"]
        if retention:
            replace_all_log_files(store)

    add(outbox, database)
    outbox.relay(), work(store), add(outbox, database)
    steps = ["", ""]

    def before(sql):
        steps.append(sql)
        if sql == "COMMITTED" and steps[-3].startswith("SELECT seq"):
            meanwhile()

    assert Outbox(store, lambda: failing(database, before)).relay() == 0 and work(store) == []


def test_rows_wait_for_no_log_file_that_retention_deletes_meanwhile(store, database, outbox):
    add(outbox, database)
    assert relay_with(store, database, "SELECT seq", lambda: replace_all_log_files(store)) == 1


def test_the_store_forgets_deleted_rows(tmp_path, database):
    sizes = []
    for _ in range(6):
        with Store.open(tmp_path / "store", **SMALL) as store:
            outbox = Outbox(store, database.connect)
            outbox.create_tables()
            with database.transaction() as connection:
                for number in range(600):
                    outbox.append(connection, "mails", str(number))
            assert outbox.relay() == 600 and work(store) == [str(number) for number in range(600)]
            replace_all_log_files(store)
            notes = [it.size_bytes for it in all_records(store) if it.property("CAIRN_NOTE")]
            assert sum(notes) < 1000
        sizes.append(sum(file.stat().st_size for file in (tmp_path / "store/jobtable").iterdir()))
    assert sizes[-1] < 3 * 600 * 2 * 26, sizes


def test_a_batch_has_a_limited_size(tmp_path, database):
    statements = []
    with Store.open(tmp_path / "large", preset="jobs") as store:
        outbox = Outbox(store, lambda: failing(database, statements.append))
        outbox.create_tables()
        for _ in range(7):
            add(outbox, database, bytes(3 << 20))
        assert outbox.relay() == 7
    assert sum(sql.startswith("DELETE") for sql in statements) == 2


def test_a_table_serves_one_store(tmp_path, store, database, outbox):
    outbox.relay()
    add(outbox, database)
    with Store.open(tmp_path / "other", **SMALL) as other:
        with pytest.raises(cairnlog.InvalidArgumentError, match="belongs to another store"):
            Outbox(other, database.connect).relay()
        database.run("DELETE FROM cairnlog_outbox_store")
        assert Outbox(other, database.connect).relay() == 1
    with pytest.raises(cairnlog.InvalidArgumentError, match="belongs to another store"):
        outbox.relay()


def test_a_backup_and_a_second_table_know_their_rows(tmp_path, store, database, outbox):
    second = Outbox(store, database.connect, "second")
    second.create_tables()
    add(outbox, database, "first"), relay_and_die(store, database)
    add(second, database, "second")
    assert second.relay() == 1 and work(store) == ["first", "second"]
    replace_all_log_files(store)
    cairnlog.backup(store.path, tmp_path / "copy")
    with Store.open(tmp_path / "copy", **SMALL) as copy:
        assert Outbox(copy, database.connect).relay() == 0 and rows(database) == 0


def test_the_relay_outlasts_failures_of_its_database(store, database, caplog):
    with store.consumer("g", "mails") as consumer, Outbox(store, database.connect) as outbox:
        while "its relay fails" not in caplog.text:
            time.sleep(0.01)
        outbox.create_tables()
        add(outbox, database, "parent")
        (job,) = consumer.poll(1, 60)
        assert job.message.text() == "parent" and job.acknowledge()
        add(outbox, database, "last")
    assert rows(database) == 0
    assert [record.levelno for record in caplog.records].count(logging.ERROR) == 1
    caplog.clear()


def test_a_database_that_does_not_sync_causes_a_warning(kind, store, database, outbox, caplog):
    setting = {
        "sqlite": "PRAGMA synchronous=NORMAL",
        "postgresql": "SET synchronous_commit=off",
        "mariadb": "SET GLOBAL innodb_flush_log_at_trx_commit=2",
    }[kind]

    def connect():
        connection = database.connect()
        database.execute(connection, setting)
        return connection

    outbox.relay()
    hasty = Outbox(store, connect)
    hasty.relay(), hasty.relay()
    if kind == "mariadb":
        database.run("SET GLOBAL innodb_flush_log_at_trx_commit=1")
    database.run("INSERT INTO cairnlog_outbox (topic, body) VALUES ('', 'x')"), outbox.relay()
    while "is refused" not in caplog.text:
        time.sleep(0.01)
    assert caplog.text.count("does not sync its commits") == 1


def test_wrong_arguments_are_refused(store, database, outbox):
    with pytest.raises(cairnlog.InvalidArgumentError, match="name of the table"):
        Outbox(store, database.connect, "a; DROP TABLE orders")
    with closing(database.connect()) as connection, closing(connection.cursor()) as cursor:
        with pytest.raises(TypeError, match="a function"):
            Outbox(store, connection)
        with pytest.raises(TypeError, match="expected a connection"):
            outbox.append(cursor, "mails", "Ada")


def test_an_append_needs_only_the_right_to_insert(kind, store, database, outbox):
    if kind == "sqlite":
        database.run("DROP TABLE cairnlog_outbox_store")
    else:
        user = "clerk" if kind == "postgresql" else "clerk@'127.0.0.1'"
        database.run(f"CREATE USER {user}")
        database.run(f"GRANT INSERT ON cairnlog_outbox TO {user}")
    add(outbox, Database(kind, database.name, user="clerk"))
    assert rows(database) == 1


def test_an_append_hides_no_error_that_can_end_its_transaction(database, outbox):
    def before(sql):
        if sql.startswith("SELECT"):
            raise TimeoutError

    with closing(failing(database, before)) as connection, pytest.raises(TimeoutError):
        outbox.append(connection, "mails", "Ada")
