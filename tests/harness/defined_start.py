"""Runs a command with the same signals, umask, limits and variables, whatever its caller has.

    python3 -I tests/harness/defined_start.py COMMAND...

The Makefile runs its recipes with this program, so that a test has the same result for everybody.
A script that runs `make test &`, for example, passes on an ignored SIGINT.

This file also works with Python 3.9, so that tests/harness/needs.sh can report an old Python.

SPDX-License-Identifier: Apache-2.0
"""

from __future__ import annotations

import os
import resource
import signal
import sys
from contextlib import suppress
from fnmatch import fnmatchcase

UMASK = 0o022
# The soft limits. A lower hard limit stays, because only root can raise it.
LIMITS = {
    resource.RLIMIT_CORE: 0,
    resource.RLIMIT_NOFILE: 4096,
    resource.RLIMIT_STACK: 8 << 20,
    resource.RLIMIT_AS: resource.RLIM_INFINITY,
    resource.RLIMIT_CPU: resource.RLIM_INFINITY,
    resource.RLIMIT_DATA: resource.RLIM_INFINITY,
    resource.RLIMIT_FSIZE: resource.RLIM_INFINITY,
    resource.RLIMIT_MEMLOCK: resource.RLIM_INFINITY,
    resource.RLIMIT_NPROC: resource.RLIM_INFINITY,
}
VARIABLES = {
    "LANG": "en_US.UTF-8" if sys.platform == "darwin" else "C.UTF-8",
    "TZ": "UTC",
    # These two make the log of a failed part complete.
    "PYTHONUNBUFFERED": "1",
    "RUST_BACKTRACE": "1",
}
# Variables that change what a test does or prints. Those that choose tools and places stay, and so
# do CAIRNLOG_*: they are parameters of the tests, and the product reads none of them.
REMOVED = (
    *("LANGUAGE", "LC_*", "COLUMNS", "LINES", "NO_COLOR", "FORCE_COLOR", "CLICOLOR*", "PY_COLORS"),
    *("BASH_ENV", "CDPATH", "POSIXLY_CORRECT", "LD_PRELOAD", "*SAN_OPTIONS"),
    *("PYTHON?*", "PYTEST_*", "MYPY*", "DJANGO_*", "CELERY_*"),
    *("RUST_LIB_BACKTRACE", "RUST_MIN_STACK", "RUST_TEST_*"),
    *("CLASSPATH", "JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS"),
    # The keys for a cluster, and the switch that lets a test overwrite what it expects.
    *("ROCKETMQ_*", "BLESS"),
)


def reset_signals() -> None:
    for number in signal.valid_signals() - {signal.SIGKILL, signal.SIGSTOP}:
        signal.signal(number, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, [])


def set_limits() -> None:
    for kind, wanted in LIMITS.items():
        _, hard = resource.getrlimit(kind)
        finite = [limit for limit in (wanted, hard) if limit != resource.RLIM_INFINITY]
        # macOS does not let Python change the size of its stack.
        with suppress(ValueError):
            resource.setrlimit(kind, (min(finite, default=hard), hard))


def set_variables() -> None:
    for name in list(os.environ):
        if any(fnmatchcase(name, pattern) for pattern in REMOVED):
            del os.environ[name]
    os.environ.update(VARIABLES)


def leave_terminal() -> None:
    """Continues in a child with its own session, which the terminal's SIGHUP does not reach.

    The parent waits for the child, and passes on the signals that stop a run.
    """
    stops = {signal.SIGINT, signal.SIGQUIT, signal.SIGTERM}
    signal.pthread_sigmask(signal.SIG_BLOCK, stops)
    child = os.fork()
    if child == 0:
        os.setsid()
        return

    def pass_on(number: int, _: object) -> None:
        try:
            os.killpg(child, number)
        except ProcessLookupError:
            # The child does not have its own group yet.
            os.kill(child, number)

    for number in stops:
        signal.signal(number, pass_on)
    signal.pthread_sigmask(signal.SIG_UNBLOCK, stops)
    status = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    sys.exit(128 - status if status < 0 else status)


def main(command: list[str]) -> None:
    # A run that began with `nohup` must outlive its terminal, although it now obeys SIGHUP.
    if signal.getsignal(signal.SIGHUP) == signal.SIG_IGN:
        leave_terminal()
    reset_signals()
    os.umask(UMASK)
    set_limits()
    set_variables()
    os.execvp(command[0], command)


if __name__ == "__main__":
    main(sys.argv[1:])
