"""A backend for Django's tasks, and the command ``manage.py cairnlog_worker``.

Add ``"cairnlog.django"`` to ``INSTALLED_APPS``, and name the backend in the settings::

    TASKS = {
        "default": {
            "BACKEND": "cairnlog.django.TaskBackend",
            "OPTIONS": {"path": BASE_DIR / "tasks"},
        }
    }

docs/django.md has all options.
"""

from ._backend import Task, TaskBackend
from ._record import WorkerDiedError

__all__ = ["Task", "TaskBackend", "WorkerDiedError"]
