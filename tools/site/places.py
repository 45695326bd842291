"""The directories that the build of the site reads and writes."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
# The output of the generators, one directory for each.
REFERENCES = ROOT / "target/site-references"
# The input and the output of MkDocs. mkdocs.yml names them, too.
PAGES = ROOT / "target/site-pages"
SITE = ROOT / "target/site"
