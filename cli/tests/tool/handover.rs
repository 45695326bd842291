//! `handover`: a store gets what a broker needs. `tests/rocketmq/test_stock_handover.py` lets one
//! continue with it.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::common::*;
use cairnlog::{ConsumerOptions, Message, Store, StoreOptions};

#[test]
fn a_broker_gets_the_sizes_of_the_files_and_all_groups() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().canonicalize().unwrap().join("shop");
    let mut options = StoreOptions::default();
    options.segment_size_bytes = 65_536;
    options.consume_queue_file_size_bytes = 2000;
    options.max_hash_slot_num = 100;
    options.max_index_num = 400;
    let store = Store::open(&path, &options).unwrap();
    let consumer = store.consumer("billing", ConsumerOptions::of_topic("orders")).unwrap();
    store.append(&Message::new("orders", b"20 pears").keys(&["42"])).unwrap();
    for delivery in consumer.poll(1, PATIENCE).unwrap() {
        consumer.acknowledge(&delivery);
    }
    consumer.close();
    store.append(&Message::new("orders", b"later").delay(Duration::from_secs(3600))).unwrap();
    store.close().unwrap();
    let store = path.to_str().unwrap();
    fs::create_dir(path.join("rocksdbstore")).unwrap();

    let check = run(&["handover", store, "--check"]);
    assert!(stdout_of(&check).contains("mappedFileSizeCommitLog=65536\n"), "{check:?}");
    assert!(!path.join("broker.conf").exists() && path.join("rocksdbstore").exists());

    let arguments = ["handover", store, "--address", "10.0.0.7:10911", "--namesrv", "names:9876"];
    let printed = stdout_of(&run(&arguments)).to_owned();
    assert!(printed.starts_with("1 delayed messages wait."), "{printed}");
    assert!(printed.contains(&format!("mqbroker -c {store}/broker.conf\n")), "{printed}");
    let conf = fs::read_to_string(path.join("broker.conf")).unwrap();
    for line in [
        "brokerName=shop",
        "brokerIP1=10.0.0.7",
        "namesrvAddr=names:9876",
        "mappedFileSizeCommitLog=65536",
        "mappedFileSizeConsumeQueue=2000",
        "maxHashSlotNum=100",
        "maxIndexNum=400",
        "messageDelayLevel=1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h",
        "enabledAppendPropCRC=true",
    ] {
        assert!(conf.lines().any(|found| found == line), "{line} is not in {conf}");
    }
    let config = |name| fs::read_to_string(Path::new(store).join("config").join(name)).unwrap();
    assert!(config("subscriptionGroup.json").contains(r#""groupName":"billing""#));
    assert!(config("topics.json").contains("%RETRY%billing"));
    // Messages without a queue id stay in the first queue.
    let orders = cairnlog::Topics::read(&path).unwrap().get("orders").unwrap();
    assert_eq!((orders.read_queue_nums, orders.write_queue_nums), (8, 1));
    assert!(printed.contains("  rocketmq://names:9876\n"), "{printed}");
    assert!(printed.contains("whole seconds") && !printed.contains("priorities"), "{printed}");
    assert!(path.join("rocksdbstore.1").exists() && !path.join("rocksdbstore").exists());
    // The store opens as before, also with the options of the broker.
    stdout_of(&run(&["cat", store, "--conf", &format!("{store}/broker.conf")]));
}
