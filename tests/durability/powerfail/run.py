"""Cuts the power below real file systems, and checks that each confirmed message is still there.

`make powerfail` runs this program. tests/README.md describes the method.

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import json
import math
import subprocess
import sys
import time

from durability.powerfail import needs
from durability.powerfail.counts import Counts, Outcome, describe
from durability.powerfail.rig import COUNTS_FILE
from durability.powerfail.scenarios import RUNS, Scenario
from harness.build_outputs import CHECKOUT
from harness.scratch import scratch
from harness.seeds import seed

_REPORT = CHECKOUT / "target" / "powerfail.json"
# Each round begins with a new disk, which its log would otherwise fill.
_MAX_CUTS_IN_A_ROUND = 200
# A run without flushes ends with the first life that loses a message. About each third cut does.
_MAX_CUTS_WITHOUT_FLUSH = 200
# ext4 refuses a disk that has only one of the two sectors of its new superblock. That is no fault
# of the store, but it must be rare.
_MAX_SHARE_NOT_MOUNTED = 0.1


def run_round(name: str, number: int, cuts: int) -> Counts:
    with scratch() as directory:
        # With --fork, `unshare` keeps the mounts until the rig has ended. Otherwise the last thread
        # of the rig would unmount its disk, and wait for its own FUSE server.
        command = ["unshare", "--mount", "--fork", sys.executable, "-m", "durability.powerfail.rig"]
        subprocess.run([*command, name, str(number), str(cuts), str(directory)], check=True)
        counted = json.loads((directory / COUNTS_FILE).read_text())
    return Counts({Outcome(outcome): count for outcome, count in counted.items()})


def run_rounds(name: str, cuts: int) -> Counts:
    counts = Counts()
    for number, done in enumerate(range(0, cuts, _MAX_CUTS_IN_A_ROUND)):
        counts += run_round(name, number, min(cuts - done, _MAX_CUTS_IN_A_ROUND))
    return counts


def has_passed(scenario: Scenario, counts: Counts) -> bool:
    if counts[Outcome.FAULT] or counts[Outcome.LOAD_FAILED]:
        return False
    if counts[Outcome.NOT_MOUNTED] > 1 + _MAX_SHARE_NOT_MOUNTED * counts.total():
        return False
    return (counts[Outcome.LOST] > 0) == scenario.without_flush


def parse_arguments() -> tuple[list[str], int]:
    """Returns the names of the runs, and the number of cuts."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--cuts", type=int, required=True, help="of all runs together")
    parser.add_argument("--only", default="", help="the runs whose name contains this")
    given = parser.parse_args()
    names = [name for name in RUNS if given.only in name]
    if not names:
        parser.error(f"no run has {given.only} in its name; the runs are {' '.join(RUNS)}")
    if given.cuts < 1:
        parser.error("there must be at least one cut")
    return names, given.cuts


def main() -> int:
    names, cuts = parse_arguments()
    if reasons := needs.missing():
        print(*reasons, sep="\n", file=sys.stderr)
        return 1
    with_flush = [name for name in names if not RUNS[name][1].without_flush]
    results = {}
    has_failed = False
    for name in names:
        scenario = RUNS[name][1]
        began = time.monotonic()
        share = _MAX_CUTS_WITHOUT_FLUSH
        if not scenario.without_flush:
            share = math.ceil(cuts / len(with_flush))
        counts = results[name] = run_rounds(name, share)
        passed = has_passed(scenario, counts)
        has_failed |= not passed
        figures = f"{time.monotonic() - began:.0f} s, {describe(counts)}"
        note = " (it must lose messages)" if scenario.without_flush else ""
        print(f"{'ok' if passed else 'FAILED'} {name}: {figures}{note}", flush=True)

    total = sum((results[name] for name in with_flush), Counts())
    _REPORT.write_text(json.dumps({"seed": seed(), "total": total, "runs": results}, indent=2))
    if with_flush:
        print(f"SEED={seed()}, all runs with flushes: {describe(total)}")
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
