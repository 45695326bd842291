//! A message in the log, which pins its log file.

use std::borrow::Cow;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use crate::files::codec::record::RecordLayout;
use crate::files::codec::{PropertyIter, RecordView};
use crate::files::mapped::{MappedFile, Pin, Place};
use crate::runtime::error::{Error, Result};
use crate::types::offset::{PhysicalOffset, QueueOffset};

#[cfg(any(test, feature = "test-hooks"))]
thread_local! {
    /// How many records this thread has read from a log.
    pub static RECORDS_READ: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

/// Does nothing outside tests.
#[inline(always)]
pub(super) fn count_record_read() {
    #[cfg(any(test, feature = "test-hooks"))]
    RECORDS_READ.set(RECORDS_READ.get() + 1);
}

/// A message in the log, read without copying it.
///
/// Its bytes stay readable while the view exists, also after the store was closed or retention
/// removed the file, because the view pins its log file. Cloning is cheap, and a view can go to any
/// thread.
#[derive(Debug, Clone)]
pub struct MessageView {
    pin: Pin,
    layout: RecordLayout,
    /// The content of a compressed body, once the program has asked for it.
    decompressed: OnceLock<Arc<Vec<u8>>>,
}

macro_rules! delegate {
    ($($(#[doc = $doc:literal])+ $name:ident -> $type:ty;)+) => {
        $(
            $(#[doc = $doc])+
            #[must_use]
            #[inline]
            pub fn $name(&self) -> $type {
                self.record().$name()
            }
        )+
    };
}

impl MessageView {
    #[inline(always)]
    #[doc(hidden)]
    pub fn new(pin: Pin, layout: RecordLayout) -> Self {
        count_record_read();
        Self { pin, layout, decompressed: OnceLock::new() }
    }

    /// Like [`MessageView::new`], with a pin of its own.
    #[inline(always)]
    pub(super) fn holding(pin: &Pin, layout: RecordLayout) -> Self {
        Self::new(pin.clone(), layout)
    }

    pub(super) fn layout(&self) -> RecordLayout {
        self.layout
    }

    /// The log file that contains the record.
    #[doc(hidden)]
    pub fn file(&self) -> &MappedFile {
        self.pin.file()
    }

    /// The queue offset of the message in the queue from which it was read. In a light queue, that
    /// is not the queue offset in its record.
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn offset_as_read_from(&self, topic: &str, queue_id: i32) -> QueueOffset {
        self.record().queue_offset_in(topic, queue_id).unwrap_or_else(|| self.queue_offset())
    }

    pub(super) fn into_pin(self) -> Pin {
        self.pin
    }

    #[inline(always)]
    pub(super) fn borrowed(&self) -> BorrowedMessage<'_> {
        BorrowedMessage::new(&self.pin, self.layout)
    }

    /// Where the record is in memory.
    #[doc(hidden)]
    #[must_use]
    #[inline]
    pub fn place(&self) -> Place {
        self.pin.place()
    }

    /// The address and the length of the whole mapping. Only records that were read may be used.
    #[doc(hidden)]
    #[must_use]
    pub fn mapping(&self) -> (*mut u8, usize) {
        let region = self.file().region();
        (region.base().as_ptr(), region.len())
    }

    /// Whether only views keep the bytes: their file is deleted, or they have come from a broker.
    #[doc(hidden)]
    #[must_use]
    pub fn is_file_deleted(&self) -> bool {
        matches!(self.file().path().try_exists(), Ok(false))
    }

    /// The record with the stored bytes. Its fields borrow from this view.
    #[must_use]
    #[inline]
    pub fn record(&self) -> RecordView<'_> {
        view(&self.pin, self.layout)
    }

    delegate! {
        /// The whole record as it is in the log.
        bytes -> &[u8];
        /// The size of the record, in bytes.
        size_bytes -> u32;
        /// The magic number: 0xDAA320A7 (V1) or 0xDAA320AB (V2), as the signed number of the file
        /// format.
        magic -> i32;
        /// The CRC-32 of the body, as stored. Its top bit is 0.
        body_crc -> u32;
        /// The queue of the topic.
        queue_id -> i32;
        /// The number that the program gave to the message.
        flag -> i32;
        /// The queue offset: the index of the message in its queue.
        queue_offset -> QueueOffset;
        /// The physical offset of the message; see [`RecordView::physical_offset`].
        physical_offset -> PhysicalOffset;
        /// The physical offset after the message; see [`RecordView::end_offset`].
        end_offset -> PhysicalOffset;
        /// When the producer created the message, in milliseconds since the Unix epoch.
        born_timestamp_ms -> i64;
        /// The address of the producer.
        born_host -> SocketAddr;
        /// When the store appended the message, in milliseconds since the Unix epoch.
        store_timestamp_ms -> i64;
        /// The address of the store.
        store_host -> SocketAddr;
        /// The number of failed attempts that the message had when it was appended.
        reconsume_times -> i32;
        /// For a committed transaction, the physical offset of its half message. Else 0.
        prepared_transaction_offset -> i64;
        /// The topic. Bytes that are not UTF-8 are replaced.
        topic -> Cow<'_, str>;
        /// The topic as it is in the record.
        topic_bytes -> &[u8];
        /// The encoded properties, with the CRC of the record.
        properties_raw -> &[u8];
        /// The encoded properties, without the CRC of the record.
        own_properties_raw -> &[u8];
        /// The properties in stored order, to append a message with the same ones. Some are left
        /// out: see [`RecordView::properties`].
        properties -> PropertyIter<'_>;
        /// The tag.
        tag -> Option<Cow<'_, str>>;
        /// The keys.
        keys -> Vec<Cow<'_, str>>;
        /// RocketMQ's `offsetMsgId`: store address and physical offset in hexadecimal digits.
        offset_message_id -> String;
    }

    /// RocketMQ's system flag; see [`Message::sys_flag`](crate::Message::sys_flag). It lacks the
    /// bits of a compression, so you can append it with [`MessageView::body`].
    #[must_use]
    #[inline]
    pub fn sys_flag(&self) -> i32 {
        self.record().sys_flag_of_content()
    }

    /// The body that was appended. If it is stored compressed, the first call decompresses it, and
    /// the view keeps the result. Other bodies are not copied.
    ///
    /// # Panics
    ///
    /// If [`MessageView::try_body`] fails. An append refuses a body that cannot be decompressed,
    /// but a broker or an earlier version can have stored one.
    #[must_use]
    #[inline]
    #[track_caller]
    pub fn body(&self) -> &[u8] {
        self.try_body().unwrap_or_else(|error| unreadable(&error))
    }

    /// Like [`MessageView::body`], but returns an error where that panics.
    ///
    /// # Errors
    ///
    /// Those of [`RecordView::content`].
    #[inline]
    pub fn try_body(&self) -> Result<&[u8]> {
        let record = self.record();
        if record.is_compressed() { self.decompress_once() } else { Ok(record.body()) }
    }

    #[cold]
    fn decompress_once(&self) -> Result<&[u8]> {
        if let Some(content) = self.decompressed.get() {
            return Ok(content);
        }
        let mut content = self.content()?.into_owned();
        content.shrink_to_fit();
        Ok(self.decompressed.get_or_init(|| Arc::new(content)))
    }

    /// Frees the decompressed body that the view keeps.
    #[doc(hidden)]
    #[inline(always)]
    pub fn forget_decompressed(&mut self) {
        self.decompressed.take();
    }

    /// Like [`MessageView::try_body`], but the caller owns a decompressed body.
    ///
    /// # Errors
    ///
    /// Those of [`RecordView::content`].
    pub fn content(&self) -> Result<Cow<'_, [u8]>> {
        self.record().content()
    }

    /// The content as text; see [`RecordView::text`].
    ///
    /// # Errors
    ///
    /// Those of [`RecordView::text`].
    pub fn text(&self) -> Result<Cow<'_, str>> {
        self.record().text()
    }

    /// The value of a property. Bytes that are not UTF-8 are replaced.
    #[must_use]
    pub fn property(&self, name: &str) -> Option<Cow<'_, str>> {
        self.record().property(name)
    }
}

/// A message that a scan lends to its caller. Unlike a view, it costs no atomic operation.
#[derive(Debug, Clone, Copy)]
pub struct BorrowedMessage<'a> {
    pin: &'a Pin,
    layout: RecordLayout,
}

impl<'a> BorrowedMessage<'a> {
    #[inline(always)]
    pub(super) fn new(pin: &'a Pin, layout: RecordLayout) -> Self {
        Self { pin, layout }
    }

    /// The record.
    #[must_use]
    #[inline(always)]
    pub fn record(self) -> RecordView<'a> {
        view(self.pin, self.layout)
    }

    /// Where the record is in memory.
    #[must_use]
    #[inline(always)]
    pub fn place(self) -> Place {
        self.pin.place()
    }

    /// A view of the message, which pins its file.
    #[must_use]
    #[inline(always)]
    pub fn to_view(self) -> MessageView {
        MessageView::holding(self.pin, self.layout)
    }

    /// Makes a view show this message. Within one file, that needs no atomic operation.
    #[inline(always)]
    pub(super) fn overwrite(self, view: &mut MessageView) {
        count_record_read();
        view.pin.move_to(self.pin);
        view.layout = self.layout;
        view.forget_decompressed();
    }
}

#[cold]
#[track_caller]
#[expect(clippy::panic, reason = "any bytes in the place of the body would be a wrong result")]
fn unreadable(error: &Error) -> ! {
    panic!("{error}; call try_body to handle this error")
}

/// The record at the beginning of a pin.
#[inline(always)]
pub(crate) fn view(pin: &Pin, layout: RecordLayout) -> RecordView<'_> {
    RecordView::new(pin.bytes(), layout)
}
