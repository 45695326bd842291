"""Loads a log into pandas, polars and DuckDB, as docs/recipes.md shows it.

SPDX-License-Identifier: Apache-2.0
"""

import subprocess

import pytest

import cairnlog
from harness.build_outputs import built
from harness.pages import blocks

pytestmark = pytest.mark.part("data-frames")

BLOCKS = {block.note: block.text for block in blocks("docs/recipes.md")}
# They fill several log files, and several lists of `next_contents`.
ORDERS = [{"id": number, "item": f'{number} "p\u00eaches"\nripe'} for number in range(30_000)]
# The libraries look only at the first rows, unless the recipe says otherwise.
LAST = {"id": 0.5, "item": "fig", "coupon": "late"}


@pytest.fixture
def loaded(tmp_path, monkeypatch):
    """The variables of the recipe's program."""
    with cairnlog.Store.open(tmp_path / "data", segment_size_bytes="1M") as store:
        for order in ORDERS:
            store.append("orders", order)
            store.append("visits", "no JSON")
        store.append_packed("orders", [LAST])
    (tmp_path / "export.py").write_text(BLOCKS["add to: export.py"])
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)
    variables = {}
    exec(BLOCKS["run by tests/frameworks/test_data_frames.py"], variables)
    return variables


def test_each_library_has_each_order(loaded):
    rows = [order | {"coupon": None} for order in ORDERS] + [LAST]
    assert loaded["in_pandas"].astype(object).fillna("").to_dict("records") == [
        row | {"coupon": row["coupon"] or ""} for row in rows
    ]
    assert loaded["in_polars"].to_dicts() == rows
    assert loaded["in_duckdb"].fetchall() == [tuple(row.values()) for row in rows]


def test_the_output_of_the_tool_has_the_offsets(loaded):
    with open("all.jsonl", "wb") as file:
        command = [built("cairnlog"), "cat", "data", "-t", "orders", "--json", "--unpack"]
        subprocess.run(command, stdout=file, check=True)
    expected = list(range(len(ORDERS) + 1))
    assert list(loaded["pandas"].read_json("all.jsonl", lines=True)["queue_offset"]) == expected
    assert list(loaded["polars"].read_ndjson("all.jsonl")["queue_offset"]) == expected
    found = loaded["duckdb"].sql("SELECT queue_offset FROM 'all.jsonl'").fetchall()
    assert found == [(offset,) for offset in expected]
