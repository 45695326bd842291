"""A backend for Django's tasks, the command ``manage.py cairnlog_worker``, and admin pages.

Add ``"cairnlog.django"`` to ``INSTALLED_APPS``, and name the backend in the settings::

    TASKS = {
        "default": {
            "BACKEND": "cairnlog.django.TaskBackend",
            "OPTIONS": {"path": BASE_DIR / "tasks"},
        }
    }

:class:`TaskBackend` has the options and their limits.
"""

from ._backend import Task, TaskBackend
from ._record import TaskCancelledError, TimeLimitError, WorkerDiedError
from ._testing import DummyBackend, ImmediateBackend

__all__ = [
    "DummyBackend",
    "ImmediateBackend",
    "Task",
    "TaskBackend",
    "TaskCancelledError",
    "TimeLimitError",
    "WorkerDiedError",
]
