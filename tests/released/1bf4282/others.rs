//! Calls the documented functions of the engine that no test, example or binding of this release
//! calls. It is only compiled.

use std::collections::BTreeMap;

use cairnlog::*;

pub fn reading(record: &RecordView<'_>, reader: &StoreReader, options: &StoreOptions) {
    let _: Option<QueueOffset> = record.queue_offset_in("topic", 0_i32);
    let _: bool = record.may_be_stored_within(0_i64, 0_i64, 0_i64);
    let _: Result<Vec<LogFile>> = reader.removable_files(PhysicalOffset::new(0), options);
    let _: Result<LogReader> = LogReader::open_with("store", options);
    let _: Result<Vec<LogReader>> = LogReader::open_parts("store", options);
    let _: Result<(StoreOptions, Vec<String>)> = StoreOptions::from_file("broker.conf");
    let _: Result<BackupReport> = backup_with_progress("store", "backup", options, |_, _| ());
}

pub fn writing(store: &Store, batch: &EncodedBatch<'_>, transaction: &Transaction) {
    let _: (Pending, Result<()>) = store.begin_append_many(&[], &mut Vec::new());
    let _: Result<(AppendResult, Pending)> = store.begin_append_batch(batch);
    let _: Result<(AppendResult, Pending)> = store.begin_append_inner_batch(batch);
    let _: Result<()> = transaction.commit_if_open();
}

pub fn state(log: &LogReader, topics: &Topics, topic: &TopicConfig) {
    let _: Result<BTreeMap<String, u64>> = log.waiting_retries();
    let _: Option<QueueKind> = topics.kind_of("topic");
    let _: QueueKind = topic.queue_kind();
}

pub fn reports(progress: &RecoveryProgress, status: &ReplicationStatus, error: Error) {
    let _: bool = progress.is_complete();
    let _: String = status.to_json();
    let _: Error = error.with_status(Status::Internal);
}
