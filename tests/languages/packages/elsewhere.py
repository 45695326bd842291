"""Installs the packages of dist/ in Debian systems without compiler and checkout, and uses them.

    PYTHONPATH=tests python3 -m languages.packages.elsewhere

Each processor has its system in target/elsewhere, which debootstrap makes at the first run. qemu
runs the programs for the other processor. They have no network. Programs for musl use Debian's
package of it.

SPDX-License-Identifier: Apache-2.0
"""

import io
import os
import platform
import re
import shutil
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Iterator
from pathlib import Path

from harness.build_outputs import JAVAC, NATIVE_ACCESS
from harness.progress import Progress
from languages.packages.installed import ROOT, STORED, first_block

DIST = ROOT / "dist"
WORK = ROOT / "target" / "elsewhere"
# The names of the processors in packages, and in Debian.
MACHINES = {"x86_64": "amd64", "aarch64": "arm64"}
# Debian 13 has no Python 3.15.
DEBIAN = "testing"
PACKAGES = "python3.15,python3-pip,openjdk-25-jre-headless,musl"
PYTHON = "/usr/bin/python3.15"
# The wheels for manylinux2014 and the libraries promise to work with it.
OLDEST_GLIBC = 17
ZIG = (ROOT / "target" / "dist-venv" / "bin" / "python", "-m", "ziglang")


def run(*words: object, **options: object) -> str:
    """Runs a command and returns its output. If it fails, the program ends."""
    command = list(map(str, words))
    ended = subprocess.run(command, capture_output=True, text=True, check=False, **options)
    if ended.returncode != 0:
        sys.exit(f"elsewhere: failed: {' '.join(command)}\n{ended.stdout}{ended.stderr}")
    return ended.stdout


class System:
    """A minimal Debian system for a processor."""

    def __init__(self, machine: str) -> None:
        self.machine = machine
        self.root = WORK / machine
        # The packages and programs to try. Each trial begins with an empty directory.
        self.trial = self.root / "trial"
        self.emulator = () if machine == platform.machine() else (f"qemu-{machine}-static",)

    def missing(self) -> str:
        """Says why the system cannot be used here, if it cannot."""
        if os.getuid() != 0:
            return "only root can make and enter a Debian system"
        programs = ("debootstrap", "dpkg-deb", "unshare", *self.emulator)
        missing = [program for program in programs if not shutil.which(program)]
        return f"{', '.join(missing)} is not installed" if missing else ""

    def make(self) -> None:
        """Makes the system, if it is not there, and empties the directory for the trial."""
        complete = self.root / "complete"
        if not complete.exists() or complete.read_text() != PACKAGES:
            shutil.rmtree(self.root, ignore_errors=True)
            self.root.mkdir(parents=True)
            architecture = f"--arch={MACHINES[self.machine]}"
            options = ("--foreign", "--variant=minbase", architecture, f"--include={PACKAGES}")
            run("debootstrap", *options, DEBIAN, self.root)
            # Without the second stage, which would run programs of the other processor.
            archives = self.root / "var" / "cache" / "apt" / "archives"
            for package in archives.glob("*.deb"):
                run("dpkg-deb", "--extract", package, self.root)
            shutil.rmtree(archives)
            for program in self.emulator:
                shutil.copy(str(shutil.which(program)), self.root / "usr" / "bin")
            complete.write_text(PACKAGES)
        shutil.rmtree(self.trial, ignore_errors=True)
        self.trial.mkdir()

    def run(self, *words: str, typed: str = "", **variables: str) -> str:
        """Runs a program in the system, in the directory of the trial."""
        alone = ("--mount", "--net", "--pid", "--fork", "--mount-proc")
        enter = ("unshare", *alone, f"--root={self.root}", "--wd=/trial")
        path = "/usr/sbin:/usr/bin:/sbin:/bin"
        environment = {"PATH": path, "HOME": "/trial", "LC_ALL": "C.UTF-8", **variables}
        return run(*enter, *self.emulator, *words, input=typed, env=environment)


def compile_c(system: System, archive: Path, libc: str, static: bool) -> str:
    """Unpacks an archive with the C library, and compiles a program with it."""
    prefix = system.trial / libc
    run("mkdir", "-p", prefix)
    run("tar", "xzf", archive, "-C", prefix, "--strip-components", "1")
    name = f"{libc}-{'static' if static else 'shared'}"
    target = f"{system.machine}-linux-{libc}" + (".2.17" if libc == "gnu" else "")
    library = ("-l:libcairnlog.a", "-lunwind") if static else ("-lcairnlog",)
    source = ROOT / "ffi" / "examples" / "quickstart.c"
    places = ("-I", prefix / "include", "-L", prefix / "lib", "-o", system.trial / name)
    # Without -O2, zig adds its own sanitizer, which needs a newer musl.
    run(*ZIG, "cc", "-std=c23", "-O2", "-target", target, "-dynamic", source, *places, *library)
    return name


def trials(system: System) -> Iterator[tuple[str, str]]:
    """Uses each package that was built for the system. Yields its name and what a program said."""
    for package in DIST.rglob("*"):
        if package.is_file():
            shutil.copy(package, system.trial)
    machine = system.machine
    if list(DIST.glob(f"*manylinux*_{machine}.whl")):
        options = ("--no-index", "--find-links", ".", "--target", "site", "--no-cache-dir")
        # Otherwise pip loads the system's certificates, which only the second stage would make.
        certificates = "--use-deprecated=legacy-certs"
        system.run(PYTHON, "-m", "pip", "install", "-q", certificates, *options, "cairnlog")
        (system.trial / "main.py").write_text(first_block("README.md", "python"))
        yield "wheel", system.run(PYTHON, "main.py", PYTHONPATH="site")
    for tool in DIST.glob(f"cairnlog-[0-9]*-linux-{machine}.tar.gz"):
        run("tar", "xzf", tool, "-C", system.trial, "--strip-components", "1")
        system.run("bin/cairnlog", "append", "tool", "-t", "orders", typed=f"{STORED}\n")
        yield "tool", system.run("bin/cairnlog", "cat", "tool")
    for libc, end in (("gnu", ""), ("musl", "-musl")):
        for archive in DIST.glob(f"cairnlog-c-*-linux-{machine}{end}.tar.gz"):
            for static in (False, True):
                program = compile_c(system, archive, libc, static)
                path = "" if static else f"/trial/{libc}/lib"
                said = system.run(f"./{program}", f"{program}-store", LD_LIBRARY_PATH=path)
                yield f"C program {program}", said
            if libc == "gnu":
                (system.trial / "First.java").write_text(first_block("docs/java.md", "java"))
                (jar,) = system.trial.glob("cairnlog-[0-9]*[0-9].jar")
                run(*JAVAC, "-cp", jar, "First.java", cwd=system.trial)
                home = f"/usr/lib/jvm/java-25-openjdk-{MACHINES[machine]}"
                java = (f"{home}/bin/java", NATIVE_ACCESS)
                yield "jar", system.run(*java, "-cp", f"{jar.name}:.", "First")


def shared_libraries() -> Iterator[tuple[str, bytes]]:
    """Yields the shared libraries for glibc in all packages."""
    for path in DIST.rglob("*"):
        if path.suffix in (".whl", ".jar"):
            with zipfile.ZipFile(path) as packed:
                for name in packed.namelist():
                    if name.endswith(".so"):
                        yield f"{path.name}: {name}", packed.read(name)
        elif path.name.startswith(("cairnlog-c-", "cairnlog-lite-")):
            with tarfile.open(fileobj=io.BytesIO(path.read_bytes())) as archive:
                for entry in archive:
                    if entry.isfile() and ".so" in entry.name:
                        opened = archive.extractfile(entry)
                        assert opened
                        yield entry.name, opened.read()


def check_glibc() -> int:
    """Ends the program if a library needs a newer glibc. Returns the number of libraries."""
    checked = 0
    for name, content in shared_libraries():
        versions = [int(found) for found in re.findall(rb"\0GLIBC_2\.(\d+)", content)]
        if max(versions, default=0) > OLDEST_GLIBC:
            sys.exit(f"elsewhere: {name} needs glibc 2.{max(versions)}, not 2.{OLDEST_GLIBC}")
        checked += bool(versions)
    return checked


def check_jars_of_sources() -> None:
    """Ends the program if a jar of sources contains a native library."""
    for path in DIST.rglob("*-sources.jar"):
        with zipfile.ZipFile(path) as packed:
            for name in packed.namelist():
                if name.endswith((".so", ".dylib")):
                    sys.exit(f"elsewhere: {path.name} contains {name}")


def main() -> None:
    with Progress() as progress:
        if not list(DIST.glob("cairnlog*")):
            sys.exit("elsewhere: dist/ has no packages: run make dist")
        check_jars_of_sources()
        if not list(DIST.glob("*linux*")):
            progress.say("LEFT OUT: packages in Debian systems: dist/ has none for Linux")
            return
        if not (libraries := check_glibc()):
            sys.exit("elsewhere: the packages in dist/ have no library for glibc")
        progress.say(f"{libraries} libraries work with glibc 2.{OLDEST_GLIBC}")
        for machine in MACHINES:
            system = System(machine)
            if not list(DIST.glob(f"*linux*{machine}*")):
                continue
            if why := system.missing():
                progress.say(f"LEFT OUT: packages in a Debian system for {machine}: {why}")
                continue
            progress.running(f"making a Debian system for {machine}")
            system.make()
            progress.running(f"using the packages for {machine}")
            for name, said in trials(system):
                if STORED not in said:
                    sys.exit(f"elsewhere: {name} printed {said!r} and not {STORED!r}")
                progress.say(f"{machine}: {name} works without compiler and checkout")


if __name__ == "__main__":
    main()
