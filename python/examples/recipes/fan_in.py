"""Runs one job after many others: fan-out and fan-in, which Celery calls a chord.

`count_all` enqueues the parts and a last job, which snoozes until each part has a result. The
fan-out is a job itself, so it is redelivered after a crash. Its unique keys then drop the jobs that
it has already enqueued. Each job can still run twice.

* If a part becomes a dead letter, the last job is retried with its backoff. Retry the part, and the
  last job too if it is dead by then. A part that was cancelled or deleted makes it fail for ever.
* The last job must run within a day of the first result (`result_ttl_ms`).
* A unique key lasts an hour (`dedup_window_ms`). A fan-out that resumes later enqueues its jobs a
  second time.
* Each part must return a value, because only a result outlasts a job that retention has deleted.
* Each check reads the results from the first part on, and each snooze appends the list of ids
  again. So for thousands of parts, snooze for longer. A message holds about 100,000 ids.
* It needs a local store, because a cluster has neither results nor unique keys.
"""

import cairnlog
from cairnlog.tasks import Snooze, current_job

tasks = cairnlog.Tasks("jobs")


@tasks.task
def count(text: str) -> int:
    return len(text.split())


@tasks.task
def add_up(parts: list[str]) -> int:
    try:
        return sum(count.handle(part).result(timeout=0) for part in parts)
    except cairnlog.WaitTimeoutError:
        raise Snooze("1s") from None


@tasks.task
def count_all(texts: list[str]) -> str:
    """Returns the id of the last job."""
    job = current_job()  # Its id is the same in each attempt.
    assert job, "enqueue this task"
    parts = [
        count.using(unique_key=f"{job.id}-{index}").enqueue(text).id
        for index, text in enumerate(texts)
    ]
    return add_up.using(unique_key=job.id).enqueue(parts).id


if __name__ == "__main__":
    with tasks.worker():
        last = count_all.enqueue(["20 pears", "3 ripe plums"]).result(timeout="1m")
        print(add_up.handle(last).result(timeout="1m"), "words")
