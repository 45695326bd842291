//! A pack. Unpacks any bytes, and checks that packed messages come back.

use cairnlog::fuzzing::{Check, Place, batch_items, decode_record, encode_record, stored_body};
use cairnlog::{Compression, EncodedBatch, Message, MessageView, Status, encode_batch_item};

use crate::input::Input;

const OFFSET: u64 = 4096;
/// A larger content would only take the time and the memory of the run.
const MAX_CONTENT_BYTES: usize = 1 << 20;

/// Unpacks any bytes, or packs items, unpacks them again and damages them.
pub fn run(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    if input.flag() {
        packed(&mut input);
    } else {
        let sys_flag = input.pick(&[0, 0x1, 0x101, 0x201, 0xC0, 0x2C1]);
        let message = Message { sys_flag, ..Message::new("t", input.take_rest()) };
        unpack(&message.properties(&[("CAIRN_PACK", "1"), ("a", "b")]));
    }
}

/// The flags and bodies of the messages in a pack. `None` if it cannot be taken apart.
fn unpack(pack: &Message<'_>) -> Option<Vec<(i32, Vec<u8>)>> {
    let place = Place {
        physical_offset: OFFSET,
        queue_offset: 7,
        store_timestamp_ms: 1,
        store_host: ([127, 0, 0, 1], 1).into(),
        record_crc: true,
    };
    let bytes = encode_record(pack, b"t", b"", place).ok()?;
    let record = decode_record(&bytes, OFFSET, Check::Crc).expect("an encoded record");
    if record.content_prefix(MAX_CONTENT_BYTES).ok()?.len() == MAX_CONTENT_BYTES {
        return None;
    }
    let messages = match MessageView::unpack_record(&record) {
        Ok(messages) => messages.expect("the record has the mark"),
        Err(error) => {
            assert_eq!(error.status(), Status::Corruption, "{error}");
            return None;
        }
    };
    let content = record.content().expect("it was unpacked");
    let items = batch_items(&content).expect("it was unpacked");
    assert_eq!(messages.len(), items.len());
    for (index, (message, (flag, body, properties))) in messages.iter().zip(&items).enumerate() {
        assert_eq!((message.flag(), message.body()), (*flag, *body));
        assert!(message.properties_raw().ends_with(properties));
        assert_eq!((message.topic_bytes(), message.sys_flag()), (&b"t"[..], 0));
        let step = u64::from(items.len() <= bytes.len());
        let offset = OFFSET + step * index as u64;
        let is_last = index + 1 == items.len();
        let end = if is_last { record.end_offset().get() } else { offset + step };
        assert_eq!((message.physical_offset().get(), message.end_offset().get()), (offset, end));
    }
    Some(messages.iter().map(|message| (message.flag(), message.body().to_vec())).collect())
}

fn packed(input: &mut Input<'_>) {
    let compression = input.pick(&[Compression::None, Compression::Lz4, Compression::Zstd]);
    let mut items = Vec::new();
    let mut wanted = Vec::new();
    for _ in 0..input.below(16) {
        let flag = input.i32();
        let body = input.some_bytes().repeat(1 + input.below(40));
        if !body.is_empty() {
            encode_batch_item(&mut items, flag, &body, b"").expect("an item");
            wanted.push((flag, body));
        }
    }
    if wanted.is_empty() {
        return;
    }
    let batch = EncodedBatch { shared: Message::new("t", b""), items: &items };
    let stored = batch.with_pack(compression, |pack| {
        let (mut body, sys_flag) = stored_body(pack)?;
        assert!(body.len() <= items.len());
        assert_eq!(unpack(&Message { body: &body, sys_flag, ..*pack }), Some(wanted));
        let at = input.below(body.len());
        body[at] ^= input.u8() | 1;
        unpack(&Message { body: &body, sys_flag, ..*pack });
        Ok(())
    });
    stored.expect("a legal pack");
}
