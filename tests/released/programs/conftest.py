"""Writes the files of the last release to a directory.

SPDX-License-Identifier: Apache-2.0
"""

from pathlib import Path

import pytest

import release


@pytest.fixture(scope="session")
def old(tmp_path_factory: pytest.TempPathFactory) -> Path:
    root = tmp_path_factory.mktemp("release")
    for name, text in release.files().items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return root
