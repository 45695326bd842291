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

from ._attempt import GiveUp, Snooze, current_job
from ._handle import TaskHandle
from ._registry import Tasks
from ._task import Enqueuer, Task

__all__ = ["Enqueuer", "GiveUp", "Snooze", "Task", "TaskHandle", "Tasks", "current_job"]
