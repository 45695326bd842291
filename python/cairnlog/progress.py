"""Reports the progress of opening a store."""

from collections.abc import Callable
from enum import IntEnum

from ._log import logger
lazy from ._native import RecoveryProgress


class RecoveryPhase(IntEnum):
    """The phases of opening a store, in their order."""

    LOG = 0
    """The store checks the records and finds the end of the log."""
    QUEUES = 1
    """The store dispatches records to the queues and the key index."""


def _tell(listener: Callable[[RecoveryProgress], object], progress: RecoveryProgress) -> bool:
    """Calls the listener and logs its exceptions. Returns whether to call it again."""
    try:
        listener(progress)
    except BaseException:
        logger.exception("on_recovery_progress failed for %r and is not called again", progress)
        return False
    return True
