"""The states of a job, from :meth:`cairnlog.Store.job_state`."""

from enum import StrEnum


class JobState(StrEnum):
    """The state of one job in one group. Each is equal to its name in lower case.

    >>> cairnlog.JobState.READY == "ready"
    True
    """

    UNKNOWN = "unknown"
    """The store never had the job, or retention has deleted it."""
    SCHEDULED = "scheduled"
    """The job is not due yet: it is delayed, or in the backoff before a retry."""
    READY = "ready"
    """A consumer can get the job now."""
    RUNNING = "running"
    """A consumer has the job, and has not acknowledged it."""
    FINISHED = "finished"
    """The group has acknowledged or skipped the job, or its dead letter was deleted."""
    DEAD = "dead"
    """The job is a dead letter."""
    CANCELLED = "cancelled"
    """The job was cancelled, replaced or purged."""
