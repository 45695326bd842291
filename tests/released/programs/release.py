"""The manual, the examples and the headers of the last release, from git, with its differences.

SPDX-License-Identifier: Apache-2.0
"""

import io
import re
import subprocess
import tarfile
import tomllib
from functools import cache
from pathlib import Path

import cairnlog
from harness.build_outputs import CHECKOUT

VERSION = "0.7.0"
COMMIT = "0e855c4c"
TAKEN = (
    "README.md",
    "docs/*.md",
    "include",
    "ffi/abi",
    "*/examples/*",
    "core/tests/store/examples.rs",
    "java/src/test/java/io/cairnlog/ExamplesTest.java",
    "tests/languages/c",
)
DIFFERENCES = tomllib.loads((CHECKOUT / "tests/released/differences.toml").read_text())
# The version in the name of a package, which a user changes to get another one.
VERSION_OF_PACKAGE = re.compile(
    rf"(cairnlog(?:-spring-boot-starter)?(?:-c-|[-:/]|</artifactId>\s*<version>)){VERSION}"
)


@cache
def files() -> dict[str, str]:
    """Returns the text of each file, after the upgrade steps."""
    archive = subprocess.check_output(["git", "archive", COMMIT, *TAKEN], cwd=CHECKOUT)
    texts = {}
    with tarfile.open(fileobj=io.BytesIO(archive)) as tar:
        for member in tar:
            if file := tar.extractfile(member):
                text = file.read().decode()
                texts[member.name] = VERSION_OF_PACKAGE.sub(rf"\g<1>{cairnlog.__version__}", text)
    for step, difference in DIFFERENCES.items():
        for name, old, new in difference.get("adapt", []):
            if old not in texts.get(name, ""):
                raise ValueError(f"differences.toml, {step!r}: {name} of {VERSION} has no {old!r}")
            texts[name] = texts[name].replace(old, new)
    return texts


def names(pattern: str) -> list[str]:
    """Returns the files that match a pattern. A `*` stays within one directory."""
    return [name for name in files() if Path("/", name).match(f"/{pattern}")]


def in_checkout(name: str) -> str:
    """Returns today's text of a file, which is empty if the file is gone."""
    path = CHECKOUT / name
    return path.read_text() if path.exists() else ""


def is_unchanged(*patterns: str) -> bool:
    return all(files()[name] == in_checkout(name) for it in patterns for name in names(it))
