"""Lets real processes in several languages share a store, kills them, and judges what they did.

    PYTHONPATH=tests target/venv/bin/python -m durability.workers.run [OPTION...] SCENARIO...

| Scenario | File | Its length, by default |
|---|---|---|
| `failover` | failover.py | `--rounds 200` |
| `crashes` | crashes.py | `--minutes 8` |
| `full-disk` | full_disk.py | `--rounds 12` |
| `full-disk-crashes` | full_disk.py | `--rounds 4` |
| `hup`, `reload`, `term`, `cron`, `kill`, `mail`, `together` | deployments.py | `--rounds 20` |

`deployments` stands for all scenarios of the last row. They run in a network that has only the
loopback interface. worker.py describes the workers, and judge.py has the rules. At the end,
`cairnlog verify` checks the store.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from durability.workers import failover, full_disk
from durability.workers.crashes import Crashes
from durability.workers.deployments import DEPLOYMENTS, Deployment
from durability.workers.scenario import PROGRAMS, Scenario
from harness import loopback
from harness.seeds import seed

DEPLOYED = {kind.__name__.lower(): kind for kind in DEPLOYMENTS}
SCENARIOS: dict[str, type[Scenario]] = {
    "failover": failover.Failover,
    "crashes": Crashes,
    "full-disk": full_disk.FullDisk,
    "full-disk-crashes": full_disk.FullDiskCrashes,
    **DEPLOYED,
}
OWN_MOUNTS = ("unshare", "--map-root-user", "--mount")


def parse(words: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("scenarios", nargs="+", choices=[*SCENARIOS, "deployments"])
    parser.add_argument("--rounds", type=int)
    parser.add_argument("--minutes", type=float, default=8)
    parser.add_argument("--languages", nargs="+", choices=PROGRAMS)
    parser.add_argument("--events", nargs="+", choices=failover.EVENTS + full_disk.EVENTS)
    parser.add_argument("--keep", action="store_true", help="keeps the folder of a good run, too")
    parser.add_argument("--is-isolated", action="store_true", help=argparse.SUPPRESS)
    given = parser.parse_args(words)
    groups = (DEPLOYED if name == "deployments" else [name] for name in given.scenarios)
    given.scenarios = [name for group in groups for name in group]
    for name in given.scenarios:
        if unknown := set(given.events or ()) - set(SCENARIOS[name].events):
            parser.error(f"{name} has no event {unknown.pop()}")
    return given


def why_no_mounts() -> str | None:
    """Returns why this process cannot mount a file system of its own, or None if it can."""
    command = [*OWN_MOUNTS, "mount", "-t", "tmpfs", "tmpfs", tempfile.gettempdir()]
    try:
        tried = subprocess.run(command, capture_output=True, text=True, check=False)
    except OSError as error:
        return str(error)
    return tried.stderr.strip() if tried.returncode else None


def isolate(given: argparse.Namespace) -> None:
    """Starts this program again in the namespaces that its scenarios need. Leaves out those with a
    small disk if the system allows no mounts."""
    command = plain = [
        sys.executable,
        "-m",
        "durability.workers.run",
        "--is-isolated",
        *sys.argv[1:],
    ]
    on_disk = [one for one in given.scenarios if issubclass(SCENARIOS[one], full_disk.OnSmallDisk)]
    if on_disk and (why := why_no_mounts()):
        given.scenarios = [name for name in given.scenarios if name not in on_disk]
        print(f"LEFT OUT: {', '.join(on_disk)}: {why}", flush=True)
    elif on_disk:
        command = [*OWN_MOUNTS, *command]
    if any(issubclass(SCENARIOS[name], Deployment) for name in given.scenarios):
        command = loopback.alone(command)
    if command != plain and not given.is_isolated:
        os.execvp(command[0], command)


def play(name: str, given: argparse.Namespace) -> None:
    folder, begin = Path(tempfile.mkdtemp(prefix=f"cairnlog-{name}-")), time.monotonic()
    try:
        SCENARIOS[name](folder, given).run()
    except BaseException:
        if (errors := folder / "errors").exists():
            print(errors.read_text(errors="replace")[-3000:], file=sys.stderr)
        print(f"{name} has failed with SEED={seed()}; see {folder}", file=sys.stderr)
        raise
    if given.keep:
        print(f"See {folder}")
    else:
        shutil.rmtree(folder)
    print(f"{name} has passed in {time.monotonic() - begin:.0f} s", flush=True)


def main() -> None:
    given = parse(sys.argv[1:])
    # The servers and workers take it, also if this program was started with nohup.
    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    isolate(given)
    for name in given.scenarios:
        play(name, given)


if __name__ == "__main__":
    main()
