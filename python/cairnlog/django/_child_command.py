"""The command lines that start a child of the worker."""

import json
import os
import sys
from dataclasses import dataclass

from .._children.environment import DESCRIPTOR_VARIABLE, PATH_VARIABLE, interpreter_flags
from ._child_settings import Description, describe_settings

# A trial can fail in a sound project, so it sends its error to the worker and prints no traceback.
_SETUP = f"""# A child of cairnlog_worker
import json, os, sys
sys.path = json.loads(os.environ["{PATH_VARIABLE}"])
descriptor = int(os.environ["{DESCRIPTOR_VARIABLE}"])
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
            [sys.executable, *interpreter_flags(), "-P", "-c", _SETUP, state],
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


def _directory_at_start() -> str:
    """`manage.py` can have changed the directory. Python has joined the first one with the
    relative path of the script."""
    main = sys.modules["__main__"]
    script: str = getattr(main, "__file__", "")
    if not os.path.isabs(sys.argv[0]) and script.endswith(os.sep + sys.argv[0]):
        return script.removesuffix(sys.argv[0])
    return os.getcwd()
