"""Lists the documented items of a crate, from the pages that rustdoc has written for it.

The stable compiler has no other form of this list. The pages leave out all hidden items. They show
a re-exported type with its methods under its public name, whichever module defines it.

Each line is one fact on which a program can rely. So an addition only adds lines, and the names of
parameters are left out.
"""

from __future__ import annotations

import html
import re
from collections.abc import Iterator
from pathlib import Path

DECLARATION = re.compile(r'<pre class="rust item-decl">(.*?)</pre>', re.DOTALL)
# A field, a variant, a method, an associated item, or the head of an `impl`.
MEMBER = re.compile(
    r'<(?:section|span) id="(?P<anchor>[^"]+)" class="(?P<classes>[^"]*)">'
    r'.*?<(?P<tag>h3|h4|code)(?: class="code-header")?>(?P<text>.*?)</(?P=tag)>',
    re.DOTALL,
)
# The members under these headings belong to other types, or follow from the remaining lines.
BORROWED = re.compile(r"deref-methods|blanket-implementations")
# A program cannot rely on a destructor, an unstable trait, or the lack of a trait.
UNUSABLE = re.compile(r"(\b(Drop|Freeze|UnsafeUnpin|StructuralPartialEq)|!\w+) for ")
# These marks in a declaration keep a program from naming all fields or variants.
OPEN = re.compile(r"#\[non_exhaustive\]|private fields|some variants omitted")


def documented_items(pages: Path) -> list[str]:
    """`pages` is the directory that has the crate's all.html."""
    links = re.findall(r'<li><a href="([\w/]+\.\w+\.html)">', (pages / "all.html").read_text())
    lines = set()
    for link in links:
        name = re.sub(r"\w+\.(\w+)\.html", r"\1", link).replace("/", "::")
        lines |= {f"{name}: {fact}" for fact in facts((pages / link).read_text())}
    return sorted(lines)


def facts(page: str) -> Iterator[str]:
    """The declaration of an item, and its members."""
    declaration = plain(DECLARATION.findall(page)[0])
    yield from signatures(re.sub(r"#\[.*?\] ?| \{.*|\(/\* private.*", "", declaration))
    anchors = []
    for heading, section in re.findall(r'(?s)<h2 id="([^"]+)"(.*?)(?=<h2 id="|</main>)', page):
        if heading == "aliased-type":
            return
        if not BORROWED.match(heading):
            for member in MEMBER.finditer(section):
                anchors.append(member["anchor"])
                if is_promised(member):
                    yield from signatures(plain(member["text"]))
    # A program can implement a trait, build a struct with a literal, or match without `_`.
    if declaration.startswith("pub trait"):
        yield f"requires only {names(anchors, 'tymethod')}"
    elif "{" in declaration and not OPEN.search(declaration):
        yield f"has only {names(anchors, 'structfield', 'variant')}"


def is_promised(member: re.Match[str]) -> bool:
    """The head of an `impl` counts only with a trait, and the trait determines its methods."""
    text = plain(member["text"])
    if member["anchor"].startswith("impl-"):
        return " for " in text and not UNUSABLE.search(text)
    return member["classes"] != "method trait-impl"


def names(anchors: list[str], *kinds: str) -> str:
    parts = [anchor.partition(".") for anchor in anchors]
    return ", ".join(sorted(name for kind, _, name in parts if kind in kinds))


def signatures(text: str) -> Iterator[str]:
    """A `const fn` also counts as a plain function, so that a function can become one."""
    if re.search(r"\bfn \w+", text):
        text = re.sub(r"(?:(?<=\()|(?<=, ))(?!self:)\w+: ", "", text)
    yield text
    yield text.replace("const fn ", "fn ")


def plain(markup: str) -> str:
    """The text in one line, whether or not rustdoc has wrapped it."""
    markup = re.sub(r"(?s)<summary.*?</summary>", "", markup).replace("<div", " <div")
    text = " ".join(html.unescape(re.sub(r"<[^>]*>", "", markup)).split())
    text = text.replace("\N{CIRCLED LATIN SMALL LETTER I}", "")
    return text.replace("( ", "(").replace(", )", ")").rstrip(", ")
