"""A refresh never puts another action under the mouse.

SPDX-License-Identifier: Apache-2.0
"""

from types import SimpleNamespace

import pytest
from playwright.sync_api import expect

from cairnlog import Store
from scene import web
from views import go

READY = {"group": "g", "topic": "t", "state": "ready"}


@pytest.fixture
def queue(tmp_path):
    with (
        Store.open(tmp_path, preset="jobs") as store,
        store.consumer("g", "t") as worker,
        web(tmp_path, "--allow-changes") as [_, address],
    ):
        ids = [store.append("t", f"job {number}").id for number in range(40)]
        yield SimpleNamespace(store=store, worker=worker, address=address, ids=ids)


def places(buttons):
    return {button.text_content(): button.bounding_box() for button in buttons.all()}


def click_in_place(page):
    page.mouse.down()
    page.mouse.up()


@pytest.mark.parametrize("width", [360, 1280])
def test_the_buttons_of_a_list_stay_when_the_selected_job_goes(page, queue, width):
    page.set_viewport_size({"width": width, "height": 1000})
    go(page, queue.address, "jobs", **READY)
    expect(page.locator(".tabs small").first).to_have_text("40")
    before = places(page.locator("header button"))
    page.get_by_label(queue.ids[0]).check()
    cancel = page.get_by_role("button", name="Cancel selected")
    cancel.hover()
    queue.worker.poll(1, 60)[0].acknowledge()
    expect(cancel).to_be_disabled()
    assert places(page.locator("header button")) == before
    page.get_by_role("button", name="Delete all").click()
    expect(page.locator("dialog")).to_contain_text("39 jobs")


@pytest.mark.parametrize("row", [0, 1, 39])
def test_a_row_stays_while_the_mouse_is_on_its_button(page, queue, row):
    go(page, queue.address, "jobs", **READY)
    page.locator("td button").nth(row).hover()
    queue.worker.poll(1, 60)[0].acknowledge()
    expect(page.get_by_text("Move the mouse away")).to_be_visible()
    click_in_place(page)
    if row == 0:
        expect(page.get_by_role("status")).to_contain_text("The job has changed")
    else:
        expect(page.locator("dialog")).to_contain_text(queue.ids[row])
    page.keyboard.press("Escape")
    page.mouse.move(0, 0)
    expect(page.locator("tbody tr")).to_have_count(39)


@pytest.mark.parametrize("control", ["td button", "td input"])
def test_a_row_stays_behind_a_question_and_after_a_tick(page, queue, control):
    go(page, queue.address, "jobs", **READY)
    page.locator(control).nth(1).click()
    expect(page.locator("dialog[open], td input:checked")).to_be_visible()
    queue.worker.poll(1, 60)[0].acknowledge()
    expect(page.get_by_text("Move the mouse away")).to_be_visible()
    expect(page.locator("tbody tr")).to_have_count(40)


def test_pause_does_not_become_resume(page, queue):
    go(page, queue.address, "jobs", **READY)
    page.get_by_role("button", name="Pause").hover()
    queue.store.pause("g", "t")
    expect(page.get_by_text("Move the mouse away")).to_be_visible()
    click_in_place(page)
    expect(page.locator("dialog")).to_contain_text("will get no more jobs")


def test_the_buttons_of_a_job_stay_when_it_dies(page, queue):
    go(page, queue.address, "job", group="g", id=queue.ids[0])
    before = places(page.locator("main > header button"))
    page.get_by_role("button", name="Cancel").hover()
    queue.worker.poll(1, 60)[0].give_up()
    expect(page.get_by_role("button", name="Cancel")).to_be_disabled()
    assert places(page.locator("main > header button")) == before


def test_a_row_that_moves_up_keeps_the_focus(page, queue):
    queue.store.consumer("other", "u").close()
    go(page, queue.address, "groups")
    names = page.locator("[data-label=Group] a")
    expect(names).to_have_text(["g", "other"])
    names.last.focus()
    for _ in range(50):
        queue.store.append("u", "job")
    expect(names).to_have_text(["other", "g"])
    assert page.evaluate("document.activeElement.textContent") == "other"
