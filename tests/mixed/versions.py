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

from build_outputs import CHECKOUT, built
from systems import shared_library

COMMIT = "6d55f12f741a6c84f1d9d1962ab63248365b25c5"
KEPT = CHECKOUT / "target" / "mixed-versions" / COMMIT[:7]
# The release optimizes the engine also for its tests, which takes minutes.
PROFILE = ("profile.dev.package.cairnlog.opt-level=0", "profile.dev.debug=false")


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
    tree, results = work / "tree", work / "results"
    for directory in (tree, results):
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
    archive = subprocess.check_output(["git", "archive", COMMIT], cwd=CHECKOUT)
    subprocess.run(["tar", "-xf", "-"], input=archive, cwd=tree, check=True)
    command = [os.environ.get("CARGO", "cargo"), "build", "--locked", "--lib", "--bins"]
    command += ["-p", "cairnlog-python", "-p", "cairnlog-cli", f"--target-dir={work / 'target'}"]
    command += [f"--config={setting}" for setting in PROFILE]
    variables = {"PYO3_BUILD_EXTENSION_MODULE": "1", "PYO3_NO_PYTHON": "1"}
    variables["CARGO_INCREMENTAL"] = "0"
    subprocess.run(command, cwd=tree, env=os.environ | variables, check=True)
    outputs, package = work / "target" / "debug", results / "python" / "cairnlog"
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
