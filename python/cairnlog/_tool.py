"""Gives this process the start of a program in Rust, and runs the command line tool in it."""

import os
import signal
import sys
from typing import NoReturn

from . import _native


def run(arguments: list[str]) -> NoReturn:
    """Runs a command of the tool, and ends the process. No other thread may have started."""
    _restore_signals()
    _open_closed_streams()
    _restore_locale()
    # A child must import the same package, whatever is in its working directory.
    child = f"import sys; sys.path[:] = {sys.path!a}; from {__name__} import run; run(sys.argv[1:])"
    _native.run_tool(
        ["cairnlog", *arguments],
        python=sys.executable,
        python_arguments=["-P", "-c", child],
        stdin_closed=sys.__stdin__ is None,
        stdout_closed=sys.__stdout__ is None,
    )


def _restore_signals() -> None:
    """Python handles SIGINT, and ignores SIGXFSZ. It also ignores SIGPIPE, but so does Rust."""
    if signal.getsignal(signal.SIGINT) is signal.default_int_handler:
        signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)


def _open_closed_streams() -> None:
    """Otherwise a file of the store could get the number of a stream, and output would harm it."""
    for stream in range(3):
        try:
            os.fstat(stream)
        except OSError:
            # A new descriptor has the lowest free number.
            os.set_inheritable(os.open(os.devnull, os.O_RDWR), True)


def _restore_locale() -> None:
    """In the C locale, Python sets LC_CTYPE (PEP 538). The commands of `work` would inherit it."""
    try:
        with open("/proc/self/environ", "rb") as file:
            at_start = file.read().split(b"\0")
    except OSError:
        # Only Linux shows the environment with which a process has started.
        return
    os.environ.pop("LC_CTYPE", None)
    for variable in at_start:
        name, _, value = variable.partition(b"=")
        if name == b"LC_CTYPE":
            os.environb[name] = value
