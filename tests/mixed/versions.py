"""The two versions that share a store in these tests: the last release and this checkout.

The release is built from git, without optimization. Only its Python package and its tool are kept,
in target/mixed-versions, so that later runs build nothing. Run this file to build them.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from harness.build_outputs import CHECKOUT, built
from harness.systems import shared_library

COMMIT = "72ff93a9466e68de3e6991d25520be75f4f3076c"
KEPT = CHECKOUT / "target" / "mixed-versions" / f"{COMMIT[:7]}-default-features"
# The release optimizes these packages also for its tests, which takes minutes.
OPTIMIZED = ("cairnlog", "crc32fast", "memchr", "serde_json", "sha2")


@dataclass(frozen=True)
class Version:
    """A build of cairnlog."""

    name: str
    tool: Path
    packages: Path
    """The directory that has the Python package."""

    def environment(self) -> dict[str, str]:
        """With these variables, Python imports the package of this version."""
        return os.environ | {"PYTHONPATH": str(self.packages)}


def build_release() -> None:
    """Fills KEPT in one step, so that an interrupted build is not taken for a complete one."""
    if subprocess.run(["git", "cat-file", "-e", COMMIT], cwd=CHECKOUT, check=False).returncode:
        sys.exit(f"commit {COMMIT} is not in this clone; `git fetch --unshallow` brings it")
    work = KEPT.with_name("building")
    tree = work / "tree"
    results = work / "results"
    for directory in (tree, results):
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
    archive = subprocess.check_output(["git", "archive", COMMIT], cwd=CHECKOUT)
    subprocess.run(["tar", "-xf", "-"], input=archive, cwd=tree, check=True)
    command = [os.environ.get("CARGO", "cargo"), "build", "--locked", "--lib", "--bins"]
    command += ["-p", "cairnlog-python", "-p", "cairnlog-cli", f"--target-dir={work / 'target'}"]
    command += [f"--config=profile.dev.package.{name}.opt-level=0" for name in OPTIMIZED]
    variables = {"PYO3_BUILD_EXTENSION_MODULE": "1", "PYO3_NO_PYTHON": "1"}
    variables["CARGO_INCREMENTAL"] = "0"
    subprocess.run(command, cwd=tree, env=os.environ | variables, check=True)
    outputs = work / "target" / "debug"
    package = results / "python" / "cairnlog"
    shutil.copytree(tree / "python" / "cairnlog", package)
    shutil.copy(outputs / shared_library("_native"), package / "_native.abi3.so")
    shutil.copy(outputs / "cairnlog", results)
    results.rename(KEPT)
    shutil.rmtree(work)


@cache
def version(name: str) -> Version:
    """Returns "old", which is the release, or "new", which is this checkout."""
    if name == "new":
        return Version(name, built("cairnlog"), CHECKOUT / "python")
    if not KEPT.exists():
        build_release()
    return Version(name, KEPT / "cairnlog", KEPT / "python")


if __name__ == "__main__":
    version("old")
