"""Checking the generated files writes nothing.

The long tier takes each written file for a change of the tree, and then records no more parts.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import subprocess
import sys

import pytest

from harness.build_outputs import CHECKOUT

# Both generators write a part of this file.
STUB = CHECKOUT / "python" / "cairnlog" / "_native.pyi"


@pytest.mark.parametrize("generator", ["generate.py", "stub.py"])
def test_a_check_does_not_write_the_stub(generator):
    written_at = STUB.stat().st_mtime_ns
    program = CHECKOUT / "tools" / "bindings" / generator
    subprocess.run([sys.executable, program, "--check"], check=True)
    assert STUB.stat().st_mtime_ns == written_at
