//! The names that RocketMQ gives to topics and files of its own.

/// The topic in which delayed messages wait. The queue id is the delay level minus 1.
pub const SCHEDULE_TOPIC: &str = "SCHEDULE_TOPIC_XXXX";
/// The topic in which messages of RocketMQ's timer wait.
pub const TIMER_TOPIC: &str = "rmq_sys_wheel_timer";
/// The topic with the results of jobs. It is cairnlog's own.
pub const RESULT_TOPIC: &str = "rmq_sys_cairn_results";
/// The file in which the timer keeps what waits, by second. It belongs to the directory of its log.
pub const TIMER_WHEEL_FILE: &str = "timerwheel";
pub const TIMER_LOG_DIRECTORY: &str = "timerlog";
/// The directory of the job table. It is cairnlog's own.
pub const JOB_TABLE_DIRECTORY: &str = "jobtable";
/// The directory of the block index. It is cairnlog's own.
pub const BLOCK_INDEX_DIRECTORY: &str = "blockindex";
/// The directory with the positions of the scans that have a name.
pub const FOLLOWERS_DIRECTORY: &str = "followers";
/// The file whose space a job queue frees on a disk that is completely full.
pub(crate) const BALLAST_FILE: &str = "retention.ballast";
/// The topic of half messages. They wait here until their transaction is committed.
pub const HALF_TOPIC: &str = "RMQ_SYS_TRANS_HALF_TOPIC";
/// The topic of op messages, which end half messages.
pub const OP_TOPIC: &str = "RMQ_SYS_TRANS_OP_HALF_TOPIC";
/// The topic of half messages whose transactions were checked too often.
pub const CHECK_MAX_TIME_TOPIC: &str = "TRANS_CHECK_MAX_TIME_TOPIC";
/// Begins the topic in which a broker records what its POP consumers have got and acknowledged.
pub const REVIVE_TOPIC_PREFIX: &str = "rmq_sys_REVIVE_LOG_";
/// Begins the names of most light queues, and of their groups. RocketMQ stores no topic
/// configuration for these queues.
pub const LIGHT_QUEUE_PREFIX: &str = "%LMQ%";
/// Begins the topic of the messages that a group gets again.
pub const RETRY_TOPIC_PREFIX: &str = "%RETRY%";
/// Begins the topic of the retries that consumers have made on a cluster.
pub const CLUSTER_RETRY_PREFIX: &str = "%CAIRN_RETRY%";
/// Begins the topic of a group's messages that were given up.
pub const DEAD_LETTER_TOPIC_PREFIX: &str = "%DLQ%";
/// Begins the names of RocketMQ's own groups.
pub const SYSTEM_GROUP_PREFIX: &str = "CID_RMQ_SYS_";
/// Begins the names of most of RocketMQ's own topics.
pub const SYSTEM_TOPIC_PREFIX: &str = "rmq_sys_";
/// The checkpoint's name in the store's directory.
pub const CHECKPOINT_FILE: &str = "checkpoint";
/// The file of a backup with the path of its store.
pub const BACKUP_SOURCE_FILE: &str = "backup-of";
/// The directory of a new copy in a backup, until it is complete.
pub const BACKUP_UNFINISHED_DIRECTORY: &str = "backup-unfinished";

/// Whether the store itself, and no group, knows which records of a topic are still needed.
pub fn is_store_topic(topic: &str) -> bool {
    [SCHEDULE_TOPIC, HALF_TOPIC, OP_TOPIC].contains(&topic)
        || topic.starts_with(SYSTEM_TOPIC_PREFIX)
}

/// No [internal topic](is_internal_topic) has a shorter name.
pub(crate) const LEAST_INTERNAL_TOPIC_BYTES: usize = SCHEDULE_TOPIC.len();

/// Whether a topic has no messages for programs. It has messages that are not due or not committed,
/// or records that the store or a broker writes for itself. Other names with RocketMQ's prefixes
/// can be topics of a program.
pub fn is_internal_topic(topic: &[u8]) -> bool {
    const NAMES: [&str; 8] = [
        SCHEDULE_TOPIC,
        TIMER_TOPIC,
        RESULT_TOPIC,
        HALF_TOPIC,
        OP_TOPIC,
        CHECK_MAX_TIME_TOPIC,
        "RMQ_SYS_ROCKSDB_TRANS_HALF_TOPIC",
        "RMQ_SYS_ROCKSDB_TRANS_OP_HALF_TOPIC",
    ];
    NAMES.iter().any(|name| topic == name.as_bytes())
        || topic.starts_with(REVIVE_TOPIC_PREFIX.as_bytes())
}

/// The first byte of each topic with retries or dead letters.
pub(crate) const FAILED_TOPIC_INITIAL: u8 = b'%';

/// Whether a scan of all topics leaves a topic out. It is internal, or has the retries or dead
/// letters of a group.
pub fn is_hidden_topic(topic: &[u8]) -> bool {
    const PREFIXES: [&str; 3] =
        [RETRY_TOPIC_PREFIX, CLUSTER_RETRY_PREFIX, DEAD_LETTER_TOPIC_PREFIX];
    is_internal_topic(topic) || PREFIXES.iter().any(|prefix| topic.starts_with(prefix.as_bytes()))
}

/// The two topics with the retries of a group: the usual one, and that of a cluster.
pub fn retry_topics(group: &str) -> [String; 2] {
    [format!("{RETRY_TOPIC_PREFIX}{group}"), cluster_retry_topic(group)]
}

pub fn cluster_retry_topic(group: &str) -> String {
    format!("{CLUSTER_RETRY_PREFIX}{group}")
}

/// The retry topics and the dead-letter topic of a group.
pub fn topics_of_failed(group: &str) -> impl Iterator<Item = String> + use<> {
    retry_topics(group).into_iter().chain([format!("{DEAD_LETTER_TOPIC_PREFIX}{group}")])
}

/// The group whose retries are in a topic. For a retry topic of POP, the result has a suffix.
pub fn group_of_retries(topic: &str) -> Option<&str> {
    topic.strip_prefix(RETRY_TOPIC_PREFIX).or_else(|| topic.strip_prefix(CLUSTER_RETRY_PREFIX))
}

/// The group whose retries or dead letters are in a topic.
pub fn group_of_failed(topic: &str) -> Option<&str> {
    group_of_retries(topic).or_else(|| topic.strip_prefix(DEAD_LETTER_TOPIC_PREFIX))
}

pub fn is_retry_topic(topic: &str) -> bool {
    group_of_retries(topic).is_some()
}

/// The directory of the index in the store's root.
pub const INDEX_DIRECTORY: &str = "index";

/// The directory of the state files in the store.
pub const CONFIG_DIRECTORY: &str = "config";
/// The state file with the topics.
pub const TOPICS_FILE: &str = "topics.json";
