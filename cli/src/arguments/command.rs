//! The commands, and the description of each in its help.

use std::ffi::OsString;

use clap::Subcommand;

use super::{
    Append, Backup, Bench, Cancel, Cat, Consume, Delays, Doctor, FollowBroker, Followers, Groups,
    Handover, Inspect, JobResult, Jobs, List, Pause, Query, Recover, Retain, Serve, Stats,
    StockSlave, TopicList, Verify, Web, Work, help,
};

// Only the command that runs builds its arguments, so that the tool starts sooner.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub(crate) enum Command {
    /// Append one message per input line
    ///
    /// Creates the store if it does not exist. Programs can use it at the same time if they open it
    /// with `shared`. While the command runs, the store delivers delayed messages that are due,
    /// also those of earlier runs.
    ///
    /// Empty lines are skipped. A line ends with LF or CR LF, and has at most
    /// max_message_size_bytes. A byte-order mark at the beginning is left out, and UTF-16 with such
    /// a mark becomes UTF-8. All other bytes are stored as they are. Compressed input is refused,
    /// and so is input with CR but without any LF. For binary bodies, use body_base64 with --format
    /// jsonl.
    ///
    /// If a line is wrong, the command names it and the cause. It then appends nothing of a file.
    /// Of a pipe, the lines before are stored, and the error tells their number.
    ///
    /// To copy messages to another store, pipe cat --json into append --format jsonl. Each message
    /// is copied once: of the records in which delayed messages and transactions waited, those that
    /// have ended are left out. Scheduled messages are appended last. They keep their time, but a
    /// delay level begins anew. A message without a body stops the command. To keep the positions
    /// of groups, too, use `cairnlog backup`.
    #[command(after_long_help = help::APPEND)]
    Append(Append),
    /// Print message bodies, one per line
    ///
    /// Prints in the order of the log. With -t it prints all queues of a topic, as consumers see
    /// them, and with -t and -q one queue in the order of its queue offsets. Without -t it prints
    /// the messages of all topics. With --json and without -t it prints all records: also messages
    /// that are not due, not committed or deleted, and the store's own records.
    ///
    /// Changes nothing; the store may be in use.
    #[command(after_long_help = help::CAT)]
    Cat(Cat),
    /// Find messages by key or id
    ///
    /// Prints the bodies, one per line, in the order of the log. Reads the key index.
    /// Changes nothing; the store may be in use.
    #[command(after_long_help = help::QUERY)]
    Query(Query),
    /// Print the messages that a consumer group has not consumed yet
    ///
    /// Prints the bodies, one per line. A message is acknowledged when it is printed, and the group
    /// resumes after it next time. A crash can cause redeliveries. Messages that --tag or --sql
    /// leave out count as finished. At a damaged message the command stops with an error, each
    /// time.
    ///
    /// If the output is a pipe, a message is acknowledged when the next program has read it, and
    /// only then is the next one printed. So "| head -n 1" takes one message. A file is faster. If
    /// the program that has started the command does not begin to read within 10 seconds, it is
    /// taken to read after the end, and its pipe counts as a file until it begins. On Linux, a Unix
    /// stream socket counts as a pipe.
    ///
    /// Other programs can use the store at the same time if they open it with `shared`. Delayed
    /// messages that are due are delivered meanwhile.
    ///
    /// On macOS, what the next program reads from a pipe just before it ends is not acknowledged,
    /// so it is redelivered. Use --max there, with a program that waits for the end of its input,
    /// not head. A message for a named pipe is acknowledged there when it is written.
    #[command(after_long_help = help::CONSUME)]
    Consume(Consume),
    /// Run a command for each job
    ///
    /// The command gets the body as its input. No final newline is added, and `cairnlog append`
    /// stores none. So in a shell use body=$(cat), because `read` fails without one.
    ///
    /// Its environment has CAIRNLOG_JOB_ID, CAIRNLOG_TOPIC, CAIRNLOG_GROUP and CAIRNLOG_ATTEMPT,
    /// which counts from 1. No shell interprets them. Exit status 0 acknowledges the job. Otherwise
    /// the job is retried, and the end of the command's error output is its error. If the command
    /// cannot be started, or fails while the standard output of the worker is closed, the worker
    /// gives the job back and fails.
    ///
    /// If nothing reads the error output for a second, the worker drops what exceeds 1 MiB, and at
    /// its end the rest. A line says how much is missing. If that blocks, too, the worker fails.
    ///
    /// Each command has a process group of its own. When it exits, its background children are
    /// killed, so it must wait for them. If the worker is killed, so are its commands, and their
    /// jobs are redelivered. Programs that start a group of their own escape this: give `timeout`
    /// the flag --foreground.
    ///
    /// To end a command, the worker sends SIGTERM to its group, and SIGKILL after 5 seconds. It
    /// does so after --time-limit, after --grace, and after `cairnlog jobs --id ID --cancel`.
    ///
    /// After Ctrl-C or SIGTERM, the worker takes no more jobs, waits for running commands, and
    /// exits with 0. A second signal kills them, which counts for their jobs like the death of a
    /// worker. With --preset, the worker creates the store if that does not exist.
    #[command(after_long_help = help::WORK)]
    Work(Work),
    /// Run the tasks of a Python program
    ///
    /// Only the tool that pip installs can run this command. `python -m cairnlog worker --help`
    /// lists its options.
    Worker {
        /// Where the tasks are, for example app:tasks, and the options
        #[arg(value_name = "MODULE:NAME", allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Wait until a group has finished a job, and print its result
    ///
    /// Prints the bytes that the worker has stored, and nothing for a job without a result. The
    /// exit status is 1 if the job is dead, cancelled, expired or unknown, or if the time runs out.
    #[command(after_long_help = help::RESULT)]
    Result(JobResult),
    /// Count, list, retry, delete and cancel jobs
    ///
    /// Prints one line per group and topic: the number of jobs in each state, the age of the oldest
    /// ready job, and whether it is paused. A topic that has no group has the group "-". It is left
    /// out if its newest message has the property CAIRN_RESULT, which marks a result and no job.
    ///
    /// With --state, one line per job: id, topic, state, failed attempts, since when it is ready or
    /// when it is due, process, and last error. Retrying jobs have failed, and are scheduled or
    /// ready. Unknown values are "-", in JSON null. The line of the next run of a series ends with
    /// the key of the series.
    ///
    /// If ready jobs can wait for a filter that no worker has, a remark names the filter. In JSON,
    /// the counts then have "absent_filters", and such a job has "waits_for_filter".
    ///
    /// With the options that change something, programs can use the store at the same time only if
    /// they open it with `shared`. Without them the command changes nothing.
    #[command(after_long_help = help::JOBS)]
    Jobs(Jobs),
    /// Let a group get no more jobs, of one topic or of any
    ///
    /// Its workers stay, and running jobs finish. The pause holds for all processes, and after
    /// restarts, until `cairnlog resume`.
    #[command(after_long_help = help::PAUSE)]
    Pause(Pause),
    /// End the pause of one topic, or all pauses of a group
    ///
    /// Workers that wait get jobs at once, in all processes. Without --topic, the command also ends
    /// the pauses of single topics, and lists them.
    #[command(after_long_help = help::PAUSE)]
    Resume(Pause),
    /// Keep a store open for other programs
    ///
    /// The first process that opens a store with `shared` is its leader, and the others are its
    /// clients. Start this command first to make it the leader. It ends with Ctrl-C. While the
    /// command runs, delayed messages are delivered, and old ones deleted if retention is on.
    Serve(Serve),
    /// List topics and their queues, or purge or delete one
    ///
    /// Prints one line per queue: topic, queue id, first queue offset, next queue offset, number of
    /// messages, store time of the last message in milliseconds since 1970. Then follow the topic's
    /// permission (4 read, 2 write), number of read queues and number of write queues from
    /// config/topics.json. Unknown values are "-", in JSON null. Topics such as SCHEDULE_TOPIC_XXXX
    /// belong to the store itself.
    ///
    /// If a broker wrote the store last, only the log shows that the files of a whole queue are
    /// missing. The command searches a log of up to 64 MiB for such queues, and so also lists
    /// topics that the broker has deleted. For a larger log, it says that it has not searched.
    ///
    /// With --purge and --delete, the command asks first at a terminal, and programs can use the
    /// store at the same time only if they open it with `shared`. Without them it changes nothing,
    /// and the store may be in use.
    #[command(after_long_help = help::TOPICS)]
    Topics(TopicList),
    /// Show or change the positions, jobs and dead letters of groups
    ///
    /// Prints one line per group and queue: group, topic, queue id, next_consumed, first and next
    /// queue offset of the queue, and lag. next_consumed is the queue offset of the first message
    /// that is not acknowledged. The lag counts the messages from there to the end of the queue,
    /// also if some of them are finished. Unknown values are "-", in JSON null.
    ///
    /// Messages that wait for a retry have a line of their own, whose topic is %RETRY% and the name
    /// of the group. A retry can count twice for a moment.
    ///
    /// With --backlog, it prints the counts of `cairnlog jobs`: one line per group and topic, with
    /// the number of jobs in each state. A topic that has jobs but no group has the group "-". A
    /// terminal gets both tables.
    ///
    /// With --job and the options that change something, programs can use the store at the same
    /// time only if they open it with `shared`. Without them the command changes nothing, and the
    /// store may be in use.
    #[command(after_long_help = help::GROUPS)]
    Groups(Groups),
    /// Show the names of scans with their lag, or delete one
    ///
    /// A program gets a name by scanning the log under it, as `cat --name` does. The command prints
    /// one line per name: the physical offset that it has committed, the bytes of the log after
    /// that, and its state. The state is "open" while a scan holds the name, or else "closed". It
    /// is "overtaken" if retention has deleted its next message, and "failed" if its position is
    /// damaged or belongs to another log.
    ///
    /// The store may be in use. A name that a scan holds cannot be deleted.
    #[command(after_long_help = help::FOLLOWERS)]
    Followers(Followers),
    /// Show delayed messages that are not delivered yet
    ///
    /// Prints one line per level: level, delay in milliseconds, queue offset that is delivered
    /// next, number of scheduled messages, and the time when the next one is due in milliseconds
    /// since 1970. Unknown values are "-", in JSON null. The levels are those of --conf, or else
    /// RocketMQ's. If messages have a time of their own, a last line without a level counts them.
    ///
    /// Changes nothing; the store may be in use.
    #[command(after_long_help = help::DELAYS)]
    Delays(Delays),
    /// Cancel delayed messages before their delivery
    ///
    /// Consumers never get them. The exit status is 1 if no undelivered delayed message has this
    /// key. With --ready, a job that is running is not counted: it finishes, but is not retried.
    #[command(after_long_help = help::CANCEL)]
    Cancel(Cancel),
    /// Show the append and sync metrics of a running program
    ///
    /// Prints one line per metric, with count, p50 (the median), p99 and maximum since the program
    /// opened the store. Both percentiles can be up to a quarter too high. With --follow, one line
    /// per second. Changes nothing, and costs the program nothing.
    ///
    /// append: how long an append took, with the wait for a sync. Of appends without this wait, one
    /// in 16 is measured.
    ///
    /// lock_wait: how long an append waited for another one, if it had to.
    ///
    /// sync, group_size: how long a sync of the log took, and how many messages it made durable.
    ///
    /// dispatch_lag: how long a message took to reach its queue. This is up to 20 ms while no
    /// thread waits for messages.
    ///
    /// consumer_lag: how old a message was when a consumer of a group got it.
    Stats(Stats),
    /// Show a store in the browser
    ///
    /// Prints an address, and serves a page there until Ctrl-C: jobs, problems, throughput,
    /// latency, groups, topics and messages. The address gives access to all messages. It has a
    /// random token, which is new at each start. For a store on another machine, first run: ssh -L
    /// 10980:127.0.0.1:10980 MACHINE
    ///
    /// Without --allow-changes the command changes nothing. The store may be in use by a program or
    /// a broker, a backup, or damaged.
    ///
    /// The page reads the files, so it counts jobs as `cairnlog jobs` does. The files do not tell
    /// which process runs which job, nor when a job has finished. They have the start of a running
    /// job. Times are those of the store's machine. Throughput and latency are those since the
    /// command began, for at most 5 minutes. The chart of finished and failed jobs has the last 32
    /// minutes, which the store itself counts.
    ///
    /// Of a log with more than 64 MiB, the page reads pieces. Sizes are then estimates, and only
    /// `cairnlog verify` finds all damage. A search runs until it has 50 jobs or messages, and a
    /// link leads to the next ones. After a long search, a list is refreshed less often. Of a
    /// compressed body, the page decompresses the first 64 KiB.
    ///
    /// If groups consume more than 1,000 topics, their figures are refreshed less often. What
    /// retention has deleted, and new messages in light queues, can then take many minutes to show.
    ///
    /// The store of a broker shows no latencies, syncs or processes. A queue shows up to 8
    /// processes, with the ids that they have in their container.
    Web(Web),
    /// Show the replication status and lag of a store
    ///
    /// Prints one line per connected slave, or one about the master of a slave: the role of the
    /// store, the end of its log, address and end of the other machine, and the lag of the slave,
    /// in bytes and milliseconds. Unknown values are "-", in JSON null. If the store is a slave
    /// without a connection to its master, the exit status is 1.
    ///
    /// Changes nothing. A program must have the store open with the option role.
    Replication(List),
    /// Keep a copy of the store of a running RocketMQ broker
    ///
    /// Copies the whole log, then what is new, until you press Ctrl-C. If you start it again,
    /// it resumes where it stopped. All commands can read the copy meanwhile.
    ///
    /// The broker must accept requests without a password. Its rocketmq.serialize.type can be JSON
    /// or ROCKETMQ.
    FollowBroker(FollowBroker),
    /// Prepare a store so that a RocketMQ broker can continue with it
    ///
    /// Writes broker.conf to the store, with the sizes of its files, and the settings of its topics
    /// and groups. Prints how to start the broker. No other process may have the store open for
    /// writing. The way back needs no command.
    ///
    /// The command may deliver due messages meanwhile. It renames rocksdbstore/, because a broker
    /// would otherwise redeliver delayed messages. Before it changes the store, it warns of each
    /// difference that concerns this store and that no setting can change.
    ///
    /// It appends control records to the log, by which programs on the cluster find series, moved
    /// jobs, and the ids and debounce keys of scheduled jobs. You can interrupt or repeat the
    /// command. Repeat it if a program has opened the directory since.
    ///
    /// The broker gets the directories of the log, the rules of retention, the role, and each
    /// option that RocketMQ has, too, if it differs from its default. Without retention_enable, it
    /// deletes nothing. Further settings let it continue delayed messages, redeliveries and
    /// filters.
    ///
    /// A topic's writeQueueNums becomes the number of create_topic, or 1 if only its first queue
    /// has messages. So messages keep their order, and keys their queue.
    ///
    /// The command refuses a name with a space, because POP cannot acknowledge at such a broker. It
    /// also refuses a path that a broker cannot read: one with a comma, a control character or a
    /// space at its end, or one that is not UTF-8. For a path that is not ASCII, start the broker
    /// in a UTF-8 locale, as the printed command does.
    ///
    /// If the store has a broker.conf, its comments and settings stay. Paths and sizes change if
    /// they do not match the store. A setting also changes if you pass an option or a flag for it
    /// that is not the default. The command lists each changed value, and keeps the earlier file as
    /// broker.conf.1, or with the next free number. It warns if an unchanged setting, such as a
    /// short fileReservedTime, makes the broker do less than the store did. If your broker's file
    /// is elsewhere, copy it to the store first.
    Handover(Handover),
    /// Let a broker of RocketMQ copy a store, and serve its messages to consumers
    ///
    /// Writes the configuration of a name server and of a slave to TARGET, and prints how to start
    /// them. When the slave runs, the command tells it where its master is. Do this again after
    /// each start of the slave, unless the store has the option stock_slave_address.
    ///
    /// A program must have the store open with the option role = async_master.
    ///
    /// An existing broker.conf in TARGET stays as it is. Paths and the name of the slave follow the
    /// rules of `cairnlog handover`.
    StockSlave(StockSlave),
    /// Delete old messages
    ///
    /// Deletes whole log files, oldest first, but never the newest. The rules are --max-age,
    /// --max-bytes, --before and --consumed; a file is deleted if one of them applies. Scheduled
    /// messages are kept. Try it with --dry-run first.
    ///
    /// Without these flags, the command follows the rules of --conf and those that the store keeps.
    /// At a terminal it then asks first. If it finds no rule, it fails.
    ///
    /// In a store with the preset jobs, it deletes finished jobs without asking. Only --before
    /// deletes unfinished ones. With when_full=refuse alone, it deletes finished jobs only if a
    /// flag names them, or their room is needed.
    ///
    /// The report names the groups that had not consumed all deleted messages. It also counts the
    /// deleted dead letters of each group, except those that were retried.
    ///
    /// Programs can use the store at the same time if they open it with `shared`. With --dry-run,
    /// the command changes nothing, and the store may be in use.
    ///
    /// It also works on a disk that is completely full. It needs a few KiB if the last program
    /// crashed, or if scheduled messages are in the oldest log file.
    #[command(after_long_help = help::RETAIN)]
    Retain(Retain),
    /// Show the contents of a store's files
    ///
    /// Changes nothing; the store may be in use or damaged.
    Inspect(Inspect),
    /// Check all files of a store
    ///
    /// Reads the whole store, and compares log, queues, key index, block index, groups and
    /// checkpoint. Prints one line per finding, then a summary. The exit status is 1 if there is a
    /// finding. Changes nothing; the store may be in use.
    ///
    /// In the summary, a blank is the unused end of a full log file, and a unit is the entry of a
    /// queue for one message. All units that point after the end of the log are one finding.
    /// Messages that "are not in the consume queues yet" after a crash are no damage: the next
    /// opening adds them. Nor is a missing or damaged block index, which only makes scans slower.
    #[command(after_long_help = help::VERIFY)]
    Verify(Verify),
    /// Copy a store, also while a program writes to it
    ///
    /// DEST becomes a store of its own, with all messages whose append had returned when the
    /// copying began, with topics and the positions of groups. If DEST has an older copy, only what
    /// is new is copied. If the command fails or is stopped, an older copy stays usable; run it
    /// again to resume.
    ///
    /// Changes nothing in DIR; the store may be in use. To restore, copy the copy back to a path
    /// that does not exist.
    ///
    /// DEST is a new or empty directory, or an older copy of the same store. A copy to which a
    /// program has appended is refused. If the log has directories of its own, pass --conf; the
    /// copy has its log in commitlog/. It opens like a closed store, also in RocketMQ. It lacks
    /// lost+found/, blockindex/, and RocketMQ's compacted topics and RocksDB files.
    ///
    /// If the store is in use, the copy has the positions of groups from when the command began.
    /// After a restore, an attempt that ended during the backup runs again, beside its retry or
    /// dead letter if it has one.
    ///
    /// A copy needs as much space as the store. On btrfs and XFS, full log files on the same disk
    /// take no space of their own. On macOS they do.
    ///
    /// Other tools can copy the files in any order. If such a copy has the file abort, its first
    /// opening reads the whole log. A copy of a closed store needs no consumequeue/,
    /// batchconsumequeue/, index/, blockindex/ and checkpoint, which are built from the log. Keep
    /// config/, which has the positions of groups. For a closed store, cp -al works, too. Give tar
    /// the flag -S: otherwise the archive of a new store has up to 1.5 GB in place of 10 MB.
    #[command(after_long_help = help::BACKUP)]
    Backup(Backup),
    /// Recover a store after a crash, and report what was done
    ///
    /// Opening a store does the same, so that this command is needed only to see the report, or to
    /// cut a damaged log or accept a loss with --truncate. No other process may have the store open
    /// for writing, except with --dry-run.
    ///
    /// Recovery moves a record that a crash cut short to lost+found/. If the last durable
    /// record is damaged, or a later one that good records follow, opening the store fails and
    /// names the place. --truncate then cuts the log there.
    #[command(after_long_help = help::RECOVER)]
    Recover(Recover),
    /// Measure appends per second and their latency
    ///
    /// Measures in a new directory inside DIR, and deletes it at the end. Needs up to 1 GB of disk
    /// and of memory. The store has the default options, or those of --conf.
    Bench(Bench),
    /// Check that a disk and its system can hold a store
    ///
    /// Tries locks, syncs, mappings, sparse files, sharing and recovery after a kill, in a few
    /// seconds. Prints one line per check, in a report that can go into a bug report. The exit
    /// status is 1 if a check has failed; warnings do not change it. The command cannot test power
    /// failures, and --conf has no effect.
    ///
    /// Works in a new directory cairnlog-doctor-* inside DIR, and deletes it at the end. Only
    /// SIGKILL or a second signal leaves it behind. Changes nothing else. These are the checks:
    ///
    /// lock*: A second writer is refused. The lock survives closing another descriptor of its file,
    /// and ends with a killed process.
    ///
    /// sync, directory_sync: Durable appends and their time, and the sync of a directory. A file
    /// system in memory gets a warning, and so does a median below 15 microseconds or above 100 ms.
    ///
    /// mapping*: A mapping sees pwrite, and pread sees writes to a mapping, also in another
    /// process.
    ///
    /// sparse_files, new_store, reopen: The space that a new store takes, and the time to open it
    /// again.
    ///
    /// sharing*, failover: Several processes append, consume and close, also in a path that is
    /// longer than a socket address, and after a kill of the leader.
    ///
    /// recovery: After a kill of the writer, the store has every append and acknowledgement that
    /// had returned.
    ///
    /// letter_case: "Orders" and "orders" are different names.
    Doctor(Doctor),
    /// List all options of a store, as a file for --conf
    ///
    /// Each option has its default. To change one, remove the # before its name.
    #[command(after_long_help = help::OPTIONS)]
    Options,
    /// Print what a shell needs to complete commands and options
    ///
    /// For bash, save it as ~/.local/share/bash-completion/completions/cairnlog
    Completions {
        /// The shell
        shell: clap_complete::Shell,
    },
    /// Print the manual page of a command, or of the whole tool
    ///
    /// To read it: cairnlog man cat | man -l -
    Man {
        /// The command
        command: Option<String>,
    },
}
