//! Appends that name the queue offset which they must get, and the queue that a batch goes to.

use std::time::Duration;

use cairnlog::{
    ANY_QUEUE, AppendResult, EncodedBatch, Message, QueueOffset, Result, Status, Store,
    encode_batch,
};

use crate::common::{copy_of, patient_options};
use crate::roles::{TestStore, open_small};

in_each_role!(
    only_the_append_that_names_the_next_offset_is_stored,
    of_the_appends_that_race_for_an_offset_one_gets_it,
    the_offset_outlives_retention_and_a_kill,
    a_conditional_append_needs_a_queue_and_has_no_delay,
    a_repeated_unique_key_is_no_conflict,
    a_batch_goes_to_the_queue_of_its_key,
    a_batch_replaces_no_tag_key_or_property_of_a_message,
);

fn append_if(store: &Store, message: &Message<'_>, queue_offset: u64) -> Result<AppendResult> {
    store.append_if(message, QueueOffset::new(queue_offset))
}

fn batch_if(store: &Store, queue_offset: u64) -> Result<AppendResult> {
    let shared = Message::new("t", b"event").queue_id(ANY_QUEUE);
    let batch = EncodedBatch { shared, items: &encode_batch(&[shared; 3])? };
    store.append_batch_if(&batch, QueueOffset::new(queue_offset))
}

/// The next queue offset that the error of a refused append names.
#[track_caller]
fn conflict(refused: Result<AppendResult>) -> u64 {
    let error = refused.unwrap_err();
    assert_eq!(error.status(), Status::Conflict, "{error}");
    error.next_queue_offset().unwrap().get()
}

fn only_the_append_that_names_the_next_offset_is_stored() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let event = Message::new("t", b"event");
    assert_eq!(conflict(append_if(&store, &event, 1)), 0);
    assert!(store.topics().unwrap().is_empty());
    assert_eq!(append_if(&store, &event, 0).unwrap().queue_offset.get(), 0);
    assert_eq!(batch_if(&store, 1).unwrap().message_count, 3);
    let end = store.max_offset();
    for wrong in [0, 3, 5, u64::MAX] {
        assert_eq!(conflict(append_if(&store, &event, wrong)), 4);
        assert_eq!(conflict(batch_if(&store, wrong)), 4);
    }
    assert_eq!(store.max_offset(), end);
    store.append(&event).unwrap();
    assert_eq!(conflict(append_if(&store, &event, 4)), 5);
    assert_eq!(conflict(append_if(&store, &event.queue_id(1), 5)), 0);
}

fn of_the_appends_that_race_for_an_offset_one_gets_it() {
    const EACH: u64 = 200;
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let count = |store: &Store| {
        let mut next = 0u64;
        let mut stored = 0;
        while stored < EACH {
            next = match append_if(store, &Message::new("t", &next.to_be_bytes()), next) {
                Ok(_) => {
                    stored += 1;
                    next + 1
                }
                refused => conflict(refused),
            };
        }
    };
    std::thread::scope(|scope| {
        for store in [&*store, &*store, store.leader()] {
            scope.spawn(move || count(store));
        }
    });
    let found = store.scan(store.min_offset()).unwrap().map(|it| it.unwrap().body().to_vec());
    assert!(found.eq((0..3 * EACH).map(|number| number.to_be_bytes().to_vec())));
}

fn the_offset_outlives_retention_and_a_kill() {
    [true, false].into_iter().for_each(outlive_retention_and_a_kill);
}

fn outlive_retention_and_a_kill(has_queues: bool) {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    options.consume_queue_enable = has_queues;
    let store = TestStore::open(directory.path(), &options).unwrap();
    batch_if(&store, 0).unwrap();
    for _ in 0..3 {
        store.append(&Message::new("other", &vec![7; 600_000])).unwrap();
    }
    assert_eq!(store.remove_before(store.max_offset()).unwrap().files, 2);
    let killed = copy_of(directory.path());
    store.close().unwrap();
    for path in [directory.path(), killed.path()] {
        let store = TestStore::open(path, &options).unwrap();
        assert_eq!(conflict(batch_if(&store, 0)), 3);
        batch_if(&store, 3).unwrap();
    }
}

fn a_conditional_append_needs_a_queue_and_has_no_delay() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    store.create_topic("t", 4).unwrap();
    let event = Message::new("t", b"event").queue_id(ANY_QUEUE);
    let keyed = event.keys(&["account-7"]);
    let prepared = Message { sys_flag: 4, ..keyed };
    for refused in [event, keyed.delay(Duration::from_secs(9)), keyed.delay_level(1), prepared] {
        let error = append_if(&store, &refused, 0).unwrap_err();
        assert_eq!(error.status(), Status::InvalidArgument, "{error}");
    }
    assert_eq!(batch_if(&store, 0).unwrap_err().status(), Status::InvalidArgument);
    assert_eq!(store.max_offset().get(), 0);
    let queue_id = store.append(&keyed).unwrap().queue_id;
    assert_eq!(append_if(&store, &keyed, 1).unwrap().queue_id, queue_id);
}

fn a_repeated_unique_key_is_no_conflict() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let event = Message::new("t", b"event");
    let first = append_if(&store, &event.unique_key("a"), 0).unwrap();
    let again = append_if(&store, &event.unique_key("a"), 0).unwrap();
    assert!(again.is_repeated && again.physical_offset == first.physical_offset);
    // The key of a refused append stays free.
    assert_eq!(conflict(append_if(&store, &event.unique_key("b"), 0)), 1);
    assert!(!append_if(&store, &event.unique_key("b"), 1).unwrap().is_repeated);
}

fn a_batch_goes_to_the_queue_of_its_key() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    store.create_topic("t", 4).unwrap();
    let plain = Message::new("t", b"event").queue_id(ANY_QUEUE);
    let keyed = plain.keys(&["account-7", "more"]);
    let queues_of = |shared: Message<'_>, messages: [Message<'_>; 2]| {
        let batch = EncodedBatch { shared, items: &encode_batch(&messages).unwrap() };
        let mut ids = [(); 4].map(|()| store.append_batch(&batch).unwrap().queue_id);
        ids.sort_unstable();
        ids
    };
    let of_key = store.append(&keyed).unwrap().queue_id;
    assert_eq!(queues_of(plain, [keyed, plain.keys(&["account-7"])]), [of_key; 4]);
    let other = (of_key + 1) % 4;
    assert_eq!(queues_of(plain.queue_id(other), [keyed; 2]), [other; 4]);
    let named = plain.keys(&["account-8"]);
    assert_eq!(queues_of(named, [plain, named]), [store.append(&named).unwrap().queue_id; 4]);
    for mixed in [[plain; 2], [keyed, plain], [keyed, named]] {
        assert_eq!(queues_of(plain, mixed), [0, 1, 2, 3]);
    }
}

fn a_batch_replaces_no_tag_key_or_property_of_a_message() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_small(directory.path());
    let plain = Message::new("t", b"event");
    let own = plain.tag("new").keys(&["ada"]).properties(&[("shop", "north")]);
    let items = &encode_batch(&[plain, own]).unwrap();
    let others = [
        ("TAGS", plain.tag("old")),
        ("KEYS", plain.keys(&["bob"])),
        ("shop", plain.properties(&[("shop", "south")])),
    ];
    for (name, shared) in others {
        let error = store.append_batch(&EncodedBatch { shared, items }).unwrap_err();
        assert_eq!(error.status(), Status::BatchIllegal);
        assert!(error.to_string().contains(name), "{error}");
    }
    assert_eq!(store.max_offset().get(), 0);
    store.append_batch(&EncodedBatch { shared: own, items }).unwrap();
}
