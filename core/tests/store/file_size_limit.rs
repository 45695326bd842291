//! The limit of the process on the size of files.

use std::path::PathBuf;
use std::sync::{Arc, mpsc};

use cairnlog::{
    Completion, CompletionSink, EncodedBatch, FlushMode, Message, Status, Store, StoreOptions,
    encode_batch_item,
};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::alone::ran_in_own_process;

fn limit_to(bytes: Option<u64>) {
    let usual = getrlimit(Resource::Fsize);
    setrlimit(Resource::Fsize, Rlimit { current: bytes, ..usual }).unwrap();
}

/// Writes more than the limit on a thread of the store, and sends the error code.
struct Writes(PathBuf, mpsc::Sender<Option<i32>>);

impl CompletionSink for Writes {
    fn complete(&self, _: Vec<Completion>) {
        limit_to(Some(1000));
        let written = std::fs::write(&self.0, [1; 2000]);
        limit_to(getrlimit(Resource::Fsize).maximum);
        self.1.send(written.unwrap_err().raw_os_error()).unwrap();
    }
}

/// A write beyond `RLIMIT_FSIZE` returns an error and also sends SIGXFSZ. This signal kills a
/// process that does not handle it, so the store must return the error without the signal.
#[test]
fn a_limit_on_file_sizes_is_an_error_and_no_signal() {
    if ran_in_own_process() {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let options = StoreOptions::from_properties(
        "segment_size_bytes=262144\nmax_hash_slot_num=100\nmax_index_num=100\n\
         consume_queue_file_size_bytes=2000\nsync_flush_timeout_ms=60s\n",
    );
    let (mut options, _) = options.unwrap();
    let usual = getrlimit(Resource::Fsize);
    for bytes in [0, 3, 4095] {
        limit_to(Some(bytes));
        let error = Store::open(directory.path(), &options).unwrap_err();
        assert_eq!(error.status(), Status::FileTooLarge, "{bytes}: {error}");
        assert_eq!(error.os_code(), Some(libc::EFBIG));
    }
    limit_to(Some(100_000));
    let store = Store::open(directory.path(), &options).unwrap();
    let body = vec![1; 1000];
    for _ in 0..2 {
        let error = store.append(&Message::new("t", &body)).unwrap_err();
        assert_eq!((error.status(), error.appended()), (Status::FileTooLarge, None), "{error}");
    }
    limit_to(usual.current);
    for number in 0..1000 {
        assert_eq!(store.append(&Message::new("t", &body)).unwrap().queue_offset.get(), number);
    }
    // Appends can still fill files that already have their full size.
    limit_to(Some(1000));
    let error = loop {
        if let Err(error) = store.append(&Message::new("t", &body)) {
            break error;
        }
    };
    assert_eq!(error.status(), Status::FileTooLarge);
    limit_to(usual.current);
    store.append(&Message::new("t", &body)).unwrap();
    store.close().unwrap();
    // The limit can become lower while a thread of the store writes.
    options.flush_mode = FlushMode::Sync;
    let store = Store::open(directory.path(), &options).unwrap();
    let (sender, written) = mpsc::channel();
    let sink: Arc<dyn CompletionSink> = Arc::new(Writes(directory.path().join("file"), sender));
    store.append_to_sink(&Message::new("t", b"x"), &sink, 0).unwrap();
    assert_eq!(written.recv().unwrap(), Some(libc::EFBIG));
}

/// Such records wait in a buffer, and their write must not fail.
#[test]
fn a_lower_limit_does_not_fence_a_store_with_buffers() {
    if ran_in_own_process() {
        return;
    }
    let usual = getrlimit(Resource::Fsize).current;
    for buffers in ["flush_mode=sync", "transient_store_pool_enable=true"] {
        let directory = tempfile::tempdir().unwrap();
        let text = format!("segment_size_bytes=262144\nsync_flush_timeout_ms=60s\n{buffers}");
        let (options, _) = StoreOptions::from_properties(&text).unwrap();
        let store = Store::open(directory.path(), &options).unwrap();
        let body = vec![1; 1000];
        let message = Message::new("t", &body);
        let mut items = Vec::new();
        (0..2).for_each(|_| encode_batch_item(&mut items, 0, &body, &[]).unwrap());
        store.append(&message).unwrap();
        limit_to(Some(10_000));
        let mut stored = 1;
        let error = loop {
            match store
                .append_batch(&EncodedBatch { shared: Message::new("t", b""), items: &items })
            {
                Ok(_) => stored += 2,
                Err(error) => break error,
            }
        };
        assert_eq!((error.status(), error.appended()), (Status::FileTooLarge, None), "{error}");
        store.flush().unwrap();
        limit_to(usual);
        store.append(&message).unwrap();
        store.close().unwrap();
        let store = Store::open(directory.path(), &options).unwrap();
        let found = store.scan(store.min_offset()).unwrap().map(Result::unwrap);
        assert_eq!(found.filter(|it| it.body() == body).count(), stored + 1, "{buffers}");
    }
}
