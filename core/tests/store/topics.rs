//! Topics with a fixed number of queues, and reading a topic over all its queues.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cairnlog::{
    ANY_QUEUE, AppendResult, Compression, ConsumerOptions, EncodedBatch, Filter, Message,
    MessageView, QueueOffset, ReadRequest, StartFrom, Status, Store, encode_batch,
};

use crate::common::{LONG, patient_options, wait_until};
use crate::roles::{AppendEncoded, TestStore};

in_each_role!(
    messages_without_a_queue_are_spread,
    messages_with_the_same_key_stay_together,
    a_pack_goes_to_the_queue_of_the_key_of_its_messages,
    encoded_messages_go_to_no_other_topic_or_queue,
    wrong_numbers_of_queues_are_refused,
    a_scan_selects_a_topic_over_all_queues,
    files_go_when_all_groups_have_had_them,
    a_queue_that_a_group_has_not_read_keeps_its_files,
    dead_letters_and_retries_keep_their_files,
);

fn open(path: &std::path::Path) -> TestStore {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 16;
    TestStore::open(path, &options).unwrap()
}

fn any(topic: &str) -> Message<'_> {
    Message::new(topic, b"x").queue_id(ANY_QUEUE)
}

/// Returns the queues that messages without keys get.
fn queues(store: &Store, topic: &str, count: usize) -> Vec<i32> {
    (0..count).map(|_| store.append(&any(topic)).unwrap().queue_id).collect()
}

/// Reads a message through its queue, as a cluster can.
fn stored(store: &Store, topic: &str, placed: &AppendResult) -> MessageView {
    let request = ReadRequest::new(topic, placed.queue_id, placed.queue_offset.get().cast_signed());
    let read = || store.read(&request).unwrap();
    wait_until(|| !read().messages().is_empty());
    read().messages()[0].clone()
}

fn messages_without_a_queue_are_spread() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    assert_eq!(queues(&store, "orders", 3), [0, 0, 0]);
    store.create_topic("orders", 4).unwrap();
    assert_eq!(queues(&store, "orders", 5), [0, 1, 2, 3, 0]);
    assert_eq!(queues(&store, "others", 3), [0, 0, 0]);
    store.close().unwrap();
    let store = open(directory.path());
    assert_eq!(queues(&store, "orders", 5), [0, 1, 2, 3, 0]);
    store.create_topic("orders", 2).unwrap();
    assert_eq!(queues(&store, "orders", 4), [0, 1, 0, 1]);
    // All ways to append spread.
    for message in [any("orders"), any("orders").expires(LONG)] {
        let mut results = Vec::new();
        store.append_many(&[message; 2], &mut results).unwrap();
        assert_eq!(results.iter().map(|placed| placed.queue_id).collect::<Vec<_>>(), [0, 1]);
    }
    let items = encode_batch(&[any("orders")]).unwrap();
    let batch = |_| EncodedBatch { shared: any("orders"), items: &items };
    let placed = [0, 1].map(|n| store.append_batch(&batch(n)).unwrap().queue_id);
    assert_eq!(placed, [0, 1]);
    let committed = [0, 1].map(|_| store.begin_transaction(&any("orders")).unwrap().commit());
    assert_eq!(committed.map(|placed| placed.unwrap().queue_id), [0, 1]);
}

fn messages_with_the_same_key_stay_together() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.create_topic("orders", 8).unwrap();
    let mut found: BTreeMap<String, BTreeSet<i32>> = BTreeMap::new();
    for number in 0..200 {
        let key = format!("customer-{}", number % 50);
        let placed = store.append(&any("orders").keys(&[&key, "all"])).unwrap();
        found.entry(key).or_default().insert(placed.queue_id);
    }
    assert!(found.values().all(|queues| queues.len() == 1));
    assert_eq!(found.values().flatten().collect::<BTreeSet<_>>().len(), 8);
}

fn a_pack_goes_to_the_queue_of_the_key_of_its_messages() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.create_topic("orders", 4).unwrap();
    let plain = Message { body: &[b'x'; 200], ..any("orders") };
    let [ada, bob] = [plain.keys(&["ada"]), plain.keys(&["bob"])];
    let [of_ada, of_bob] = [ada, bob].map(|message| store.append(&message).unwrap().queue_id);
    assert_ne!(of_ada, of_bob);
    for compression in [Compression::None, Compression::Zstd] {
        let queues_of = |shared: Message<'_>, messages: [Message<'_>; 2]| {
            let batch = EncodedBatch { shared, items: &encode_batch(&messages).unwrap() };
            let mut ids = [(); 4].map(|()| {
                let placed = store.append_packed(&batch, compression).unwrap();
                let pack = stored(&store, "orders", &placed);
                assert_eq!(pack.property("KEYS").as_deref(), shared.keys.first().copied());
                placed.queue_id
            });
            ids.sort_unstable();
            ids
        };
        assert_eq!(queues_of(plain, [ada, plain.keys(&["ada", "more"])]), [of_ada; 4]);
        assert_eq!(queues_of(bob, [ada; 2]), [of_bob; 4]);
        assert_eq!(queues_of(plain.queue_id(of_bob), [ada; 2]), [of_bob; 4]);
        for mixed in [[plain; 2], [ada, plain], [ada, bob]] {
            assert_eq!(queues_of(plain, mixed), [0, 1, 2, 3]);
        }
    }
}

fn encoded_messages_go_to_no_other_topic_or_queue() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let pack =
        |store: &Store, batch: &EncodedBatch<'_>| store.append_packed(batch, Compression::None);
    let calls: [(_, AppendEncoded<'_>); 3] =
        [("batch", &Store::append_batch), ("inner", &Store::append_inner_batch), ("pack", &pack)];
    for (topic, call) in calls {
        let append = |shared, message| {
            call(&store, &EncodedBatch { shared, items: &encode_batch(&[message; 2]).unwrap() })
        };
        let third = any(topic).queue_id(3);
        for (shared, message, field) in [
            (any(topic), any("other"), "topic"),
            (any(topic), third, "queue_id"),
            (third.queue_id(0), third, "queue_id"),
        ] {
            let error = append(shared, message).unwrap_err();
            assert_eq!(error.status(), Status::BatchIllegal);
            assert!(error.to_string().contains(&format!("another {field}")), "{error}");
        }
        let mut bodies = BTreeSet::new();
        for message in [third, third.queue_id(0), any(topic), any("")] {
            let placed = append(third, message).unwrap();
            bodies.insert(stored(&store, topic, &placed).body().to_vec());
        }
        assert_eq!(bodies.len(), 1);
    }
}

fn wrong_numbers_of_queues_are_refused() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    for number in [0, 1025] {
        let error = store.create_topic("orders", number).unwrap_err();
        assert_eq!(error.status(), Status::InvalidArgument);
    }
    assert_eq!(store.create_topic("or ders", 4).unwrap_err().status(), Status::TopicIllegal);
    let refused = store.append(&Message::new("orders", b"x").queue_id(-2)).unwrap_err();
    assert_eq!(refused.status(), Status::QueueIdIllegal);
}

fn a_scan_selects_a_topic_over_all_queues() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.create_topic("orders", 4).unwrap();
    for number in 0..100 {
        let body = format!("{number:03}");
        let topic = ["orders", "others"][number % 2];
        let tag = ["new", "old"][number / 2 % 2];
        store.append(&Message::new(topic, body.as_bytes()).queue_id(ANY_QUEUE).tag(tag)).unwrap();
    }
    let undone = store.begin_transaction(&any("orders")).unwrap();
    undone.rollback().unwrap();
    let read = |topic, filter: Filter| -> Vec<usize> {
        let messages = store.scan(store.min_offset()).unwrap().select(topic, filter);
        messages.map(|message| message.unwrap().text().unwrap().parse().unwrap()).collect()
    };
    assert_eq!(read(Some("orders"), Filter::all()), (0..100).step_by(2).collect::<Vec<_>>());
    let new = Filter::tags("new").unwrap();
    assert_eq!(read(Some("orders"), new.clone()), (0..100).step_by(4).collect::<Vec<_>>());
    assert_eq!(read(None, new).len(), 50);
    // It waits for the next message, but not for those of other topics.
    let mut scan = store.scan(store.max_offset()).unwrap().select(Some("orders"), Filter::all());
    store.append(&any("others")).unwrap();
    assert!(scan.next_timeout(Duration::from_millis(1)).unwrap().is_none());
    let placed = store.append(&any("orders")).unwrap();
    let found = scan.next_timeout(LONG).unwrap().unwrap();
    assert_eq!(found.physical_offset(), placed.physical_offset);
}

/// The log has files of 64 KiB. They go when all groups have had their messages.
fn files_go_when_all_groups_have_had_them() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let body = [b'x'; 1000];
    for _ in 0..500 {
        store.append(&Message::new("orders", &body)).unwrap();
    }
    assert_eq!(store.remove_consumed().unwrap().files, 0, "no group consumes the topic");
    let mut options = ConsumerOptions::of_topic("orders");
    options.start_from = StartFrom::First;
    let groups = ["billing", "shipping"].map(|name| store.consumer(name, options.clone()).unwrap());
    let take = |which: usize, count: usize| {
        for _ in 0..count / 10 {
            for delivery in groups[which].poll(10, LONG).unwrap() {
                assert!(groups[which].acknowledge(&delivery));
            }
        }
    };
    take(0, 500);
    assert_eq!(store.remove_consumed().unwrap().files, 0, "shipping has had nothing");
    take(1, 300);
    let removed = store.remove_consumed().unwrap().files;
    assert!((4..=5).contains(&removed), "{removed}");
    let first = store.queue_range("orders", 0).unwrap().unwrap().start.get();
    assert!((200..=300).contains(&first), "{first}");
    take(1, 200);
    assert!(store.remove_consumed().unwrap().files > 0);
    // A topic without a group keeps its file, and all after it.
    store.append(&Message::new("audit", b"x")).unwrap();
    for _ in 0..500 {
        store.append(&Message::new("orders", &body)).unwrap();
    }
    (0..2).for_each(|which| take(which, 500));
    assert!(store.remove_consumed().unwrap().files <= 1);
    assert_eq!(store.queue_range("audit", 0).unwrap().unwrap().start.get(), 0);
    assert!(store.scan(store.min_offset()).unwrap().any(|it| it.unwrap().topic() == "audit"));
}

fn a_queue_that_a_group_has_not_read_keeps_its_files() {
    for has_priorities in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let store = open(directory.path());
        if has_priorities {
            store.create_priority_topic("orders", 2).unwrap();
        }
        for number in 0..200 {
            let message = Message::new("orders", &[7; 1000]);
            let queue = number < 100;
            let message = if has_priorities {
                message.priority(queue.into())
            } else {
                message.queue_id(queue.into())
            };
            store.append(&message).unwrap();
        }
        store.flush().unwrap();
        assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
        let removed_after = |group, queue_id| {
            store.commit_offset(group, "orders", queue_id, QueueOffset::new(100)).unwrap();
            store.remove_consumed().unwrap().files
        };
        assert_eq!(removed_after("report", 0), 0, "nobody has read queue 1");
        assert_eq!(removed_after("billing", 1), 0, "report has not read queue 1");
        assert_eq!(removed_after("report", 1), 1, "billing has not read queue 0");
        assert_eq!(removed_after("billing", 0), 2);
    }
}

fn dead_letters_and_retries_keep_their_files() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let mut options = ConsumerOptions::of_topic("orders");
    options.start_from = StartFrom::First;
    options.max_reconsume_times = 0;
    store.append(&Message::new("orders", b"fails")).unwrap();
    let consumer = store.consumer("billing", options.clone()).unwrap();
    consumer.retry_later(&consumer.poll(1, LONG).unwrap()[0]).unwrap();
    drop(consumer);
    let removed_after_more = |end| {
        for _ in 0..100 {
            store.append(&Message::new("orders", &[7; 1000])).unwrap();
        }
        store.flush().unwrap();
        assert!(store.wait_dispatched(store.max_offset(), LONG).unwrap());
        store.commit_offset("billing", "orders", 0, QueueOffset::new(end)).unwrap();
        store.remove_consumed().unwrap().files
    };
    assert_eq!(removed_after_more(101), 0, "the dead letter is in the first file");
    assert_eq!(store.retry_dead_letters("billing").unwrap(), 1);
    assert_eq!(removed_after_more(201), 1, "the retry is in the second file");
    let consumer = store.consumer("billing", options).unwrap();
    assert_eq!(consumer.poll(1, LONG).unwrap()[0].message().body(), b"fails");
}
