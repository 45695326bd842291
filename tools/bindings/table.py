"""The plain calls of a store, for C, C++, Java and Python.

`make generated` writes the code of all four from this table, and from the results in
`records.py`. In a text, `{name}` refers to a call, and `{none}` is what the language has for no
value.

SPDX-License-Identifier: Apache-2.0
"""

from kinds import (
    COUNT,
    FOUND,
    GROUP,
    JOB_STATE,
    OFFSET,
    OPTIONAL_ERROR,
    OPTIONAL_OFFSET,
    QUEUE,
    QUEUE_ID,
    TEXT,
    TOPIC,
    Call,
    count,
    job_set,
    list_of,
    optional,
    optional_text,
    page,
    physical_offset,
    queue_offset,
    record,
    text,
)
from records import (
    BACKLOG,
    FOLLOWER,
    GROUP_PROGRESS,
    JOB,
    JOB_PAGE,
    REMOVED_FILES,
    SERIES,
    STORE_STATS,
    WORKER,
)

JOB_ID = text("id", "the id of the job, from the result of its append or from a delivery")
JOB_KEY = text("key", "one of the job's keys, its unique key, or its id")
ONE_KEY = text("key", "one key, without spaces")
CURSOR = optional_text("cursor", "that of the page before, or {none} for the first page")
PAGE_LIMIT = count("limit", "how many jobs to return at most, from 1 to 10,000", default=100)
ANY_STATE = job_set("ready, running, scheduled, retrying or dead")
WAITING_STATE = job_set("dead, retrying or scheduled")
DELETABLE_STATE = job_set("ready, scheduled, retrying or dead")
ANY_TOPIC = optional_text("topic", "one topic, or {none} for all", illegal="TopicIllegal")

CALLS = [
    # Topics
    Call(
        "create_topic",
        [TOPIC, count("queue_count", "from 1 to 1024")],
        """Gives a topic a fixed number of queues, so that all consumers of a group get messages.

        From now on, a message without a queue of its own goes to one of these: messages with the
        same first key to the same queue, and all others in turn. The number stays when the store is
        opened again, and a second call can change it.""",
        errors={"INVALID_ARGUMENT": "the number is outside its limits"},
        without=("python",),
        writes=True,
    ),
    Call(
        "create_priority_topic",
        [TOPIC, count("priorities", "how many priorities messages can have, from 1 to 1024")],
        """Gives a topic priorities, each with its own queue. All consumers of a group then read all
        these queues, the highest one first.

        The priorities stay when the store is opened again, and a second call can change their
        number.

        For a message of a batch or a transaction, name the queue instead of the priority.""",
        errors={"INVALID_ARGUMENT": "the number is outside its limits"},
        without=("python",),
        writes=True,
    ),
    Call(
        "topics",
        [],
        "Lists the topics that have had messages, sorted by name.",
        list_of(TEXT),
        errors={"INVALID_ARGUMENT": "the store has no queues"},
        java="ReadableStore",
        is_readable=True,
    ),
    Call(
        "queues_of",
        [TOPIC],
        "Lists the queues of a topic that have had messages, in ascending order.",
        list_of(QUEUE),
        errors={"INVALID_ARGUMENT": "the store has no queues"},
        java="ReadableStore",
        is_readable=True,
    ),
    Call(
        "next_queue_offset",
        [TOPIC, QUEUE_ID],
        "Looks up the end of a queue.",
        OFFSET,
        "the queue offset of the next message that is appended to it; 0 for an unknown queue",
        can_fail=False,
        is_of_log=True,
    ),
    Call(
        "purge_topic",
        [TOPIC],
        """Removes all jobs of a topic, for all groups: scheduled, ready and recurring ones, retries
        and dead letters. Their unique keys are free again. Running jobs finish, but are not
        retried.

        Reads that belong to no group return the messages until retention deletes them.""",
        writes=True,
    ),
    Call(
        "delete_topic",
        [TOPIC],
        """Purges a topic, and forgets it with its number of queues, its priorities, its pauses and
        the progress of its groups. A later append creates it again.""",
        FOUND,
        "whether there was such a topic",
        writes=True,
    ),
    # Jobs
    Call(
        "backlog",
        [GROUP, TOPIC],
        """Counts the jobs of a topic that a group has in each state. A retry counts for the topic
        to which the job was first appended. A group that has had no consumer yet counts from the
        first message, and this call does not create it.

        A job that changes its state during the call can count twice, but it is never missed. The
        call reads the group's retries and dead letters, and for a new group the retries of the
        others. Its time does not depend on the number of ready jobs.""",
        record(BACKLOG),
        java="ConsumerGroups",
        is_readable=True,
    ),
    Call(
        "job_state",
        [GROUP, JOB_ID],
        """Looks up the state of a job in a group.

        Any id of the job works: that of its append or of a delivery, and the message id of a retry
        or a dead letter. The state is unknown once retention has deleted the job.""",
        JOB_STATE,
        errors={"INVALID_ARGUMENT": "the id is malformed"},
        java="ConsumerGroups",
    ),
    Call(
        "job_page",
        [GROUP, TOPIC, ANY_STATE, CURSOR, PAGE_LIMIT],
        """Lists jobs that a group has in a topic. Scheduled jobs are in the order of their times,
        and include the next run of each series. Retrying ones have failed, and the ready ones of
        them come before the scheduled ones. Others are in the order of the log. A job that changes
        meanwhile can be in two pages.

        The time of the call does not depend on the number of jobs. So a page ends early, and can be
        empty, when it has passed 10,000 jobs of other topics. It also ends after 8 MiB.""",
        page(JOB_PAGE),
        errors={"INVALID_ARGUMENT": "the limit is outside its limits, or the cursor is none"},
        java="ReadableStore",
        is_readable=True,
    ),
    Call(
        "job_page_with_key",
        [GROUP, TOPIC, ANY_STATE, ONE_KEY, CURSOR, PAGE_LIMIT],
        """Lists only those jobs that have a key among their keys. Otherwise this is {job_page}. A
        page also ends when it has passed 10,000 jobs with other keys.""",
        page(JOB_PAGE),
        errors={"INVALID_ARGUMENT": "the key, the limit or the cursor is wrong"},
        java="ReadableStore",
        is_readable=True,
    ),
    Call(
        "job",
        [GROUP, JOB_ID],
        """Looks up a job in a group, with its errors, and with the process that runs it.

        An orderly job has no retry that could store its errors. So until it is dead, only the
        process that writes the store has them.""",
        optional(JOB),
        "the job, or {none} if its state is unknown",
        errors={"INVALID_ARGUMENT": "the id is malformed"},
        java="ReadableStore",
        is_readable=True,
    ),
    Call(
        "series",
        [ANY_TOPIC],
        "Lists the recurring jobs, sorted by topic and key.",
        list_of(record(SERIES)),
        java="ReadableStore",
        is_readable=True,
    ),
    Call(
        "workers",
        [GROUP],
        """Lists the present consumers and listeners of a group in all processes, sorted by process.

        Readers and the web page have only the files, which do not tell which process runs which
        job.""",
        list_of(record(WORKER)),
        java="ReadableStore",
        is_readable=True,
    ),
    Call(
        "pause",
        [GROUP, ANY_TOPIC],
        """Lets a group get no more jobs, until {resume}. Its consumers stay, and their running jobs
        finish. The pause holds in all processes, and is durable when this returns.

        Scheduled jobs, retries and the runs of series still become ready, and TTLs still pass.

        Jobs that a worker has prefetched still run, and appends continue. Deleting the group ends
        the pause. If the group has had no consumer, the call logs a warning.""",
        writes=True,
    ),
    Call(
        "resume",
        [GROUP, ANY_TOPIC],
        "Ends the pause of one topic, or all pauses of a group. Without one, does nothing.",
        errors={"INVALID_ARGUMENT": "a topic is named, but the whole group is paused"},
        writes=True,
    ),
    Call(
        "run_now",
        [GROUP, JOB_ID],
        """Makes a scheduled job or a waiting retry ready now. A job that has not run yet becomes
        ready in all groups of its topic. For the next run of a series, this is
        {run_series_now}.""",
        FOUND,
        "whether the job was waiting in this group",
        writes=True,
    ),
    Call(
        "run_series_now",
        [TOPIC, text("key", "the key of the series")],
        "Delivers one extra run of a series now. Its next run keeps its time.",
        FOUND,
        "whether there is such a series",
        errors={"INVALID_ARGUMENT": "the runs must not overlap, and the last one is unfinished"},
        writes=True,
    ),
    Call(
        "skip_run",
        [text("id", "the id of the next run, as the list of series has it")],
        "Cancels the next run of a series, which continues with the run after it.",
        FOUND,
        "whether a run with this id was waiting",
        errors={"INVALID_ARGUMENT": "the id is malformed"},
        writes=True,
    ),
    Call(
        "retry_jobs",
        [GROUP, TOPIC, WAITING_STATE],
        """Makes jobs ready that a group has waiting in a topic. The next poll finds them.

        Dead letters get their full number of retries. Retrying jobs skip the rest of their backoff.
        Scheduled jobs are these, and also those with a delay or a time, which become ready in all
        groups. Series keep their times.""",
        COUNT,
        "how many there were",
        errors={"INVALID_ARGUMENT": "jobs in this state do not wait"},
        writes=True,
        is_slow=True,
    ),
    Call(
        "retry_jobs_with_key",
        [GROUP, TOPIC, WAITING_STATE, ONE_KEY],
        """Makes only those waiting jobs ready that have a key among their keys, such as the dead
        letters of one customer. Otherwise this is {retry_jobs}.""",
        COUNT,
        "how many there were",
        errors={"INVALID_ARGUMENT": "the key or the state is wrong"},
        writes=True,
        is_slow=True,
    ),
    Call(
        "delete_jobs",
        [GROUP, TOPIC, DELETABLE_STATE],
        """Deletes some of the jobs that a group has in a topic, durably. Series stay, and other
        groups keep their jobs.

        A scheduled job is cancelled. Any other one counts as finished, so a unique key with a time
        limit still counts.""",
        COUNT,
        "how many there were",
        errors={
            "INVALID_ARGUMENT": """the state is running; or it is ready, and the group has never
            consumed the topic; or it is scheduled, and another group has"""
        },
        writes=True,
        is_slow=True,
    ),
    Call(
        "delete_jobs_with_key",
        [GROUP, TOPIC, DELETABLE_STATE, ONE_KEY],
        """Deletes only those jobs that have a key among their keys. Otherwise this is
        {delete_jobs}. The call reads each job in the state.""",
        COUNT,
        "how many there were",
        errors={"INVALID_ARGUMENT": "the key or the state is wrong"},
        writes=True,
        is_slow=True,
    ),
    Call(
        "cancel_job",
        [JOB_ID],
        """Cancels a job in all groups, also if it is running. Nothing interrupts its worker, which
        can ask its delivery whether it is cancelled. The job is neither retried nor redelivered.
        It ends as cancelled, and its unique key is free when the attempt has ended.

        If the job is the next run of a series, the series ends. {skip_run} lets it continue.""",
        FOUND,
        "whether the job was unfinished",
        errors={"INVALID_ARGUMENT": "the id is malformed"},
        writes=True,
    ),
    Call(
        "cancel",
        [TOPIC, JOB_KEY],
        """Cancels the scheduled jobs of a topic that have a key. Consumers never get them.

        A debounce key works, too. The key of a series ends it. So does the id of any of its runs,
        until retention deletes that run.""",
        COUNT,
        "how many there were",
        without=("python",),
        writes=True,
    ),
    Call(
        "cancel_ready",
        [TOPIC, JOB_KEY],
        """Like {cancel}, also for jobs that are ready or wait for a retry, in all groups.

        A running job is not counted. It finishes, but is not retried. Dead letters stay.

        A group that begins later does not get the jobs either, but reads that belong to no group
        return them. The id of a run that is no longer scheduled cancels only this run, and its
        series continues. To find jobs by key, the call needs `message_index_enable`. An id always
        works.""",
        COUNT,
        "how many there were",
        without=("python",),
        writes=True,
    ),
    Call(
        "retry_dead_letters",
        [GROUP],
        """Retries the dead letters of a group, each with its full number of retries. Other groups
        do not get them.

        A dead letter stays while an unfinished job has its unique key. So does the run of a series
        without overlap, while another run is unfinished. The store then logs a warning.""",
        COUNT,
        "how many there were since the last call",
        java="ConsumerGroups",
        writes=True,
    ),
    Call(
        "retry_dead_letter",
        [GROUP, JOB_ID],
        "Retries one dead letter of a group, with its full number of retries.",
        FOUND,
        "whether the group had such a dead letter",
        errors={"INVALID_ARGUMENT": "an unfinished job has its unique key"},
        java="ConsumerGroups",
        writes=True,
    ),
    Call(
        "delete_dead_letter",
        [GROUP, JOB_ID],
        "Deletes one dead letter of a group.",
        FOUND,
        "whether the group had such a dead letter",
        java="ConsumerGroups",
        writes=True,
    ),
    # Groups
    Call(
        "groups",
        [],
        "Lists the groups that have an offset, sorted by name.",
        list_of(TEXT),
        errors={"INVALID_ARGUMENT": "the store has no queues"},
        java="ConsumerGroups.names",
    ),
    Call(
        "group_progress",
        [GROUP],
        """Lists the progress of a group in each queue for which it has an offset. An unknown group
        has none.

        The lag counts the messages from the oldest unacknowledged one on, also if some of them are
        finished. The group's retry topic has a lag, too, which includes the scheduled retries.""",
        list_of(record(GROUP_PROGRESS)),
        java="ConsumerGroups.progress",
    ),
    Call(
        "consumer_offset",
        [GROUP, TOPIC, QUEUE_ID],
        "Looks up where a group resumes in a queue.",
        OPTIONAL_OFFSET,
        "the queue offset, or {none} if the group has none",
        java="ConsumerGroups",
    ),
    Call(
        "commit_offset",
        [GROUP, TOPIC, QUEUE_ID, queue_offset("offset", "the queue offset, at least 0")],
        """Sets the queue offset at which a group resumes. Use it if your program reads queues
        itself. If the offset is before that of the group, the messages from there on are
        redelivered to its consumers.

        The offset is durable within `flush_consumer_offset_interval_ms`, or after
        {persist_offsets}.

        Jobs that retention has moved count as the beginning of their queue. A group that begins
        there or goes back there gets those that another group has not finished, and a later offset
        skips them. If the queue is empty, 0 is its beginning, and `cairnlog groups --reset-to last`
        skips them.""",
        errors={"OFFSET_OUT_OF_RANGE": "the offset is after the end of the queue"},
        java="ConsumerGroups",
        writes=True,
    ),
    Call(
        "persist_offsets",
        [],
        "Makes the offsets of all groups and the list of topics durable now.",
        java="ConsumerGroups",
        writes=True,
    ),
    Call(
        "delete_group",
        [GROUP],
        """Forgets a group. If a group with this name joins later, it is new. An unknown group is no
        error.

        Its dead letters stay. In a job queue, its unfinished jobs wait for the next group, unless
        another group of their topic has got them. In other stores, its retries are deleted.""",
        FOUND,
        "whether there was such a group",
        errors={"INVALID_ARGUMENT": "the group has consumers"},
        java="ConsumerGroups.delete",
        writes=True,
        has_result_in_c=False,
    ),
    Call(
        "unsubscribe",
        [GROUP, TOPIC],
        """Takes a topic away from a group. The group forgets its positions, filters and pause
        there, and loses its retries of the topic. Its dead letters stay. For a later consumer of
        the group, the topic is new.

        In a job queue, its unfinished jobs wait for the next group, unless another group of the
        topic has got them.""",
        FOUND,
        "whether the group had the topic",
        errors={"INVALID_ARGUMENT": "a consumer of the group subscribes to the topic"},
        java="ConsumerGroups",
        writes=True,
        is_slow=True,
    ),
    # Followers
    Call(
        "followers",
        [],
        """Lists the names under which programs scan the log, sorted by name, each with its
        selection, position and lag.""",
        list_of(record(FOLLOWER)),
        java="ReadableStore",
        is_readable=True,
        is_of_log=True,
    ),
    Call(
        "delete_follower",
        [text("name", "the name of a scan")],
        "Deletes a name, so that it no longer keeps log files.",
        FOUND,
        "whether there was such a name",
        errors={"STORE_LOCKED": "a scan holds the name"},
        java="ReadableStore",
        is_readable=True,
        is_of_log=True,
    ),
    # Transactions
    Call(
        "rollback_transaction",
        [physical_offset("half_offset", "the physical offset of its half message")],
        "Rolls a transaction back: consumers never get its message.",
        errors={"NO_SUCH_TRANSACTION": "no open transaction has its half message there"},
        java="Transactions.rollback",
        without=("cpp",),
        writes=True,
    ),
    Call(
        "open_transactions",
        [],
        "Lists the physical offsets of the half messages of all open transactions, oldest first.",
        list_of(OFFSET),
        java="Transactions.open",
    ),
    # Old files
    Call(
        "remove_expired",
        [],
        """Deletes log files that are older than `file_reserved_time_hours`, and the oldest ones
        while the log is larger than `max_total_bytes`. It does this at any hour, also without
        `retention_enable`. The queues then begin later.

        An age applies if you have named one. With `retention_enable` and without a size, it is 72
        hours by default. The call fails if the options have no rule at all.

        First syncs the log. Only whole files are deleted, the oldest first. The newest file stays,
        and so do files with messages that are not yet dispatched. Messages that you have read stay
        valid. If a file cannot be deleted, the call fails, and this file and all after it stay.

        With the `retention_rule` `jobs`, which the preset `jobs` chooses, age and size do not
        count. The call then deletes the files whose jobs are finished, and moves the messages that
        are still needed. If only `when_full` has chosen that rule, it does so only if their room is
        needed.

        The documentation of the option `retention_rule` says how messages move. With that rule, a
        log that is larger than `max_total_bytes` loses no job. A master keeps the files that a
        slave has not copied, for up to an hour after the slave has disconnected. A slave deletes a
        file after its master has.""",
        record(REMOVED_FILES),
        writes=True,
        is_slow=True,
    ),
    Call(
        "remove_consumed",
        [],
        """Deletes the log files whose messages all groups have consumed. A file stays if it has a
        message of a topic that no group consumes. Otherwise like {remove_expired}.""",
        record(REMOVED_FILES),
        writes=True,
        is_slow=True,
    ),
    Call(
        "remove_before",
        [physical_offset("offset", "a physical offset")],
        """Deletes the log files that end at or before a physical offset. Otherwise like
        {remove_expired}.

        This call also deletes unfinished jobs, whatever the retention rule is.""",
        record(REMOVED_FILES),
        errors={"OFFSET_OUT_OF_RANGE": "the offset is after the end of the log"},
        writes=True,
        is_slow=True,
        is_of_log=True,
    ),
    # The state of the store
    Call(
        "stats",
        [],
        "Takes the statistics of the store since it was opened.",
        record(STORE_STATS),
        without=("c", "cpp"),
        can_fail=False,
    ),
    Call(
        "dispatched_offset",
        [],
        "Tells how far the log is dispatched, so that consumers and look-ups by key find it.",
        OFFSET,
        "a physical offset; in a store without queues, the beginning of the log",
        without=("c", "cpp"),
        can_fail=False,
        is_python_property=True,
    ),
    Call(
        "dispatch_error",
        [],
        """Tells why new messages do not get into the queues or the key index. No message is lost:
        the store tries again every second.""",
        OPTIONAL_ERROR,
        "an error with the status `DISPATCH_BLOCKED`, or {none} if they do",
        can_fail=False,
        c_name="check_dispatch",
        is_python_property=True,
    ),
    Call(
        "failure",
        [],
        """Tells why the store is fenced: it then refuses writes until it is opened again. A shared
        store opens itself again, so it is fenced only for a moment.""",
        OPTIONAL_ERROR,
        "the failure of a write or a sync, or {none} if the store is not fenced",
        can_fail=False,
        is_python_property=True,
        is_of_log=True,
    ),
]
