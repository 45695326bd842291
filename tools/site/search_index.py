"""Writes the index for assets/search.js: the sections of the pages, and the calls of all languages.

Each entry has a location, a title and a text in HTML, as the theme shows them. Its `kind` and its
`language` decide its rank.
"""

import html
import json
import re
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

from places import REFERENCES, SITE

Entry = dict[str, str]

# The first pattern that matches a location gives its kind. Those without a kind are not searched.
KINDS = {
    r"files/|changelog": "",
    r"internals/|security": "internal",
    r"reference/\w+/": "call",
    r"reference/|performance": "reference",
    r"": "guide",
}
LANGUAGE = re.compile(
    r"(?:reference/)?(python|django|celery|java|spring|c|cpp|rust|shell|go)(?:-and-node)?[./]"
)
JAVA_METHOD = re.compile(
    r'<section class="detail" id="((\w+)[^"]*)">(?:(?!</section>).)*?class="block">(.*?)</div>',
    re.DOTALL,
)
RUST_METHOD = re.compile(
    r'<section id="(method\.(\w+))" class="method">(?:(?!</section>).)*</section></summary>'
    r'<div class="docblock">(.*?)</p>',
    re.DOTALL,
)


def first_sentence(markup: str) -> str:
    return re.split(r"(?<=\.) ", " ".join(re.sub(r"<[^>]*>", "", markup).split()))[0]


def entry(page: Path, anchor: str, title: str, markup: str = "") -> Entry:
    location = f"{page.relative_to(SITE)}#{anchor}".removesuffix("#")
    return {"location": location, "title": html.escape(title), "text": first_sentence(markup)}


def java() -> Iterator[Entry]:
    for page in sorted(SITE.glob("reference/**/io/cairnlog/**/[A-Z]*.html")):
        yield entry(page, "", f"{page.stem} (Java)")
        for anchor, name, text in JAVA_METHOD.findall(page.read_text("utf-8")):
            yield entry(page, html.unescape(anchor), f"{page.stem}.{name}", text)


def rust() -> Iterator[Entry]:
    directory = SITE / "reference/rust/cairnlog"
    listed = (directory / "all.html").read_text("utf-8")
    for path, item in re.findall(r'<li><a href="([^"#]+)">([\w:]+)</a>', listed):
        page = directory / path
        yield entry(page, "", f"{item} (Rust)")
        for anchor, name, text in RUST_METHOD.findall(page.read_text("utf-8")):
            yield entry(page, anchor, f"{item}::{name}", text)


def c() -> Iterator[Entry]:
    def brief(element: ElementTree.Element) -> str:
        return html.escape("".join(element.findall("briefdescription")[0].itertext()))

    for path in sorted(REFERENCES.glob("c/xml/*.xml")):
        for compound in ElementTree.parse(path).iterfind("compounddef"):
            page = SITE / f"reference/c/{compound.get('id')}.html"
            name = compound.findtext("compoundname", "")
            if compound.get("kind") not in ("class", "struct", "file") or not page.exists():
                continue
            yield entry(page, "", f"{name} (C and C++)", brief(compound))
            prefix = "" if compound.get("kind") == "file" else f"{name}::"
            for member in compound.iterfind(".//memberdef[@prot='public']"):
                if member.get("kind") in ("function", "enum", "typedef"):
                    anchor = member.get("id", "").rpartition("_1")[2]
                    yield entry(page, anchor, prefix + member.findtext("name", ""), brief(member))


def write() -> None:
    of_mkdocs = SITE / "search/search_index.json"
    entries: list[Entry] = json.loads(of_mkdocs.read_text("utf-8"))["docs"]
    entries += [*java(), *c(), *rust()]
    for one in entries:
        location = one["location"]
        one["kind"] = next(kind for start, kind in KINDS.items() if re.match(start, location))
        one["language"] = found[1] if (found := LANGUAGE.match(location)) else ""
        if location.startswith("reference/python/") and "#" in location:
            # The heading of a method does not name its class.
            one["title"] = location.partition("#")[2].removeprefix("cairnlog.")
    index = json.dumps({"config": {}, "docs": [one for one in entries if one["kind"]]})
    of_mkdocs.write_text(index, "utf-8")
    # A page that comes from a directory can load only scripts.
    of_mkdocs.with_suffix(".js").write_text(f"var __index = {index}", "utf-8")
