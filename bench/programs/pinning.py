"""Pins the thread that is measured to one processor.

    pinning.py PROCESSOR THREAD COMMAND...

The processor that gets the disk's interrupts is faster for durable appends than the others. So
stores can only be compared on the same one. All other threads, such as those of a store or of the
Java virtual machine, can still run on any processor.

As a program, this runs COMMAND and pins its oldest thread with the name THREAD. It fails if it
finds none.
"""

import contextlib
import os
import pathlib
import subprocess
import sys
import time
from collections.abc import Iterator

# Much shorter than the warm-up of each program.
INTERVAL_SECONDS = 0.02


@contextlib.contextmanager
def pinned(processor: str) -> Iterator[None]:
    """Pins the calling thread, unless `processor` is empty."""
    if not processor:
        yield
        return
    allowed = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {int(processor)})
    yield
    os.sched_setaffinity(0, allowed)


def threads_of(process: int) -> list[int]:
    """The threads of a process, the oldest first."""
    return [int(thread) for thread in os.listdir(f"/proc/{process}/task")]


def find(process: int, name: str) -> int | None:
    """The oldest thread with this name."""
    for thread in threads_of(process):
        if pathlib.Path(f"/proc/{process}/task/{thread}/comm").read_text() == f"{name}\n":
            return thread
    return None


def main(processor: str, name: str, *command: str) -> None:
    allowed, chosen = os.sched_getaffinity(0), {int(processor)}
    measured = None
    with subprocess.Popen(command) as child:
        os.sched_setaffinity(0, allowed - chosen or allowed)
        # A new thread inherits the processors of its creator, so one pass is not enough.
        while child.poll() is None:
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                measured = measured or find(child.pid, name)
                for thread in threads_of(child.pid):
                    wanted = chosen if thread == measured else allowed
                    if os.sched_getaffinity(thread) != wanted:
                        os.sched_setaffinity(thread, wanted)
            time.sleep(INTERVAL_SECONDS)
    if child.returncode == 0 and measured is None:
        sys.exit(f"{command[0]} had no thread with the name {name}")
    sys.exit(child.returncode)


if __name__ == "__main__":
    main(*sys.argv[1:])
