//! Gives the messages of a scan as a stream of Arrow's record batches. No call of the stream
//! attaches to the interpreter.

mod abi;
mod columns;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cairnlog::bindings::{BorrowedMessage, Call, ReadInto, Source, Taken};
use cairnlog::{Error, PROPERTY_TAGS, RecordView, Result, Scan, Status};
use pyo3::prelude::*;
use pyo3::types::PyCapsule;
use smallvec::SmallVec;

use self::abi::{Array, ArrowArrayStream, Batches, Field};
use self::columns::{Binary, Column, OptionalTexts, TextLists, TextMaps, Texts, Times, field};
use crate::skipped::Skipped;
use crate::store::StoreHandle;
use crate::tables::Tables;

/// A batch ends with the message that brings it to about this size.
const BATCH_BYTES: usize = 4 << 20;

/// The messages of a table: those of a scan, up to its present end.
pub(crate) struct Stream {
    /// Keeps the store open, unless the program closes it.
    pub(crate) store: StoreHandle,
    pub(crate) scan: Scan,
    pub(crate) skips_damage: bool,
    pub(crate) skipped: Skipped,
    /// `None` if the scan has no name.
    pub(crate) tables: Option<Arc<Tables>>,
}

pub(crate) fn capsule_of(py: Python<'_>, stream: Stream) -> PyResult<Bound<'_, PyCapsule>> {
    let (hosts, table) = Default::default();
    let messages = Messages { stream, hosts, table, has_ended: false, failure: None };
    PyCapsule::new_with_value(py, ArrowArrayStream::new(Box::new(messages)), c"arrow_array_stream")
}

macro_rules! table {
    ($($column:ident as $name:literal: $type:ty,)+) => {
        #[derive(Default)]
        struct Table {
            $($column: $type,)+
        }

        impl Table {
            fn schema() -> Field {
                field(c"", c"+s", vec![$(<$type>::field($name)),+])
            }

            fn next_batch(&self) -> Self {
                Self { $($column: self.$column.next_batch(),)+ }
            }

            fn finish(self) -> Array {
                let length = self.flag.len();
                Array { length, children: vec![$(self.$column.finish()),+], ..Array::default() }
            }
        }
    };
}

table! {
    topic as c"topic": Texts,
    queue_id as c"queue_id": Vec<i32>,
    queue_offset as c"queue_offset": Vec<i64>,
    physical_offset as c"physical_offset": Vec<i64>,
    end_offset as c"end_offset": Vec<i64>,
    offset_message_id as c"offset_message_id": Texts,
    store_timestamp as c"store_timestamp": Times,
    born_timestamp as c"born_timestamp": Times,
    tag as c"tag": OptionalTexts,
    keys as c"keys": TextLists,
    properties as c"properties": TextMaps,
    body as c"body": Binary,
    flag as c"flag": Vec<i32>,
    sys_flag as c"sys_flag": Vec<i32>,
    reconsume_times as c"reconsume_times": Vec<i32>,
    prepared_transaction_offset as c"prepared_transaction_offset": Vec<i64>,
    born_host as c"born_host": Texts,
    store_host as c"store_host": Texts,
}

/// The last address of a column, with its text.
#[derive(Default)]
struct LastHost(Option<(SocketAddr, String)>);

impl LastHost {
    #[inline]
    fn text_of(&mut self, host: SocketAddr) -> &[u8] {
        self.0.take_if(|(last, _)| *last != host);
        self.0.get_or_insert_with(|| (host, host.to_string())).1.as_bytes()
    }
}

impl Table {
    /// Adds a row, and returns about its size.
    #[inline]
    fn push(&mut self, record: RecordView<'_>, hosts: &mut [LastHost; 2]) -> Result<usize> {
        let body = record.content()?;
        self.topic.push(record.topic_bytes());
        self.queue_id.push(record.queue_id());
        self.queue_offset.push(record.queue_offset().to_i64());
        self.physical_offset.push(record.physical_offset().to_i64());
        self.end_offset.push(record.end_offset().to_i64());
        self.offset_message_id.push(record.offset_message_id().as_bytes());
        self.store_timestamp.0.push(record.store_timestamp_ms());
        self.born_timestamp.0.push(record.born_timestamp_ms());
        let mut pairs = SmallVec::<[_; 16]>::new();
        record.properties().for_each(|pair| pairs.push(pair));
        let tag = pairs.iter().rfind(|(name, _)| *name == PROPERTY_TAGS.as_bytes());
        self.tag.push(tag.map(|(_, tag)| *tag));
        self.keys.push(record.key_bytes());
        self.properties.push(&pairs);
        self.body.push(&body);
        self.flag.push(record.flag());
        self.sys_flag.push(record.sys_flag_of_content());
        self.reconsume_times.push(record.reconsume_times());
        self.prepared_transaction_offset.push(record.prepared_transaction_offset());
        self.born_host.push(hosts[0].text_of(record.born_host()));
        self.store_host.push(hosts[1].text_of(record.store_host()));
        Ok(record.bytes().len() - record.body().len() + body.len())
    }
}

struct Messages {
    stream: Stream,
    hosts: [LastHost; 2],
    /// The empty columns for the next batch.
    table: Table,
    /// A scan would continue after its end, but a table does not.
    has_ended: bool,
    /// The rows of the batch that has failed are lost, so the table cannot continue.
    failure: Option<Error>,
}

impl Batches for Messages {
    fn schema(&self) -> Field {
        Table::schema()
    }

    fn next(&mut self) -> Result<Option<Array>> {
        let batch = self.failure.clone().map_or_else(|| self.read_batch(), Err);
        let Stream { scan, tables, .. } = &self.stream;
        match &batch {
            Ok(Some(_)) => {}
            Ok(None) => tables.iter().for_each(|tables| tables.finish_at(scan.offset())),
            Err(error) => self.failure = Some(error.clone()),
        }
        batch
    }
}

impl Messages {
    fn read_batch(&mut self) -> Result<Option<Array>> {
        let Stream { store, scan, skips_damage, skipped, .. } = &mut self.stream;
        if !self.has_ended && store.is_closed() {
            return Err(Error::new(Status::StoreClosed, "the store was closed"));
        }
        let mut table = std::mem::take(&mut self.table);
        let mut size = Ok(0);
        while !self.has_ended && size.as_ref().is_ok_and(|bytes| *bytes < BATCH_BYTES) {
            let mut add = |message: BorrowedMessage<'_>| {
                let before = size.as_ref().copied().unwrap_or_default();
                match table.push(message.record(), &mut self.hosts) {
                    Err(error) if *skips_damage && error.status() == Status::Corruption => {
                        skipped.add_record(&message.record());
                    }
                    pushed => size = pushed.map(|bytes| before + bytes),
                }
                let has_room = size.as_ref().is_ok_and(|bytes| *bytes < BATCH_BYTES);
                if has_room { Taken::Yes } else { Taken::AsLast }
            };
            let known = scan.skipped().len();
            let has_read = Call::new(Duration::ZERO)
                .run(|call| scan.step(call, usize::MAX, ReadInto::Function(&mut add)));
            skipped.add(scan, known);
            self.has_ended = !has_read?;
        }
        let size = size?;
        if size >= BATCH_BYTES {
            self.table = table.next_batch();
        }
        Ok((size > 0).then(|| table.finish()))
    }
}
