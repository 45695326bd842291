//! What a client of a shared store sends to its leader: requests with any values, and other bytes.
//! For every input, other processes continue, and find everything that was acknowledged.

use std::io::{Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use cairnlog::{Message, PhysicalOffset, Store, StoreOptions};

use crate::input::Input;
use crate::scratch;

/// The first request on a connection: its length, its number, two protocols, and an empty version.
const HELLO: [u8; 17] = [13, 0, 0, 0, 0, 11, 0, 0, 0, 11, 0, 0, 0, 0, 0, 0, 0];
/// A request that each leader answers.
const POSITIONS: [u8; 5] = [1, 0, 0, 0, 10];
/// How long to wait for an answer. Some requests wait for messages that never come.
const PATIENCE: Duration = Duration::from_millis(20);

/// The requests and their fields: a `b`yte, a `f`lag, an `i`nteger with 32 bits or a `l`ong one, a
/// `s`tring, an `o`ptional string, a `t`ime or an `a`ddress that may be absent, lists of `k`eys, of
/// `p`airs, of messages in `h`and, of the `n`ext offsets in queues and of `e`rrors, a `r`eceipt,
/// and `m`essages to append.
const REQUESTS: [(u8, &str); 46] = [
    (1, "llbm"),
    (1, "llbm"),
    (1, "llbm"),
    (2, "lipf"),
    (4, ""),
    (10, ""),
    (11, ""),
    (12, "l"),
    (15, ""),
    (16, "si"),
    (17, "si"),
    (18, "si"),
    (20, ""),
    (21, "s"),
    (22, "ssi"),
    (23, "ssil"),
    (24, ""),
    (27, "sobl"),
    (29, "s"),
    (30, "lllisppffhn"),
    (31, "llhlllf"),
    (32, "llh"),
    (34, "llh"),
    (35, "lleft"),
    (36, "llrl"),
    (37, "llrl"),
    (38, "llrf"),
    (40, "llsil"),
    (42, "llff"),
    (44, "ll"),
    (51, "l"),
    (52, "l"),
    (63, "l"),
    (70, "oo"),
    (71, "ool"),
    (72, "ssbooi"),
    (74, "ss"),
    (91, "llssfl"),
    (92, "lls"),
    (93, "st"),
    (95, "st"),
    (100, "so"),
    (101, "so"),
    (102, "llss"),
    (105, "ssbobl"),
    (107, "ss"),
];

/// The request after which a connection has only appends. Its answer is one byte.
const GATHER: [u8; 5] = [1, 0, 0, 0, 4];
/// The fields of a message, and those that follow if it has more (`+`).
const MESSAGE: &str = "sis+";
const MORE: &str = "okpiitailifblotibfb";

/// Sends requests, and then appends as another member.
pub fn run(bytes: &[u8]) {
    let mut input = Input::new(bytes);
    let directory = scratch::directory();
    let mut options = StoreOptions::default();
    options.shared = true;
    options.segment_size_bytes = 1 << 16;
    let open = || Store::open(directory.path(), &options).expect("a store");
    let writer = open();
    let member = open();
    let before = member.append(&Message::new("good", b"before")).expect("an append");

    while !input.is_empty() {
        let mut socket = UnixStream::connect(directory.path().join("socket")).expect("a socket");
        socket.set_write_timeout(Some(PATIENCE)).expect("a time limit");
        let mut is_open = exchange(&mut socket, &HELLO) && exchange(&mut socket, &POSITIONS);
        assert!(is_open, "the leader has another protocol");
        socket.set_read_timeout(Some(PATIENCE)).expect("a time limit");
        while is_open && !input.is_empty() {
            is_open = exchange(&mut socket, &frame(&mut input));
        }
    }

    let after = member.append(&Message::new("good", b"after")).expect("an append");
    let found: Vec<_> = member
        .scan(PhysicalOffset::new(member.min_offset().get()))
        .expect("a scan")
        .map(|message| message.expect("a whole message"))
        .filter(|message| message.topic() == "good")
        .map(|message| (message.physical_offset(), message.record().body().to_vec()))
        .collect();
    assert!(found.contains(&(after.physical_offset, b"after".to_vec())));
    let is_kept = before.physical_offset >= member.min_offset();
    assert!(!is_kept || found.contains(&(before.physical_offset, b"before".to_vec())));
    member.close().expect("the member closes");
    writer.close().expect("the writer closes");
}

/// Sends a frame and reads the answer. Returns whether the connection is still open.
fn exchange(socket: &mut UnixStream, frame: &[u8]) -> bool {
    let mut length = [0; 4];
    let head = if frame == GATHER { &mut [0][..] } else { &mut length };
    if socket.write_all(frame).is_err() || socket.read_exact(head).is_err() {
        return false;
    }
    let mut answer = vec![0; u32::from_le_bytes(length) as usize];
    socket.read_exact(&mut answer).is_ok()
}

/// A request, or something like one.
fn frame(input: &mut Input<'_>) -> Vec<u8> {
    let mut frame = vec![0; 4];
    let kind = input.u8();
    if kind < 16 {
        frame.extend(input.some_bytes());
    } else {
        let (number, fields) = input.pick(&REQUESTS);
        frame.push(number);
        self::fields(&mut frame, fields, input);
    }
    let length = (frame.len() - 4) as u32;
    frame[..4].copy_from_slice(&length.to_le_bytes());
    if kind >= 240 {
        let at = input.below(frame.len());
        frame[at] ^= input.u8() | 1;
    }
    frame
}

fn fields(frame: &mut Vec<u8>, kinds: &str, input: &mut Input<'_>) {
    kinds.chars().for_each(|kind| field(frame, kind, input));
}

/// Adds a field of one of the kinds in [`REQUESTS`].
fn field(frame: &mut Vec<u8>, kind: char, input: &mut Input<'_>) {
    match kind {
        'k' => list(frame, "s", input),
        'p' => list(frame, "ss", input),
        'h' => list(frame, "r", input),
        'n' => list(frame, "sil", input),
        'e' => list(frame, "rss", input),
        'r' => fields(frame, "silliifll", input),
        '+' if input.flag() => {
            frame.push(1);
            fields(frame, MORE, input);
        }
        '+' => frame.push(0),
        'm' => {
            let kind = input.u8() % 5;
            frame.push(kind);
            match kind {
                0 => list(frame, MESSAGE, input),
                1 => fields(frame, &[MESSAGE, "sft"].concat(), input),
                2 => fields(frame, &[MESSAGE, "s"].concat(), input),
                3 => fields(frame, MESSAGE, input),
                _ => fields(frame, &[MESSAGE, "l"].concat(), input),
            }
        }
        'o' | 't' | 'a' => {
            let is_there = input.flag();
            frame.push(u8::from(is_there));
            match kind {
                _ if !is_there => {}
                't' => frame.extend(input.number().to_le_bytes()),
                'a' => {
                    text(frame, &[10, 0, 0, 1]);
                    frame.extend(80u32.to_le_bytes());
                }
                _ => text(frame, input.text().as_bytes()),
            }
        }
        's' => match input.u8() {
            // Short names, so that requests are about the same topics and groups.
            name @ 0..200 => text(frame, &[b'a' + name % 3]),
            _ => text(frame, input.some_bytes()),
        },
        'i' => frame.extend(input.i32().to_le_bytes()),
        // The numbers of consumers are often the same.
        'l' if input.flag() => frame.extend(u64::from(input.u8() % 3).to_le_bytes()),
        'l' => frame.extend(input.number().to_le_bytes()),
        'f' => frame.push(u8::from(input.flag())),
        _ => frame.push(input.u8() % 4),
    }
}

fn list(frame: &mut Vec<u8>, kinds: &str, input: &mut Input<'_>) {
    let count = u32::from(input.u8() % 4);
    frame.extend(count.to_le_bytes());
    for _ in 0..count {
        fields(frame, kinds, input);
    }
}

fn text(frame: &mut Vec<u8>, text: &[u8]) {
    frame.extend((text.len() as u32).to_le_bytes());
    frame.extend(text);
}
