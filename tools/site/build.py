"""Builds the manual as a static site in target/site. Fails if one of its links is broken.

`make doc` runs this program.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import shutil
import subprocess
import sys
from pathlib import Path

import links
import pages
import references
import search_index
from places import REFERENCES, ROOT, SITE


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tool", type=Path, help="the program cairnlog, for its help")
    parser.add_argument("--reuse", action="store_true", help=f"keeps what {REFERENCES} has")
    arguments = parser.parse_args()

    references.generate(arguments.tool, reuse=arguments.reuse)
    pages.write()
    mkdocs = [sys.executable, "-m", "mkdocs", "build", "--config-file", "tools/site/mkdocs.yml"]
    # After a failure of MkDocs the site is still completed, so that one run names all faults.
    status = subprocess.run(mkdocs, cwd=ROOT, check=False).returncode
    for language in references.IN_HTML:
        shutil.copytree(REFERENCES / language / "html", SITE / "reference" / language)
    search_index.write()
    # Only a server can use this page.
    (SITE / "404.html").unlink()
    if problems := links.problems(SITE):
        sys.exit("\n".join(problems))
    if status:
        sys.exit(status)
    print(f"Open {SITE / 'index.html'}")


if __name__ == "__main__":
    main()
