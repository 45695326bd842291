"""The page offers only what it can do, says what that is, and shows nothing that is out of date.

SPDX-License-Identifier: Apache-2.0
"""

import shutil
import subprocess
from collections.abc import Iterator
from datetime import datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from zoneinfo import ZoneInfo

import pytest
from playwright.sync_api import Locator, Page, expect

from cairnlog import Store
from harness.build_outputs import built
from scene import tool, web
from views import confirm, go, problem, rows, settle

JOBS = {"group": "g", "topic": "t"}


@pytest.fixture
def queue(tmp_path: Path) -> Iterator[SimpleNamespace]:
    with (
        Store.open(tmp_path, preset="jobs") as store,
        store.consumer("g", "t") as worker,
        web(tmp_path, "--allow-changes") as [_, address],
    ):
        yield SimpleNamespace(store=store, worker=worker, address=address)


def button(page: Page, name: str) -> Locator:
    return page.get_by_role("button", name=name, exact=True)


def change(page: Page, name: str, question: str, answer: str) -> None:
    button(page, name).click()
    expect(page.locator("dialog[open]")).to_contain_text(question)
    button(page, "Confirm").click()
    expect(page.get_by_role("status")).to_contain_text(answer)


def local(time_ms: int) -> str:
    return f"{datetime.fromtimestamp(time_ms // 1000, ZoneInfo('Asia/Tokyo')):%Y-%m-%d %H:%M:%S}"


def test_a_search_for_a_key_shows_the_damage(page: Page, tmp_path: Path) -> None:
    with Store.open(tmp_path, segment_size_bytes="64K") as store:
        for name in ("ada", "bob", "eve"):
            store.append("t", f"mail to {name}", keys=[name])
    log = tmp_path / "commitlog" / ("0" * 20)
    log.write_bytes(log.read_bytes().replace(b"mail to bob", b"mail to rob"))
    with web(tmp_path) as [address]:
        go(page, address, "messages", topic="t", key="bob")
        expect(problem(page, "CRC")).to_be_visible()
        assert "No message was found" not in page.inner_text("main")


def test_a_search_includes_its_last_minute_and_marks_a_missing_topic(
    page: Page, queue: SimpleNamespace
) -> None:
    minute = local(queue.store.append("t", "job").store_timestamp_ms)[:-3]
    go(page, queue.address, "messages", to=minute, **{"from": minute})
    assert rows(page, "Body") == [("job",)]
    page.get_by_label("Key (needs a topic)").fill("ada")
    page.keyboard.press("Enter")
    expect(page.locator("[name=topic]")).to_have_attribute("aria-invalid", "true")


def test_the_scheduled_jobs_of_two_groups_are_cancelled(page: Page, queue: SimpleNamespace) -> None:
    queue.store.consumer("h", "t").close()
    for key in ("ada", "ada", "bob"):
        queue.store.append("t", "job", keys=[key], delay="1h")
    go(page, queue.address, "jobs", **JOBS, state="scheduled", key="ada")
    expect(button(page, "Delete all with this key")).to_have_count(0)
    change(page, "Cancel all with this key", "2 jobs", "cancelled: 2.")
    assert queue.store.backlog("h", "t").scheduled == 1


def test_a_paused_group_is_resumed_as_a_whole(page: Page, queue: SimpleNamespace) -> None:
    queue.store.append("t", "job")
    queue.store.pause("g")
    go(page, queue.address, "group", group="g")
    expect(button(page, "Pause the group")).to_be_disabled()
    go(page, queue.address, "jobs", **JOBS, state="ready")
    change(page, "Resume the group", "1 job", "1 job")
    assert not queue.store.backlog("g", "t").paused


def test_a_topic_is_taken_away_only_without_its_workers(page: Page, queue: SimpleNamespace) -> None:
    go(page, queue.address, "jobs", **JOBS, state="ready")
    expect(button(page, "Take the topic away")).to_be_disabled()
    queue.worker.close()
    confirm(page, "Take the topic away", "no longer has topic t")


def test_only_the_retries_that_wait_are_run_now(page: Page, queue: SimpleNamespace) -> None:
    ids = [queue.store.append("t", "job").id for _ in range(4)]
    for _ in ids:
        queue.worker.poll(1, 60)[0].retry_later(delay=3600)
    assert all(queue.store.run_now("g", id) for id in ids[:2])
    go(page, queue.address, "jobs", **JOBS, state="retrying")
    page.get_by_label(ids[0]).check()
    expect(button(page, "Run selected now")).to_be_disabled()
    page.get_by_label(ids[2]).check()
    change(page, "Run selected now", "Selected jobs: 1.", "made ready: 1.")
    change(page, "Run all now", "1 job", "made ready: 1.")


def test_a_waiting_retry_is_cancelled_in_the_view_of_its_group(
    page: Page, queue: SimpleNamespace
) -> None:
    queue.store.append("t", "job")
    queue.worker.poll(1, 60)[0].retry_later(delay=3600)
    go(page, queue.address, "group", group="g")
    change(page, "Cancel", "It is due at", "is cancelled")
    assert queue.store.backlog("g", "t").scheduled == 0


@pytest.mark.parametrize(("options", "noun"), [({"preset": "jobs"}, "job"), ({}, "message")])
def test_the_jobs_of_a_topic_without_a_group_are_listed_and_deleted(
    page: Page, tmp_path: Path, options: dict[str, str], noun: str
) -> None:
    with Store.open(tmp_path, shared=True, **options) as store:
        for body in ("one", "two", "three", "four"):
            store.append("faxes", body)
        with web(tmp_path, "--allow-changes") as [_, address]:
            page.goto(address)
            expect(page.get_by_role("heading", name=f"{noun}s by topic")).to_be_visible()
            page.get_by_role("link", name="4", exact=True).click()
            expect(page.locator("h1")).to_have_text("faxes")
            settle(page)
            assert rows(page, noun.capitalize()) == [("one",), ("two",), ("three",), ("four",)]
            page.locator("td input").first.check()
            change(page, "Cancel selected", f"Selected {noun}s: 1.", "cancelled: 1.")
            expect(button(page, "Cancel")).to_have_count(3)
            button(page, "Cancel").first.click()
            expect(page.locator("dialog[open]")).to_contain_text(f"concerns 1 {noun}")
            button(page, "Confirm").click()
            expect(page.get_by_role("status")).to_have_text(f"The {noun} is cancelled.")
            change(page, "Delete all", f"2 {noun}s", "deleted: 2.")
            expect(page.get_by_text(f"No ready {noun}s.")).to_be_visible()
        assert store.backlog("later", "faxes").ready == 0


def test_a_question_names_its_series_and_time_and_ends_with_its_view(
    page: Page, queue: SimpleNamespace
) -> None:
    queue.store.every("100d", "t", "report", key="quarterly")
    [series] = tool("jobs", queue.store.path, "--series")
    question = page.locator("dialog[open]")
    for view, fields, names in [
        ("series", {}, ("Run now", "Skip next run", "Cancel")),
        ("jobs", {**JOBS, "state": "scheduled"}, ("Run now", "Skip this run", "End the series")),
        ("delayed", {}, ("Cancel",)),
    ]:
        go(page, queue.address, view, **fields)
        for name in names:
            page.keyboard.press("Escape")
            button(page, name).click()
            expect(question).to_contain_text("series quarterly")
            expect(question).to_contain_text(local(series["next_run_ms"]))
    page.evaluate("location.hash = '#topics'")
    expect(question).to_have_count(0)


def test_a_series_without_overlap_has_no_extra_run_beside_an_unfinished_one(
    page: Page, queue: SimpleNamespace
) -> None:
    queue.store.every("100d", "t", "report", key="quarterly", overlap=False)
    go(page, queue.address, "series")
    confirm(page, "Run now", "extra run")
    page.mouse.move(0, 0)
    expect(button(page, "Run now")).to_be_disabled()
    queue.worker.poll(1, 60)[0].acknowledge()
    expect(button(page, "Run now")).to_be_enabled()


def test_a_running_job_shows_that_it_is_cancelled(page: Page, queue: SimpleNamespace) -> None:
    queue.store.append("t", "job")
    [job] = queue.worker.poll(1, 60)
    go(page, queue.address, "jobs", **JOBS, state="running")
    confirm(page, "Cancel", "is cancelled")
    page.mouse.move(0, 0)
    expect(page.locator("td .badge")).to_have_text("Cancelled")
    expect(button(page, "Cancel")).to_be_disabled()
    assert job.cancelled


@pytest.mark.parametrize("leaves_directory", [False, True])
def test_old_counts_go_with_the_store(page: Page, tmp_path: Path, leaves_directory: bool) -> None:
    path = tmp_path / "data"
    with Store.open(path, preset="jobs") as store, store.consumer("g", "t"):
        store.append("t", "job")
    with web(path) as [address]:
        page.goto(address)
        count = page.locator("a.count")
        expect(count).to_have_text("1")
        path.rename(tmp_path / "gone")
        shutil.rmtree(tmp_path / "gone")
        if leaves_directory:
            path.mkdir()
        else:
            expect(page.locator("#store")).to_contain_text("cannot be read")
        expect(count).to_have_count(0)
        with Store.open(path, preset="jobs") as store:
            for _ in range(2):
                store.append("other", "job")
            expect(count).to_have_text("2")


@pytest.mark.parametrize(
    "options",
    [{"preset": "jobs", "shared": False}, {"preset": "jobs", "role": "async_master"}, {}],
    ids=["exclusive", "replicated", "plain"],
)
def test_a_store_that_is_not_shared_has_no_buttons(
    page: Page, tmp_path: Path, options: dict[str, Any]
) -> None:
    with Store.open(tmp_path, **options) as store, web(tmp_path, "--allow-changes") as [_, address]:
        store.append("t", "job")
        store.consumer("g", "t").close()
        go(page, address, "jobs", **JOBS, state="ready")
        assert page.locator("[data-act], td input").count() == 0
        expect(page.locator("#store")).to_contain_text("its program does not share it")
        store.close()
        with Store.open(tmp_path, shared=True):
            change(page, "Pause", "1 job", "is paused")


def test_a_list_with_only_series_offers_no_change_of_all(
    page: Page, queue: SimpleNamespace
) -> None:
    queue.store.every("100d", "t", "report", key="quarterly")
    go(page, queue.address, "jobs", **JOBS, state="scheduled")
    assert button(page, "Run all now").is_disabled()
    assert button(page, "Delete all").is_disabled()


def test_a_group_that_has_left_a_topic_has_only_its_dead_letters_there(
    page: Page, queue: SimpleNamespace
) -> None:
    ids = [queue.store.append("t", "job").id for _ in range(4)]
    for _ in ids:
        queue.worker.poll(1, 60)[0].give_up()
    queue.store.append("t", "later", delay="1h")
    queue.worker.close()
    queue.store.unsubscribe("g", "t")
    counts = tool("jobs", queue.store.path)
    assert [(row["group"], row["scheduled"]) for row in counts] == [("g", 0), (None, 1)]

    page.goto(queue.address)
    problem(page, "It has left this topic").get_by_role("link").click()
    expect(page.locator(".tabs a")).to_have_text(["Dead4"])
    assert button(page, "Pause").count() == 0
    page.get_by_label(ids[0]).check()
    for name in ("Retry selected", "Retry all", "Retry"):
        page.keyboard.press("Escape")
        button(page, name).first.click()
        expect(page.locator("dialog[open]")).to_contain_text("will wait for the next group")
    button(page, "Confirm").click()
    expect(page.get_by_role("status")).to_contain_text("The job waits for a group")
    retry = ["groups", queue.store.path, "-g", "g", "--retry-dead-letter", ids[2]]
    assert "waits for a group" in subprocess.check_output([built("cairnlog"), *retry], text=True)
    go(page, queue.address, "group", group="g")
    change(page, "Retry dead letters", "will wait for the next group", "retries: 2.")
    assert queue.store.backlog("next", "t").ready == 4


def test_a_job_without_a_time_limit_is_a_problem_after_15_minutes(
    page: Page, tmp_path: Path
) -> None:
    def later(minutes: int) -> list[str]:
        """Runs a command in a time namespace, whose steady clocks are ahead."""
        return ["unshare", "-rT", f"--monotonic={minutes * 60}", f"--boottime={minutes * 60}"]

    with (
        Store.open(tmp_path, preset="jobs") as store,
        store.consumer("first", "t") as first,
        store.consumer("again", "t") as again,
        store.consumer("limited", "t", consume_timeout_ms=3_600_000) as limited,
    ):
        store.append("t", "job")
        again.poll(1, 60)[0].retry_later(delay=0.001)
        jobs = [worker.poll(1, 60)[0] for worker in (first, again, limited)]
        with web(tmp_path, launcher=later(5)) as [address]:
            page.goto(address)
            expect(page.get_by_text("Everything is all right.")).to_be_visible()
            page.goto("about:blank")
        with web(tmp_path, launcher=later(15)) as [address]:
            page.goto(address)
            expect(page.locator(".problem strong")).to_contain_text(
                ["again has a job that has run for", "first has a job in t that has run for"]
            )
            assert page.locator(".problem").count() == 2
            assert all(job.acknowledge() for job in jobs)
            expect(page.get_by_text("Everything is all right.")).to_be_visible()
            page.goto("about:blank")
