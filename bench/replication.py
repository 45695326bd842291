"""Measures what copies on a second machine cost, beside a pair of stock RocketMQ 5.3.3.

    python3 tests/harness/loopback.py python3 bench/replication.py [ROUNDS]

Both machines are processes on this one, connected by the loopback interface.

SPDX-License-Identifier: Apache-2.0
"""

import json
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
sys.path[:0] = [str(ROOT / "tests"), str(ROOT / "tests" / "rocketmq" / "replication")]

from controls import stock_store  # noqa: E402

PROGRAM = ROOT / "target" / "release" / "cairnlog-replicas"
THREADS, MILLISECONDS, BODY_BYTES = 64, 3000, 1024
LOG_FILE_BYTES = 1 << 30


def ours(case: str) -> float:
    """Runs one case of cairnlog-replicas.rs."""
    with tempfile.TemporaryDirectory(dir=ROOT / "target") as directory:
        words = [PROGRAM, case, directory]
        return float(subprocess.run(words, stdout=subprocess.PIPE, check=True).stdout)


def theirs() -> float:
    """Appends a second of a stock master with a stock slave, both with synchronous flush."""
    with tempfile.TemporaryDirectory(dir=ROOT / "target") as directory:
        options = {"flush": "SYNC_FLUSH", "size": LOG_FILE_BYTES}
        master = stock_store("533", Path(directory, "master"), "SYNC_MASTER", **options)
        slave = stock_store("533", Path(directory, "slave"), "SLAVE", **options)
        # A stock slave connects after 5 seconds, and is silent for 5 more.
        time.sleep(12)
        master.call("measure", THREADS, 1000, BODY_BYTES)
        appended = int(master.call("measure", THREADS, MILLISECONDS, BODY_BYTES))
        slave.close()
        master.close()
        return appended * 1000 / MILLISECONDS


def main() -> None:
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 3
    cases = ("waiting", "alone", "attached", "backlog", "socket")
    figures: dict[str, list[float]] = {name: [] for name in (*cases, "stock")}
    for _ in range(rounds):
        for case in cases:
            figures[case].append(ours(case))
        figures["stock"].append(theirs())
        print({name: round(values[-1]) for name, values in figures.items()}, flush=True)

    def ratio(one: str, other: str) -> float:
        return statistics.median(a / b for a, b in zip(figures[one], figures[other], strict=True))

    medians = {name: statistics.median(values) for name, values in figures.items()}
    (ROOT / "target" / "replication.json").write_text(json.dumps(figures))
    print(f"{THREADS} threads, durable on two machines: {medians['waiting']:,.0f}/s,")
    print(f"  {ratio('waiting', 'stock'):.1f} times a pair of RocketMQ ({medians['stock']:,.0f}/s)")
    print(f"1 thread that does not wait: {medians['attached']:,.0f}/s with a slave,")
    print(f"  {ratio('attached', 'alone'):.2f} of the rate without ({medians['alone']:,.0f}/s)")
    print(f"a new slave gets {medians['backlog'] / 1e6:,.0f} MB/s,")
    print(
        f"  {ratio('backlog', 'socket'):.2f} of a plain copy ({medians['socket'] / 1e6:,.0f} MB/s)"
    )


if __name__ == "__main__":
    main()
