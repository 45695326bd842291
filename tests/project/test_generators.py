"""Checks the generated lists of the manual, and that checking the generated files writes nothing.

SPDX-License-Identifier: Apache-2.0
"""

import re
import sqlite3
import subprocess
import sys

import pytest

import cairnlog
from harness.build_outputs import CHECKOUT

# Both generators write a part of this file.
STUB = CHECKOUT / "python" / "cairnlog" / "_native.pyi"


@pytest.mark.parametrize("generator", ["generate.py", "stub.py"])
def test_a_check_does_not_write_the_stub(generator):
    """The long tier takes each written file for a change of the tree, and records no more parts."""
    written_at = STUB.stat().st_mtime_ns
    program = CHECKOUT / "tools" / "bindings" / generator
    subprocess.run([sys.executable, program, "--check"], check=True)
    assert STUB.stat().st_mtime_ns == written_at


def rows(page):
    """Returns the cells of the tables in a page of the reference, without the marks for code."""
    lines = (CHECKOUT / "docs" / "reference" / page).read_text().replace("`", "").splitlines()
    return [line[2:-2].split(" | ") for line in lines if line.startswith("| ")]


def test_the_manual_lists_each_status():
    listed = [(int(row[0]), row[1]) for row in rows("statuses.md") if row[0].isdigit()]
    assert listed == [(status.value, status.name) for status in cairnlog.Status if status.value]


def test_the_manual_lists_each_metric_with_its_type_and_labels(tmp_path):
    with cairnlog.Store.open(tmp_path / "data", preset="jobs") as store:
        store.append("mails", "ada@example.com")
        store.scan(name="uplink").close()
        text = store.metrics().to_prometheus("shop") + store._backlogs_to_prometheus("shop")
        outbox = cairnlog.Outbox(store, lambda: sqlite3.connect(tmp_path / "shop.db"))
        outbox.create_tables()
        text += outbox.metrics().to_prometheus("shop")
    reported = {}
    for name, meaning, kind in re.findall(r"# HELP (\w+) (.*)\n# TYPE \w+ (\w+)", text):
        labels = ",".join(re.findall(rf"^{name}(?:_count)?{{(.*)}}", text, re.MULTILINE))
        words = {*re.findall(r"(\w+)=", labels), *re.findall(r'state="(\w+)"', labels)}
        reported[name] = (kind, words, meaning)
    listed = {
        name: (kind, set(re.findall(r"\w+", labels)), meaning)
        for name, kind, labels, meaning in rows("metrics.md")
        if name != "Metric"
    }
    assert listed == reported
