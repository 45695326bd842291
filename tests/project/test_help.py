"""The examples in the help of the tool print what they show.

SPDX-License-Identifier: Apache-2.0
"""

import os
import re
import subprocess
import textwrap
from pathlib import Path

from harness.build_outputs import built

# The shell prints this line after each command.
END = "--- end of the command"


def help_of(*command: str) -> str:
    environment = {**os.environ, "COLUMNS": "80"}
    arguments = [built("cairnlog"), "help", *command]
    return subprocess.check_output(arguments, env=environment, stdin=subprocess.DEVNULL, text=True)


def examples(command: str) -> list[list[str]]:
    """Returns each example of a command: its command line, and then the lines of its output."""
    text = textwrap.dedent(help_of(command).partition("\nExamples:\n")[2])
    return [example.splitlines() for example in re.split(r"(?m)^\$ ", text)[1:]]


def pattern(lines: list[str]) -> str:
    """`...` stands for any text, and on a line of its own for any lines."""
    return "".join(
        r"(?:.*\n)*" if line == "..." else ".*".join(map(re.escape, line.split("..."))) + r"\n"
        for line in lines
    )


def check(shown: list[list[str]], directory: Path) -> None:
    """Runs examples in one shell, because they share variables."""
    script = "".join(f"{command}\necho '{END}'\n" for command, *_ in shown)
    path = os.pathsep.join([str(built("cairnlog").parent), os.environ["PATH"]])
    ended = subprocess.run(
        ["bash", "-e", "-c", script],
        cwd=directory,
        env={**os.environ, "PATH": path},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=120,
        check=False,
    )
    assert ended.returncode == 0, ended.stdout
    outputs = ended.stdout.split(f"{END}\n")[:-1]
    for (command, *lines), output in zip(shown, outputs, strict=True):
        assert re.fullmatch(pattern(lines), output), f"$ {command}\n{output}"


def test_the_examples_print_what_they_show(tmp_path: Path) -> None:
    listed = help_of().partition("\nCommands:\n")[2].partition("\n\n")[0]
    found = {name: examples(name) for name in re.findall(r"(?m)^  (?!help\b)([\w-]+)", listed)}
    first = found.pop("append")
    assert first and any(found.values())
    for name, shown in found.items():
        if shown:
            (tmp_path / name).mkdir()
            check(first + shown, tmp_path / name)


def test_the_short_help_has_only_summaries() -> None:
    short = subprocess.check_output([built("cairnlog"), "append", "-h"], text=True)
    assert "--topic" in short and "Examples:" not in short and "Empty lines" not in short
