"""Finds broken links, missing anchors and resources from a network in a built site."""

import html
import os
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from urllib.parse import unquote, urlsplit

# The generators quote all attributes. A parser of HTML would take a minute for their output.
REFERENCE = re.compile(r"""<(\w+)\b[^<>]*?\s(?:href|src|data)=(["'])(.*?)\2""")
ANCHOR = re.compile(r"""<\w[^<>]*?\s(?:id|name)=(["']?)([^\s"'<>]*|[^"<>]*)\1[\s>/]""")
REMOTE_STYLE = re.compile(r"""(?:url\(|@import)\s*["']?((?:https?:)?//[^\s"')]+)""")
SCRIPT = re.compile(r"(<script\b[^>]*>).*?</script>", re.DOTALL)
# Rustdoc copies the rest of such a page from other crates, with links that work only there.
OF_OTHER_CRATES = '<h2 id="blanket-implementations"'
# Rustdoc names such a script for each trait, but writes it only if the trait has implementations.
OPTIONAL = "/trait.impl/"
# A script of rustdoc resolves these in a page of source code.
LINES = re.compile(r"(?<=\.rs\.html)(#\d+)-\d+$")


@cache
def anchors(page: Path) -> set[str]:
    names = {html.unescape(name) for _, name in ANCHOR.findall(page.read_text("utf-8"))}
    return {"", "top", *names, *map(unquote, names)}


@cache
def file_in(site: Path, directory: Path, path: str) -> Path | None:
    target = Path(os.path.normpath(directory / unquote(path)))
    return target if target.is_relative_to(site) and target.is_file() else None


def problems_of(page: Path, site: Path) -> Iterator[str]:
    text = SCRIPT.sub(r"\1", page.read_text("utf-8")).partition(OF_OTHER_CRATES)[0]
    for address in REMOTE_STYLE.findall(text):
        yield f"loads {address} from a network"
    for tag, address in {(tag, address) for tag, _, address in REFERENCE.findall(text)}:
        url = urlsplit(LINES.sub(r"\1", html.unescape(address)))
        if url.netloc and tag != "a":
            yield f"loads {address} from a network"
        if url.netloc or url.scheme or OPTIONAL in url.path:
            continue
        target = file_in(site, page.parent, url.path) if url.path else page
        if target is None:
            yield f"{address} leads nowhere"
        elif url.fragment and unquote(url.fragment) not in anchors(target):
            yield f"{address} leads to no anchor"


def problems(site: Path) -> list[str]:
    return sorted(
        f"{page.relative_to(site)}: {problem}"
        for page in [*site.rglob("*.html"), *site.rglob("*.css")]
        for problem in problems_of(page, site)
    )
