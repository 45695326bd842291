"""Kills the example ffi/examples/key_value.c at random moments, and checks what it recovers.

    kill_key_value.py PROGRAM DIRECTORY KILLS

After each kill, the table must have every acknowledged change. It can have the next one, too, but
only as a whole. At the end, the program must refuse a snapshot that does not fit its log.
DIRECTORY must not exist. After a failure it stays.

SPDX-License-Identifier: Apache-2.0
"""

import contextlib
import os
import random
import shutil
import signal
import subprocess
import sys
import threading
import time
from pathlib import Path

Table = dict[bytes, bytes]

KEYS = [b"key%d" % number for number in range(3000)]
# A change sets so many keys. Most kills hit a batch only if it is large.
KEYS_OF_CHANGE = 500
# The changes that a run gets. They are more than a log file and a snapshot need.
CHANGES = 50
# Only a hang takes so long.
LIMIT_SECONDS = 120


class Run:
    """One run of the program, until its kill."""

    def __init__(self, command: list[str]) -> None:
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert self.process.stdin and self.process.stdout
        self.input, self.output = self.process.stdin, self.process.stdout
        self.watchdog = threading.Timer(LIMIT_SECONDS, self.process.terminate)
        self.watchdog.daemon = True
        self.watchdog.start()

    def until_ok(self) -> list[bytes]:
        """Returns the lines before the next acknowledgement."""
        lines = []
        while (line := self.output.readline()) != b"ok\n":
            if not line:
                sys.exit(f"the program has ended with the status {self.process.wait()}")
            lines.append(line.rstrip())
        return lines

    def recovered(self) -> Table:
        return {key: value for key, _, value in (it.partition(b"=") for it in self.until_ok())}

    def send(self, text: bytes) -> None:
        # The input stays open, so that the program cannot end before its kill.
        with contextlib.suppress(BrokenPipeError):
            self.input.write(text)
            self.input.flush()

    def kill(self) -> int:
        """Returns the number of acknowledgements that were not read yet."""
        self.process.kill()
        if self.process.wait() != -signal.SIGKILL:
            sys.exit(f"the program has ended with the status {self.process.returncode}")
        self.watchdog.cancel()
        with self.output:
            return self.output.readlines().count(b"ok\n")

    def close(self) -> None:
        with contextlib.suppress(BrokenPipeError):
            self.input.close()


def kill_during_changes(run: Run, changes: list[Table], chance: random.Random) -> int:
    """Returns the number of acknowledged changes."""
    lines = (b" ".join(b"%s=%s" % pair for pair in change.items()) + b"\n" for change in changes)
    sender = threading.Thread(target=run.send, args=(b"".join(lines),), daemon=True)
    begun = time.monotonic()
    sender.start()
    awaited = chance.randrange(1, CHANGES - 5)
    for _ in range(awaited):
        run.until_ok()
    time.sleep(chance.uniform(0, 2) * (time.monotonic() - begun) / awaited)
    acknowledged = awaited + run.kill()
    sender.join()
    run.close()
    return acknowledged


def check(found: Table, acknowledged: Table, unacknowledged: Table, kills: int) -> None:
    if found in (acknowledged, acknowledged | unacknowledged):
        return
    begun = {key: value for key, value in unacknowledged.items() if found.get(key) == value}
    if found == acknowledged | begun:
        sys.exit(f"after kill {kills}: half a change, {len(begun)} of {len(unacknowledged)} keys")
    sys.exit(f"after kill {kills}: the table does not have the acknowledged changes")


def check_refusal_without(program: str, directory: Path, lost: str, words: str) -> None:
    """Starts the program on a copy of its directory that lacks the snapshot or the log."""
    copy = directory.with_name(f"{directory.name}-without-{lost}")
    shutil.copytree(directory, copy, ignore=shutil.ignore_patterns(lost))
    ended = subprocess.run(
        [program, str(copy), "-"], input="", capture_output=True, text=True, check=False
    )
    if ended.returncode != 1 or ended.stdout or words not in ended.stderr:
        sys.exit(f"without its {lost}: status {ended.returncode}, {ended.stderr!r}")
    shutil.rmtree(copy)


def main() -> None:
    program, directory, wanted = sys.argv[1], Path(sys.argv[2]), int(sys.argv[3])
    command = [program, str(directory), "-"]
    chance = random.Random(os.environ.get("CAIRNLOG_SEED", "1"))
    table: Table = {}
    unacknowledged: Table = {}
    total = 0
    for kills in range(wanted + 1):
        begun = time.monotonic()
        run = Run(command)
        found = run.recovered()
        recovery_seconds = time.monotonic() - begun
        check(found, table, unacknowledged, kills)
        if kills == wanted:
            run.kill()
            run.close()
            break
        changes = [
            dict.fromkeys(chance.sample(KEYS, KEYS_OF_CHANGE), b"%d.%d" % (kills, number))
            for number in range(CHANGES)
        ]
        count = kill_during_changes(run, changes, chance)
        total += count
        table = found
        for change in changes[:count]:
            table.update(change)
        unacknowledged = changes[count] if count < CHANGES else {}
        if chance.random() < 0.2:
            # One more kill, during the recovery.
            run = Run(command)
            time.sleep(chance.uniform(0, recovery_seconds))
            run.kill()
            run.close()
    files = list((directory / "log/commitlog").iterdir())
    if total > 2 * CHANGES:
        if (directory / "log/commitlog" / ("0" * 20)) in files:
            sys.exit("the log before the snapshot was not deleted")
        subprocess.run(command, input=b"", stdout=subprocess.DEVNULL, check=True)
        check_refusal_without(program, directory, "snapshot", "the snapshot is missing")
        check_refusal_without(program, directory, "log", "the snapshot is newer than the log")
    print(f"{wanted} kills, {total} acknowledged changes, {len(files)} log files left")
    shutil.rmtree(directory)


if __name__ == "__main__":
    main()
