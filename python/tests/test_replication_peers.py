"""By default, a master serves only the users of its machine who may read the store."""

import errno
import os
import struct
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

import cairnlog

pytestmark = pytest.mark.needs_linux("a network of its own")

LOOPBACK = Path(__file__).parents[2] / "tests/harness/loopback.py"
OWNER, GROUP, STRANGER = 4001, 4000, 4003

# Prints for each user whether the two ports answer, first for IPv4 and then for a socket of IPv6.
MASTER = """
import ast, json, logging, os, socket, struct, sys
import cairnlog

path, options, users = ast.literal_eval(sys.argv[1])
logging.basicConfig()
header = json.dumps({"code": 21, "flag": 0, "opaque": 1}).encode()
topics = struct.pack(">ii", 4 + len(header), len(header)) + header

def answers(family, host, port, request):
    with socket.socket(family) as link:
        link.connect((host, port))
        try:
            link.sendall(request)
            return bool(link.recv(1))
        except ConnectionError:
            return False

with cairnlog.Store.open(path, role="async_master", **options):
    for user, group, *groups in users:
        if not (child := os.fork()):
            os.setgroups(groups), os.setgid(group), os.setuid(user)
            hosts = [(socket.AF_INET, b"127.0.0.1")]
            if os.path.exists("/proc/net/tcp6"):
                hosts.append((socket.AF_INET6, b"::ffff:127.0.0.1"))
            ports = (10911, topics), (10912, struct.pack(">q", 1))
            print(*{answers(*host, *port) for host in hosts for port in ports}, flush=True)
            os._exit(0)
        os.waitpid(child, 0)
"""


@pytest.fixture
def path() -> Iterator[Path]:
    """A store with a message, in a directory that existed with mode 0755."""
    if os.geteuid() != 0:
        pytest.skip("only root can act as other users")
    # Other users may not enter the directories of pytest.
    with tempfile.TemporaryDirectory() as name:
        store = Path(name) / "store"
        store.mkdir()
        os.chown(store, OWNER, GROUP)
        store.parent.chmod(0o755)
        store.chmod(0o755)
        with cairnlog.Store.open(store) as opened:
            opened.append("payments", "secret")
        yield store


def ask(path: Path, *users: tuple[int, ...], **options: str) -> tuple[list[bool], str]:
    """Returns who is served, and the master's log. A user has an id, a group and more groups."""
    command = [sys.executable, "-c", MASTER, repr((str(path), options, users))]
    done = subprocess.run(
        [sys.executable, LOOPBACK, *command], capture_output=True, text=True, check=True
    )
    served = [{"True": True, "False": False}[line] for line in done.stdout.splitlines()]
    return served, done.stderr


def test_only_readers_are_served_and_the_log_names_the_others(path: Path) -> None:
    readers = (0, 0), (OWNER, OWNER), (4002, GROUP), (4002, 4002, 7, GROUP)
    served, log = ask(path, *readers, (STRANGER, STRANGER))
    assert served == [True, True, True, True, False]
    assert f"uid {STRANGER} may not read {path}" in log
    assert "uid 4002" not in log


def test_a_named_peer_is_served_with_any_user(path: Path) -> None:
    assert ask(path, (STRANGER, STRANGER), replication_peers="127.0.0.1")[0] == [True]
    assert ask(path, (0, 0), replication_peers="")[0] == [False]


def test_each_directory_on_the_way_to_the_log_counts(path: Path) -> None:
    subprocess.run(["chmod", "-R", "o+rX", path], check=True)
    assert ask(path, (STRANGER, STRANGER))[0] == [True]
    for directory in path.parent, path, path / "commitlog":
        directory.chmod(0o750)
        assert ask(path, (STRANGER, STRANGER))[0] == [False], directory
        directory.chmod(0o755)
    path.chmod(0o705)
    assert ask(path, (STRANGER, STRANGER), (STRANGER, GROUP))[0] == [True, False]


def test_an_access_control_list_counts(path: Path) -> None:
    subprocess.run(["chmod", "-R", "o+rX", path], check=True)
    # The owner, a user, the owning group, another group, the mask, and all others.
    entries = (1, 7, -1), (2, 5, STRANGER), (4, 0, -1), (8, 5, 4005), (16, 5, -1), (32, 0, -1)
    encoded = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    try:
        os.setxattr(path, "system.posix_acl_access", encoded)
    except OSError as error:
        if error.errno != errno.ENOTSUP:
            raise
        pytest.skip("the file system has no access control lists")
    users = (STRANGER, STRANGER), (4002, GROUP), (4002, GROUP, 4005), (4002, 4002)
    assert ask(path, *users)[0] == [True, False, True, False]
