"""Starts the shop, `cairnlog web` and a browser. Run this in a network of its own (loopback.py).

SPDX-License-Identifier: Apache-2.0
"""

import json
import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

from playwright.sync_api import sync_playwright

from harness.build_outputs import built

# A server ends after this time, whatever happens to the test.
LIFE = ("timeout", "900")


@contextmanager
def running(*command, lines=1, **others):
    """Starts a program, and gives it with its first lines. Ends it with its input or a signal."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with subprocess.Popen(command, text=True, **pipes, **others) as process:
        try:
            printed = [process.stdout.readline().strip() for _ in range(lines)]
            assert all(printed), f"{command} has ended"
            yield process, printed
        finally:
            process.terminate()


@contextmanager
def shop(store, *text):
    with running(sys.executable, Path(__file__).with_name("shop.py"), store, *text) as (process, _):
        yield process


@contextmanager
def web(store, *flags, launcher=(), **others):
    """Gives the addresses that `cairnlog web` prints. `launcher` is a command that runs it."""
    lines = 1 + ("--allow-changes" in flags)
    command = [*LIFE, *launcher, built("cairnlog"), "web", store, *flags]
    with running(*command, lines=lines, **others) as started:
        yield started[1]


def tool(*arguments):
    """Returns the rows that a command prints."""
    command = [built("cairnlog"), *arguments, "--json"]
    printed = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    return [json.loads(line) for line in printed.splitlines()]


@contextmanager
def chromium():
    path = shutil.which(os.environ.get("CHROMIUM", "chromium"))
    assert path, "Chromium is missing: install it, or name it with CHROMIUM=..."
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=path)
        yield browser
        browser.close()
