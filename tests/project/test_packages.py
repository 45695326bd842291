"""The version of the packages comes from Cargo.toml. Files that must repeat it have the same one.

SPDX-License-Identifier: Apache-2.0
"""

import re
import subprocess
import tomllib
import xml.etree.ElementTree as ElementTree
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]


def test_the_poms_have_the_version_of_the_crates() -> None:
    for module in (
        "java",
        "java/spring-boot-starter",
        "java/examples/shop",
        "tests/frameworks/spring/starter",
    ):
        ours = [
            one.findtext("{*}version")
            for one in ElementTree.parse(ROOT / module / "pom.xml").iter()
            if one.findtext("{*}groupId") == "io.cairnlog"
        ]
        assert set(ours) == {VERSION}, module


def test_pages_name_packages_of_this_version() -> None:
    listed = subprocess.run(
        ["git", "-C", ROOT, "ls-files", "-z", "README.md", "docs"], capture_output=True, check=True
    ).stdout.decode()
    found = {
        (name, version)
        for name in listed.split("\0")
        if name.endswith(".md")
        for version in re.findall(
            r"cairnlog(?:-spring-boot-starter)?(?:-c-|-|:|</artifactId>\s*<version>)"
            r"(\d+\.\d+\.\d+)",
            (ROOT / name).read_text(),
        )
    }
    assert {name for name, _ in found} >= {
        "docs/install.md",
        "docs/reference/java.md",
        "docs/tutorial-log.md",
    }
    assert {version for _, version in found} == {VERSION}
