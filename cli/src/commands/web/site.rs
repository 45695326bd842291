//! The store that the page shows, and the fields of a request.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use cairnlog::bindings::{Condition, is_of_program};
use cairnlog::{ConsumerOffsets, Store, StoreOptions};
use parking_lot::{Mutex, MutexGuard};
use serde::Serialize;
use serde_json::Value;

use crate::commands::filters::Filters;
use crate::commands::group_jobs::{self, BacklogRow, Counts};
use crate::commands::group_row::GroupRow;
use crate::commands::{job_question, job_row};
use crate::failure::{Failure, Outcome};
use crate::queues::Queues;
use crate::snapshot::Snapshot;
use crate::sys::files;
use crate::task_names::TypedNames;

pub(super) type Answer = Result<Value, Failure>;

/// The most rows of a table.
pub(super) const MAX_ROWS: usize = 50;

pub(super) struct Site {
    pub(super) dir: PathBuf,
    pub(super) options: StoreOptions,
    queues: Mutex<Option<(Edition, Arc<Queues>)>>,
    seen: Mutex<Seen>,
}

/// While this stays the same, a reader shows the store as it is.
#[derive(PartialEq)]
struct Edition {
    /// That of its directory `config`. Another store can take its place.
    identity: Option<(u64, Option<SystemTime>)>,
    /// `None` while the store is open.
    closed: Option<SystemTime>,
}

/// What the threads that watch the store have found.
#[derive(Default)]
pub(super) struct Seen {
    /// The rows of `stats --follow`, with their times.
    pub(super) seconds: VecDeque<Value>,
    pub(super) consumed_per_second: f64,
    /// `None` until they were read once.
    pub(super) groups: Option<Arc<BTreeMap<String, Group>>>,
    /// From [`cairnlog::LogReader::waiting_retries`].
    pub(super) retries: BTreeMap<String, u64>,
    /// `None` until they were counted once.
    pub(super) backlogs: Option<Arc<[BacklogRow]>>,
    /// They are read with the counts.
    pub(super) filters: Arc<Filters>,
    /// The topics without a group whose messages are broadcasts. They are read with the counts.
    pub(super) broadcasts: BTreeSet<String>,
    /// So are the groups that are paused with all their topics.
    paused_groups: BTreeSet<String>,
    /// So are the groups that have dead letters of a topic that they have left, with this topic.
    left_topics: BTreeSet<(String, String)>,
    /// The messages that block orderly groups: group, topic and id. They are read with the counts.
    pub(super) blocking: Vec<(String, String, String)>,
    /// In a closed store, when the first scheduled job is due.
    pub(super) first_due_ms: Option<i64>,
    pub(super) survey: Option<Survey>,
    /// What could not be read, by the name of the work.
    pub(super) failures: BTreeMap<&'static str, String>,
}

impl Seen {
    /// Whether the group of a row has left its topic, and has only dead letters there.
    pub(super) fn has_left(&self, row: &BacklogRow) -> bool {
        let key = row.group.clone().map(|group| (group, row.topic.clone()));
        key.is_some_and(|key| self.left_topics.contains(&key))
    }
}

#[derive(Serialize)]
pub(super) struct Group {
    pub(super) group: String,
    /// The sums for all its topics. `None` until they were counted once.
    #[serde(flatten)]
    pub(super) counts: Option<Counts>,
    /// The store time of the oldest message that waits.
    pub(super) oldest: Option<i64>,
    /// Each time at which the number of unfinished jobs changed, with the new number.
    pub(super) history: VecDeque<(i64, u64)>,
    /// Those with the most lag come first.
    #[serde(skip)]
    pub(super) queues: Vec<GroupQueue>,
}

#[derive(Serialize)]
pub(super) struct GroupQueue {
    #[serde(flatten)]
    pub(super) row: GroupRow,
    pub(super) processes: Vec<u32>,
    /// The store time and the physical offset of the oldest message that waits.
    pub(super) oldest: Option<(i64, u64)>,
    /// Why this message cannot be read.
    pub(super) damage: Option<String>,
    /// The number of messages that are done or running.
    pub(super) taken: u64,
    /// Since when the queue has had ready messages, and the group has taken none.
    pub(super) still_since: Option<i64>,
    /// By how much a running message has outlasted its visibility timeout.
    #[serde(skip)]
    pub(super) overdue: Option<Duration>,
    /// For how long its oldest job without a time limit has run.
    #[serde(skip)]
    pub(super) longest_run: Option<Duration>,
}

/// What fills the log.
#[derive(Default, Serialize)]
pub(super) struct Survey {
    pub(super) log_bytes: u64,
    /// If this is less, the bytes of the topics are estimates.
    pub(super) read_bytes: u64,
    /// The largest topics, with their bytes.
    pub(super) topics: Vec<(String, u64)>,
    pub(super) damage: Vec<String>,
    pub(super) newest_ms: i64,
}

impl Site {
    pub(super) fn new(dir: PathBuf, options: StoreOptions) -> Self {
        Self { dir, options, queues: Mutex::default(), seen: Mutex::default() }
    }

    pub(super) fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock()
    }

    /// The groups as they were read last.
    pub(super) fn groups(&self) -> Result<Arc<BTreeMap<String, Group>>, Failure> {
        let seen = self.seen();
        let why = seen.failures.get("the groups").map_or("The groups are being read.", |why| why);
        seen.groups.clone().ok_or_else(|| Failure::Failed(why.to_owned()))
    }

    /// Counts the jobs of all groups and topics anew. If that fails, the old counts go.
    pub(super) fn count_jobs(&self) -> Outcome {
        self.read_counts().inspect_err(|_| self.seen().backlogs = None)
    }

    fn read_counts(&self) -> Outcome {
        let backlogs = group_jobs::backlogs(&self.queues()?.reader, None, None)?;
        let filters = Filters::read(&self.queues()?.reader)?;
        let broadcasts = group_jobs::broadcasts(&self.dir, &backlogs)?;
        let blocking = self.queues()?.reader.blocking_jobs()?;
        let offsets = ConsumerOffsets::read(&self.dir)?;
        let paused = offsets.paused_groups().into_iter();
        let paused = paused.filter(|group| job_question::is_paused_as_a_whole(&offsets, group));
        let with_letters = backlogs.iter().filter(|row| row.counts.dead > 0);
        let left = with_letters.filter_map(|row| Some((row.group.clone()?, row.topic.clone())));
        let left = left.filter(|(group, topic)| !offsets.consumes(group, topic)).collect();
        let mut seen = self.seen();
        seen.left_topics = left;
        seen.broadcasts = broadcasts;
        seen.blocking = blocking;
        seen.paused_groups = paused.collect();
        seen.filters = Arc::new(filters);
        seen.backlogs = Some(backlogs.into());
        Ok(())
    }

    /// The row of some counts, with the filters for which their jobs can wait.
    pub(super) fn counts_row(&self, backlog: &BacklogRow) -> Value {
        let mut row = job_row::counts(backlog);
        row["retrying"] = backlog.retrying.into();
        let seen = self.seen();
        let is_paused = backlog.group.as_ref().is_some_and(|it| seen.paused_groups.contains(it));
        row["group_is_paused"] = is_paused.into();
        row["has_left"] = seen.has_left(backlog).into();
        seen.filters.add_to_counts(&mut row);
        row
    }

    pub(super) fn condition(&self) -> Result<Condition, Failure> {
        Ok(Condition::read(&self.dir, &self.options)?)
    }

    /// The queues. They are opened again when a program has opened or closed the store, when
    /// another store has taken its place, or when they can no longer be read.
    pub(super) fn queues(&self) -> Result<Arc<Queues>, Failure> {
        let written = fs::metadata(self.dir.join("checkpoint")).and_then(|file| file.modified());
        let written = written.unwrap_or(SystemTime::UNIX_EPOCH);
        let closed = (!self.condition()?.is_open).then_some(written);
        let edition = Edition { identity: files::identity(&self.dir.join("config")), closed };
        let mut kept = self.queues.lock();
        kept.take_if(|(then, queues)| {
            *then != edition || queues.reader.scan(queues.reader.max_offset()).is_err()
        });
        if let Some((_, queues)) = &*kept {
            return Ok(Arc::clone(queues));
        }
        let open = if closed.is_some() { Queues::open } else { Queues::dispatched };
        let queues = Arc::new(open(&self.dir, &self.options)?);
        *kept = Some((edition, Arc::clone(&queues)));
        Ok(queues)
    }

    /// Like [`Self::queues`], but reads the whole log if its program keeps no queues.
    pub(super) fn all_queues(&self) -> Result<Arc<Queues>, Failure> {
        if Store::is_log_alone(&self.dir)? && self.condition()?.is_open {
            return Ok(Arc::new(Queues::open(&self.dir, &self.options)?));
        }
        self.queues()
    }

    pub(super) fn log(&self) -> Result<Snapshot, Failure> {
        Snapshot::open(&self.dir, &self.options)
    }
}

/// The fields of a request.
pub(super) struct Asked(BTreeMap<String, String>);

impl Asked {
    pub(super) fn new(site: &Site, encoded: &[u8]) -> Self {
        let fields = form_urlencoded::parse(encoded);
        let fields = fields.map(|(name, value)| (name.into_owned(), value.trim().to_owned()));
        let mut fields: BTreeMap<_, _> = fields.collect();
        let mut names = TypedNames { dir: &site.dir, topics: Vec::new(), group: None };
        for (field, name) in &mut fields {
            match field.as_str() {
                "topic" => names.topics.push(name),
                "group" => names.group = Some(name),
                _ => {}
            }
        }
        names.resolve(&site.options);
        Self(fields)
    }

    /// Whether the request has a field, which can be empty.
    pub(super) fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    /// `None` for a field that is missing or empty.
    pub(super) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(super) fn needed(&self, name: &str) -> Result<&str, Failure> {
        self.text(name).ok_or_else(|| Failure::failed(name, "this field must not be empty"))
    }

    /// Whether the answer has a topic. With the field `hide_own`, it has none of the store's own.
    pub(super) fn shows(&self, topic: &str) -> bool {
        self.text("hide_own").is_none() || is_of_program(topic)
    }

    pub(super) fn parsed<T>(
        &self,
        name: &str,
        parse: fn(&str) -> Result<T, String>,
    ) -> Result<Option<T>, Failure> {
        self.text(name).map(parse).transpose().map_err(|why| Failure::failed(name, why))
    }

    /// The most rows of the answer. A search that continues has some already.
    pub(super) fn limit(&self) -> Result<usize, Failure> {
        Ok(self.number("limit")?.unwrap_or(MAX_ROWS).clamp(1, MAX_ROWS))
    }

    pub(super) fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, Failure> {
        self.parsed(name, |text| text.parse().map_err(|_| "expected a number".to_owned()))
    }
}

pub(super) fn text_of(failure: Failure) -> String {
    match failure {
        Failure::Usage(text) | Failure::Failed(text) => text,
        Failure::Damage => "the store is damaged".to_owned(),
        Failure::Interrupted | Failure::ClosedPipe => "the command ends".to_owned(),
    }
}
