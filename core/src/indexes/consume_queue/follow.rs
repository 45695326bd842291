//! The queues of a store that another process writes.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use cairnlog_log::internals::same_directory;

use super::queue::{QueueChange, WatchedLogBounds};
use super::{
    ConsumeQueue, ConsumeQueues, FoundQueue, QueueDirectory, elsewhere, for_each_queue, list,
    list_queue_files, names_a_directory, queues_in,
};
use crate::collections::OrderedSet;
use crate::files::codec::QueueKind;
use crate::runtime::error::Result;
use crate::types::status::Status;

impl ConsumeQueues {
    /// Updates one queue from the disk: it may be new, have grown, have been built again or have
    /// lost files. With `anew`, its files are always listed again. Returns the queue if it ever had
    /// messages.
    pub(crate) fn follow(
        &self,
        topic: &str,
        queue_id: i32,
        anew: bool,
        log: &dyn WatchedLogBounds,
    ) -> Result<Option<Arc<ConsumeQueue>>> {
        if !names_a_directory(topic) || queue_id < 0 {
            return Ok(None);
        }
        let dispatched_end = log.dispatched_end();
        if let Some(known) = self.find(topic, queue_id) {
            if (passing(known.follow(dispatched_end, log))? == Some(QueueChange::Changed) || anew)
                && let Some(found) = self.find_on_disk(topic, queue_id)?
                && found.directory.kind == known.kind()
                && found.directory.file_bytes == known.file_bytes()
            {
                known.files.set_starts(found.starts);
                passing(known.load(dispatched_end, log))?;
            }
            return Ok(Some(known));
        }
        let Some(found) = self.find_on_disk(topic, queue_id)? else {
            let database = elsewhere::queue_database(&*self.shared.disk, &self.store_path)?;
            return database.map_or(Ok(None), |database| Err(elsewhere::queues_are_in(&database)));
        };
        let queue = ConsumeQueue::new(&self.shared, found, Arc::default());
        let ranged = passing(queue.load(dispatched_end, log))?;
        if ranged.is_none() || !queue.exists() {
            return Ok(None);
        }
        if let Some(other) = self.owner_in_other_case(&queue, log)? {
            return Err(same_directory(topic, &other));
        }
        let mut table = self.table.write();
        if table.find(topic, queue_id).is_none() {
            self.take_in(&mut table, Arc::new(queue));
        }
        Ok(table.find(topic, queue_id).cloned())
    }

    /// The topic to which the directory of a queue belongs, if the names differ in letter case.
    /// Some file systems find the directory by both names.
    fn owner_in_other_case(
        &self,
        queue: &ConsumeQueue,
        log: &dyn WatchedLogBounds,
    ) -> Result<Option<String>> {
        let topic = queue.topic();
        let root = self.store_path.join(queue.kind().directory());
        if !self.shared.disk.ignores_case(&root.join(topic)) {
            return Ok(None);
        }
        let owner = queue.last_unit()?.and_then(|unit| log.topic_at(unit.physical_offset));
        Ok(owner.filter(|owner| owner != topic && owner.eq_ignore_ascii_case(topic)))
    }

    /// Looks for new queues.
    pub(crate) fn follow_all(&self, log: &dyn WatchedLogBounds) -> Result<()> {
        for kind in QueueKind::ALL {
            let root = self.store_path.join(kind.directory());
            for_each_queue(
                &*self.shared.disk,
                &root,
                |_| true,
                |topic, queue_id, _| {
                    if self.find(topic, queue_id).is_some() {
                        return Ok(());
                    }
                    match self.follow(topic, queue_id, false, log) {
                        // Some file systems list names in another case than that of the topic.
                        Err(error) if error.status() == Status::TopicIllegal => Ok(()),
                        other => other.map(|_| ()),
                    }
                },
            )?;
        }
        Ok(())
    }

    /// The known topics, and those that have a directory. Opens no queue.
    pub(crate) fn listed_topics(&self) -> Result<Vec<String>> {
        let mut topics: OrderedSet<_> = self.topics().into_iter().collect();
        for kind in QueueKind::ALL {
            let entries = list(&*self.shared.disk, &self.store_path.join(kind.directory()))?;
            let directories = entries.into_iter().filter(|entry| !entry.is_file);
            topics.extend(directories.filter_map(|entry| entry.name.into_string().ok()));
        }
        Ok(topics.into_iter().collect())
    }

    /// Looks for new queues of one topic.
    pub(crate) fn follow_topic(&self, topic: &str, log: &dyn WatchedLogBounds) -> Result<()> {
        for queue_id in self.listed_ids(topic)? {
            if self.find(topic, queue_id).is_none() {
                self.follow(topic, queue_id, false, log)?;
            }
        }
        Ok(())
    }

    /// The ids of a topic's known queues, and of those that have a directory. Opens no queue.
    fn listed_ids(&self, topic: &str) -> Result<OrderedSet<i32>> {
        let mut ids: OrderedSet<_> = self.numbers(topic).into_iter().collect();
        for kind in QueueKind::ALL.into_iter().filter(|_| names_a_directory(topic)) {
            let path = self.store_path.join(kind.directory()).join(topic);
            ids.extend(queues_in(&*self.shared.disk, &path)?);
        }
        Ok(ids)
    }

    /// Lists the files of a queue. Returns `None` if there are none, or if they cannot be those of
    /// a queue, such as a file that is being created.
    ///
    /// While files are created in a directory, a listing may show a later file and miss an earlier
    /// one. So unless there is only the first file, this lists the directory twice. The second
    /// listing has all files before the newest one of the first. Files after that one are left for
    /// the next call.
    fn find_on_disk(&self, topic: &str, queue_id: i32) -> Result<Option<FoundQueue>> {
        for kind in QueueKind::ALL {
            let root = self.store_path.join(kind.directory());
            let path = root.join(topic).join(queue_id.to_string());
            let list = || {
                let serial = self.next_serial.fetch_add(1, Ordering::Relaxed);
                let directory = QueueDirectory { serial, kind, path: path.clone(), file_bytes: 0 };
                let found =
                    passing(list_queue_files(&*self.shared.disk, topic, queue_id, directory))?;
                Ok(found.flatten().and_then(std::result::Result::ok))
            };
            let Some(found) = list()? else { continue };
            let newest = match found.starts[..] {
                [] => continue,
                [0] => return Ok(Some(found)),
                [.., newest] => newest,
            };
            if let Some(mut found) = list()? {
                found.starts.retain(|start| *start <= newest);
                return Ok(Some(found));
            }
        }
        Ok(None)
    }
}

/// Turns the error of a missing file into `None`: the other process removed the file in the
/// meantime.
fn passing<T>(found: Result<T>) -> Result<Option<T>> {
    match found {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    }
}
