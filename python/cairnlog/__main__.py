"""The tool, as the script ``cairnlog`` and as ``python -m cairnlog``."""

import os
import sys
from contextlib import suppress

from . import _tool


def script() -> int:
    """The entry point of the script. Returns the exit status."""
    return main(is_script=True)


def main(*, is_script: bool = False) -> int:
    """Returns the exit status of ``worker``. The other commands end the process themselves."""
    match sys.argv[1:]:
        case ["worker", *arguments]:
            return _worker(arguments, is_script)
        case ["help", "worker"]:
            return _worker(["--help"], is_script)
    _tool.run(sys.argv[1:])


def _worker(arguments: list[str], is_script: bool) -> int:
    # The other commands start sooner without these modules.
    from .tasks import _command

    if is_script and not sys.flags.safe_path:
        # `python -m` does the same, unless the working directory was deleted.
        with suppress(FileNotFoundError):
            sys.path.insert(0, os.getcwd())
    return _command.main(arguments, "cairnlog worker" if is_script else "python -m cairnlog worker")


if __name__ == "__main__":
    sys.exit(main())
