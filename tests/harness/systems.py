"""How Linux and macOS differ for the tests. systems.sh has the same for shell scripts.

A test that needs Linux is left out on other systems, and the run prints its name. Each language has
one way to say so:

* Rust: the attribute
  `#[cfg_attr(any(not(target_os = "linux"), cairnlog_portable), ignore = "needs Linux: reason")]`.
* Python: the marker `needs_linux("reason")`.
* Java: the annotation `@NeedsLinux("reason")`.

With CAIRNLOG_TEST_SYSTEM=macos, a run on Linux leaves out the same tests and checks as one on
macOS. The tests in Rust follow their build, and the names of libraries the real system.

SPDX-License-Identifier: Apache-2.0
"""

import os
import sys

# Whether tests may use what only Linux has, such as /proc, LD_PRELOAD and namespaces.
USES_LINUX = sys.platform == "linux" and os.environ.get("CAIRNLOG_TEST_SYSTEM") != "macos"
# The name under which programs look for the C library. ffi/build.rs sets it.
SONAME = "libcairnlog.0.dylib" if sys.platform == "darwin" else "libcairnlog.so.0"


def shared_library(name: str) -> str:
    """Returns the file name that cargo gives to a shared library."""
    return f"lib{name}.dylib" if sys.platform == "darwin" else f"lib{name}.so"
