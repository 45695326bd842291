"""Collects the Markdown of the repository for MkDocs, and rewrites its links for their new places.

A link to a file that is no page of the manual leads to a copy below files/.
"""

import os
import re
import shutil
from pathlib import Path

from places import PAGES, REFERENCES, ROOT

DOCS = ROOT / "docs"
OUTSIDE_DOCS = {
    ROOT / "README.md": "index.md",
    ROOT / "CHANGELOG.md": "changelog.md",
    ROOT / "SECURITY.md": "security.md",
    ROOT / "CONTRIBUTING.md": "internals/contributing.md",
    ROOT / "bench/README.md": "internals/benchmarks.md",
    ROOT / "tests/README.md": "internals/tests.md",
    ROOT / "ffi/examples/README.md": "go-and-node.md",
}
# The package exports the names of its other public modules itself.
MODULES = (
    "aio",
    "celery",
    "django",
    "django.admin",
    "errors",
    "outbox",
    "prometheus",
    "pytest_plugin",
    "tasks",
    "testing",
)
BUTTONS = {
    "python": {"All classes and functions": "python/cairnlog.html"},
    "java": {
        "All classes and methods": "java/io.cairnlog/io/cairnlog/package-summary.html",
        "The starter for Spring Boot": "spring/io/cairnlog/spring/package-summary.html",
    },
    "c": {"All functions, types and classes": "c/index.html"},
    "rust": {"All types and methods": "rust/cairnlog/index.html"},
}
IMAGES = {".png", ".svg"}
# Code comes first, so that a link inside it stays as it is.
CODE_OR_LINK = re.compile(
    r"^ *```.*?^ *```$|`[^`]*`|(\]\(|^\[[^\]\n]+\]: )(?![a-z]+:)([^)\s]+)", re.MULTILINE | re.DOTALL
)


def place_of(source: Path) -> Path:
    if source in OUTSIDE_DOCS:
        return PAGES / OUTSIDE_DOCS[source]
    if source.is_relative_to(DOCS) and source.is_file():
        return PAGES / source.relative_to(DOCS)
    copy = PAGES / "files" / source.relative_to(ROOT)
    return copy if source.suffix in {".md", *IMAGES} else Path(f"{copy}.md")


def markdown_of(source: Path) -> str:
    title = f"# `{source.relative_to(ROOT)}`\n\n"
    if source.is_dir():
        files = sorted(one.name for one in source.iterdir() if one.is_file())
        return title + "".join(f"* [`{name}`]({source.name}/{name})\n" for name in files)
    text = source.read_text("utf-8", errors="replace")
    if source.suffix != ".md":
        return f"{title}``````{source.suffix[1:] or 'text'}\n{text}\n``````\n"
    return text


def copy(source: Path) -> Path:
    """Copies a file, and all files that it links to. Returns the place of the copy."""
    if (source / "README.md").exists():
        source /= "README.md"
    place = place_of(source)
    if place.exists():
        return place
    place.parent.mkdir(parents=True, exist_ok=True)
    if source.suffix in IMAGES:
        return Path(shutil.copy(source, place))
    # Pages link to each other in circles.
    place.touch()

    def rewritten(found: re.Match[str]) -> str:
        path, mark, anchor = (found[2] or "").partition("#")
        target = (source.parent / path).resolve()
        if not path or not target.exists():
            # MkDocs reports a broken link.
            return found[0]
        return f"{found[1]}{os.path.relpath(copy(target), place.parent)}{mark}{anchor}"

    text = markdown_of(source)
    is_code = source.is_file() and source.suffix != ".md"
    place.write_text(text if is_code else CODE_OR_LINK.sub(rewritten, text), "utf-8")
    return place


def add_buttons(language: str, targets: dict[str, str]) -> None:
    """Puts the links to generated references below the title of their front page."""
    page = PAGES / f"reference/{language}.md"
    title, _, rest = page.read_text("utf-8").partition("\n")
    buttons = (f'<a class="md-button" href="{url}">{text}</a>' for text, url in targets.items())
    page.write_text(f"{title}\n\n<p>{' '.join(buttons)}</p>\n{rest}", "utf-8")


def write() -> None:
    shutil.rmtree(PAGES, ignore_errors=True)
    shutil.copytree(ROOT / "tools/site/assets", PAGES / "assets")
    for source in filter(Path.exists, [*OUTSIDE_DOCS, *sorted(DOCS.rglob("*.md"))]):
        copy(source)
    shutil.copy(REFERENCES / "cli/cli.md", PAGES / "reference")
    (PAGES / "reference/python").mkdir()
    for module in ("cairnlog", *(f"cairnlog.{name}" for name in MODULES)):
        (PAGES / f"reference/python/{module}.md").write_text(f"::: {module}\n", "utf-8")
    for language, targets in BUTTONS.items():
        add_buttons(language, targets)
