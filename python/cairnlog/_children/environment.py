"""What a child inherits from its worker, and how it learns that it is one."""

import json
import os
import subprocess
import sys

DESCRIPTOR_VARIABLE = "CAIRNLOG_WORKER_DESCRIPTOR"
PATH_VARIABLE = "CAIRNLOG_WORKER_PATH"


def environment_with(descriptor: int) -> dict[str, str]:
    """Returns the environment of a child that has this connection to its worker."""
    path = json.dumps([*map(str, sys.path)])
    return {**os.environ, DESCRIPTOR_VARIABLE: str(descriptor), PATH_VARIABLE: path}


def take_descriptor() -> int | None:
    """Returns None unless this process is a child. The programs that its tasks start are none."""
    text = os.environ.pop(DESCRIPTOR_VARIABLE, None)
    return None if text is None else int(text)


def inherit_path() -> None:
    """Adds the entries of the worker's `sys.path` that this child lacks."""
    path: list[str] = json.loads(os.environ.pop(PATH_VARIABLE, "[]"))
    sys.path += [entry for entry in path if entry not in sys.path]


def interpreter_flags() -> list[str]:
    """Returns the flags that `multiprocessing` gives to its children, such as -O, and also -u."""
    flags: list[str] = subprocess._args_from_interpreter_flags()  # type: ignore[attr-defined]
    return [*flags, "-u"] if getattr(sys.__stdout__, "write_through", False) else flags
