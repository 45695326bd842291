//! What a broker sends to the client of a cluster: frames, their headers, and records.

use cairnlog::Message;
use cairnlog::fuzzing::{Place, answered, encode_record};

use crate::input::Input;
use crate::record::read_all_fields;

/// Reads any bytes, or builds answers, reads them again and damages them.
pub fn run(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    if input.flag() {
        built(&mut input);
    } else {
        read(input.take_rest());
    }
}

/// The code of each answer, with the bodies of its records.
fn read(frames: &[u8]) -> Vec<(i64, Vec<Vec<u8>>)> {
    let body = |message: &cairnlog::MessageView| {
        read_all_fields(&message.record());
        message.record().body().to_vec()
    };
    answered(frames).iter().map(|(code, found)| (*code, found.iter().map(body).collect())).collect()
}

fn record(body: &[u8], input: &mut Input<'_>) -> Vec<u8> {
    let place = Place {
        physical_offset: input.u8().into(),
        queue_offset: input.u8().into(),
        store_timestamp_ms: 0,
        store_host: input.pick(&["127.0.0.1:10911", "[::1]:10911"]).parse().expect("an address"),
        record_crc: input.flag(),
    };
    encode_record(&Message::new("", body), b"t", &[], place).expect("a small record")
}

/// Its header is JSON, or RocketMQ's binary form without remark and fields.
fn frame(code: u8, is_binary: bool, body: &[u8]) -> Vec<u8> {
    let header = if is_binary {
        [&[0, code][..], &[0; 19]].concat()
    } else {
        format!(r#"{{"code":{code},"extFields":{{"popTime":"1"}}}}"#).into_bytes()
    };
    let lengths = [4 + header.len() + body.len(), usize::from(is_binary) << 24 | header.len()];
    let lengths = lengths.map(|length| (length as u32).to_be_bytes());
    [lengths.as_flattened(), &header, body].concat()
}

fn built(input: &mut Input<'_>) {
    let mut frames = Vec::new();
    let mut wanted = Vec::new();
    for _ in 0..=input.below(4) {
        let code = input.u8();
        let is_binary = input.flag();
        let bodies: Vec<_> = (0..input.below(4)).map(|_| input.some_bytes().to_vec()).collect();
        let records: Vec<_> = bodies.iter().flat_map(|body| record(body, input)).collect();
        frames.extend(frame(code, is_binary, &records));
        wanted.push((code.into(), bodies));
    }
    assert_eq!(read(&frames), wanted);
    let at = input.below(frames.len());
    assert!(wanted.starts_with(&read(&frames[..at])), "a frame that is cut was accepted");
    frames[at] ^= input.u8() | 1;
    let is_known = |body: &Vec<u8>| wanted.iter().any(|(_, bodies)| bodies.contains(body));
    assert!(read(&frames).iter().flat_map(|(_, bodies)| bodies).all(is_known));
}
