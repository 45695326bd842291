"""The fixture ``cairnlog_store``. pytest finds it when cairnlog is installed."""

from collections.abc import Iterator

import pytest

from ._native import Store

_has_pytest_django = False
"""Keeps Django's backend from the real store also while pytest imports the tests."""


@pytest.hookimpl(tryfirst=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> None:
    """Runs before pytest-django loads the applications."""
    global _has_pytest_django
    _has_pytest_django = early_config.pluginmanager.has_plugin("django")


@pytest.fixture
def cairnlog_store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    """An empty store with the preset ``jobs``, in a temporary directory."""
    with Store.open(tmp_path_factory.mktemp("cairnlog"), preset="jobs") as store:
        yield store
