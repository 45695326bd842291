"""Follows a page of the manual in a directory, and fails unless it does what the page shows.

SPDX-License-Identifier: Apache-2.0
"""

import json
import os
import re
import subprocess
import sys
from contextlib import ExitStack
from http.client import HTTPConnection
from pathlib import Path
from typing import Any
from urllib.parse import SplitResult, urlencode, urlsplit

from harness.build_outputs import built
from harness.page_shell import HANG_SECONDS, Shell, open_shell
from harness.pages import Block, commands, is_whole_program, matching, saved_files


def environment_of_examples() -> dict[str, str]:
    tools = (built("cairnlog").parent, Path(sys.executable).parent)
    path = os.pathsep.join([*map(str, tools), os.environ["PATH"]])
    environment = {**os.environ, "PATH": path, "COLUMNS": "80"}
    # The package is imported from its sources, so it has no entry point.
    environment["PYTEST_PLUGINS"] = "cairnlog.pytest_plugin"
    return environment


def run(
    command: str, directory: Path, environment: dict[str, str]
) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["bash", "-c", command],
        cwd=directory,
        env=environment,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=60,
        check=False,
    )


def run_page(page: list[Block], directory: Path) -> None:
    """Runs each command in a shell of its own."""
    environment = environment_of_examples()
    with ExitStack() as background:
        for block in page:
            if block.note.startswith("run by "):
                continue
            if block.language == "console":
                for command, shown in commands(block.text):
                    ended = run(command, directory, environment)
                    pattern = matching(shown)
                    assert re.fullmatch(pattern, ended.stdout), f"$ {command}\n{ended.stdout}"
                continue
            if block.note.startswith("add to: "):
                with open(directory / block.note.removeprefix("add to: "), "a") as file:
                    file.write(block.text)
                continue
            if block.note == "in the background":
                process = subprocess.Popen(block.text.split(), cwd=directory, env=environment)
                background.callback(process.wait)
                background.callback(process.terminate)
                continue
            if is_whole_program(block):
                script = f"python - <<'END'\n{block.text}END"
            elif block.language == "sh" and not block.note.startswith("not run: "):
                script = f"set -e\n{block.text}"
            else:
                continue
            ended = run(script, directory, environment)
            assert ended.returncode == 0, f"{block.text}\n{ended.stdout}"


def run_first_steps(page: list[Block], directory: Path, home: Path) -> None:
    """Compiles and runs programs in one shell. `home` has the libraries of `home.install`."""
    for name, text in saved_files(page).items():
        (directory / name).write_text(text)
    typed = commands("".join(block.text for block in page if block.language == "console"))
    assert typed
    with open_shell(directory, {**environment_of_examples(), "HOME": str(home)}) as shell:
        for command, shown in typed:
            shell.expect(command, shown)
        assert shell.run("jobs -r") == ""


def run_tutorial(page: list[Block], directory: Path, environment: dict[str, str] | None) -> None:
    """Uses one shell. In place of a browser, it sends the requests of the web page."""
    with open_shell(directory, environment) as shell:
        for block in page:
            if block.note.startswith("add to: "):
                (directory / block.note.removeprefix("add to: ")).write_text(block.text)
                continue
            assert block.language == "console"
            for command, shown in commands(block.text):
                if command.startswith("cairnlog web "):
                    use_the_page(shell, command, shown)
                else:
                    shell.expect(command, shown)
        assert shell.run("jobs -r") == ""


def use_the_page(shell: Shell, command: str, shown: str) -> None:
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


def ask(address: SplitResult, name: str, **fields: str) -> Any:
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
