"""The overview tells whether all is right, and an operator gets from there to single jobs.

SPDX-License-Identifier: Apache-2.0
"""

import re
from contextlib import ExitStack, suppress
from types import SimpleNamespace

import pytest
from playwright.sync_api import expect

import cairnlog
from busy import DEAD, RETRYING, busy_store
from cairnlog import Store
from scene import web
from views import card, confirm, facts, go, press, problem, rows, tab_to

STATES = ("Ready", "Running", "Scheduled", "Retrying", "Dead")
WEBHOOKS = {"group": "senders", "topic": "webhooks"}


@pytest.fixture
def busy(tmp_path):
    with busy_store(tmp_path) as store, web(tmp_path, "--allow-changes") as [_, address]:
        yield SimpleNamespace(store=store, address=address)


def keys_of(store, state):
    return [job.message.keys[0] for job in store.jobs("senders", "webhooks", state)]


def test_the_overview_has_counts_problems_and_the_jobs_of_the_last_minutes(page, busy):
    page.goto(busy.address)
    expect(problem(page, f"retrying jobs in webhooks: {RETRYING}.")).to_be_visible()
    assert rows(page, "Topic", *STATES) == [
        ("mails", "0", "0", "18", "0", "0"),
        ("reports", "0", "0", "1", "0", "0"),
        ("thumbnails", "37", "4", "0", "0", "0"),
        ("webhooks", "0", "0", "60", "60", "9"),
    ]
    expect(page.locator(".tile strong")).to_have_text(["37", "4", "79", "60", "9"])
    legend = card(page, "Jobs per minute").locator(".dot")
    expect(legend).to_have_text(["120 finished", f"{DEAD + RETRYING} failed"])
    problem(page, "retrying jobs").get_by_role("link").click()
    expect(page.locator("[data-label=Due]").first).to_have_text(re.compile(r"in \d+ min"))


def test_an_empty_store_is_all_right(page, tmp_path):
    with Store.open(tmp_path, preset="jobs") as store, web(tmp_path) as [address]:
        page.goto(address)
        expect(page.get_by_text("Everything is all right.")).to_be_visible()
        expect(page.get_by_text("No jobs yet.")).to_be_visible()
        store.close()
        expect(page.get_by_text("The store is closed.")).to_be_visible()


def test_jobs_that_no_worker_takes_are_a_problem(page, tmp_path):
    with Store.open(tmp_path, preset="jobs") as store, web(tmp_path) as [address]:
        store.consumer("filtered", "mails", filter="old").close()
        store.consumer("partly_paused", ["calls", "texts"]).close()
        store.pause("partly_paused", "texts")
        store.consumer("listeners", "news", mode="broadcasting").close()
        for topic in ("news", "mails", "calls", "texts", "faxes"):
            store.append(topic, "job", tag="old")
        with store.consumer("filtered", "mails", filter="new"):
            page.goto(address)
            expect(problem(page, "no worker with its filter old for mails")).to_be_visible()
            expect(problem(page, "partly_paused has no worker for calls")).to_be_visible()
            expect(problem(page, "Topic faxes has jobs that wait for a group")).to_be_visible()
            expect(problem(page, "Topic news has jobs")).to_have_count(0)


def test_a_long_job_is_no_problem_but_a_closed_store_with_jobs_is_one(page, tmp_path):
    with Store.open(tmp_path / "closed", preset="jobs") as store:
        store.consumer("g", "mails").close()
        store.append("mails", "job")
        store.append("faxes", "job")
    with Store.open(tmp_path / "closed", schedule_enable=False) as store:
        store.append("calls", "job", delay=1)
    with Store.open(tmp_path / "open", preset="jobs") as store, ExitStack() as stack:
        running = []
        for name, timeout_ms in (("long", 3_600_000), ("hung", 1000)):
            worker = stack.enter_context(store.consumer(name, name, consume_timeout_ms=timeout_ms))
            store.append(name, "job")
            running += worker.poll(1, 60)
        stack.enter_context(store.consumer("idle", "idle"))
        store.append("idle", "job")
        page.goto(*stack.enter_context(web(tmp_path / "open")))
        expect(problem(page, "Group idle has not moved")).to_be_visible()
        expect(problem(page, "Group hung")).to_contain_text("past its visibility timeout")
        assert problem(page, "Group long").count() == 0
        page.goto(*stack.enter_context(web(tmp_path / "closed")))
        for text in ("g has no worker for mails", "Topic faxes has jobs", "job has been due for"):
            expect(problem(page, text)).to_be_visible()


def test_a_job_shows_its_start_and_its_outcome(page, tmp_path):
    with (
        Store.open(tmp_path, preset="jobs", segment_size_bytes="64K") as store,
        store.consumer("g", "t") as worker,
        web(tmp_path) as [address],
    ):
        deleted = store.append("t", "job").id
        store.delete_jobs("g", "t", "ready")
        go(page, address, "job", group="g", id=deleted)
        expect(page.locator(".title .badge")).to_have_text("Deleted")
        assert "No attempt has failed" not in page.inner_text("main")

        store.append("t", "job")
        go(page, address, "jobs", group="g", topic="t", state="ready")
        since = page.locator("[data-label=Since] time")
        expect(since).not_to_have_text(re.compile("^(now|in .*|[12] s ago)$"))
        ready_at = since.get_attribute("title")
        [job] = worker.poll(1, 60)
        go(page, address, "jobs", group="g", topic="t", state="running")
        assert since.get_attribute("title") > ready_at
        go(page, address, "job", group="g", id=job.id)
        assert "Running since" in facts(page, "Details")

        job.acknowledge(result="sent")
        for _ in range(8):
            store.append("filler", "x" * 30_000)
        store.remove_before(store.max_offset)
        expect(page.get_by_text("keeps only its result")).to_be_visible()
        expect(page.get_by_label("Result")).to_have_text("sent")


def test_a_long_search_can_be_stopped_and_reaches_the_end(page, tmp_path):
    with Store.open(tmp_path, preset="jobs") as store, store.consumer("g", "t"):
        store.append("t", "first", keys=["acme"])
        for _ in range(160_000):
            store.append("t", "other")
        store.append("t", "last", keys=["acme"])
    with web(tmp_path) as [address]:
        held = []
        page.route(re.compile("cursor="), lambda route: held.append(route), times=1)
        page.goto(f"{address}#jobs?group=g&topic=t&state=ready&key=acme")
        expect(page.get_by_text("Searching: about 50,000")).to_be_visible()
        page.get_by_role("button", name="Stop").click()
        while not held:
            page.wait_for_timeout(10)
        held[0].continue_()
        expect(page.get_by_text("Stopped after about 100,000")).to_be_visible()
        assert rows(page, "Job") == [("first",)]
        page.get_by_role("button", name="Continue").click()
        expect(page.get_by_text("The search has reached the end.")).to_be_visible()
        assert rows(page, "Job") == [("first",), ("last",)]


def test_all_problems_are_counted_and_a_pause_comes_first(page, tmp_path):
    with Store.open(tmp_path, preset="jobs") as store:
        for number in range(12):
            store.append(f"t{number}", "job")
            with store.consumer("a", f"t{number}") as consumer:
                consumer.poll(1, 60)[0].give_up()
        store.consumer("z", "other").close()
        store.pause("z")
    with web(tmp_path) as [address]:
        page.goto(address)
        expect(card(page, "13 problems").locator(".problem").first).to_contain_text("z is paused")


def test_a_key_is_whole_and_the_question_names_all_letters_of_an_inner_batch(page, tmp_path):
    keys = ["k" * 150, "customer-12345"]
    with Store.open(tmp_path, preset="jobs") as store, store.consumer("g", "t") as consumer:
        messages = [cairnlog.Message("t", body, keys=keys) for body in "abc"]
        store.append_inner_batch("t", messages, queue_id=0)
        consumer.poll(1, 60)[0].give_up()
    with web(tmp_path, "--allow-changes") as [_, address]:
        go(page, address, "jobs", group="g", topic="t", state="dead")
        expect(page.locator(".key")).to_have_text(keys * 3)
        page.get_by_role("button", name="Delete", exact=True).first.click()
        expect(page.locator("dialog")).to_contain_text("this changes 3 dead letters")


def test_the_dead_letters_of_one_customer_are_retried(page, busy):
    go(page, busy.address, "jobs", **WEBHOOKS, state="dead")
    page.keyboard.press("/")
    page.keyboard.type("globex\n")
    expect(page.locator("[data-label=Keys]")).to_have_text(["globex"] * 3)
    confirm(page, "Retry all with this key", "with the key globex that were made ready: 3")
    assert keys_of(busy.store, "ready") == ["globex"] * 3
    page.get_by_role("link", name="All keys").click()
    page.get_by_role("link", name="acme", exact=True).first.click()
    confirm(page, "Delete all with this key", "deleted: 3")
    assert keys_of(busy.store, "dead") == ["initech"] * 3


def test_a_selection_survives_a_refresh_and_loses_the_jobs_that_have_gone(page, busy):
    ids = [job.id for job in busy.store.jobs("senders", "webhooks", "dead")]
    go(page, busy.address, "jobs", **WEBHOOKS, state="dead")
    for id in ids[:3]:
        tab_to(page, f"Select job {id}")
        page.keyboard.press("Space")
    assert busy.store.delete_dead_letter("senders", ids[0])
    expect(page.get_by_text("2 selected")).to_be_visible()
    expect(page.get_by_label(ids[2])).to_be_focused()
    press(page, "Retry selected")
    press(page, "Confirm")
    expect(page.get_by_role("status")).to_have_text("Jobs that were made ready: 2.")
    assert [job.id for job in busy.store.jobs("senders", "webhooks")] == ids[1:3]
    expect(page.locator("tbody tr")).to_have_count(DEAD - 3)
    page.get_by_label("Select all").check()
    confirm(page, "Delete selected", f"deleted: {DEAD - 3}.")
    assert keys_of(busy.store, "dead") == []


def test_a_selection_ends_no_series(page, busy):
    busy.store.append("reports", "once", delay="1h")
    go(page, busy.address, "jobs", group="accounting", topic="reports", state="scheduled")
    page.get_by_label("Select all").check()
    confirm(page, "Cancel selected", "cancelled: 1.")
    assert [job.schedule is not None for job in busy.store.jobs("g", "reports", "scheduled")] == [
        True
    ]


def test_a_job_has_its_task_its_result_and_more_than_its_last_five_attempts(page, tmp_path):
    with Store.open(tmp_path, preset="jobs") as store, web(tmp_path) as [address]:
        id = store.append("default", {"task": "shop.bill", "args": [7], "kwargs": {}}).id
        with store.consumer("g", "default", retry_delays=["10ms"]) as consumer:
            for attempt in range(1, 8):
                with suppress(ValueError), consumer.poll(1, 60)[0]:
                    raise ValueError(attempt)
            go(page, address, "job", group="g", id=id)
            consumer.poll(1, 60)[0].acknowledge(result={"paid": True})
        expect(page.get_by_label("Result")).to_have_text('{\n  "paid": true\n}')
        expect(page.locator("h1")).to_have_text("shop.bill")
        expect(page.locator(".title .badge")).to_have_text("Finished")
        assert '"args": [\n    7\n  ]' in page.get_by_label("Body").text_content()
        expected = [(str(attempt), f"ValueError: {attempt}") for attempt in range(7, 0, -1)]
        assert rows(page, "Attempt", "Error") == expected
        assert facts(page, "Details")["Failed attempts"] == "7"


def test_a_retried_dead_letter_has_no_count_that_differs_from_its_table(page, tmp_path):
    with Store.open(tmp_path, preset="jobs") as store, web(tmp_path) as [address]:
        tasks = cairnlog.Tasks(store)
        id = tasks.task(lambda: 1 / 0, name="a", max_retries=1).enqueue().id
        tasks.drain()
        assert store.retry_dead_letter("tasks", id)
        go(page, address, "job", group="tasks", id=id)
        assert len(rows(page, "Attempt", "Error")) == 2
        details = facts(page, "Details")
        assert details["Failed since its retry"] == "0" and "Failed attempts" not in details


def test_a_task_has_its_name_and_not_that_of_its_topic(page, tmp_path):
    tasks = cairnlog.Tasks(tmp_path)

    @tasks.task(name="shop.notify")
    def notify(customer: str) -> None: ...

    with tasks.store:
        notify.enqueue("acme")
        with web(tmp_path) as [address]:
            go(page, address, "queues", name="shop.n")
            assert rows(page, "Topic", "Ready") == [("shop.notify", "1")]


@pytest.mark.parametrize("width", [360, 800, 1200])
def test_very_long_names_fit(page, tmp_path, width):
    page.set_viewport_size({"width": width, "height": 800})
    names = {"group": "g" * 200, "topic": "t" * 127}
    with Store.open(tmp_path, preset="jobs") as store:
        id = store.append(names["topic"], "b" * 5000, keys=["k" * 300]).id
        store.every("1d", names["topic"], "run", key="s" * 200)
        with (
            store.consumer(*names.values(), max_reconsume_times=0) as consumer,
            suppress(ValueError),
            consumer.poll(1, 60)[0],
        ):
            raise ValueError("e" * 1000)
    with web(tmp_path, "--allow-changes") as [_, address]:
        for view, fields in [
            *((view, {}) for view in ("queues", "series", "groups", "topics", "messages", "now")),
            ("jobs", {**names, "state": "dead"}),
            ("job", {**names, "id": id}),
            ("group", names),
        ]:
            go(page, address, view, **fields)
            # A card would cut off a table that is too wide.
            too_wide = """[document.documentElement, ...document.querySelectorAll('section')]
                .filter(one => one.scrollWidth > one.clientWidth + 1).length"""
            assert page.evaluate(too_wide) == 0, view
