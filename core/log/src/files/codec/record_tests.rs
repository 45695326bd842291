//! Tests of a worked example of the format, and of every kind of damage to a record.

use std::assert_matches;

use super::*;
use crate::files::codec::RecordView;
use crate::files::codec::properties::record_crc_property;

fn host(text: &str) -> EncodedHost {
    EncodedHost::new(text.parse().unwrap())
}

fn example(record_crc: bool) -> NewRecord<'static> {
    let properties = PropertySource {
        tag: Some("TagA"),
        pairs: &[("KEYS", "k1 k2")],
        ..PropertySource::raw(&[])
    };
    NewRecord::new(RecordFields {
        topic: b"TopicTest",
        queue_id: 1,
        body: b"hello",
        flag: 0,
        sys_flag: 0,
        born_timestamp_ms: Some(1_700_000_000_123),
        born_host: host("192.168.1.10:50123"),
        store_host: host("10.0.0.1:10911"),
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        properties,
        record_crc,
    })
    .unwrap()
}

fn encoded(record: &NewRecord<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    let stamp = Stamp {
        physical_offset: 0,
        queue_offset: 0,
        store_timestamp_ms: 1_700_000_000_456,
        now_ms: 0,
    };
    record.encode(stamp, &mut bytes);
    assert_eq!(bytes.len(), record.size_bytes() as usize);
    bytes
}

const EXAMPLE: &str = "0000007EDAA320A73610A6860000000100000000000000000000000000000000000000000000\
    00000000018BCFE5687BC0A8010A0000C3CB0000018BCFE569C80A00000100002A9F000000000000000000000000\
    0000000568656C6C6F09546F7069635465737400154B455953016B31206B3202544147530154616741\
    02";

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02X}")).collect()
}

#[test]
fn the_worked_example_is_encoded_and_read() {
    let bytes = encoded(&example(false));
    assert_eq!(hex(&bytes), EXAMPLE);
    let Ok(Parsed::Record(layout)) = parse(&bytes, 0, CrcCheck::Verify) else { panic!() };
    let view = RecordView::new(&bytes, layout);
    assert_eq!(view.topic(), "TopicTest");
    assert_eq!(view.body(), b"hello");
    assert_eq!(view.body_crc(), 0x3610_A686);
    assert_eq!(view.born_host().to_string(), "192.168.1.10:50123");
    assert_eq!(view.store_host().to_string(), "10.0.0.1:10911");
    assert_eq!(view.store_timestamp_ms(), 1_700_000_000_456);
    assert_eq!(view.tag().as_deref(), Some("TagA"));
    assert_eq!(view.keys(), ["k1", "k2"]);
    assert_eq!(view.offset_message_id(), "0A00000100002A9F0000000000000000");
}

#[test]
fn the_worked_example_with_record_crc() {
    let bytes = encoded(&example(true));
    assert_eq!(bytes.len(), 146);
    assert!(bytes.ends_with(b"__CRC32#\x012829227340\x02"));
    assert!(parse(&bytes, 0, CrcCheck::Verify).is_ok());
    // This includes the name of the CRC property. A changed name could pass for an ordinary
    // property.
    for position in 0..bytes.len() {
        for bit in 0..8 {
            let mut wrong = bytes.clone();
            wrong[position] ^= 1 << bit;
            let parsed = parse(&wrong, 0, CrcCheck::Verify);
            assert!(parsed.is_err(), "flipped bit {bit} in byte {position}: {parsed:?}");
        }
    }
}

/// RocketMQ copies all properties of a message to its POP retry, even the CRC of the old record.
#[test]
fn only_a_pop_retry_may_have_the_crc_of_another_record() {
    let copied =
        [b"1ST_POP_TIME\x011700000000000\x02".as_slice(), &record_crc_property(7)].concat();
    let parsed = |topic: &'static [u8], properties: &[u8], damaged: Option<usize>| {
        // The encoder refuses such properties. So it gets another name, whose last letter is then
        // corrected.
        let mut raw = properties.to_vec();
        let name_end = raw.len() - RECORD_CRC_BYTES + 7;
        raw[name_end] = b'X';
        let properties = PropertySource::raw(&raw);
        let fields = RecordFields { topic, properties, ..usual_fields() };
        let mut bytes = encoded(&NewRecord::new(fields).unwrap());
        let name_end = bytes.len() - RECORD_CRC_BYTES + 7;
        bytes[name_end] = b'#';
        damaged.into_iter().for_each(|at| bytes[at] ^= 1);
        parse(&bytes, 0, CrcCheck::Verify)
    };
    let body = 88;
    assert!(parsed(b"%RETRY%billing_orders", &copied, None).is_ok());
    let defects = [
        parsed(b"%RETRY%billing_orders", &copied, Some(body)),
        parsed(b"%RETRY%billing_orders", &record_crc_property(7), None),
        parsed(b"orders", &copied, None),
    ];
    for defect in defects {
        assert_matches!(&defect, Err(defect) if defect.is_of_crc());
    }
}

/// The CRC is joined from parts or computed at once. Both must cover every byte, for all kinds of
/// heads and properties.
#[test]
fn the_record_crc_covers_every_byte_of_every_size() {
    for body_bytes in [0, 1, 500, 12_288, 1 << 20] {
        let body: Vec<u8> = (0..body_bytes).map(|at| (at % 251) as u8).collect();
        let long_topic = [b't'; 200];
        for (fields, raw) in [
            (usual_fields(), &b"a\x01b"[..]),
            (usual_fields(), b""),
            (other_fields(), b"a\x01b\x02"),
            (RecordFields { topic: &long_topic, ..other_fields() }, b"a\x01b"),
        ] {
            let properties = PropertySource::raw(raw);
            let fields = RecordFields { body: &body, properties, record_crc: true, ..fields };
            let mut record = NewRecord::new(fields).unwrap();
            let bytes = encoded(&record);
            (record.rest, record.behind_body) = (None, crc::Pieces::new());
            assert_eq!(encoded(&record), bytes);
            let (covered, property) = bytes.split_at(bytes.len() - RECORD_CRC_BYTES);
            assert_eq!(property, record_crc_property(masked_crc(covered)), "{body_bytes}");
            let body_crc = read_i32(&bytes, at::BODY_CRC).unwrap();
            assert_eq!(body_crc.cast_unsigned(), masked_crc(&body));
            assert!(parse(&bytes, 0, CrcCheck::Verify).is_ok());
        }
    }
}

#[test]
fn a_topic_of_more_than_127_bytes_makes_a_v2_record() {
    for (bytes, magic) in [(127, MAGIC_V1), (128, MAGIC_V2), (255, MAGIC_V2)] {
        let topic = "t".repeat(bytes);
        let mut fields = other_fields();
        fields.topic = topic.as_bytes();
        let record = encoded(&NewRecord::new(fields).unwrap());
        assert_eq!(read_i32(&record, at::MAGIC), Some(magic.cast_signed()));
        let Ok(Parsed::Record(layout)) = parse(&record, 0, CrcCheck::Verify) else { panic!() };
        assert_eq!(RecordView::new(&record, layout).topic(), topic);
    }
}

fn other_fields() -> RecordFields<'static> {
    RecordFields {
        topic: b"t",
        queue_id: 0,
        body: b"b",
        flag: 0,
        sys_flag: 0,
        born_timestamp_ms: None,
        born_host: host("[2001:db8::1]:1"),
        store_host: host("10.0.0.1:2"),
        reconsume_times: 0,
        prepared_transaction_offset: 0,
        properties: PropertySource::raw(&[]),
        record_crc: false,
    }
}

#[test]
fn host_bits_follow_the_addresses_not_the_caller() {
    let mut fields = other_fields();
    fields.sys_flag = sys_flag::STORE_HOST_V6 | 1;
    let record = encoded(&NewRecord::new(fields).unwrap());
    assert_eq!(read_i32(&record, at::SYS_FLAG), Some(sys_flag::BORN_HOST_V6 | 1));
    let Ok(Parsed::Record(layout)) = parse(&record, 0, CrcCheck::Verify) else { panic!() };
    assert_eq!(RecordView::new(&record, layout).born_host().to_string(), "[2001:db8::1]:1");
}

#[test]
fn damage_is_named() {
    let bytes = encoded(&example(false));
    let cases: [(usize, &str); 5] = [
        (3, "bad record size"),
        (4, "bad magic"),
        (35, "bad physical offset"),
        (90, "bad body CRC"),
        (104, "record size disagrees with its fields"),
    ];
    for (position, expected) in cases {
        let mut wrong = bytes.clone();
        wrong[position] ^= 1;
        match parse(&wrong, 0, CrcCheck::Verify) {
            Err(Defect::Damaged { what, .. }) => assert_eq!(what, expected, "byte {position}"),
            other => panic!("byte {position}: {other:?}"),
        }
    }
    assert_eq!(parse(&[0; 100], 0, CrcCheck::Verify), Err(Defect::Free));
    assert_eq!(parse(&[], 0, CrcCheck::Verify), Err(Defect::Free));
}

#[test]
fn properties_of_32767_bytes_fit_and_one_more_does_not() {
    let raw = vec![b'x'; MAX_PROPERTIES_BYTES + 1];
    let mut fields = other_fields();
    fields.properties = PropertySource::raw(&raw[1..]);
    assert!(NewRecord::new(fields).is_ok());
    fields.properties = PropertySource::raw(&raw);
    let error = NewRecord::new(fields).unwrap_err();
    assert_eq!(error.status(), Status::PropertiesTooLarge);
    fields.properties = PropertySource::raw(&raw[30..]);
    fields.record_crc = true;
    assert!(NewRecord::new(fields).is_ok_and(|record| record.properties_bytes == 32_759));
}

#[test]
fn zeros_in_a_record_crc_are_damage_and_zeros_in_a_value_are_not() {
    let whole = encoded(&example(true));
    for start in whole.len() - 30..whole.len() {
        for end in [whole.len().min(start + 8), whole.len()] {
            let mut bytes = whole.clone();
            bytes[start..end].fill(0);
            assert!(parse(&bytes, 0, CrcCheck::Verify).is_err(), "{start}..{end}");
        }
    }
    let mut padded = encoded(&example(false));
    let end = padded.len() - 1;
    padded[end - 20..end].fill(0);
    assert!(parse(&padded, 0, CrcCheck::Verify).is_ok());
}

#[test]
fn a_padded_number_is_intact_and_a_lost_sector_is_not() {
    let with_value = |bytes: usize, record_crc| {
        let value = "7".repeat(bytes);
        let properties = PropertySource { pairs: &[("a", &value)], ..PropertySource::raw(&[]) };
        encoded(&NewRecord::new(RecordFields { properties, record_crc, ..other_fields() }).unwrap())
    };
    for (width, digits) in [(21, 10), (24, 8), (24, 10), (700, 10)] {
        let mut record = with_value(width, false);
        let end = record.len() - 1;
        record[end - width..end - digits].fill(0);
        assert!(parse(&record, 0, CrcCheck::Verify).is_ok(), "{digits} of {width}");
    }
    let other_bytes = with_value(1, true).len() - 1;
    for left in 9..=20 {
        let mut record = with_value(1024 + left - other_bytes, true);
        record[512..1024].fill(0);
        assert!(parse(&record, 0, CrcCheck::Verify).is_err(), "{left} bytes are left");
    }
}

#[test]
fn properties_that_end_as_a_zeroed_record_crc_get_a_real_one() {
    let zeros = [b"a\x01".as_slice(), &[0; 21]].concat();
    let pairs = [("a", "\0\0\0\0\0\0\0\0\0\0\x001234567890")];
    for properties in
        [PropertySource::raw(&zeros), PropertySource { pairs: &pairs, ..PropertySource::raw(&[]) }]
    {
        let fields = RecordFields { properties, record_crc: false, ..other_fields() };
        let bytes = encoded(&NewRecord::new(fields).unwrap());
        assert!(parse(&bytes, 0, CrcCheck::Verify).is_ok());
        assert_eq!(
            bytes,
            encoded(&NewRecord::new(RecordFields { record_crc: true, ..fields }).unwrap())
        );
    }
}

/// If a record has no CRC of its own, a reader would take the end of these properties for one. It
/// would then refuse an acknowledged message as damaged.
#[test]
fn properties_that_end_as_a_record_crc_are_refused() {
    let crc = record_crc_property(7);
    let no_number = b"__CRC32#\x01t's\x02TAGS\x01a\x02";
    let first = [b"a\x01b\x02".as_slice(), &crc].concat();
    for raw in [crc.as_slice(), no_number, &first] {
        let mut fields = other_fields();
        fields.properties = PropertySource::raw(raw);
        let error = NewRecord::new(fields).unwrap_err();
        assert_eq!(error.status(), Status::PropertiesIllegal);
        // Before another property, or before the record's own CRC, it is an ordinary property.
        fields.record_crc = true;
        assert!(NewRecord::new(fields).is_ok());
        fields.record_crc = false;
        fields.properties.tag = Some("t");
        assert!(NewRecord::new(fields).is_ok());
    }
}

#[test]
fn any_bytes_are_refused_or_read_without_panic() {
    use proptest::prelude::*;
    proptest!(|(mut bytes in prop::collection::vec(any::<u8>(), 0..300), version: bool)| {
        if bytes.len() > 8 {
            let magic = if version { MAGIC_V1 } else { MAGIC_V2 };
            bytes[4..8].copy_from_slice(&magic.to_be_bytes());
            let size = bytes.len() as u32;
            bytes[..4].copy_from_slice(&size.to_be_bytes());
        }
        if let Ok(Parsed::Record(layout)) = parse(&bytes, 0, CrcCheck::Skip) {
            let view = RecordView::new(&bytes, layout);
            prop_assert!(view.body().len() + view.topic().len() <= bytes.len());
            let _ = view.properties().count();
        }
    });
}

/// The fast and the thorough parser give the same result, also if bytes or lengths are wrong.
#[test]
fn usual_records_are_read_as_all_are() {
    use proptest::prelude::*;
    let whole = [encoded(&example(false)), encoded(&example(true))];
    for bytes in &whole {
        assert_eq!(
            usual_layout(bytes, 0),
            Some(expect_layout(parse_any(bytes, 0, CrcCheck::Skip)))
        );
    }
    // Any position, and the positions of sizes, lengths and offsets.
    let places = prop_oneof![0..200usize, prop::sample::select(vec![3, 35, 39, 87, 93, 103, 104])];
    let changes = prop::collection::vec((places, any::<u8>()), 0..4);
    proptest!(|(record in prop::sample::select(whole.to_vec()), changes in changes,
                cut in 0usize..4, offset in 0u64..2)| {
        let mut bytes = record;
        for (at, value) in changes {
            let at = at % bytes.len();
            bytes[at] = value;
        }
        let readable = &bytes[..bytes.len() - cut];
        for crc in [CrcCheck::Skip, CrcCheck::Verify] {
            prop_assert_eq!(parse(readable, offset, crc), parse_any(readable, offset, crc));
        }
    });
}

/// Lengths that are too large for a signed field are illegal, even if everything else agrees with
/// them.
#[test]
fn the_quick_check_takes_only_what_the_full_one_takes() {
    for record_crc in [false, true] {
        let good = encoded(&example(record_crc));
        assert!(parse_usual(&good, 0, CrcCheck::Verify).is_some());
        for (index, bit) in (0..good.len()).flat_map(|index| (0..8).map(move |bit| (index, bit))) {
            let mut bytes = good.clone();
            bytes[index] ^= 1 << bit;
            if let Some(layout) = parse_usual(&bytes, 0, CrcCheck::Verify) {
                assert_eq!(expect_layout(parse(&bytes, 0, CrcCheck::Verify)), layout);
            }
        }
    }
}

#[test]
fn lengths_beyond_their_fields_are_not_usual() {
    let refused = |mut bytes: Vec<u8>| {
        let size = bytes.len() as u32;
        bytes[..4].copy_from_slice(&size.to_be_bytes());
        assert!(parse_any(&bytes, 0, CrcCheck::Skip).is_err());
        assert_eq!(parse(&bytes, 0, CrcCheck::Skip), parse_any(&bytes, 0, CrcCheck::Skip));
    };
    let bytes = encoded(&NewRecord::new(usual_fields()).unwrap());
    let topic_at = 88 + usual_fields().body.len();
    let topic_bytes = usize::from(bytes[topic_at]);
    let mut long_topic = bytes.clone();
    long_topic[topic_at] = 128;
    long_topic.splice(topic_at + 1..topic_at + 1, vec![b't'; 128 - topic_bytes]);
    refused(long_topic);
    let properties_at = topic_at + 1 + topic_bytes;
    let mut long_properties = bytes;
    long_properties.truncate(properties_at);
    long_properties.extend_from_slice(&0x8000u16.to_be_bytes());
    long_properties.extend_from_slice(&[b'p'; 0x8000]);
    refused(long_properties);
}

fn usual_fields() -> RecordFields<'static> {
    RecordFields { born_host: host("10.0.0.1:1"), ..other_fields() }
}

fn expect_layout(parsed: std::result::Result<Parsed, Defect>) -> RecordLayout {
    match parsed {
        Ok(Parsed::Record(layout)) => layout,
        other => panic!("{other:?}"),
    }
}
