"""The store of a URL, and whether the process runs under gevent."""

import os
import re
import sys
from urllib.parse import parse_qsl, quote, unquote, urlsplit

from .._native import Store
from .._tasks import open_store


def store_of(url: str) -> Store:
    """Opens the store of `cairnlog://PATH?OPTION=VALUE`."""
    parts = urlsplit(url)
    # A missing slash would give each working directory a store of its own.
    if parts.scheme != "cairnlog" or parts.netloc not in ("", ".") or not parts.path.strip("/"):
        raise ValueError(f"{url!r} must be cairnlog:///ABSOLUTE/PATH or cairnlog://./RELATIVE/PATH")
    if "#" in url:
        raise unclear_character(url, "#")
    if any("=" not in option for option in parts.query.split("&") if option):
        raise unclear_character(url, "?")
    spelled = parts.netloc + parts.path
    if _has_literal_escape(spelled) and not os.path.exists(unquote(spelled)):
        raise unclear_character(url, "%")
    return open_store(unquote(spelled), dict(parse_qsl(parts.query)))


def unclear_character(url: str, character: str) -> ValueError:
    return ValueError(f"write the {character} in the path of {url!r} as {quote(character)}")


def _has_literal_escape(path: str) -> bool:
    """Whether something like %20 is rather a part of a name: a directory has this name, or no
    program writes a character in this way."""
    for escapes in re.finditer(r"(%[0-9A-Fa-f]{2})+", path):
        directory = path[: (path + "/").index("/", escapes.end())]
        if os.path.exists(directory) or re.search(r"[A-Za-z0-9\0\ufffd]", unquote(escapes[0])):
            return True
    return False


def is_under_gevent() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))
