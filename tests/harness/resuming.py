"""Records which parts of the long tier have passed on which tree, so that a later run skips them.

Each part has one file with its latest attempt. The file is written before the part starts, and
again when it has passed. So a failure, Ctrl-C and a kill all leave an attempt that has not passed.

SPDX-License-Identifier: Apache-2.0
"""

import hashlib
import json
import os
import random
import stat
import subprocess
from collections.abc import Sequence
from dataclasses import asdict, dataclass, field
from pathlib import Path


def _files(root: Path) -> dict[str, os.stat_result]:
    """Returns the files that exist and that git does not ignore, whether committed or not."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    names = os.fsdecode(subprocess.check_output(command, cwd=root)).split("\0")
    files = {}
    for name in sorted(filter(None, names)):
        try:
            files[name] = (root / name).lstat()
        except FileNotFoundError, NotADirectoryError:
            continue
    return files


class Tree:
    """The files of a checkout at one moment."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._files = _files(root)
        self.hash = self._hash()
        """Depends on names, contents and executable bits. A commit does not change it."""

    def _hash(self) -> str:
        whole = hashlib.sha256()
        for name, status in self._files.items():
            path = self._root / name
            if stat.S_ISLNK(status.st_mode):
                kind = "link"
                content = os.fsencode(os.readlink(path))
            elif stat.S_ISREG(status.st_mode):
                kind = "program" if status.st_mode & stat.S_IXUSR else "file"
                content = path.read_bytes()
            else:
                continue
            whole.update(os.fsencode(f"{name}\0{kind}\0"))
            whole.update(hashlib.sha256(content).digest())
        return whole.hexdigest()

    def changed_files(self) -> list[str]:
        """Returns the files that were written, added or removed since then.

        A file counts even if it has its old content again, because a part may have read it in
        between.
        """

        def version(status: os.stat_result | None) -> tuple[int, ...] | None:
            if status is None:
                return None
            return status.st_mtime_ns, status.st_size, status.st_mode

        now = _files(self._root)
        names = sorted(self._files.keys() | now.keys())
        return [name for name in names if version(self._files.get(name)) != version(now.get(name))]


@dataclass(frozen=True)
class Attempt:
    """One run of a part."""

    tree: str
    seed: int
    parameters: list[str]
    has_passed: bool = False
    left_out: list[str] = field(default_factory=list)
    """The cases that the part has reported as impossible on this machine."""


class Record:
    """The latest attempt of each part, as one run of the tier sees them."""

    def __init__(
        self, directory: Path, tree: Tree, parameters: Sequence[str], seed: int | None
    ) -> None:
        """`seed` is the one that the user has chosen, if any."""
        self.tree = tree
        self.parameters = list(parameters)
        self.changed_files: list[str] = []
        """The files that have changed during this run. After a change, no part is recorded."""
        self._directory = directory
        self._chosen_seed = seed
        self._new_seed = random.randrange(2, 1 << 30)
        directory.mkdir(parents=True, exist_ok=True)

    def passed(self, part: str) -> Attempt | None:
        """Returns the attempt that makes it unnecessary to run the part, if there is one."""
        latest = self._read(part)
        if latest is None or not latest.has_passed:
            return None
        if latest.tree != self.tree.hash or latest.parameters != self.parameters:
            return None
        if self._chosen_seed not in (None, latest.seed):
            return None
        return latest

    def begin(self, part: str) -> int:
        """Records that a part starts, and returns its seed.

        A part keeps its seed until it has passed, also on another tree. It also keeps it after a
        pass with other parameters, which may have tested less. Otherwise a new seed would hide the
        fault that the old one has found.
        """
        latest = self._read(part)
        if self._chosen_seed is not None:
            seed = self._chosen_seed
        elif latest is not None and (not latest.has_passed or latest.parameters != self.parameters):
            seed = latest.seed
        else:
            seed = self._new_seed
        self._write(part, Attempt(self.tree.hash, seed, self.parameters))
        return seed

    def note_pass(self, part: str, seed: int, left_out: Sequence[str]) -> bool:
        """Records that a part has passed. Returns False instead if the tree has changed."""
        self.changed_files = self.changed_files or self.tree.changed_files()
        if self.changed_files:
            return False
        attempt = Attempt(
            self.tree.hash, seed, self.parameters, has_passed=True, left_out=list(left_out)
        )
        self._write(part, attempt)
        return True

    def _read(self, part: str) -> Attempt | None:
        try:
            return Attempt(**json.loads((self._directory / f"{part}.json").read_text("utf-8")))
        except FileNotFoundError, TypeError, ValueError:
            # A power failure can leave a damaged file. The part then runs again.
            return None

    def _write(self, part: str, attempt: Attempt) -> None:
        new = self._directory / f"{part}.new"
        new.write_text(json.dumps(asdict(attempt), indent=2) + "\n", "utf-8")
        new.replace(self._directory / f"{part}.json")
