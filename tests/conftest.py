"""Leaves out the tests that use stock RocketMQ if it cannot run here, and reports this.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import pytest

from stock_judge import why_not

WITH_STOCK = ["test_compat.py", "test_differential.py", "test_languages.py", "test_stock_*.py"]
collect_ignore_glob = WITH_STOCK if why_not() else []
# `make browser` runs these.
collect_ignore = ["web"]


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Reports which tests were left out."""
    if why := why_not():
        terminalreporter.write_line(f"LEFT OUT: tests with stock RocketMQ: {why}")
