//! What an append does with a new pack.

use std::io::Write;

use super::scene::Scene;
use crate::{
    Compression, EncodedBatch, FlushMode, Message, PROPERTY_PACK, RecordView, Status, encode_batch,
};

#[test]
fn the_body_of_a_pack_has_a_byte_for_each_message() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    let check = |count: usize, items: &[u8], record: RecordView<'_>| {
        assert!(record.is_compressed());
        assert!((count..count.max(80) + 8).contains(&record.body().len()), "{count}");
        assert_eq!(record.content().unwrap()[12..], items[12..]);
    };
    for count in (20..100).chain([1000]) {
        let items = encode_batch(&vec![Message::new("t", b"x"); count]).unwrap();
        let batch = EncodedBatch { shared: Message::new("t", b""), items: &items };
        let mut zlib = flate2::write::ZlibEncoder::new(Vec::new(), flate2::Compression::best());
        zlib.write_all(&items).unwrap();
        let zlib = zlib.finish().unwrap();
        let own = Message::new("t", &zlib).properties(&[(PROPERTY_PACK, "1")]);
        for placed in [
            log.append_packed(&batch, Compression::Lz4),
            log.append_packed(&batch, Compression::Zstd),
            log.append(&Message { sys_flag: 0x301, ..own }),
        ] {
            let whole = crate::ScanOptions::new().unpack(false);
            let from = whole.from_offset(placed.unwrap().physical_offset);
            check(count, &items, log.scan_with(&from).unwrap().next().unwrap().unwrap().record());
        }
    }
}

#[test]
fn an_empty_message_is_refused_with_its_index() {
    let scene = Scene::new(FlushMode::Async);
    let log = scene.open().unwrap();
    for index in 0..3 {
        let mut messages = [Message::new("t", b"x"); 3];
        messages[index].body = b"";
        let items = encode_batch(&messages).unwrap();
        let batch = EncodedBatch { shared: Message::new("t", b""), items: &items };
        for refused in [
            log.append_packed(&batch, Compression::Zstd),
            log.append_batch(&batch),
            log.append_inner_batch(&batch),
        ] {
            let error = refused.unwrap_err();
            assert_eq!(error.status(), Status::BatchIllegal);
            let text = format!("the message at index {index} is empty");
            assert!(error.to_string().contains(&text), "{error}");
        }
    }
}
