"""Runs a program with a store on a system that fails, and checks what the store promises.

core/src/tests/faults lets every call of the engine fail. Here the system itself fails: a file
system is full or read-only, the process reaches a limit, or a directory is moved or removed.
Each case is a process of its own. It must report the system's error, and must end by itself. Then
the store is opened again without the failure, and must have every acknowledged message.

    PYTHONPATH=tests python3 -m durability.faults.faults [--all]

SPDX-License-Identifier: Apache-2.0
"""

import argparse
import ctypes
import errno
import os
import random
import resource
import shutil
import subprocess
import sys
import traceback
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from durability.faults.host import MODES, Host, Ledger, Wrong, verify
from harness.build_outputs import calls_library
from harness.loop_device import NoLoopDevice, loop_file_system
from harness.scratch import scratch
from harness.seeds import seed

KIB = 1024
TMPFS_KIB = 4 * KIB


# --- A file system that is full or read-only ------------------------------------------------------


@contextmanager
def small_file_system(directory: Path, kib: int = TMPFS_KIB) -> Iterator[None]:
    """Mounts a file system of a few MiB in memory."""
    directory.mkdir(parents=True)
    mount = ["mount", "-t", "tmpfs", "-o", f"size={kib}k", "tmpfs", str(directory)]
    subprocess.run(mount, check=True, capture_output=True)
    try:
        yield
    finally:
        subprocess.run(["umount", str(directory)], check=True, capture_output=True)


def why_no_mount(directory: Path) -> str | None:
    """Why this process may not mount file systems, or None if it may."""
    try:
        with small_file_system(directory):
            return None
    except OSError as error:
        return str(error)
    except subprocess.CalledProcessError as error:
        return error.stderr.decode(errors="replace").strip()


def full(directory: Path, mode: str, left_kib: int) -> None:
    """The file system becomes full, and has space again later."""
    with small_file_system(directory):
        ledger, store, ballast = Ledger(), directory / "store", directory / "ballast"
        # Another process makes the file. If this one opened it, a host that starts at the same time
        # could inherit the descriptor, and removing the file would not free its space.
        words = ["fallocate", "--length", f"{TMPFS_KIB - left_kib}KiB", str(ballast)]
        subprocess.run(words, check=True, capture_output=True)
        with Host(store, mode, ledger) as host:
            opened = host.either("open", errno.ENOSPC)
            if opened:
                host.refused("append 2000 3000", errno.ENOSPC)
                host.either("read", errno.ENOSPC)
            ballast.unlink()
            if not opened:
                host.ok("open")
            for command in ("append 30 3000", "flush", "dispatch", "read", "close"):
                host.ok(command)
        verify(store, mode, ledger)


def import_and_flush(host: Host) -> bool:
    """Makes an import, and then single appends with a flush. Returns false if the disk is full."""
    commands = ["append 400 3000", "flush", *["append 1 3000", "flush"] * 60]
    return all(host.either(command, errno.ENOSPC) for command in commands)


def full_device(directory: Path, mode: str, kind: str) -> None:
    """A file system on a device fills up, while imports and single flushes alternate."""
    with loop_file_system(directory, kind, 320):
        ledger = Ledger()
        store = directory / "store"
        ballast = directory / "ballast"
        options = ["segment_size_bytes=4194304", "max_index_num=5000"]
        with Host(store, mode, ledger, options=options) as host:
            host.ok("open")
            for left_kib in (3000, 100):
                length = shutil.disk_usage(directory).free - left_kib * KIB
                subprocess.run(["fallocate", "--length", str(length), ballast], check=True)
                while import_and_flush(host):
                    pass
                host.ok("flush")
                # XFS frees the space of a removed file only some time later.
                os.truncate(ballast, 0)
                if not import_and_flush(host):
                    raise Wrong("the store refuses messages although the disk has space again")
            for command in ("dispatch", "read", "close"):
                host.ok(command)
        verify(store, mode, ledger)


def filled_while_closed(directory: Path, mode: str) -> None:
    """The file system becomes completely full after the store has freed its reserve."""
    with small_file_system(directory):
        ledger, store, ballast = Ledger(), directory / "store", directory / "ballast"
        with Host(store, mode, ledger) as host:
            for command in ("open", "append 30 3000", "close"):
                host.ok(command)
            fill = ["dd", "if=/dev/zero", f"of={ballast}", "bs=4096"]
            subprocess.run(fill, check=False, capture_output=True)
            if shutil.disk_usage(directory).free:
                raise Wrong("the file system is not full")
            for command in ("open", "read"):
                host.ok(command)
            host.refused("append 2000 3000", errno.ENOSPC)
            # The log may have taken the last space before the new messages were dispatched.
            host.either("read", errno.ENOSPC)
            ballast.unlink()
            for command in ("append 30 3000", "dispatch", "read", "close"):
                host.ok(command)
        verify(store, mode, ledger)


def read_only(directory: Path, mode: str) -> None:
    """The file system is mounted read-only, and writable again later."""

    def remount(how: str) -> bool:
        words = ["mount", "-o", f"remount,{how}", str(directory)]
        return subprocess.run(words, capture_output=True, check=False).returncode == 0

    with small_file_system(directory):
        ledger, store = Ledger(), directory / "store"
        with Host(store, mode, ledger) as host:
            host.ok("open")
            host.ok("append 20 1000")
            # The system refuses this while files are open for writing.
            if remount("ro"):
                raise Wrong("a file system with an open store became read-only")
            host.ok("append 20 1000")
            host.ok("close")
            if not remount("ro"):
                raise Wrong("a closed store keeps its file system busy")
            host.refused("open", errno.EROFS)
            remount("rw")
            host.ok("open")
            host.ok("append 20 1000")
            host.ok("close")
        verify(store, mode, ledger)


# --- Limits of the process ------------------------------------------------------------------------


def file_size(directory: Path, mode: str, limit: int) -> None:
    """The process starts with a limit of the file size, which is removed later."""
    ledger, most = Ledger(), resource.getrlimit(resource.RLIMIT_FSIZE)[1]

    def before() -> None:
        resource.setrlimit(resource.RLIMIT_FSIZE, (limit, most))

    with Host(directory, mode, ledger, before=before) as host:
        opened = host.either("open", errno.EFBIG)
        if opened:
            host.either("append 20 3000", errno.EFBIG)
        resource.prlimit(host.pid, resource.RLIMIT_FSIZE, (most, most))
        if not opened:
            host.ok("open")
        host.ok("append 100 3000")
        host.ok("dispatch")
        host.ok("close")
    verify(directory, mode, ledger)


def file_size_later(directory: Path, mode: str, limit: int) -> None:
    """The process gets a limit of the file size while the store is open."""
    ledger, most = Ledger(), resource.getrlimit(resource.RLIMIT_FSIZE)[1]
    with Host(directory, mode, ledger) as host:
        host.ok("open")
        host.ok("append 20 3000")
        resource.prlimit(host.pid, resource.RLIMIT_FSIZE, (limit, most))
        for command in ("append 500 3000", "flush", "read", "close"):
            host.either(command, errno.EFBIG)
    verify(directory, mode, ledger)


def descriptors(directory: Path, mode: str, limit: int) -> None:
    """The process starts with few file descriptors, and gets more later."""
    ledger, usual = Ledger(), resource.getrlimit(resource.RLIMIT_NOFILE)

    def before() -> None:
        resource.setrlimit(resource.RLIMIT_NOFILE, (limit, usual[1]))

    with Host(directory, mode, ledger, before=before) as host:
        opened, late = host.either("open", errno.EMFILE), False
        if opened:
            host.either("append 200 3000", errno.EMFILE)
            late = host.tell("dispatch").get("late", False)
            host.either("read", errno.EMFILE)
        resource.prlimit(host.pid, resource.RLIMIT_NOFILE, usual)
        if not opened:
            host.ok("open")
        if mode in ("async", "warm"):
            # In the other modes, a write may have failed because it had to open a file. Then the
            # store refuses all writes.
            host.ok("append 100 3000")
            host.ok("dispatch")
        if late:
            raise Wrong("the dispatcher stopped without an error")
        host.either("close", errno.EMFILE)
    verify(directory, mode, ledger)


def locked_memory(directory: Path, mode: str, limit: int) -> None:
    """The process may lock little memory. The store then locks less, and works as usual."""
    ledger = Ledger()

    def before() -> None:
        resource.setrlimit(resource.RLIMIT_MEMLOCK, (limit, limit))
        # CAP_IPC_LOCK (14) would lift the limit. PR_CAPBSET_DROP (24) takes it away at exec.
        ctypes.CDLL(None).prctl(24, 14, 0, 0, 0)

    with Host(directory, mode, ledger, before=before) as host:
        host.ok("open")
        host.ok("append 300 3000")
        locked_kib = host.memory_kib("VmLck")
        if locked_kib * KIB > limit:
            raise Wrong(f"{locked_kib} KiB are locked, and the limit is {limit} bytes")
        host.ok("dispatch")
        host.ok("close")
    verify(directory, mode, ledger)


def address_space(directory: Path, mode: str, more_kib: int) -> None:
    """The process has no address space left to map the next log file, and gets more later."""
    ledger, most = Ledger(), resource.getrlimit(resource.RLIMIT_AS)[1]
    with Host(directory, mode, ledger, options=["segment_size_bytes=4194304"]) as host:
        host.ok("open")
        host.ok("append 1 100000")
        limit = (host.memory_kib("VmSize") + more_kib) * KIB
        resource.prlimit(host.pid, resource.RLIMIT_AS, (limit, most))
        host.refused("append 200 100000", errno.ENOMEM)
        host.ok("read")
        resource.prlimit(host.pid, resource.RLIMIT_AS, (most, most))
        host.ok("append 50 100000")
        host.ok("dispatch")
        host.ok("close")
    verify(directory, mode, ledger)


# --- A directory that disappears ------------------------------------------------------------------


def removed(directory: Path, mode: str) -> None:
    """The directory of an open store is removed."""
    with Host(directory, mode, Ledger()) as host:
        host.ok("open")
        host.ok("append 20 3000")
        host.ok("dispatch")
        shutil.rmtree(directory)
        host.refused("append 500 3000", errno.ENOENT)
        host.tell("read")
        host.refused("close", errno.ENOENT)
        # The next open creates a new store.
        ledger = host.ledger = Ledger(next=host.ledger.next)
        host.ok("open")
        host.ok("append 20 3000")
        host.ok("close")
    verify(directory, mode, ledger)


def moved(directory: Path, mode: str) -> None:
    """The directory of the log is renamed, and later gets its old name back."""
    ledger, log, away = Ledger(), directory / "commitlog", directory / "away"
    with Host(directory, mode, ledger) as host:
        host.ok("open")
        host.ok("append 20 3000")
        host.ok("dispatch")
        log.rename(away)
        host.ok("append 500 3000")
        host.ok("read")
        away.rename(log)
        host.ok("append 200 3000")
        host.ok("dispatch")
        host.ok("close")
    verify(directory, mode, ledger)


# --- A device that fails --------------------------------------------------------------------------


def device(directory: Path, mode: str, call: str) -> None:
    """Writes or syncs of the log fail, as on a broken device."""
    ledger = Ledger()
    library = calls_library(directory.with_suffix(".so"))
    failing = {"LD_PRELOAD": str(library), "CALLS_FAIL": f"{call} {directory}/commitlog/"}
    with Host(directory, mode, ledger, environment=failing) as host:
        host.ok("open")
        if mode == "async":
            host.ok("append 1 3000")
            host.refused("flush", errno.EIO)
        else:
            host.refused("append 1 3000", errno.EIO)
        host.refused("close", errno.EIO)
    verify(directory, mode, ledger)


def device_of_one(directory: Path, mode: str, call: str) -> None:
    """The log fails for one of two processes that share a store. The other one continues."""
    library = calls_library(directory.with_suffix(".so"))
    failing = {"LD_PRELOAD": str(library), "CALLS_FAIL": f"{call} {directory}/commitlog/"}
    ledger, shared = Ledger(next=1000), ["shared=true"]
    with Host(directory, mode, Ledger(), options=shared, environment=failing) as first:
        first.ok("open")
        with Host(directory, mode, ledger, options=shared) as second:
            for command in ("open", "append 20 3000"):
                second.ok(command)
            first.ok("append 20 3000")
            for command in ("append 20 3000", "dispatch", "close"):
                second.ok(command)
    verify(directory, mode, ledger)


# --- All cases ------------------------------------------------------------------------------------

FREE_KIB = [0, 4, 8, 12, 16, 24, 32, 40, 64, 96, 128, 200, 264, 300, 340, 400]
FREE_KIB += [500, 600, 700, 900, 1200, 2000, 3000]
SIZES = [0, 1, 3, 4, 100, 4095, 4096, 8000, 20000, 65536, 262143, 262144]

# Each function, the modes to call it with, and the values of its last argument.
KINDS: list[tuple[Callable[..., None], Sequence[str], Sequence[object]]] = [
    (full, tuple(MODES), FREE_KIB),
    (full_device, ("async", "sync"), ["ext4", "xfs"]),
    (filled_while_closed, tuple(MODES), ()),
    (read_only, tuple(MODES), ()),
    (file_size, tuple(MODES), SIZES),
    (file_size_later, tuple(MODES), [0, 100, 4096, 100000, 262143]),
    (descriptors, tuple(MODES), range(5, 24)),
    (locked_memory, ("warm", "pool"), [0, 4096, 65536, 262144]),
    (address_space, ("async", "sync"), [512, 1024, 2048, 4096, 8192, 12288]),
    (removed, tuple(MODES), ()),
    (moved, tuple(MODES), ()),
    (device, ("sync",), ["pwrite64", "fdatasync"]),
    (device, ("pool",), ["pwrite64", "msync"]),
    (device, ("async",), ["msync"]),
    (device_of_one, ("sync",), ["pwrite64", "fdatasync"]),
]
Case = tuple[Callable[..., None], tuple[object, ...]]


def cases(chosen: Callable[[Sequence[object]], Sequence[object]]) -> Iterator[Case]:
    """Each function with its arguments, for the values that `chosen` takes."""
    for function, modes, values in KINDS:
        for mode in modes:
            if not values:
                yield function, (mode,)
            for value in chosen(values):
                yield function, (mode, value)


def run(case: Case, directory: Path) -> str | None:
    """Returns the reason if the case fails."""
    function, arguments = case
    try:
        function(directory, *arguments)
    except NoLoopDevice as why:
        print(f"*** LEFT OUT: a full device: {why} ***", file=sys.stderr)
    except Exception as error:
        reason = error if isinstance(error, Wrong) else traceback.format_exc()
        return f"{function.__name__} {arguments}: {reason}"
    finally:
        shutil.rmtree(directory, ignore_errors=True)
    return None


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--all", action="store_true", help="all values, not two of each kind")
    given = parser.parse_args()
    chance = random.Random(seed())
    chosen = cases(
        lambda values: values if given.all else chance.sample(values, min(2, len(values)))
    )
    # In memory, a store with async flush would use only its mapping.
    with scratch(on_disk=True) as work:
        if why := why_no_mount(work / "mount"):
            print(f"*** LEFT OUT: full and read-only file systems: {why} ***", file=sys.stderr)
            mounting = (full, filled_while_closed, read_only)
            chosen = (case for case in chosen if case[0] not in mounting)
        # Most of a case is waiting for the program.
        with ThreadPoolExecutor(4 * (os.cpu_count() or 1)) as pool:
            results = [
                pool.submit(run, case, work / str(number)) for number, case in enumerate(chosen)
            ]
            failed = [reason for result in results if (reason := result.result())]
    for reason in failed:
        print(reason, file=sys.stderr)
    print(f"{len(results)} cases, {len(failed)} failed, seed {seed()}")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
