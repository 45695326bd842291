"""The types of the results of the calls in `table.py`.

SPDX-License-Identifier: Apache-2.0
"""

from kinds import (
    COUNT,
    DURATION,
    FLAG,
    JOB_STATE,
    LATENCY_COUNTS,
    MESSAGE,
    NUMBER,
    OFFSET,
    OPTIONAL_PATH,
    OPTIONAL_PROCESS,
    OPTIONAL_TEXT,
    OPTIONAL_TIME,
    PROCESS,
    QUEUE,
    TEXT,
    TIME,
    Field,
    Record,
    list_of,
    map_of,
    record,
)

# The order of the fields is that of the C structs. Add new ones at the end.

BACKLOG = Record(
    "Backlog",
    "How many jobs of one topic a group has in each state. Two are equal if these counts are.",
    [
        Field(
            "ready",
            COUNT,
            """The number of jobs that a consumer can get now. Jobs that the group's filters or a
            TTL will skip count, too.""",
        ),
        Field("running", COUNT, "The number of jobs that consumers have not acknowledged yet."),
        Field(
            "scheduled",
            COUNT,
            "The number of jobs that wait for their time or for a retry. A series counts as one.",
        ),
        Field("dead", COUNT, "The number of dead letters that were neither retried nor deleted."),
        Field(
            "oldest_ready_age",
            DURATION,
            "The time for which the oldest ready job has been ready, or zero without one.",
        ),
        Field("paused", FLAG, "Whether the group is paused, or this topic of it."),
    ],
    c="cairn_backlog",
    c_optional_from="oldest_ready_age_us",
    is_hashable=True,
    compared="ready running scheduled dead",
    python_shows="ready running scheduled dead paused?",
    java_shows="ready running scheduled dead paused?",
)
JOB_ERROR = Record(
    "JobError",
    "Why one attempt of a job has failed.",
    [
        Field(
            "attempt",
            NUMBER,
            "The number of the attempt, from 1. It begins again when a dead letter is retried.",
        ),
        Field("time", TIME, "The time of the failure.", source="time_ms"),
        Field("text", TEXT, "The exception with its causes, or the text that the program noted."),
        Field(
            "traceback",
            OPTIONAL_TEXT,
            "The traceback of the exception, or {none}. Only the newest error of a job keeps it.",
        ),
    ],
    c="cairn_job_error",
    python_shows="attempt text",
    java_shows="attempt time text",
)
JOB = Record(
    "JobInfo",
    "A job in one group.",
    [
        Field("state", JOB_STATE, "The state."),
        Field("id", TEXT, "The id, which is the same for each attempt."),
        Field("topic", TEXT, "The topic to which the job was first appended."),
        Field("attempts", NUMBER, "The number of attempts that have failed."),
        Field(
            "crashes",
            NUMBER,
            """The number of times that its worker has died, or has let it time out, if consumers
            have `max_crashes`.""",
        ),
        Field(
            "due",
            TIME,
            """The time at which a scheduled job is due. For others, that at which they became
            ready, or a dead letter.""",
            source="due_ms",
        ),
        Field("error", OPTIONAL_TEXT, "The error of the last attempt, or {none}."),
        Field(
            "errors",
            list_of(record(JOB_ERROR)),
            """The last five errors, the oldest first. The newest has at most 1024 bytes, and 2 KiB
            of its traceback. The others have at most 256 bytes.""",
        ),
        Field("schedule", OPTIONAL_TEXT, "The schedule for the next run of a series, or {none}."),
        Field(
            "running_since",
            OPTIONAL_TIME,
            "The time at which its process got it, or that of the last failover, or {none}.",
            source="running_since_ms",
        ),
        Field(
            "process",
            OPTIONAL_PROCESS,
            "The id of the process that runs the job, or {none}. A reader does not know it.",
        ),
        Field("cancelled", FLAG, "Whether it was cancelled or purged. It can still be running."),
        Field("message", MESSAGE, "The message. Its own topic can be one of the store."),
    ],
    c="cairn_job",
    c_list="cairn_job_list",
    has_pages=True,
    python_shows="id topic state attempts error",
    java_shows="id topic state attempts error",
)
JOB_PAGE = Record(
    "JobPage",
    "A part of a list of jobs.",
    [
        Field("jobs", list_of(record(JOB)), "The jobs. There can be none, although more follow."),
        Field("cursor", OPTIONAL_TEXT, "The cursor of the next page, or {none} after the last."),
    ],
)
SERIES = Record(
    "SeriesInfo",
    "A recurring job.",
    [
        Field("overlap", FLAG, "Whether a run is delivered although the last one is unfinished."),
        Field("topic", TEXT, "The topic of its runs."),
        Field("key", TEXT, "The key that names it in this topic."),
        Field("schedule", TEXT, "The schedule, with its time zone."),
        Field("next_run", TIME, "The time of the next run.", source="next_run_ms"),
        Field("id", TEXT, "The id of the next run."),
    ],
    c="cairn_series",
    c_list="cairn_series_list",
    python_shows="topic key schedule",
    java_shows="topic key schedule next_run",
)
WORKER = Record(
    "WorkerInfo",
    "A present consumer or listener of a group.",
    [
        Field("process", PROCESS, "The id of its process."),
        Field("topics", list_of(TEXT), "The topics, sorted by name."),
        Field("running", list_of(TEXT), "The ids of its running jobs."),
    ],
    c="cairn_worker",
    c_list="cairn_worker_list",
)
FOLLOWER = Record(
    "FollowerInfo",
    "A name under which a program scans the log.",
    [
        Field("is_open", FLAG, "Whether a scan holds the name."),
        Field("name", TEXT, "The name."),
        Field("topic", OPTIONAL_TEXT, "The only topic that it reads, or {none}."),
        Field(
            "selection",
            OPTIONAL_TEXT,
            """What it selects, such as `topic=orders filter=paid`, or `*` for all messages. A long
            text is shortened. It is {none} until a scan of version 0.8.0 or later has opened the
            name.""",
        ),
        Field("offset", OFFSET, "The physical offset that it has committed."),
        Field("lag_bytes", COUNT, "The size of the log after that offset, in bytes."),
        Field(
            "problem",
            OPTIONAL_TEXT,
            "The reason why no scan can continue at that offset, or {none}.",
            source="problem_text",
        ),
    ],
    c="cairn_follower",
    c_list="cairn_follower_list",
    is_of_log=True,
    python_shows="name selection offset lag_bytes",
    java_shows="name selection offset lag_bytes",
)
GROUP_PROGRESS = Record(
    "GroupProgress",
    "The progress of a consumer group in one queue.",
    [
        Field("queue_id", QUEUE, "The queue of the topic."),
        Field("topic", TEXT, "The topic."),
        Field("committed", OFFSET, "The queue offset at which the group resumes."),
        Field("min_offset", OFFSET, "The queue offset of the queue's first message."),
        Field("max_offset", OFFSET, "The queue offset after the queue's last message."),
        Field(
            "lag",
            COUNT,
            """The number of messages that the group has not consumed. Messages that retention has
            deleted do not count.""",
            source="lag()",
        ),
    ],
    c="cairn_queue_progress",
    c_optional_from="min_offset",
    is_hashable=True,
    python_shows="topic queue_id / committed min_offset max_offset lag",
    java_shows="topic queue_id committed min_offset max_offset lag",
)
LISTENER_STATE = Record(
    "ListenerState",
    "What the threads of a listener are doing.",
    [
        Field("stopped", FLAG, "Whether the listener gets no more messages."),
        Field("threads", COUNT, "The number of threads that have not ended."),
        Field("busy_threads", COUNT, "The number of threads that are in a call of the listener."),
        Field("oldest_call", DURATION, "The age of the oldest running call, or zero."),
    ],
    c="cairn_listener_state",
)
REMOVED_FILES = Record(
    "RemovedFiles",
    """The log files that a call has deleted. Their disk space is free when no message from them is
    in use.""",
    [
        Field("files", COUNT, "The number of deleted log files."),
        Field("bytes", COUNT, "The size of the deleted log files, in bytes."),
    ],
    is_hashable=True,
)
BACKUP_REPORT = Record(
    "BackupReport",
    "What a backup has done.",
    [
        Field("min_offset", OFFSET, "The physical offset at which the log of the copy begins."),
        Field(
            "end_offset",
            OFFSET,
            """The physical offset at which the log of the copy ends. The copy has all messages
            before it.""",
        ),
        Field(
            "bytes_copied",
            COUNT,
            "The number of bytes that were copied. An older copy needs only what is new.",
        ),
        Field(
            "files_removed",
            COUNT,
            """The number of log files that were removed from an older copy, because the store has
            removed them.""",
        ),
        Field("duration", DURATION, "The duration of the backup."),
    ],
)
RECOVERY_REPORT = Record(
    "RecoveryReport",
    "What opening a store has found and done, or would do.",
    [
        Field("created", FLAG, "Whether there was no store before."),
        Field("clean_stop", FLAG, "Whether the last use of the store ended with a clean shutdown."),
        Field("files", COUNT, "The number of log files."),
        Field("records", COUNT, "The number of records that recovery read."),
        Field("min_offset", OFFSET, "The physical offset at which the log begins."),
        Field("end_offset", OFFSET, "The physical offset after the last good record."),
        Field(
            "bytes_set_aside",
            COUNT,
            """The number of bytes that recovery removed from the end of the log, after copying them
            to `lost+found/`.""",
        ),
        Field(
            "files_removed",
            COUNT,
            "The number of log files that recovery deleted after the end of the log.",
        ),
        Field("duration", DURATION, "The duration of the recovery."),
        Field(
            "set_aside",
            OPTIONAL_PATH,
            "The file in `lost+found/` with the removed bytes, or {none} if there are none.",
        ),
        Field("damage", OPTIONAL_TEXT, "What was wrong at the end of the log, or {none}."),
    ],
    c="cairn_recovery_report",
    is_of_log=True,
    python_shows="clean_stop files records end_offset bytes_set_aside duration",
    java_shows="created clean_stop files records end_offset",
    c_optional_from="files",
)
TOPIC_STATS = Record(
    "TopicStats",
    "Statistics of one topic since the store was opened.",
    [
        Field("topic", TEXT, "The topic."),
        Field("messages", COUNT, "The number of appended messages."),
        Field("bytes", COUNT, "The size of their records, in bytes."),
    ],
    c="cairn_topic_stats",
    is_of_log=True,
    c_optional_from="messages",
    key="topic",
    java_nested="Topic",
)
STORE_STATS = Record(
    "StoreStats",
    "Statistics of a store since it was opened.",
    [
        Field("messages", COUNT, "The number of appended messages."),
        Field("bytes", COUNT, "The size of their records, in bytes."),
        Field("refused", COUNT, "The number of calls that appended nothing, because they failed."),
        Field("syncs", COUNT, "The number of syncs of log files."),
        Field(
            "append_latency_max_ms",
            COUNT,
            """The duration of the longest append, in milliseconds. If a message has only a body and
            waits for nothing, one append in 16 is measured.""",
        ),
        Field(
            "append_latency_counts",
            LATENCY_COUNTS,
            """The number of appends by duration, including the wait for the sync. The buckets are
            RocketMQ's: up to 0, 10, 50, 100, 200, 500 ms, 1, 2, 3, 4, 5, 10 s, and longer.""",
        ),
        Field(
            "delayed_delivered",
            COUNT,
            "The number of delayed messages that the store has put into their queues.",
        ),
        Field(
            "delayed_undeliverable",
            COUNT,
            """The number of delayed messages that the store has given up when they were due: they
            are damaged, retention has deleted them, or their topic or queue cannot exist.""",
        ),
        Field(
            "expired",
            COUNT,
            """The number of messages that consumers skipped, because their TTL had passed. Each
            group counts.""",
        ),
        Field("topics", map_of(TOPIC_STATS), "The statistics of each topic."),
    ],
    c="cairn_store_stats",
    is_of_log=True,
    c_optional_from="refused",
    python_shows="messages bytes refused syncs",
    java_shows="messages bytes refused syncs topics",
)
RECORDS = [
    BACKLOG,
    JOB_ERROR,
    JOB,
    JOB_PAGE,
    SERIES,
    WORKER,
    FOLLOWER,
    GROUP_PROGRESS,
    LISTENER_STATE,
    REMOVED_FILES,
    BACKUP_REPORT,
    RECOVERY_REPORT,
    TOPIC_STATS,
    STORE_STATS,
]
