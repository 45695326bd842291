"""The fixture ``cairnlog_store``. pytest finds it when cairnlog is installed."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ._native import Store


@pytest.fixture
def cairnlog_store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    """An empty store with the preset ``jobs``, in a temporary directory."""
    with Store.open(tmp_path_factory.mktemp("cairnlog"), preset="jobs") as store:
        yield store
