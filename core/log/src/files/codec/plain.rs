//! Records of *plain* messages, which have a body and nothing else. Most small messages are plain.
//!
//! All plain records of a topic have the same bytes between the body and the record CRC. The topic
//! keeps these bytes and their CRC, so an append neither encodes nor sums them again.

use super::properties::{RECORD_CRC_BYTES, fill_record_crc_property};
use super::record::{CRC_BITS, HEAD_BYTES, Head, LogRecord, MAGIC_V1, Stamp, fill_head};
use super::{ByteSink, QueueKind, Tagging};
use crate::sys::crc;
use crate::types::offset::host::IPV4_HOST_BYTES;

/// More than all parts of a plain record beside its body, and a blank.
pub(crate) const PLAIN_OVERHEAD_BYTES: u64 = 256;

/// The bytes between the body and the record CRC: the topic, and the length of the properties.
#[derive(Debug)]
pub(crate) struct PlainEnd {
    bytes: Box<[u8]>,
    sum: crc::Rest,
}

impl PlainEnd {
    /// Only right for a topic that fits a V1 record.
    pub(crate) fn new(topic: &str) -> Self {
        let properties = (RECORD_CRC_BYTES as u16).to_be_bytes();
        let bytes = [&[topic.len() as u8], topic.as_bytes(), &properties].concat();
        Self { sum: crc::Rest::new(crc::sum(&bytes), bytes.len() as u32), bytes: bytes.into() }
    }
}

/// A plain message that was checked, with the CRC of its body.
#[derive(Debug, Clone, Copy)]
pub struct PlainBody<'m> {
    body: &'m [u8],
    sum: u32,
    /// The store host, which is also the born host.
    host: [u8; IPV4_HOST_BYTES],
}

impl<'m> PlainBody<'m> {
    /// The caller has checked that the record fits into a log file.
    #[inline(always)]
    pub fn new(body: &'m [u8], host: [u8; IPV4_HOST_BYTES]) -> Self {
        Self { body, sum: crc::sum(body), host }
    }

    /// More bytes than its record and a blank have, in any topic.
    #[inline(always)]
    pub(crate) fn max_record_bytes(&self) -> u64 {
        self.body.len() as u64 + PLAIN_OVERHEAD_BYTES
    }
}

/// A plain message in a queue.
#[derive(Debug)]
pub(crate) struct PlainRecord<'m> {
    pub body: PlainBody<'m>,
    pub end: &'m PlainEnd,
    pub queue_id: i32,
}

impl PlainRecord<'_> {
    /// The number of bytes between the head and the record CRC.
    #[inline(always)]
    fn rest_bytes(&self) -> u32 {
        (self.body.body.len() + self.end.bytes.len()) as u32
    }
}

impl LogRecord for PlainRecord<'_> {
    #[inline(always)]
    fn size_bytes(&self) -> u32 {
        self.rest_bytes() + (HEAD_BYTES + RECORD_CRC_BYTES) as u32
    }

    fn takes_queue_offset(&self) -> bool {
        true
    }

    fn queue_kind(&self) -> QueueKind {
        QueueKind::Simple
    }

    #[inline(always)]
    fn tagging(&self) -> Tagging<'_> {
        Tagging::default()
    }

    #[inline(always)]
    fn encode(&self, stamp: Stamp, sink: &mut impl ByteSink) {
        let PlainBody { body, sum, host } = self.body;
        let head = Head {
            size: self.size_bytes(),
            magic: MAGIC_V1,
            body_crc: sum & CRC_BITS,
            body_bytes: body.len() as u32,
            queue_id: self.queue_id,
            born_timestamp_ms: stamp.now_ms,
            hosts: [host; 2],
            ..Head::default()
        };
        let head = head.words(stamp);
        let crc = self.end.sum.after_words_and(&head, sum, self.rest_bytes()) & CRC_BITS;
        let end = &*self.end.bytes;
        sink.put_size(self.size_bytes().to_be_bytes());
        sink.put_with(
            HEAD_BYTES - 4 + body.len() + end.len() + RECORD_CRC_BYTES,
            #[inline(always)]
            |bytes| {
                let (of_head, bytes) = bytes.split_first_chunk_mut()?;
                let (bytes, of_crc) = bytes.split_last_chunk_mut()?;
                let (of_body, of_end) = bytes.split_at_mut_checked(body.len())?;
                fill_head(&head, of_head);
                fill_record_crc_property(crc, of_crc);
                of_body.copy_from_slice(body);
                of_end.copy_from_slice(end);
                Some(())
            },
        );
    }
}
