"""The page shows what the commands print, as text, on any screen, and with the keyboard alone.

SPDX-License-Identifier: Apache-2.0
"""

import os
import re
import shutil
import sys
from contextlib import suppress
from datetime import datetime
from zoneinfo import ZoneInfo

import pytest
from playwright.sync_api import expect

from cairnlog import Store, backup
from durability.faults.faults import small_file_system, why_no_mount
from harness.build_outputs import CHECKOUT, calls_library
from scene import running, shop, tool, web
from views import confirm, facts, go, press, problem, rows, settle, tab_to


def shown(printed, *names):
    """Returns fields of the rows of a command, as the page shows them."""

    def text(name, value):
        if name in ("store_timestamp", "last_store_timestamp", "deliver_at"):
            time = datetime.fromtimestamp(value // 1000, ZoneInfo(os.environ["TZ"]))
            return time.strftime("%Y-%m-%d %H:%M:%S")
        return "" if value is None else f"{value:,}" if isinstance(value, int) else value

    return [tuple(text(name, row.get(name)) for name in names) for row in printed]


def order(site, key):
    [found] = tool("query", site.store, "-t", "orders", "--key", key)
    return found


def failed_order(site):
    return order(site, site.markup.replace(" ", ""))["physical_offset"]


def id_of_failed_order(site):
    [letter] = tool("groups", site.store, "-g", "billing", "--dead-letters")
    return letter["id"]


def test_now_shows_speed_and_what_fills_the_disk(page, site):
    go(page, site.address, "now")
    for title in ("Appends per second", "Consumed per second", "Append latency, p99"):
        expect(page.locator("figure", has_text=title).locator("strong")).to_have_text(
            re.compile(r"^[1-9]|^0\.")
        )
    expect(problem(page, "Group billing has dead letters in orders: 1.")).to_be_visible()
    orders = [row for row in tool("inspect", site.store, "topics") if row["topic"] == "orders"]
    size = sum(row["bytes"] for row in orders)
    assert ("orders", f"{round(size / 1024)} KiB") in rows(page, "Topic", "Size")


def test_groups_are_those_of_the_command(page, site):
    go(page, site.address, "groups")
    expect(page.locator("tr", has_text="mail").locator("[data-label=Scheduled]")).to_have_text("2")
    found = set(rows(page, "Group", "Ready", "Scheduled", "Dead"))
    assert {("archive", "125", "1", "0"), ("billing", "0", "1", "1")} < found
    for group in ("archive", "billing", "mail"):
        go(page, site.address, "group", group=group, own="show")
        printed = tool("groups", site.store, "-g", group)
        expected = shown(printed, "topic", "queue_id", "next_consumed", "next_offset", "lag")
        found = rows(page, "Topic", "Queue", "Position", "End", "Lag", below="Queues")
        assert sorted(found) == sorted(expected)
        assert set(rows(page, "Processes", below="Queues")) == {("",)}
        printed = tool("groups", site.store, "-g", group, "--backlog")
        expected = shown(printed, "topic", "ready", "running", "scheduled", "dead")
        assert rows(page, "Topic", "Ready", "Running", "Scheduled", "Dead") == expected
    error = [("1", f"ValueError: {site.markup}")]
    assert rows(page, "Attempts", "Last error", below="Scheduled retries") == error
    go(page, site.address, "group", group="billing")
    assert rows(page, "Attempts", "Last error", below="Dead letters") == [("2", error[0][1])]
    go(page, site.address, "group", group="archive")
    [first] = shown(
        tool("cat", site.store, "-t", "orders", "-q", "0", "--max", "1"), "store_timestamp"
    )
    assert ("0", *first) in rows(page, "Queue", "Oldest unconsumed", below="Queues")
    go(page, site.address, "group", group="statistics")
    clicks = page.locator("tr", has_text="clicks").locator("[data-label=Processes]")
    expect(clicks).to_have_text(str(site.pid))


def test_a_consumer_is_shown_with_its_own_process(page, site):
    with Store.open(site.store, shared=True) as store, store.consumer("guest", "orders"):
        go(page, site.address, "group", group="guest")
        expect(page.locator("[data-label=Processes]").first).to_have_text(str(os.getpid()))
    expect(page.locator("[data-label=Processes]").first).to_have_text("")


def test_topics_and_delayed_messages_are_those_of_the_commands(page, site):
    go(page, site.address, "topics", name="ORD")
    printed = [row for row in tool("topics", site.store) if row["topic"] == "orders"]
    assert rows(page, "Topic", "Queue", "Messages", "Next offset", "Last message") == shown(
        printed, "topic", "queue_id", "messages", "next_offset", "last_store_timestamp"
    )
    go(page, site.address, "delayed")
    printed = tool("delays", site.store, "--list")
    assert len(printed) == 2
    assert rows(page, "Due", "Body") == shown(printed, "deliver_at", "body")
    assert rows(page, "Topic") == [("a retry in group mail",), ("orders",)]


def all_messages(page, *columns):
    """Follows the links to older messages."""
    found, older = [], page.get_by_role("link", name="Search older messages")
    while True:
        found += rows(page, *columns) if page.locator("table").count() else []
        if not older.count():
            return found
        before = older.element_handle()
        older.click()
        before.wait_for_element_state("hidden")
        settle(page)


def test_messages_are_those_of_cat_with_the_newest_first(page, site):
    go(page, site.address, "messages", topic="orders")
    printed = tool("cat", site.store, "-t", "orders")[::-1]
    expected = shown(printed, "store_timestamp", "queue_id", "tags")
    assert all_messages(page, "Stored", "Queue", "Tag") == expected and len(expected) == 125


def test_messages_are_found_by_key_id_time_and_filter(page, site):
    def bodies(**fields):
        go(page, site.address, "messages", **fields)
        return [body for (body,) in all_messages(page, "Body")]

    assert bodies(topic="orders", key="packed") == ["packed"]
    assert bodies(topic="orders", sql="price > 5") == ["(3 bytes)"]
    assert bodies(tag="new || old") == [order(site, "json")["body"]]
    assert bodies(id=id_of_failed_order(site)) == [site.markup]
    soon = order(site, "soon")["store_timestamp"]
    later = bodies(topic="orders", **{"from": soon})
    assert "soon" in later and "packed" not in later
    [(second,)] = shown([order(site, "soon")], "store_timestamp")
    assert "soon" in bodies(topic="orders", to=second, **{"from": second})
    earlier = tool("cat", site.store, "--to-time", str(soon - 1))
    assert len(bodies(to=soon - 1, own="show")) == len(earlier)
    assert bodies(topic="orders", to="yesterday") == bodies(topic="../config") == []
    for fields, text in (({"sql": "price >"}, "filter"), ({"from": "once"}, "from: expected")):
        go(page, site.address, "messages", **fields)
        expect(problem(page, text)).to_be_visible()


@pytest.mark.parametrize(
    ("key", "forms"),
    [
        ("json", {"JSON": '{\n  "id": 12345678901234567890,\n  "to": [\n    "a, b"\n  ]\n}'}),
        ("binary", {"Bytes": "ff 00 01"}),
        ("packed", {"Text": "packed", "Bytes": "70 61 63 6b 65 64"}),
    ],
)
def test_a_body_has_several_forms(page, site, key, forms):
    go(page, site.address, "message", offset=order(site, key)["physical_offset"])
    for form, text in forms.items():
        page.get_by_role("button", name=form, exact=True).click()
        assert page.locator("pre").text_content() == text
    assert facts(page, "Fields")["keys"] == key


def test_the_life_of_a_message(page, site):
    def life(offset):
        go(page, site.address, "message", offset=offset)
        found = rows(page, "Group", "Event", "Last error", below="History")
        return [tuple(filter(None, event)) for event in found if event[0] != "guest"]

    error, waits = f"ValueError: {site.markup}", ("archive", "Ready")
    tried = [("billing", "Attempt 1 failed", error), ("billing", "Attempt 2 failed", error)]
    mail = [("mail", "Attempt 1 failed", error), ("mail", "Next attempt")]
    expected = [("Stored",), waits, *tried, ("billing", "Dead letter"), *mail]
    [letter] = tool("cat", site.store, "-t", "%DLQ%billing")
    assert life(failed_order(site)) == life(letter["physical_offset"]) == expected
    done = [(group, "Acknowledged") for group in ("billing", "mail")]
    expected = [("Stored",), ("Delayed until",), ("Delivered",), waits, *done]
    soon = order(site, "soon")
    assert life(soon["physical_offset"]) == life(soon["prepared_transaction_offset"]) == expected


@pytest.mark.parametrize("width", [360, 1600])
@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_markup_is_text_and_fits_in_every_view(page, site, scheme, width):
    page.set_viewport_size({"width": width, "height": 800})
    page.emulate_media(color_scheme=scheme)
    requests = []
    page.on("request", lambda request: requests.append(request.url))
    key = site.markup.replace(" ", "")
    for view, fields, has_markup in [
        ("now", {}, False),
        ("groups", {}, False),
        ("topics", {}, False),
        ("queues", {}, False),
        ("filters", {}, False),
        ("jobs", {"group": "billing", "topic": "orders", "state": "dead"}, True),
        ("jobs", {"group": "mail", "topic": "orders", "state": "retrying"}, True),
        ("job", {"group": "billing", "id": id_of_failed_order(site)}, True),
        ("group", {"group": "billing"}, True),
        ("group", {"group": "mail"}, True),
        ("group", {"group": site.markup}, True),
        ("messages", {"topic": "orders", "key": key}, True),
        ("delayed", {}, True),
        ("message", {"offset": failed_order(site)}, True),
    ]:
        go(page, site.changes, view, **fields)
        assert (site.markup in page.locator("main").text_content()) == has_markup, view
        assert str(site.store) in page.locator("#store").text_content()
        assert page.locator("body img, body script, b").count() == 0
        assert page.evaluate("document.documentElement.scrollWidth") <= width, view
    colour = page.evaluate("getComputedStyle(document.body).backgroundColor")
    assert (int(re.findall(r"\d+", colour)[0]) > 128) == (scheme == "light")
    assert all(url.startswith(site.address) for url in requests)


def test_the_keyboard_reaches_each_view_and_keeps_its_place(page, site):
    go(page, site.address, "now")
    for view in ("Topics", "Delayed", "Store", "Overview", "Groups"):
        press(page, view)
        expect(page.locator("h1")).to_have_text(view)
    settle(page)
    tab_to(page, "billing")
    for _ in range(2):
        page.wait_for_event("response", lambda response: "/now" in response.url)
    page.keyboard.press("Enter")
    expect(page.locator("h1")).to_have_text("Group billing")
    settle(page)
    assert page.get_by_role("button", name=re.compile("Retry|Delete|Set|Cancel")).count() == 0
    press(page, "Messages")
    expect(page.locator("h1")).to_have_text("Messages")
    # Without the topic, the search can end among the clicks, which get more all the time.
    tab_to(page, "topic")
    page.keyboard.type("orders")
    tab_to(page, "tag")
    page.keyboard.type("new\n")
    expect(page.locator("tbody tr")).to_have_count(1)
    press(page, rows(page, "Stored")[0][0])
    expect(page.locator("h1")).to_have_text("Message")
    settle(page)
    press(page, "Text")
    expect(page.locator("pre")).to_contain_text('"id":1')


def test_an_act_says_what_it_will_do_and_then_does_it(page, tmp_path):
    def lag(group):
        printed = tool("groups", tmp_path, "-g", group)
        return sum(row["lag"] or 0 for row in printed if not row["topic"].startswith("%DLQ%"))

    def confirm_by_keyboard(will, done):
        expect(page.locator("dialog[open]")).to_contain_text(will)
        press(page, "Confirm")
        expect(page.get_by_role("status")).to_contain_text(done)

    with shop(tmp_path) as program, web(tmp_path, "--allow-changes") as [_, address]:
        go(page, address, "group", group="billing")
        expect(page.get_by_role("button", name="Retry dead letters")).to_be_visible()
        press(page, "Retry dead letters")
        expect(page.locator("dialog[open]")).to_contain_text("Now it has 1.")
        page.keyboard.press("Enter")
        expect(page.locator("dialog[open]")).to_have_count(0)
        assert lag("billing") == 0
        press(page, "Retry dead letters")
        confirm_by_keyboard("will retry its dead letters", "retries: 1")
        assert lag("billing") == 1

        go(page, address, "delayed", key="tomorrow")
        press(page, "Cancel")
        confirm_by_keyboard("will never be delivered to orders", "cancelled")
        assert tool("delays", tmp_path, "--list", "--key", "tomorrow") == []

        go(page, address, "group", group="archive")
        tab_to(page, "topic")
        page.keyboard.type("orders")
        tab_to(page, "position")
        page.keyboard.type("last\n")
        expect(page.locator("dialog[open]")).to_be_visible()
        with Store.open(tmp_path, shared=True) as store:
            store.append("orders", "after the question")
        confirm_by_keyboard("Messages that it skips: 125.", "is set")
        assert lag("archive") == 1

        program.stdin.close()
        program.wait()
        expect(page.locator("#store")).to_contain_text("no program has it open with `shared`")
        expect(page.locator("[data-act]")).to_have_count(0)


def test_one_dead_letter_is_retried_or_deleted(page, tmp_path):
    with Store.open(tmp_path, shared=True) as store:
        store.append("calls", "alone")
        with store.consumer("g", "mails", start_from="first", max_reconsume_times=0) as consumer:
            for body in ("first", "second", "third"):
                store.append("mails", body)
                with suppress(ValueError), consumer.poll(1, 60)[0]:
                    raise ValueError(body)
        with web(tmp_path, "--allow-changes") as [_, address]:
            go(page, address, "group", group="g")
            for body, button in (("first", "Retry"), ("third", "Delete")):
                row = page.locator("tr", has_text=body)
                row.get_by_role("button", name=button).click()
                page.get_by_role("button", name="Confirm").click()
                expect(row).to_have_count(0)
            assert rows(page, "Topic", "Job", below="Dead letters") == [("mails", "second")]
            [counts] = tool("groups", tmp_path, "-g", "g", "--backlog")
            assert (counts["ready"], counts["dead"]) == (1, 1)
            go(page, address, "groups")
            assert rows(page, "Topic", "Ready", below="Topics without a group") == [("calls", "1")]


def test_an_operator_finds_why_jobs_fail_and_retries_them(page, tmp_path):
    def counts():
        [row] = tool("jobs", tmp_path, "-t", "mails")
        return row["ready"], row["scheduled"], row["dead"], row["paused"]

    with Store.open(tmp_path, preset="jobs") as store:
        store.every("1d", "mails", "report", key="daily")
        with store.consumer("g", "mails", max_reconsume_times=0) as consumer:
            for number in range(60):
                store.append("mails", f"mail {number}")
                with suppress(ValueError), consumer.poll(1, 60)[0]:
                    raise ValueError(f"no domain in {number}")
    with web(tmp_path, "--allow-changes") as [_, address]:
        page.goto(address)
        page.get_by_role("link", name="60", exact=True).click()
        page.get_by_role("link", name="Next").click()
        page.locator("tr", has_text="mail 59").get_by_role("link").click()
        expect(page.locator("[aria-label=Traceback]")).to_contain_text("raise ValueError(")
        assert rows(page, "Attempt", "Error", below="Failed attempts") == [
            ("1", "ValueError: no domain in 59")
        ]
        confirm(page, "Delete", "is deleted")
        go(page, address, "jobs", group="g", topic="mails", state="dead")
        confirm(page, "Pause", "is paused")
        confirm(page, "Retry all", "made ready: 59")
        assert counts() == (59, 1, 0, True)
        go(page, address, "series")
        confirm(page, "Run now", "extra run")
        confirm(page, "Skip next run", "is skipped")
        go(page, address, "queues")
        expect(problem(page, "Group g is paused")).to_be_visible()
        confirm(page, "Resume", "again")
        assert counts() == (60, 1, 0, False)
        page.get_by_role("link", name="60", exact=True).click()
        confirm(page, "Delete all", "deleted: 60")
        confirm(page, "Take the topic away", "no longer has topic mails")


def test_an_operator_finds_a_filter_without_a_worker_and_drops_it(page, tmp_path):
    old = "<b>old</b>"
    with Store.open(tmp_path, preset="jobs") as store:
        store.consumer("g", "mails", filter=old).close()
        for tag in (old, old, "new"):
            store.append("mails", "mail", tag=tag)
        store.wait_dispatched(store.max_offset)
        with (
            store.consumer("g", "mails", filter="new"),
            web(tmp_path, "--allow-changes") as [address, changes],
        ):
            drop = page.get_by_role("button", name="Drop")
            go(page, address, "jobs", group="g", topic="mails", state="ready")
            expect(page.locator("[data-label='Waits for the filter']")).to_have_text([old, old, ""])
            page.get_by_role("link", name=old).click()
            expect(page.locator("[data-label=Filter]")).to_have_text([old, "new"])
            found = rows(page, "Worker", "Ready", "For no other filter")
            assert found == [("absent", "2", "2"), ("present", "1", "1")]
            expect(drop).to_have_count(0)

            go(page, changes, "queues")
            page.get_by_role("link", name=old).click()
            drop.click()
            expect(page.locator("dialog[open]")).to_contain_text(old)
            page.get_by_role("button", name="Confirm").click()
            expect(page.locator("[data-label=Filter]")).to_have_text(["new"])
            assert [row["filter"] for row in tool("jobs", tmp_path, "--filters")] == ["new"]


@pytest.mark.parametrize("name", ["v498-basic", "v533-features", "v533-running", "v533-empty"])
def test_a_store_of_a_broker(page, tmp_path, name):
    store = shutil.copytree(CHECKOUT / "tests" / "fixtures" / name / "store", tmp_path / "store")
    with web(store) as [address]:
        go(page, address, "messages", own="show")
        expected = shown(tool("cat", store)[::-1], "store_timestamp", "topic", "queue_id")
        assert all_messages(page, "Stored", "Topic", "Queue") == expected
        go(page, address, "now")
        expect(page.get_by_text("The log has")).to_be_visible()
        assert problem(page, "was not closed").count() == (name == "v533-running")


def test_a_backup_and_many_topics(page, tmp_path):
    with Store.open(tmp_path / "data", segment_size_bytes="1M") as store:
        for number in range(70):
            store.append(f"t{number:02}", f"m{number}")
    backup(tmp_path / "data", tmp_path / "copy")
    shutil.rmtree(tmp_path / "copy" / "consumequeue", ignore_errors=True)
    with web(tmp_path / "copy") as [address]:
        go(page, address, "topics", name="t")
        assert len(rows(page, "Topic")) == 50
        page.get_by_role("link", name="Next").click()
        page.get_by_role("link", name="t69").click()
        expect(page.locator("[data-label=Body]")).to_have_text("m69")


def test_a_broken_store_names_its_damage_and_shows_the_rest(page, tmp_path):
    fixture = CHECKOUT / "tests" / "fixtures" / "v533-corrupt-middle" / "store"
    store = shutil.copytree(fixture, tmp_path / "store")
    with web(store) as [address]:
        go(page, address, "now")
        expect(problem(page, "The log is damaged")).to_contain_text("cairnlog verify")
        go(page, address, "messages", own="show")
        assert len(all_messages(page, "Topic")) == 299
    sorted((store / "commitlog").iterdir())[1].unlink()
    with web(store) as [address]:
        go(page, address, "now")
        expect(problem(page, "missing").first).to_be_visible()
        go(page, address, "messages")
        assert 100 < len(all_messages(page, "Topic")) < 299


def test_a_fenced_store(page, tmp_path):
    program = f"""
import cairnlog, sys
store = cairnlog.Store.open({str(tmp_path / "data")!r}, flush_mode="sync")
try:
    store.append("t", "lost")
except cairnlog.Error as error:
    print(error, flush=True)
sys.stdin.read()"""
    failing = {
        "LD_PRELOAD": str(calls_library(tmp_path / "calls.so")),
        "CALLS_FAIL": f"fdatasync {tmp_path}/data/commitlog/0",
    }
    with (
        running(sys.executable, "-c", program, env={**os.environ, **failing}),
        web(tmp_path / "data") as [address],
    ):
        go(page, address, "now")
        expect(page.locator(".problem").first).to_contain_text("The store refuses writes")


def test_a_full_disk(page, tmp_path):
    if why := why_no_mount(tmp_path / "probe"):
        print(f"LEFT OUT: the page on a full disk: {why}")
        return
    with small_file_system(tmp_path / "disk", 10_000):
        Store.open(tmp_path / "disk/data", segment_size_bytes="64K").close()
        (tmp_path / "disk/filler").write_bytes(bytes(9_400_000))
        with web(tmp_path / "disk/data") as [address]:
            go(page, address, "now")
            expect(problem(page, "% full")).to_contain_text("cairnlog retain")


def test_a_clock_that_is_behind(page, tmp_path):
    with Store.open(tmp_path, segment_size_bytes="64K", append_record_crc=False) as store:
        stored_ms = store.append("t", "m").store_timestamp_ms
    log = next((tmp_path / "commitlog").glob("0" * 20))
    record = log.read_bytes()
    log.write_bytes(record[:56] + (stored_ms + 7_200_000).to_bytes(8) + record[64:])
    with web(tmp_path) as [address]:
        go(page, address, "now")
        expect(problem(page, re.compile("The clock is (2h|1h 59m).* behind"))).to_be_visible()


def test_a_group_that_stands_still(page, site):
    go(page, site.address, "now")
    expect(problem(page, "Group archive has no worker for orders")).to_contain_text("Start one")
    assert problem(page, re.compile("Group (statistics|mail)")).count() == 0
    with Store.open(site.store, shared=True) as store, store.consumer("archive", "orders"):
        expect(problem(page, "Group archive has not moved")).to_contain_text("oldest message")


def test_the_own_topics_of_the_store_are_hidden_until_they_are_asked_for(page, site):
    for view, fields in (("topics", {}), ("now", {}), ("group", {"group": "billing"})):
        go(page, site.address, view, **fields)
        own = page.get_by_role("link", name="%RETRY%billing")
        expect(page.get_by_role("link", name="orders").first).to_be_visible()
        expect(own).to_have_count(0)
        page.get_by_role("link", name="Show the store's own topics").click()
        expect(own.first).to_be_visible()


def test_a_pack_is_many_messages_and_one_job(page, tmp_path):
    mails = [f"mail {number}" for number in range(120)]
    with Store.open(tmp_path, preset="jobs") as store:
        store.consumer("g", "mails").close()
        store.append_packed("mails", mails)
    with web(tmp_path) as [address]:
        go(page, address, "messages", topic="mails")
        assert [body for (body,) in all_messages(page, "Body")] == mails[::-1]
        go(page, address, "message", offset=7)
        assert page.locator("pre").text_content() == "mail 7"
        expect(page.get_by_text("in a pack of 120 messages")).to_be_visible()
        go(page, address, "jobs", group="g", topic="mails", state="ready")
        expect(page.locator("tr", has_text="a pack of 120 messages")).to_have_count(1)
