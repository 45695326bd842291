"""Doxygen's input filter: prints a header with its plain comments as documentation comments."""

import re
import sys
from pathlib import Path

FRONT_PAGE = """/// @mainpage
/// All functions and types: cairnlog.h for C, and the namespace ::cairnlog for C++.
/// Back to the <a href="../c.html">manual</a>.
///
"""


def documented(header: Path) -> str:
    text = re.sub(r"^ *//.*`make generated`.*\n", "", header.read_text("utf-8"), flags=re.MULTILINE)
    text = re.sub(r"^( *)//(?!/)", r"\1///", text, flags=re.MULTILINE)
    top, guard, rest = text.partition("#ifndef")
    if header.suffix != ".h":
        # For a private class, Doxygen links to a list that it does not write.
        rest = re.sub(r"(?ms)^private:\n.*?^(?=};|public:|protected:)", "", rest)
        return f"/// @file\n{top}\n{guard}{rest}"
    # The first comment has the rules for all functions, below headings without a mark.
    top = re.sub(r"^/// ([A-Z][a-z ]+)\n(?=///\n)", r"/// ## \1\n", top, flags=re.MULTILINE)
    # A line between dashes begins a group of functions, and ends the one before.
    rest = re.sub(r"^/// ---- (.*) ----$", r"/// @}\n\n/// @name \1\n/// @{", rest, flags=re.M)
    rest = rest.replace("/// @}\n", "", 1) + "/// @}\n"
    return f"{FRONT_PAGE}{top}\n/// @file\n\n{guard}{rest}"


if __name__ == "__main__":
    sys.stdout.write(documented(Path(sys.argv[1])))
