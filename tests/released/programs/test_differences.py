"""The changelog has an upgrade step for each deliberate difference from the last release.

SPDX-License-Identifier: Apache-2.0
"""

import re

import pytest

import release
from harness.build_outputs import CHECKOUT


def upgrade_steps() -> list[str]:
    """Returns each bullet that begins in bold, as one line without the marks for bold."""
    changelog = (CHECKOUT / "CHANGELOG.md").read_text()
    section = changelog.partition(f"### Upgrade from {release.VERSION}\n")[2].partition("\n## ")[0]
    bullets = re.findall(r"(?m)^\* (\*\*.*(?:\n .*)*)", section)
    return [" ".join(bullet.replace("**", "").split()) for bullet in bullets]


@pytest.mark.parametrize("beginning", release.DIFFERENCES)
def test_a_difference_has_one_upgrade_step(beginning: str) -> None:
    assert set(release.DIFFERENCES[beginning]) - {"adapt"} == {"what"}
    steps = [step for step in upgrade_steps() if step.startswith(beginning)]
    assert len(steps) == 1, f"{len(steps)} upgrade steps of CHANGELOG.md begin with {beginning!r}"
