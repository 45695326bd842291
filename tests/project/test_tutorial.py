"""Follows docs/tutorial.md in one shell. In place of a browser, it sends the requests of the page.

With CAIRNLOG_TEST_INSTALLED=1, it uses the `python` and the `cairnlog` of PATH.

SPDX-License-Identifier: Apache-2.0
"""

import os
from pathlib import Path

from harness.page_runs import environment_of_examples, run_tutorial
from harness.pages import blocks


def test_the_tutorial_does_what_it_shows(tmp_path: Path) -> None:
    environment = None if "CAIRNLOG_TEST_INSTALLED" in os.environ else environment_of_examples()
    run_tutorial(blocks("docs/tutorial.md"), tmp_path, environment)
