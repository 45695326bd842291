"""Decides whether a listener of the master of uWSGI moves to the workers, or stays."""

import threading

from . import _uwsgi
from ._event_loop import ListenerInLoop
from ._log import logger
from ._native import Consumer, guard_forks


def moves_to_workers(consumer: Consumer, listener: object) -> bool:
    """Whether each worker runs the listener in place of this process. If it stays in the master,
    logs why, and prepares the forks for its threads."""
    if not _uwsgi.is_master():
        return False
    reason = _reason_to_stay(consumer, listener)
    if reason is None:
        return True
    if not _uwsgi.is_only_process():
        guard_forks()
        logger.warning(
            "the listener of group %s stays in the master of uWSGI, because %s. The master can"
            " take the exit status of a program that the listener starts, which then seems to"
            " have succeeded. To run a listener in each worker, use a shared store and start"
            " uWSGI with --lazy-apps",
            consumer.group,
            reason,
        )
    return False


def _reason_to_stay(consumer: Consumer, listener: object) -> str | None:
    """Returns None if the workers can take the listener over with the same result."""
    if not consumer._is_store_shared():
        return "its store is not shared"
    if consumer._is_broadcasting():
        return "each worker would get every message"
    if isinstance(listener, ListenerInLoop):
        return "its event loop does not run in the workers"
    if threading.current_thread() is not threading.main_thread():
        return "another thread has subscribed it, perhaps after the start of the workers"
    if _uwsgi.stalls_threads():
        # The master would never call it. The workers do that at least during requests.
        return None
    if _uwsgi.can_lack_workers():
        return "uWSGI can run without workers"
    if consumer._has_own_limit() and not _uwsgi.has_one_worker():
        return "its limits would count for each worker separately"
    return None
