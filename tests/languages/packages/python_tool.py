"""Runs the tests of the tool against the script `cairnlog` of the Python package.

    PYTHONPATH=tests python3 -m languages.packages.python_tool [NAME]

SPDX-License-Identifier: Apache-2.0
"""

import os
import shutil
import subprocess
import sys
import tomllib
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path

from checkers.leaks.checker import execute
from harness.build_outputs import CHECKOUT
from harness.rust import TESTS_PER_CORE, built_tests, runnable
from harness.scratch import scratch


def interpreter() -> str:
    """Under root, one test runs the tool as another user, who needs access to Python."""
    python = Path(sys.executable).resolve()
    if os.geteuid() != 0 or all(folder.stat().st_mode & 0o001 for folder in python.parents):
        return str(python)
    of_system = shutil.which(f"python3.{sys.version_info.minor}", path=os.defpath)
    return of_system or sys.exit("python-tool: set PYTHON to a Python that every user can run")


def install(directory: Path) -> Path:
    """Installs the built package as pip would, in a new environment. Returns its script."""
    subprocess.run([interpreter(), "-m", "venv", "--without-pip", directory], check=True)
    python = directory / "bin" / "python"
    package = next(directory.glob("lib/*/site-packages")) / "cairnlog"
    shutil.copytree(CHECKOUT / "python" / "cairnlog", package)
    subprocess.run([python, "-m", "compileall", "-q", package], check=True)
    project = tomllib.loads((CHECKOUT / "python" / "pyproject.toml").read_text())["project"]
    module, entry = project["scripts"]["cairnlog"].split(":")
    script = directory / "bin" / "cairnlog"
    script.write_text(f"#!{python}\nfrom {module} import {entry}\nraise SystemExit({entry}())\n")
    script.chmod(0o755)
    return script


def main(only: str = "") -> int:
    built = built_tests(("build-tested", "--test", "damage", "--test", "tool"))
    tests = runnable(test for test in built if only in test.name)
    with scratch() as work, ThreadPoolExecutor(TESTS_PER_CORE * (os.cpu_count() or 1)) as pool:
        script = install(work / "venv")
        environment = {**os.environ, "TMPDIR": str(work), "CAIRNLOG_TEST_TOOL": str(script)}
        environment.pop("PYTHONPATH", None)
        failed = 0
        for result in pool.map(partial(execute, environment=environment), tests):
            if not result.passed:
                failed += 1
                print(f"FAILED {result.test.name}: {result.output}", flush=True)
    print(f"python-tool: {len(tests) - failed} passed, {failed} failed")
    return 1 if failed or not tests else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
