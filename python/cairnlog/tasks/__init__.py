"""Functions as jobs, for programs without a framework.

>>> tasks = cairnlog.Tasks(directory)
>>> @tasks.task(retry_delays=["30s", "5m"])
... def add(first: int, second: int) -> int:
...     return first + second
>>> handle = add.enqueue(20, 22)
>>> with tasks.worker():
...     handle.result(timeout="30s")
42
>>> tasks.close()

``python -m cairnlog worker app:tasks`` runs them in processes of their own.
"""

from ._attempt import current_job
from ._enqueuer import Enqueuer
from ._handle import TaskHandle
from ._hooks import Attempt, NewJob
from ._outcome import GiveUp, Snooze, TimeLimitError
from ._tasks import Task, Tasks
from ._worker import Worker

__all__ = [
    "Attempt",
    "Enqueuer",
    "GiveUp",
    "NewJob",
    "Snooze",
    "Task",
    "TaskHandle",
    "Tasks",
    "TimeLimitError",
    "Worker",
    "current_job",
]
