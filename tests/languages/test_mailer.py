"""Runs the producer, the worker and the admin program of each language's page.

SPDX-License-Identifier: Apache-2.0
"""

from pathlib import Path

import pytest

from harness.build_outputs import CHECKOUT
from languages.mailer import run_mailer


@pytest.mark.parametrize(
    "language",
    ["python", "rust", "c", "cc", pytest.param("java", marks=pytest.mark.part("languages.java"))],
)
def test_a_job_is_sent_a_failed_one_backs_off_and_the_backup_has_the_nightly_job(
    language: str, tmp_path: Path
) -> None:
    run_mailer(CHECKOUT, language, tmp_path)
