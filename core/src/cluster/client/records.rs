//! The records in the body of an answer. They have the form that they have in the log.

use cairnlog_log::MessageView;

use crate::files::codec::record::{self, CrcCheck, Parsed, RecordLayout, at, masked_crc, sys_flag};
use crate::files::codec::{RecordView, read_i64};
use crate::files::mapped::Pin;
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// Records that were checked. A few of their fields can be changed, where the broker's value is not
/// the one that the program expects.
#[derive(Debug)]
pub(in crate::cluster) struct Records {
    bytes: Vec<u8>,
    /// Where each record begins, and its layout.
    found: Vec<(usize, RecordLayout)>,
}

impl Records {
    /// Checks only the CRC of each body. A broker changes properties, and keeps the CRC that
    /// covers them.
    pub(in crate::cluster) fn parse(bytes: Vec<u8>) -> Result<Self> {
        let mut found = Vec::new();
        let mut start = 0;
        while let Some(rest) = bytes.get(start..).filter(|rest| !rest.is_empty()) {
            let offset = read_i64(rest, at::PHYSICAL_OFFSET).unwrap_or(0).cast_unsigned();
            let damaged = |what| Error::new(Status::Corruption, what).at_offset(offset);
            let Ok(Parsed::Record(layout)) = record::parse(rest, offset, CrcCheck::Skip) else {
                return Err(damaged("a broker has sent a malformed record"));
            };
            let record = RecordView::new(rest, layout);
            if masked_crc(record.body()) != record.body_crc() {
                return Err(damaged("a broker has sent a record with a bad body CRC"));
            }
            found.push((start, layout));
            start += record.size_bytes() as usize;
        }
        Ok(Self { bytes, found })
    }

    pub(in crate::cluster) fn len(&self) -> usize {
        self.found.len()
    }

    pub(in crate::cluster) fn get(&self, index: usize) -> Option<RecordView<'_>> {
        let (start, layout) = self.found.get(index)?;
        Some(RecordView::new(self.bytes.get(*start..)?, *layout))
    }

    pub(in crate::cluster) fn set_queue_id(&mut self, index: usize, queue_id: i32) {
        self.set(index, at::QUEUE_ID, &queue_id.to_be_bytes());
    }

    pub(in crate::cluster) fn set_reconsume_times(&mut self, index: usize, times: i32) {
        let flags = self.get(index).map_or(0, |record| record.sys_flag());
        let hosts = [sys_flag::BORN_HOST_V6, sys_flag::STORE_HOST_V6];
        let hosts: usize = hosts.map(|bit| record::host_bytes(flags, bit)).iter().sum();
        // The store time is between the two hosts.
        self.set(index, at::BORN_HOST + hosts + size_of::<i64>(), &times.to_be_bytes());
    }

    fn set(&mut self, index: usize, field: usize, value: &[u8]) {
        let start = self.found.get(index).map(|(start, _)| start + field);
        if let Some(bytes) = start.and_then(|at| self.bytes.get_mut(at..at + value.len())) {
            bytes.copy_from_slice(value);
        }
    }

    /// The messages share the memory of the answer.
    pub(in crate::cluster) fn into_messages(self) -> Vec<MessageView> {
        let all = Pin::of_bytes(self.bytes);
        let message = |(start, layout)| Some(MessageView::new(all.at(start as u64)?, layout));
        self.found.into_iter().filter_map(message).collect()
    }
}
