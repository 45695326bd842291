"""A machine with aarch64 and a kernel of Debian, which QEMU emulates. It has no network.

The guest sees the checkout and one more directory, read-only and at their own paths. Its /var/tmp
is a disk with ext4. A shell on its serial console runs the commands.

SPDX-License-Identifier: Apache-2.0
"""

import lzma
import re
import shlex
import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.build_outputs import CHECKOUT

COMPILER = "aarch64-linux-gnu-gcc"
# zig links for an older glibc, in which the threads have a library of their own.
LIBRARIES = ("ld-linux-aarch64.so.1", "libc.so.6", "libm.so.6", "libpthread.so.0", "libgcc_s.so.1")
MODULES = ("crc32c_generic", "virtio_pci", "virtio_blk", "9pnet_virtio", "9p", "ext4")
DISK_BYTES = 8 << 30
HANG_SECONDS = 900
END = re.compile(r"(.*)-- status (\d+) --\n")

INIT = """#!/bin/busybox sh
set -e
/bin/busybox --install -s /bin
mkdir -p /proc /sys /dev /tmp /var/tmp
mount -t proc none /proc
mount -t sysfs none /sys
mount -t devtmpfs none /dev
for module in /modules/*; do insmod "$module"; done
mount -t ext4 /dev/vda /var/tmp
{mounts}
stty -echo -onlcr
export PATH=/bin TMPDIR=/var/tmp RUST_BACKTRACE=1
set +e
while echo "-- status $? --" && read -r command; do
    (cd "$(mktemp -d)" && eval "$command") </dev/null
done
"""


class Guest:
    """A guest that has started."""

    def __init__(self, qemu: subprocess.Popen[str]) -> None:
        assert qemu.stdin and qemu.stdout
        self.qemu, self.input, self.output = qemu, qemu.stdin, qemu.stdout
        self._answer("the start")

    def run(self, script: str) -> subprocess.CompletedProcess[str]:
        """Runs a line of the shell in an empty directory. Its errors are part of its output."""
        print(script, file=self.input, flush=True)
        return self._answer(script)

    def _answer(self, script: str) -> subprocess.CompletedProcess[str]:
        watchdog = threading.Timer(HANG_SECONDS, self.qemu.kill)
        watchdog.start()
        printed = ""
        try:
            for line in self.output:
                if end := END.fullmatch(line):
                    return subprocess.CompletedProcess(script, int(end[2]), printed + end[1])
                printed += line
        finally:
            watchdog.cancel()
        raise AssertionError(f"the guest has ended or hung during {script}:\n{printed}")


def modules_in_order(system: Path) -> dict[str, bytes]:
    """Returns each module after those that it needs. Those that are built in have no file."""
    files = {file.name.partition(".")[0].replace("-", "_"): file for file in system.rglob("*.ko*")}
    found: dict[str, bytes] = {}

    def add(name: str) -> None:
        if name not in files or name in found:
            return
        content = files[name].read_bytes()
        if files[name].suffix == ".xz":
            content = lzma.decompress(content)
        (needed,) = re.findall(rb"\0depends=([^\0]*)", content)
        for other in needed.decode().replace("-", "_").split(","):
            add(other)
        found[name] = content

    for name in MODULES:
        add(name)
    return found


def pack_root(system: Path, shares: dict[str, Path], work: Path) -> Path:
    """Returns an initramfs with BusyBox, the compiler's glibc, and the modules of the kernel."""
    root = work / "root"
    for name in ("bin", "lib", "modules"):
        (root / name).mkdir(parents=True)
    shutil.copy(next(system.glob("**/bin/busybox")), root / "bin")
    for library in LIBRARIES:
        file = subprocess.check_output([COMPILER, f"-print-file-name={library}"], text=True)
        shutil.copy(file.strip(), root / "lib")
    for number, (name, content) in enumerate(modules_in_order(system).items()):
        (root / "modules" / f"{number:02}-{name}.ko").write_bytes(content)
    mounts = []
    for tag, directory in shares.items():
        path = shlex.quote(str(directory))
        mounts += [f"mkdir -p {path}", f"mount -t 9p -o ro,cache=loose,msize=512000 {tag} {path}"]
    (root / "init").write_text(INIT.format(mounts="\n".join(mounts)))
    (root / "init").chmod(0o755)
    pack = "find . | cpio --quiet -o -H newc > ../initramfs"
    subprocess.run(pack, shell=True, cwd=root, check=True)
    return work / "initramfs"


def make_disk(work: Path) -> Path:
    disk = work / "disk"
    with disk.open("wb") as file:
        file.truncate(DISK_BYTES)
    subprocess.run(["mkfs.ext4", "-q", "-b", "4096", disk], check=True)
    return disk


@contextmanager
def start_guest(system: Path, programs: Path, work: Path) -> Iterator[Guest]:
    """Starts the kernel below `system`. `work` is an empty directory for the guest's own files."""
    shares = {"checkout": CHECKOUT, "programs": programs}
    disk = make_disk(work)
    command = ["qemu-system-aarch64", "-machine", "virt", "-cpu", "neoverse-n1", "-smp", "2"]
    command += ["-m", "2G", "-nic", "none", "-display", "none", "-serial", "stdio", "-no-reboot"]
    command += ["-kernel", str(next(system.glob("boot/vmlinuz-*")))]
    command += ["-initrd", str(pack_root(system, shares, work))]
    command += ["-append", "console=ttyAMA0 quiet loglevel=3 panic=-1 mitigations=off"]
    command += ["-drive", f"file={disk},format=raw,if=virtio,cache=unsafe"]
    for tag, path in shares.items():
        command += ["-virtfs", f"local,path={path},mount_tag={tag},security_model=none,readonly=on"]
    pipe = subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, errors="replace") as qemu:
        try:
            yield Guest(qemu)
        finally:
            qemu.kill()
            disk.unlink()
