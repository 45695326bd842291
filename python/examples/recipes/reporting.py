"""Reports the error that makes a job a dead letter to Sentry, and none of those before it.

Call `sentry_sdk.init` and `report_failures` in the module of your tasks.
"""

from collections.abc import Iterator

import sentry_sdk
from sentry_sdk.integrations.logging import ignore_logger

from cairnlog.tasks import Attempt, Tasks


def report_failures(tasks: Tasks) -> None:
    ignore_logger("cairnlog.tasks")  # It logs the same error.

    @tasks.around_attempt
    def report(attempt: Attempt) -> Iterator[None]:
        with sentry_sdk.isolation_scope() as scope:
            scope.set_tags({"task": attempt.task, "job": attempt.id})
            try:
                yield
            except BaseException:
                if attempt.is_last:
                    sentry_sdk.capture_exception()
