"""Serves a disk as a FUSE file, with the kernel's protocol (linux/fuse.h) and without a library.

A loop device on this file turns the requests of a real file system into writes, and the flushes of
its cache into fsync. A loop device has no FUA, so the kernel sends a flush for that, too.

SPDX-License-Identifier: Apache-2.0
"""

import ctypes
import errno
import itertools
import mmap
import os
import stat
import struct
import threading
from enum import IntEnum
from pathlib import Path

from durability.powerfail.disk import Disk


class Operation(IntEnum):
    LOOKUP = 1
    FORGET = 2
    GETATTR = 3
    OPEN = 14
    READ = 15
    WRITE = 16
    STATFS = 17
    RELEASE = 18
    FSYNC = 20
    FLUSH = 25
    """The kernel sends this for `close`. It is not the flush of a cache."""
    INIT = 26
    INTERRUPT = 36
    BATCH_FORGET = 42


_WITHOUT_ANSWER = (Operation.FORGET, Operation.BATCH_FORGET, Operation.INTERRUPT)

# The structs of linux/fuse.h. The fields that the server does not use are padding.
_IN_HEADER = struct.Struct("=4xIQQ16x")  # opcode, unique, nodeid
_OUT_HEADER = struct.Struct("=IiQ")  # len, error, unique
_TRANSFER_IN = struct.Struct("=8xQI20x")  # of a read or a write: offset, size
_WRITE_OUT = struct.Struct("=I4x")  # size
_OPEN_OUT = struct.Struct("=8xI4x")  # open_flags
_ENTRY_OUT = struct.Struct("=Q8xQQ8x")  # nodeid, entry_valid, attr_valid
_ATTR_OUT = struct.Struct("=Q8x")  # attr_valid
_ATTR = struct.Struct("=QQQ36xII12xI4x")  # ino, size, blocks, mode, nlink, blksize
_INIT_OUT = struct.Struct("=II4xI4xI4xH34x")  # major, minor, flags, max_write, max_pages
_STATFS_OUT = struct.Struct("=80x")

_VERSION = (7, 31)
_BIG_WRITES = 1 << 5
_MAX_PAGES = 1 << 22
# The kernel caches nothing of a file that is opened with this flag.
_DIRECT_IO = 1
_MAX_WRITE_BYTES = 1 << 20
_VALID_SECONDS = 3600

_ROOT_NODE = 1
_MARKS_NODE = 2


class Server:
    """Mounts a directory in which `marks` has the marks, and each other name is the disk."""

    def __init__(self, disk: Disk, directory: Path) -> None:
        self.marks_path = directory / "marks"
        self._disk = disk
        self._directory = directory
        self._nodes = {b"marks": _MARKS_NODE}
        self._numbers = itertools.count()
        self._device = os.open("/dev/fuse", os.O_RDWR)
        options = f"fd={self._device},rootmode=40000,user_id=0,group_id=0".encode()
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.mount(b"powerfail", bytes(directory), b"fuse", 0, options) != 0:
            raise OSError(ctypes.get_errno(), "FUSE cannot be mounted")
        threading.Thread(target=self._serve, daemon=True).start()

    def new_disk_path(self) -> Path:
        """Returns a new name for the disk, about which the kernel has cached nothing."""
        return self._directory / f"disk-{next(self._numbers)}"

    def _serve(self) -> None:
        buffer = bytearray(_MAX_WRITE_BYTES + mmap.PAGESIZE)
        try:
            while True:
                length = os.readv(self._device, [buffer])
                self._reply(memoryview(buffer)[:length])
        except OSError as error:
            # ENODEV means that the directory was unmounted.
            if error.errno != errno.ENODEV:
                raise
        finally:
            # Otherwise the kernel would wait for an answer for ever.
            os.close(self._device)

    def _reply(self, request: memoryview) -> None:
        operation, unique, node = _IN_HEADER.unpack_from(request)
        if operation in _WITHOUT_ANSWER:
            return
        answer = self._answer(operation, node, request[_IN_HEADER.size :])
        error = -errno.ENOSYS if answer is None else 0
        answer = answer or b""
        header = _OUT_HEADER.pack(_OUT_HEADER.size + len(answer), error, unique)
        os.writev(self._device, [header, answer])

    def _answer(self, operation: int, node: int, request: memoryview) -> bytes | None:
        """Returns None for an operation that the server does not have."""
        match operation:
            case Operation.READ:
                return self._read(node, request)
            case Operation.WRITE:
                return self._write(node, request)
            case Operation.FSYNC:
                self._disk.flush()
                return b""
            case Operation.LOOKUP:
                return self._look_up(bytes(request).rstrip(b"\0"))
            case Operation.GETATTR:
                return _ATTR_OUT.pack(_VALID_SECONDS) + self._attributes(node)
            case Operation.INIT:
                pages = _MAX_WRITE_BYTES // mmap.PAGESIZE
                return _INIT_OUT.pack(*_VERSION, _BIG_WRITES | _MAX_PAGES, _MAX_WRITE_BYTES, pages)
            case Operation.OPEN:
                return _OPEN_OUT.pack(_DIRECT_IO)
            case Operation.STATFS:
                return _STATFS_OUT.pack()
            case Operation.RELEASE | Operation.FLUSH:
                return b""
        return None

    def _read(self, node: int, request: memoryview) -> bytes:
        offset, size = _TRANSFER_IN.unpack_from(request)
        if node == _MARKS_NODE:
            return self._disk.marks[offset : offset + size]
        return self._disk.read(offset, size)

    def _write(self, node: int, request: memoryview) -> bytes:
        offset, size = _TRANSFER_IN.unpack_from(request)
        data = bytes(request[_TRANSFER_IN.size :])
        if node == _MARKS_NODE:
            self._disk.mark(offset, data)
        else:
            self._disk.write(offset, data)
        return _WRITE_OUT.pack(size)

    def _look_up(self, name: bytes) -> bytes:
        node = self._nodes.setdefault(name, _MARKS_NODE + len(self._nodes))
        return _ENTRY_OUT.pack(node, _VALID_SECONDS, _VALID_SECONDS) + self._attributes(node)

    def _attributes(self, node: int) -> bytes:
        mode = stat.S_IFDIR | 0o700 if node == _ROOT_NODE else stat.S_IFREG | 0o600
        size = len(self._disk.marks) if node == _MARKS_NODE else self._disk.size
        return _ATTR.pack(node, size, size // 512, mode, 1, mmap.PAGESIZE)
