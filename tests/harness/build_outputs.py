"""Finds the programs and libraries that cargo builds, and compiles programs that use them.

The outputs of cargo are in the directory that CAIRNLOG_TARGET names. If it is not set, cargo builds
them into target/debug of this checkout.

SPDX-License-Identifier: Apache-2.0
"""

import fcntl
import hashlib
import os
import shutil
import subprocess
from functools import cache
from pathlib import Path

from harness.systems import SONAME, shared_library

CHECKOUT = Path(__file__).resolve().parents[2]
# With these, the module for Python is built without an interpreter, and links no libpython.
BUILD_VARIABLES = {"PYO3_BUILD_EXTENSION_MODULE": "1", "PYO3_NO_PYTHON": "1"}
# A compiler or Maven ends too soon to gain from the optimizing compiler of the JVM.
QUICK_JVM = ("-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC")
JAVAC = ("javac", *(f"-J{option}" for option in QUICK_JVM), "--release", "25")
# Without it, the JVM warns when a program on the class path loads a native library.
NATIVE_ACCESS = "--enable-native-access=ALL-UNNAMED"


def built(name: str) -> Path:
    """Returns the path of a program or library. Raises FileNotFoundError if it was not built."""
    path = _directory() / name
    if not path.is_file():
        raise FileNotFoundError(f"{path} was not built; is CAIRNLOG_TARGET right?")
    return path


def calls_library(library: Path) -> Path:
    """Compiles calls.c, which records, fails or delays the calls of a program."""
    source = CHECKOUT / "tests" / "harness" / "calls.c"
    compiler = (os.environ.get("CC", "cc"), "-std=gnu23")
    subprocess.run([*compiler, "-shared", "-fPIC", "-O1", source, "-o", library], check=True)
    return library


def c_program(
    source: Path,
    folder: Path,
    *flags: str,
    library: str = "cairnlog",
    headers: Path = CHECKOUT / "include",
) -> list[str]:
    """Compiles a program in C or C++ that uses the library. Returns the command that runs it."""
    file = built(shared_library(library.replace("-", "_")))
    for name in (shared_library(library), SONAME.replace("cairnlog", library)):
        # macOS kills a program whose library was overwritten in place.
        (folder / name).unlink(missing_ok=True)
        shutil.copy(file, folder / name)
    program = folder / source.stem
    # C++ compiles much sooner without optimization.
    compiler = ["c++", "-std=c++23"] if source.suffix == ".cc" else ["cc", "-std=c23", "-O2"]
    command = [*compiler, "-Wall", "-Wextra", "-Werror", f"-I{headers}"]
    command += ["-o", str(program), str(source), f"-L{folder}", f"-l{library}", "-pthread"]
    subprocess.run([*command, *flags, f"-Wl,-rpath,{folder}"], check=True)
    return [str(program)]


@cache
def java_classes(checkout: Path = CHECKOUT) -> Path:
    """Compiles the Java package, once for each state of its sources. The result is a module."""
    sources = sorted((checkout / "java" / "src" / "main").rglob("*.java"))
    digest = hashlib.sha256(b"\0".join(source.read_bytes() for source in sources))
    classes = CHECKOUT / "target" / "java-classes" / digest.hexdigest()
    classes.mkdir(parents=True, exist_ok=True)
    # Several parts of a tier can ask at once.
    with open(classes.with_suffix(".state"), "a") as state:
        fcntl.flock(state, fcntl.LOCK_EX)
        if state.seek(0, os.SEEK_END) == 0:
            subprocess.run([*JAVAC, "-d", classes, *sources], check=True)
            state.write("complete\n")
    return classes


def java_program(source: Path, folder: Path, *flags: str, checkout: Path = CHECKOUT) -> list[str]:
    """Compiles a program in Java that uses the library. Returns the command that runs it."""
    classes = folder / "classes"
    class_path = os.pathsep.join([str(classes), str(java_classes(checkout))])
    subprocess.run([*JAVAC, "-cp", class_path, "-d", classes, source], check=True)
    library = f"-Dio.cairnlog.library.path={built(shared_library('cairnlog_jni'))}"
    return ["java", NATIVE_ACCESS, *flags, library, "-cp", class_path, source.stem]


def rust_program(source: Path, folder: Path, *flags: str, checkout: Path = CHECKOUT) -> list[str]:
    """Compiles a program in Rust that uses only the engine. Returns the command that runs it."""
    engine = built("libcairnlog.rlib")
    program = folder / source.stem
    command = ["rustc", "--edition=2024", "-Cstrip=debuginfo", f"--extern=cairnlog={engine}"]
    # Cargo gives each crate a directory of its own.
    crates = {library.parent for library in engine.parent.glob("build/*/*/out/lib*")}
    command += [f"-Ldependency={crate}" for crate in sorted(crates)]
    command += [*flags, "-o", str(program), str(source)]
    # In the checkout, rustup chooses the compiler that has built the engine.
    subprocess.run(command, cwd=checkout, check=True)
    return [str(program)]


def _directory() -> Path:
    if "CAIRNLOG_TARGET" in os.environ:
        return CHECKOUT / os.environ["CAIRNLOG_TARGET"]
    return _build_for_debug()


@cache
def _build_for_debug() -> Path:
    command = ["cargo", "programs", "--quiet"]
    environment = {**os.environ, **BUILD_VARIABLES, "CARGO_TARGET_DIR": str(CHECKOUT / "target")}
    subprocess.run(command, cwd=CHECKOUT, env=environment, check=True)
    return CHECKOUT / "target" / "debug"
