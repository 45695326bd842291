"""Keeps a process that a task forks from acting as a part of the worker."""

import os
import signal
from collections.abc import Callable, Collection
from functools import partial


def handle_signals(numbers: Collection[int], handler: Callable[..., object]) -> None:
    """Sets the handler of some signals in this process, but not in its forks."""
    earlier = {number: signal.signal(number, handler) for number in numbers}
    unblock = partial(signal.pthread_sigmask, signal.SIG_UNBLOCK, numbers)

    def restore() -> None:
        for number, one in earlier.items():
            signal.signal(number, one or signal.SIG_DFL)
        unblock()

    # A signal can arrive right after the fork.
    block = partial(signal.pthread_sigmask, signal.SIG_BLOCK, numbers)
    os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=restore)
