"""Kills the write-ahead log of docs/recipes.md while many threads update it, and one saves it.

Each thread counts in two rows. A program prints those of all threads, and then the thread and the
number of each update that has returned.

SPDX-License-Identifier: Apache-2.0
"""

import subprocess
import sys
from itertools import islice
from pathlib import Path

import pytest

from harness.build_outputs import CHECKOUT, java_program
from harness.pages import blocks, saved_files

THREADS = 40
PYTHON_LOAD = """
import itertools, os, sys, threading

table, threads = Table(sys.argv[1]), range(int(sys.argv[2]))

def update(thread):
    for number in itertools.count((table.get(f"a{thread}") or 0) + 1):
        table.update({f"a{thread}": number, f"b{thread}": number, "x" * 2000: number})
        os.write(1, b"%d %d\\n" % (thread, number))

for thread in threads:
    print(table.get(f"a{thread}") or 0, table.get(f"b{thread}") or 0, flush=True)
for thread in threads:
    threading.Thread(target=update, args=[thread]).start()
while True:
    table.save_snapshot()
"""


def command_of(language, folder):
    if language == "python":
        table = saved_files(blocks("docs/recipes.md"))["table.py"]
        return [sys.executable, "-c", table + PYTHON_LOAD]
    java_program(CHECKOUT / "java/examples/table/Table.java", folder)
    return java_program(Path(__file__).with_name("TableLoad.java"), folder)


def pairs(lines):
    return [tuple(map(int, line.split())) for line in lines if line.endswith("\n")]


@pytest.mark.parametrize("language", ["python", "java"])
def test_the_table_has_each_update_that_has_returned(language, tmp_path):
    command = [*command_of(language, tmp_path), tmp_path / "table", str(THREADS)]
    confirmed = dict.fromkeys(range(THREADS), 0)
    for updates in (1, 700, 30, 1500, 0):
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as program:
            try:
                found = pairs(islice(program.stdout, THREADS))
                returned = pairs(islice(program.stdout, updates))
            finally:
                program.kill()
            assert (len(found), len(returned)) == (THREADS, updates)
            returned += pairs(program.stdout)
        for thread, (first, second) in enumerate(found):
            assert first == second and first - confirmed[thread] in (0, 1)
            confirmed[thread] = first
        confirmed.update(returned)
    assert not (tmp_path / "table/log/commitlog" / ("0" * 20)).exists()
