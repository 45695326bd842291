"""Puts the libraries of this build where the commands of docs/install.md install them.

SPDX-License-Identifier: Apache-2.0
"""

import platform
import subprocess
import zipfile
from pathlib import Path

import cairnlog
from harness.build_outputs import CHECKOUT, built, java_classes


def install(home: Path) -> None:
    install_c(home / "cairnlog")
    install_jar(home)


def install_c(prefix: Path) -> None:
    script = CHECKOUT / "ffi/install.sh"
    subprocess.run([script, prefix, built("libcairnlog.so").parent], check=True)


def install_jar(home: Path) -> None:
    """Packs classes and native library as Maven does, which takes much longer."""
    classes = java_classes()
    folder = home / ".m2/repository/io/cairnlog/cairnlog" / cairnlog.__version__
    folder.mkdir(parents=True)
    library = built("libcairnlog_jni.so")
    libc = "" if platform.libc_ver()[0] == "glibc" else "-musl"
    with zipfile.ZipFile(folder / f"cairnlog-{cairnlog.__version__}.jar", "w") as jar:
        jar.write(library, f"META-INF/native/linux-{platform.machine()}{libc}/{library.name}")
        for file in classes.rglob("*.class"):
            jar.write(file, file.relative_to(classes))
