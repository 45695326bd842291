"""Calls the transaction checker, which decides about transactions that stay open."""

import asyncio
from collections.abc import Callable, Coroutine
from enum import IntEnum

from ._log import logger
lazy from ._native import TransactionCheck


class TransactionAnswer(IntEnum):
    """The decision of a transaction checker about an open transaction."""

    UNKNOWN = 0
    """Not decided yet. The store asks again later."""
    COMMIT = 1
    """Append the message to its queue."""
    ROLLBACK = 2
    """End the transaction. Consumers never see its message."""


# The answer of a checker that was stopped. It means UNKNOWN, but the check does not count.
_STOPPED = -1


def _ask(checker: Callable[[TransactionCheck], object], check: TransactionCheck) -> int:
    """Calls the checker. An exception or a wrong answer is logged and means UNKNOWN."""
    try:
        answer = checker(check)
        if isinstance(answer, Coroutine):
            answer = asyncio.run(answer)
    except Exception:
        logger.exception("the transaction checker failed for %r", check)
        return TransactionAnswer.UNKNOWN
    except BaseException:
        logger.exception("the transaction checker was stopped for %r", check)
        return _STOPPED
    if isinstance(answer, TransactionAnswer):
        return answer
    if answer is not None:
        logger.error("no TransactionAnswer from the checker for %r, but %r", check, answer)
    return TransactionAnswer.UNKNOWN
