"""Logs to the logger ``cairnlog``."""

import contextlib
import logging
import sys
import threading
import traceback
from collections.abc import MutableMapping
from typing import Any


class _Log(logging.LoggerAdapter[logging.Logger]):
    """The logger ``cairnlog``, for threads that must continue if a handler of the program fails."""

    def process(
        self, msg: Any, kwargs: MutableMapping[str, Any]
    ) -> tuple[Any, MutableMapping[str, Any]]:
        if not self.logger.hasHandlers():
            # Python then prints the text alone, without the name of the logger.
            msg = f"cairnlog: {msg}"
        # The caller of `log`, not `log` itself, is the source of the line.
        return msg, {"stacklevel": 2, **kwargs}

    def log(self, level: int, msg: object, *args: object, **kwargs: Any) -> None:
        """Logs a line. If a handler raises an exception, only this line is lost."""
        try:
            super().log(level, msg, *args, **kwargs)
        except BaseException as error:
            is_main = threading.current_thread() is threading.main_thread()
            if is_main and not isinstance(error, Exception):
                # Ctrl-C, for example.
                raise
            # Handlers of `logging` report their own errors in this way, too.
            if logging.raiseExceptions and sys.stderr:
                # The standard error output may be closed.
                with contextlib.suppress(Exception):
                    traceback.print_exc()


# The logger has no handler. If the program configures no logging, Python prints warnings and errors
# to the standard error output.
logger = _Log(logging.getLogger("cairnlog"), {})
