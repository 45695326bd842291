"""Writes the code of the bindings that comes from `table.py`, and two lists of the manual.

    python3 tools/bindings/generate.py [--check]

SPDX-License-Identifier: Apache-2.0
"""

import sys

import write_c
import write_cpp
import write_docs
import write_java
import write_python
from layout import ROOT, Files


def generated() -> Files:
    files: Files = {}
    for writer in (write_c, write_cpp, write_java, write_python, write_docs):
        writer.write(files)
    return files


def main() -> None:
    changed = {
        path: text
        for path, text in generated().items()
        if not (ROOT / path).exists() or (ROOT / path).read_text() != text
    }
    if "--check" in sys.argv and changed:
        sys.exit(f"{', '.join(changed)}: not what the sources give; run `make generated`")
    for path, text in changed.items():
        (ROOT / path).write_text(text)


if __name__ == "__main__":
    main()
