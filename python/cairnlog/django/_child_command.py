"""The command lines that start a child of the worker, and how the child learns that it is one."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from dataclasses import dataclass

from ._child_settings import Description, describe_settings

_DESCRIPTOR_VARIABLE = "CAIRNLOG_WORKER_DESCRIPTOR"
_PATH_VARIABLE = "CAIRNLOG_WORKER_PATH"
# A trial can fail in a sound project, so it sends its error to the worker and prints no traceback.
_SETUP = f"""# A child of cairnlog_worker
import json, os, sys
sys.path = json.loads(os.environ["{_PATH_VARIABLE}"])
descriptor = int(os.environ["{_DESCRIPTOR_VARIABLE}"])
is_trial, sys.argv = json.loads(sys.argv[1])
try:
    import django
    django.setup()
    from cairnlog.django._child import serve_if_child
except Exception as error:
    if not is_trial:
        raise
    from multiprocessing.connection import Connection
    Connection(descriptor).send(f"{{type(error).__name__}}: {{error}}")
else:
    serve_if_child()
"""


@dataclass
class ChildCommand:
    """One way to start a child. All threads of a worker share it."""

    arguments: list[str]
    directory: str
    name: str = "with this command"
    """Completes the sentence "The child starts ..."."""
    fallback: ChildCommand | None = None
    expected: Description | None = None
    """Makes this a trial: its child must have these settings, and must import each task that the
    worker can import."""
    has_passed_trial: bool = False
    """Whether a child has had the expected settings. A later failure to start is then no reason
    for the fallback."""
    needs_fallback: bool = False

    @classmethod
    def with_settings_alone(cls, *, is_trial: bool = False) -> ChildCommand:
        """Repeats no other work of the worker's program."""
        # Settings can depend on the arguments of the program.
        state = json.dumps([is_trial, sys.argv])
        return cls(
            [sys.executable, *_interpreter_flags(), "-P", "-c", _SETUP, state],
            os.getcwd(),
            "with the settings alone",
            expected=describe_settings() if is_trial else None,
        )

    @classmethod
    def through_manage_py(cls) -> ChildCommand:
        """Repeats the command line of the worker."""
        arguments = [sys.executable, *sys.orig_argv[1:]]
        return cls(arguments, _directory_at_start(), "through manage.py")

    @classmethod
    def with_settings_if_enough(cls) -> ChildCommand:
        """Tries the settings, and then `manage.py`. If that cannot run twice, for example because
        it binds a port, the settings must do."""
        command = cls.with_settings_alone(is_trial=True)
        command.fallback = cls.through_manage_py()
        command.fallback.fallback = cls.with_settings_alone()
        return command


def environment_with(descriptor: int) -> dict[str, str]:
    """Returns the environment of a child that has this connection to its worker."""
    path = json.dumps([*map(str, sys.path)])
    return {**os.environ, _DESCRIPTOR_VARIABLE: str(descriptor), _PATH_VARIABLE: path}


def take_descriptor() -> int | None:
    """Returns None unless this process is a child. The programs that its tasks start are none."""
    text = os.environ.pop(_DESCRIPTOR_VARIABLE, None)
    return None if text is None else int(text)


def inherit_path() -> None:
    """Adds the entries of the worker's `sys.path` that this child lacks."""
    path: list[str] = json.loads(os.environ.pop(_PATH_VARIABLE, "[]"))
    sys.path += [entry for entry in path if entry not in sys.path]


def _interpreter_flags() -> list[str]:
    """Returns the flags that `multiprocessing` gives to its children, such as -O, and also -u."""
    flags: list[str] = subprocess._args_from_interpreter_flags()  # type: ignore[attr-defined]
    return [*flags, "-u"] if getattr(sys.__stdout__, "write_through", False) else flags


def _directory_at_start() -> str:
    """`manage.py` can have changed the directory. Python has joined the first one with the
    relative path of the script."""
    main = sys.modules["__main__"]
    script: str = getattr(main, "__file__", "")
    if not os.path.isabs(sys.argv[0]) and script.endswith(os.sep + sys.argv[0]):
        return script.removesuffix(sys.argv[0])
    return os.getcwd()
