"""Runs the examples in Go and Node.js with the installed C library, and checks output and store.

    make go-and-node

Also checks the trap of each language that ffi/examples/README.md describes, with a changed copy
of the example. Packages and caches are in target/go-and-node.

SPDX-License-Identifier: Apache-2.0
"""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.build_outputs import CHECKOUT, built

EXAMPLES = CHECKOUT / "ffi" / "examples"
WORK = CHECKOUT / "target" / "go-and-node"
LIMIT_SECONDS = 300  # only guards against a hang
# Sorted, because the order of two retries depends on the clock.
OUTPUT = [
    "1 dead",
    "ada, attempt 1: sent",
    "bob, attempt 1: busy",
    "bob, attempt 2: sent",
    "eve, attempt 1: busy",
    "eve, attempt 2: busy",
    "eve, attempt 3: busy",
]


def run(*command: str | Path, cwd: Path = CHECKOUT) -> str:
    return subprocess.check_output(command, cwd=cwd, text=True, timeout=LIMIT_SECONDS)


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        sys.exit(f"FAILED  {what}: expected {expected!r}, found {found!r}")
    print(f"ok      {what}", flush=True)


def change(source: Path, *replacements: tuple[str, str]) -> None:
    text = source.read_text()
    for pattern, replacement in replacements:
        text, count = re.subn(pattern, replacement, text)
        assert count > 0, f"{source.name} no longer has {pattern}"
    source.write_text(text)


def check_example(language: str, command: list[str], folder: Path) -> None:
    store, tool = folder / "store", built("cairnlog")
    expect(f"{language}: output", sorted(run(*command, store, cwd=folder).splitlines()), OUTPUT)
    expect(f"{language}: clean shutdown", (store / "abort").exists(), False)
    run(tool, "verify", store)
    for topic, bodies in (("mails", ["ada", "bob", "eve"]), ("%DLQ%senders", ["eve"])):
        expect(f"{language}: {topic}", run(tool, "cat", store, "-t", topic).split(), bodies)
    jobs = json.loads(run(tool, "groups", store, "--backlog", "--json"))
    counts = [jobs[state] for state in ("ready", "running", "scheduled", "dead")]
    expect(f"{language}: counts", counts, [0, 0, 0, 1])


def check_go(folder: Path) -> None:
    # Go's cache does not notice a changed header, but it does notice a new directory.
    shutil.copytree(EXAMPLES / "go", folder)
    check_example("Go", ["go", "run", "."], folder)
    change(folder / "main.go", (r"pinner\.Pin\(.*\)", ""))
    command = ["go", "run", ".", "unpinned"]
    ended = subprocess.run(
        command, cwd=folder, capture_output=True, text=True, timeout=LIMIT_SECONDS, check=False
    )
    expect("Go: panics without pinning", "unpinned Go pointer" in ended.stderr, True)


def check_node(folder: Path) -> None:
    shutil.copytree(EXAMPLES / "node", folder, ignore=shutil.ignore_patterns("node_modules"))
    locked = json.loads((folder / "package-lock.json").read_text())["packages"]
    pinned = all(
        "integrity" in locked[name] and "resolved" not in locked[name] for name in locked if name
    )
    expect("Node.js: packages are pinned by hash", pinned, True)
    run(
        "npm",
        "ci",
        "--loglevel=error",
        "--ignore-scripts",
        "--prefer-offline",
        "--no-audit",
        cwd=folder,
    )
    check_example("Node.js", ["node", "jobs.js"], folder)
    # The main thread now stays busy until a job waits for the listener, and then closes.
    change(
        folder / "jobs.js",
        (r"await sleep\(\d+\);", ""),
        (r"\} while \(.*\);", "} while (jobs.running === 0);"),
    )
    first = run("node", "jobs.js", "busy", cwd=folder).splitlines()[:2]
    expect("Node.js: closes while a call is pending", first, ["0 dead", "ada, attempt 1: sent"])


def has_go() -> bool:
    version = shutil.which("go") and re.search(r"go1\.(\d+)", run("go", "version"))
    return bool(version and int(version[1]) >= 27)


def has_node() -> bool:
    version = shutil.which("npm") and re.match(r"v(\d+)", run("node", "--version"))
    return bool(version and int(version[1]) >= 26)


def main() -> None:
    WORK.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=WORK) as name:
        folder = Path(name)
        run("ffi/install.sh", folder / "prefix", built("libcairnlog.a").parent)
        os.environ.update(
            PKG_CONFIG_PATH=str(folder / "prefix/lib/pkgconfig"),
            LD_LIBRARY_PATH=str(folder / "prefix/lib"),
            GOCACHE=str(WORK / "go-cache"),
            GOPATH=str(WORK / "go-path"),
            GOTOOLCHAIN="local",
            # Checks each write of a pointer against the rules of cgo.
            GOEXPERIMENT="cgocheck2",
            npm_config_cache=str(WORK / "npm-cache"),
        )
        if has_go():
            check_go(folder / "go")
        else:
            print("LEFT OUT: the example in Go: it needs Go 1.27 or later")
        if has_node():
            check_node(folder / "node")
        else:
            print("LEFT OUT: the example in Node.js: it needs npm, and Node.js 26 or later")


if __name__ == "__main__":
    main()
