"""The store of a URL, and whether the process runs under gevent."""

from __future__ import annotations

import sys
from typing import Any
from urllib.parse import parse_qsl, unquote, urlsplit

from .._native import Store
from .._tasks import open_store


def store_of(url: str, **defaults: Any) -> Store:
    """Opens the store of `cairnlog://PATH?OPTION=VALUE`."""
    parts = urlsplit(url)
    path = unquote(parts.netloc + parts.path)
    # A missing slash would give each working directory a store of its own.
    if parts.scheme != "cairnlog" or parts.netloc not in ("", ".") or not parts.path.strip("/"):
        raise ValueError(f"{url!r} must be cairnlog:///ABSOLUTE/PATH or cairnlog://./RELATIVE/PATH")
    return open_store(path, {**defaults, **dict(parse_qsl(parts.query))})


def is_under_gevent() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))
