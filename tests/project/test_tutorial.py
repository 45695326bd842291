"""Follows docs/tutorial.md in one shell. In place of a browser, it sends the requests of the page.

With CAIRNLOG_TEST_INSTALLED=1, it uses the `python` and the `cairnlog` of PATH.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import json
import os
import re
from http.client import HTTPConnection
from urllib.parse import urlencode, urlsplit

import pytest

from page_shell import HANG_SECONDS, open_shell
from test_docs import blocks, commands, environment_of_examples, matching


@pytest.fixture
def shell(tmp_path):
    environment = None if "CAIRNLOG_TEST_INSTALLED" in os.environ else environment_of_examples()
    with open_shell(tmp_path, environment) as opened:
        yield opened


def test_the_tutorial_does_what_it_shows(shell, tmp_path):
    for block in blocks("docs/tutorial.md"):
        if block.note.startswith("add to: "):
            (tmp_path / block.note.removeprefix("add to: ")).write_text(block.text)
            continue
        assert block.language == "console"
        for command, shown in commands(block.text):
            if command.startswith("cairnlog web "):
                use_the_page(shell, command, shown)
            else:
                shell.expect(command, shown)
    assert shell.run("jobs -r") == ""


def use_the_page(shell, command, shown):
    shell.type(f"{command} &")
    printed = ""
    for line in shown.splitlines():
        printed += shell.line()
        assert re.fullmatch(matching(line), printed.splitlines(keepends=True)[-1]), printed
    address = urlsplit(printed.splitlines()[1])

    [topic] = ask(address, "queues")["rows"]
    assert (topic["topic"], topic["dead"]) == ("send", 1)
    [dead] = ask(address, "jobs", group="tasks", topic="send", state="dead")["rows"]
    job = ask(address, "job", group="tasks", id=dead["id"])["job"]
    errors = [error["text"] for error in job["errors"]]
    assert errors == ["ConnectionError: the mail server is down"] * 2

    retry = {"act": "retry_one", "group": "tasks", "id": dead["id"]}
    assert "will" in ask(address, "act", **retry)
    assert "done" in ask(address, "act", **retry, sure="yes")
    shell.run("kill $!; wait $!")


def ask(address, name, **fields):
    connection = HTTPConnection(address.netloc, timeout=HANG_SECONDS)
    try:
        if name == "act":
            token = address.query.removeprefix("changes=")
            headers = {"Origin": f"http://{address.netloc}", "cairnlog-changes": token}
            connection.request("POST", address.path + name, urlencode(fields), headers)
        else:
            connection.request("GET", f"{address.path}{name}?{urlencode(fields)}")
        response = connection.getresponse()
        text = response.read()
        assert response.status == 200, text
        return json.loads(text)
    finally:
        connection.close()
