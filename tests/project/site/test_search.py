"""The first result of the site's search answers the questions of a new user.

If a question fails, first give the section a heading in the user's words.
tools/site/assets/search.js has the weights.

SPDX-License-Identifier: Apache-2.0
"""

import re

import pytest

from places import SITE

# Each question, and a regular expression for the start of the address of its first result.
QUESTIONS = {
    "python install": r"python.html#install",
    "python append durably": r"python.html#.*durabl",
    "python worker with retries": r"python.html#.*worker",
    "python find a failed job": r"python.html#.*failed-job",
    "deploy python": r"python.html#deploy",
    "install java": r"java.html#install",
    "java durable append": r"java.html#.*durabl",
    "java retry backoff": r"java.html#.*retr",
    "how do I find failed jobs in Java?": r"java.html#.*failed-job",
    "java deployment": r"java.html#deploy",
    "c": r"c.html",
    "c install": r"c.html#install",
    "c durable append": r"c.html#.*durabl",
    "c worker retries": r"c.html#.*worker",
    "c failed job": r"c.html#.*failed-job",
    "c deploy": r"c.html#deploy",
    "c++ worker retries": r"cpp.html#.*worker",
    "tutorial": r"tutorial(-log)?.html",
    "log tutorial": r"tutorial-log.html",
    "when to flush": r"log.html#choose-when-to-flush",
    "ways to read": r"log.html#choose-a-way-to-read",
    "write-ahead log": r"recipes.html#a-write-ahead-log",
    "event sourcing": r"recipes.html#an-event-store",
    "fan-in": r"recipes.html#more-recipes",
    "error codes": r"reference/statuses.html",
    "metrics": r"reference/metrics.html|operations.html#monitor",
    "find failed job": r"steering.html#find-a-failed-job",
    "deploy systemd": r"operations.html#deploy",
    "retry backoff": r"jobs.html#retry-a-failed-job",
    "dead letter queue": r"jobs.html#dead-letters",
    "exactly once": r"concepts.html#do-the-work-exactly-once",
    "run a job later": r"jobs.html#delay-a-job-to-run-later",
    "fsync": r"log.html#append-durably",
    "what happens if the worker is killed during a job": r"jobs.html#when-a-worker-crashes",
    "how do I make a backup": r"operations.html#backup-and-restore",
    "backup from Java": r"java.html#backup",
    "Maven dependency": r"install.html#maven-and-gradle",
    "Java shutdown hook": r"java.html#stop-a-worker",
    "write a worker in C": r"c.html#run-a-worker",
    "fail a job so that it is retried in C": r"c.html#retry-a-failed-job",
    "error while loading shared libraries": r"c.html#error-while-loading",
    "who frees the memory": r"reference/c.html#who-frees",
    "cron": r"jobs.html#recurring-jobs",
    "disk full": r"operations.html#a-full-disk",
    "backup": r"operations.html#backup-and-restore",
    "Store.append_many": r"reference/python/cairnlog.html#cairnlog.Store.append_many",
    "CairnStore.appendAll": r"reference/java/.*/CairnStore.html#appendAll",
    "cairn_store_append": r"reference/c/cairnlog_8h.html#",
    "Store::append": r"reference/rust/cairnlog/struct.Store.html#method.append$",
}
# The theme shows the title of a page above its sections, with the score 0 or a lower one.
BEST_OF_FIRST_PAGE = """item => [...item.querySelectorAll("article")]
    .sort((a, b) => b.dataset.mdScore - a.dataset.mdScore)[0].closest("a").href"""


@pytest.fixture(scope="module")
def box(page):
    page.goto((SITE / "index.html").as_uri())
    return page.get_by_role("textbox", name="Search")


@pytest.mark.parametrize("question", QUESTIONS)
def test_the_first_result_answers(page, box, question):
    first = page.locator(".md-search-result__item").first
    summary = page.locator(".md-search-result__meta")
    # The theme reads the box when a key comes up. The old results go before the new ones come.
    box.fill("")
    box.press("End")
    summary.filter(has_text="Type to start").wait_for()
    first.wait_for(state="detached")
    box.fill(question)
    box.press("End")
    summary.filter(has_text="matching").wait_for()
    assert not summary.inner_text().startswith("No ")
    address = first.evaluate(BEST_OF_FIRST_PAGE).removeprefix(f"{SITE.as_uri()}/")
    assert re.match(QUESTIONS[question], address), address
