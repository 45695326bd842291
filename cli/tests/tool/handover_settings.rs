//! `handover` passes on the options and the contents of a store, and respects the operator's file.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Output;
use std::time::Duration;

use crate::common::*;
use cairnlog::bindings::PropertiesFile;
use cairnlog::{ConsumerOffsets, ConsumerOptions, Message, Store, StoreOptions};
use tempfile::TempDir;

const HOUR: Duration = Duration::from_secs(3600);
const SMALL: &str = "segment_size_bytes=64K\nconsume_queue_file_size_bytes=2000\n\
                     max_hash_slot_num=100\nmax_index_num=400\n";

/// A store with one message.
struct Shop {
    directory: TempDir,
    path: PathBuf,
}

/// The results of a call that has succeeded.
struct Told {
    conf: PropertiesFile,
    printed: String,
    warnings: String,
}

impl Shop {
    fn new() -> Self {
        Self::named("shop")
    }

    fn named(name: impl AsRef<Path>) -> Self {
        let shop = Self::empty(name);
        shop.append("", &Message::new("orders", b"20 pears").keys(&["42"]));
        shop
    }

    fn empty(name: impl AsRef<Path>) -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self { path: directory.path().canonicalize().unwrap().join(name), directory }
    }

    fn open(&self, options: &str) -> Store {
        let (options, _) = StoreOptions::from_properties(&format!("{SMALL}{options}")).unwrap();
        Store::open(&self.path, &options).unwrap()
    }

    fn append(&self, options: &str, message: &Message<'_>) {
        let store = self.open(options);
        store.append(message).unwrap();
        store.close().unwrap();
    }

    fn conf(&self) -> PathBuf {
        self.path.join("broker.conf")
    }

    fn run(&self, arguments: &[&str]) -> Output {
        cairnlog(["handover"]).arg(&self.path).args(arguments).output().unwrap()
    }

    fn hand_over(&self, arguments: &[&str]) -> Told {
        let output = self.run(arguments);
        let printed = stdout_of(&output);
        let conf = PropertiesFile::parse(&fs::read(self.conf()).unwrap()).unwrap();
        Told { conf, printed, warnings: stderr(&output) }
    }

    fn hand_over_with(&self, options: &str) -> Told {
        self.hand_over(&["--conf", &conf_with(&self.directory, options)])
    }
}

impl Told {
    /// Checks settings, which spaces separate. A name alone must not be in the file.
    #[track_caller]
    fn has(&self, settings: &str) -> &Self {
        for setting in settings.split_whitespace() {
            let (name, value) = setting.split_once('=').unzip();
            assert_eq!(self.conf.get(name.unwrap_or(setting)), value, "{setting}");
        }
        self
    }

    /// Checks that there is one warning for each part, and no other.
    #[track_caller]
    fn warns(&self, parts: &[&str]) -> &Self {
        let has_all = parts.iter().all(|part| self.warnings.contains(part));
        assert!(has_all && self.warnings.lines().count() == parts.len(), "{}", self.warnings);
        self
    }
}

#[test]
fn the_broker_can_do_what_the_store_did() {
    let told = Shop::new().hand_over(&[]);
    told.has("recallMessageEnable=true timerMaxDelaySec=2147483647 timerPrecisionMs=1000")
        .has("timerEnableRetryUntilSuccess=true enablePropertyFilter=true")
        .has("enableRetryTopicV2=true retrieveMessageFromPopRetryTopicV1=false")
        .has("maxMessageSize=4259840 flushDiskType enableLmq")
        .warns(&[]);
    assert!(told.printed.contains("ports 10909, 10911 and 10912"), "{}", told.printed);
}

#[test]
fn options_keep_their_values() {
    let options = "flush_mode=sync\ntransaction_check_max=3\nappend_lock=spin\n\
                   append_record_crc=false\nsync_flush_timeout_ms=100d\nschedule_enable=false";
    Shop::new()
        .hand_over_with(options)
        .has("flushDiskType=SYNC_FLUSH transactionCheckMax=3 enabledAppendPropCRC=false")
        .has("useReentrantLockWhenPutMessage=false syncFlushTimeout=2147483647")
        .warns(&["syncFlushTimeout", "schedule_enable"]);
}

/// This test sets one option after the other, so it also covers those that are added later.
#[test]
fn each_option_that_a_broker_has_reaches_it() {
    // Other tests cover these. Their values come from the files, or depend on other options.
    let others = "storePathCommitLog readOnlyCommitLogStorePaths mappedFileSizeCommitLog \
                  mappedFileSizeConsumeQueue mapperFileSizeBatchConsumeQueue maxHashSlotNum \
                  maxIndexNum maxMessageSize flushDiskType messageDelayLevel deleteWhen \
                  haMasterAddress inSyncReplicas slaveTimeout";
    let mut options = String::new();
    let mut expected = String::new();
    for option in StoreOptions::table() {
        if option.rocketmq.is_empty() || others.split(' ').any(|it| it == option.rocketmq) {
            continue;
        }
        let value = match &*option.default {
            "true" => "false",
            "false" => "true",
            _ => "37",
        };
        options += &format!("{}={value}\n", option.name);
        expected += &format!("{}={value} ", option.rocketmq);
    }
    Shop::new().hand_over_with(&format!("retention_enable=true\n{options}")).has(&expected);
}

#[test]
fn the_broker_keeps_messages_as_long_as_the_store() {
    let shop = Shop::new();
    shop.hand_over(&[])
        .has("fileReservedTime=87600 cleanFileForciblyEnable=false transactionCheckMax=2147483647");
    shop.hand_over_with("retention_enable=true\nmax_total_bytes=1G")
        .has("fileReservedTime=87600 cleanFileForciblyEnable=false")
        .warns(&["max_total_bytes"]);
    Shop::new()
        .hand_over_with("retention_enable=true\ntransaction_check_max=15")
        .has("fileReservedTime=72 cleanFileForciblyEnable=false transactionCheckMax=15");
    shop.hand_over_with("retention_enable=true\nfile_reserved_time_hours=720\ndelete_when=")
        .has("fileReservedTime=720 cleanFileForciblyEnable=false deleteWhen=24 timerRollWindowSlot")
        .warns(&[]);
    shop.append("", &Message::new("orders", b"later").delay(HOUR));
    shop.hand_over_with("retention_enable=true\nfile_reserved_time_hours=10\nmax_total_bytes=1G")
        .has("fileReservedTime=10 timerRollWindowSlot=18000")
        .warns(&["max_total_bytes", "even if a delayed message"]);
}

#[test]
fn the_settings_of_a_shared_store_need_no_conf() {
    let shop = Shop::new();
    let options = "shared=true\nretention_enable=true\nfile_reserved_time_hours=720\n\
                   clean_file_forcibly_enable=false\ntransaction_check_max=3";
    shop.open(options).close().unwrap();
    shop.hand_over(&[]).has("fileReservedTime=720 transactionCheckMax=3");
}

#[test]
fn the_size_limit_covers_the_option_and_each_stored_record() {
    let shop = Shop::empty("shop");
    let store = shop.open("segment_size_bytes=16M\nmax_message_size_bytes=8M");
    let body = vec![b'x'; 5 << 20];
    let placed = store.append(&Message::new("reports", &body).delay(HOUR)).unwrap();
    store.close().unwrap();
    let limit: u64 = shop.hand_over(&[]).conf.get("maxMessageSize").unwrap().parse().unwrap();
    assert!(limit > placed.end_offset().get(), "{limit}");
    shop.hand_over_with("max_message_size_bytes=8M").has("maxMessageSize=8454144").warns(&[]);
    shop.hand_over_with("max_message_size_bytes=20M").warns(&["frameMaxLength"]);
}

#[test]
fn the_broker_finds_each_directory_of_the_log() {
    let shop = Shop::empty("shop");
    let [one, two, old] = ["one", "two", "old"].map(|it| text(&shop.path.with_file_name(it)));
    let store = shop.open(&format!("commit_log_paths={one},{two}"));
    for _ in 0..30 {
        store.append(&Message::new("orders", &[b'x'; 10_000])).unwrap();
    }
    store.close().unwrap();
    fs::create_dir(&old).unwrap();
    let first = "0".repeat(20);
    fs::rename(format!("{one}/{first}"), format!("{old}/{first}")).unwrap();
    // The broker starts in another directory, so it needs absolute paths.
    let conf =
        conf_with(&shop.directory, "commit_log_paths=one,two\nread_only_commit_log_paths=old");
    let mut command = cairnlog(["handover", "shop", "--conf", &conf]);
    stdout_of(&command.current_dir(&shop.directory).output().unwrap());
    shop.hand_over(&["--conf", &text(&shop.conf())])
        .has(&format!("storePathCommitLog={one},{two} readOnlyCommitLogStorePaths={old}"));

    // Without a comma, a broker ignores the read-only directories.
    shop.hand_over_with(&format!("commit_log_paths={one}\nread_only_commit_log_paths={old},{two}"))
        .has(&format!("storePathCommitLog={one}, readOnlyCommitLogStorePaths={old},{two}"));
    assert_eq!(
        stdout_of(&run(&["cat", &text(&shop.path), "--conf", &text(&shop.conf())])).lines().count(),
        30
    );
}

#[test]
fn a_path_stays_text_in_the_file_and_in_the_command() {
    for name in ["b\u{fc}cher", "\u{8ba2}\u{5355}\u{1f350}", "a\\b", "my store", "$(x)';`y`=#"] {
        let shop = Shop::named(name);
        let told = shop.hand_over(&[]);
        let root = text(&shop.path);
        assert!(fs::read(shop.conf()).unwrap().is_ascii());
        assert_eq!(told.conf.get("storePathRootDir").unwrap(), root);
        let broker = told.conf.get("brokerName").unwrap();
        assert!(broker.chars().all(|c| c.is_ascii_alphanumeric() || c == '-'), "{broker}");
        let mut commands = told.printed.lines().filter(|line| line.contains("mqbroker"));
        let words = shlex::split(commands.next().unwrap()).unwrap();
        assert_eq!(words[words.len() - 3..], ["mqbroker", "-c", &text(&shop.conf())]);
        assert_eq!(words[0] == "LC_ALL=C.UTF-8", !name.is_ascii());
        assert_eq!(commands.next().is_some_and(|it| it.contains("(cd ")), name.contains(' '));
        assert_eq!(stdout_of(&run(&["cat", &root, "--conf", &text(&shop.conf())])), "20 pears\n");
    }
}

#[test]
fn a_path_that_a_broker_cannot_read_is_refused() {
    for (name, why) in [
        (&b"a,b"[..], "comma"),
        (b"a\nbrokerRole=SLAVE", "control character"),
        (b"shop ", "ends with a space"),
        (b"b\xfccher", "UTF-8"),
    ] {
        let shop = Shop::named(OsStr::from_bytes(name));
        assert_fails(&shop.run(&[]), 1, &[why]);
        assert!(!shop.conf().exists());
    }
}

#[test]
fn name_and_ports_are_usable() {
    let shop = Shop::named("orders");
    assert_fails(&shop.run(&["--name", "my shop"]), 2, &["POP"]);
    assert_fails(&shop.run(&["--address", "10.0.0.7:65535"]), 2, &["65534"]);
    shop.hand_over(&["--address", "10.0.0.7:10912"])
        .has("brokerName=orders-broker listenPort=10912 haListenPort=10913 brokerIP2=10.0.0.7");
    shop.hand_over(&["--address", "10.0.0.7:20911", "--name", "orders"])
        .has("brokerName=orders haListenPort=20912")
        .warns(&["system topic"]);
    shop.hand_over_with("ha_listen_port=30000").has("listenPort=20911 haListenPort=30000");
    shop.hand_over_with("ha_listen_port=20909").has("haListenPort=20912").warns(&["20909"]);
}

#[test]
fn a_master_stays_one_and_a_slave_becomes_one() {
    let shop = Shop::new();
    fs::write(shop.conf(), "brokerRole=SLAVE\nbrokerId=1\n").unwrap();
    shop.hand_over(&[]).has("brokerRole=ASYNC_MASTER brokerId=0").warns(&["was a slave"]);
    shop.hand_over_with("role=sync_master\nreplica_timeout_ms=9000")
        .has("brokerRole=SYNC_MASTER inSyncReplicas=2 totalReplicas=2 slaveTimeout=9000")
        .warns(&["replication_peers"]);
    shop.hand_over(&[]).has("brokerRole=SYNC_MASTER");
}

#[test]
fn new_files_have_the_permissions_of_the_store() {
    for mode in [0o640, 0o664] {
        let shop = Shop::new();
        fs::set_permissions(shop.path.join("checkpoint"), fs::Permissions::from_mode(mode))
            .unwrap();
        shop.hand_over(&[]);
        assert_eq!(shop.conf().metadata().unwrap().permissions().mode() & 0o777, mode);
    }
}

#[test]
fn the_settings_of_the_operator_stay() {
    let shop = Shop::new();
    let own = b"# B\xfcro\nbrokerName=broker-a\nflushDiskType = SYNC_FLUSH\nbrokerIP1=10.0.0.7\n\
                authenticationEnabled=true\nfileReservedTime=48\nmappedFileSizeCommitLog=4096000";
    fs::write(shop.conf(), own).unwrap();
    fs::set_permissions(shop.conf(), fs::Permissions::from_mode(0o640)).unwrap();
    stdout_of(&shop.run(&["--check"]));
    assert_eq!(fs::read(shop.conf()).unwrap(), own);

    let told = shop.hand_over(&[]);
    told.has("brokerName=broker-a flushDiskType=SYNC_FLUSH authenticationEnabled=true")
        .has("brokerIP1=10.0.0.7 fileReservedTime=48 mappedFileSizeCommitLog=65536")
        .warns(&["keeps fileReservedTime=48"]);
    for part in ["mappedFileSizeCommitLog changes from \"4096000\"", "is now broker.conf.1"] {
        assert!(told.printed.contains(part), "{}", told.printed);
    }
    let written = fs::read(shop.conf()).unwrap();
    assert!(written.starts_with(b"# B\xfcro\n"));
    assert_eq!(fs::read(shop.path.join("broker.conf.1")).unwrap(), own);
    assert_eq!(shop.conf().metadata().unwrap().permissions().mode() & 0o777, 0o640);

    // A repetition changes nothing, also with the file as its options.
    for arguments in [&[][..], &["--conf", &text(&shop.conf())]] {
        shop.hand_over(arguments);
        assert_eq!(fs::read(shop.conf()).unwrap(), written);
    }
    assert!(!shop.path.join("broker.conf.2").exists());
    shop.hand_over_with("aclEnable=true\nbrokerName=b")
        .warns(&["fileReservedTime", ": aclEnable, brokerName"]);
}

#[test]
fn a_file_that_cannot_be_read_is_not_lost() {
    let shop = Shop::new();
    fs::write(shop.conf(), "a=\\u12").unwrap();
    assert_fails(&shop.run(&[]), 1, &["broker.conf", "line 1"]);
    fs::File::create(shop.conf()).unwrap().set_len(2 << 20).unwrap();
    assert_fails(&shop.run(&[]), 1, &["broker.conf", "1 MiB"]);

    let outside = conf_with(&shop.directory, "secret=1");
    fs::remove_file(shop.conf()).unwrap();
    for name in ["broker.conf", "broker.conf.tmp"] {
        symlink(&outside, shop.path.join(name)).unwrap();
    }
    shop.hand_over(&[]).has("secret").warns(&["no regular file"]);
    assert_eq!(fs::read(&outside).unwrap(), b"secret=1");
    assert!(shop.path.join("broker.conf.1").is_symlink());

    let groups = shop.path.join("config/subscriptionGroup.json");
    fs::write(&groups, "{\"subscriptionGroupTable\": {\"mine").unwrap();
    assert_fails(&shop.run(&[]), 1, &["subscriptionGroup.json"]);
    assert!(fs::read(&groups).unwrap().ends_with(b"mine"));
}

#[test]
fn acknowledgements_that_a_broker_will_not_know_are_counted() {
    let shop = Shop::new();
    let store = shop.open("");
    for body in ["second", "third", "fourth"] {
        store.append(&Message::new("orders", body.as_bytes())).unwrap();
    }
    let mut options = ConsumerOptions::of_topic("orders");
    options.start_from = cairnlog::StartFrom::First;
    let consumer = store.consumer("billing", options).unwrap();
    let mut deliveries = Vec::new();
    while deliveries.len() < 4 {
        deliveries.extend(consumer.poll(4, PATIENCE).unwrap());
    }
    for index in [0, 2, 3] {
        consumer.acknowledge(&deliveries[index]);
    }
    consumer.close();
    // The group has never seen this queue.
    store.append(&Message::new("orders", b"other").queue_id(5)).unwrap();
    store.close().unwrap();
    assert!(stderr(&shop.run(&["--check"])).contains("again: 2 for billing"));
    shop.hand_over(&[]).warns(&["again: 2 for billing"]);
    let offsets = ConsumerOffsets::read(&shop.path).unwrap();
    let offset = |queue_id| offsets.get("billing", "orders", queue_id).map(|it| it.get());
    assert_eq!((offset(0), offset(5)), (Some(1), Some(0)));
}

#[test]
fn delay_levels_that_the_command_does_not_know_are_noticed() {
    let shop = Shop::new();
    let levels = "message_delay_level=1s 5h";
    shop.append(levels, &Message::new("orders", b"later").delay_level(2));
    shop.hand_over(&[]).warns(&["too short or missing: 2"]);
    let told = shop.hand_over_with(levels);
    assert_eq!(told.warns(&[]).conf.get("messageDelayLevel"), Some("1s 5h"));
}

#[test]
fn files_of_different_sizes_get_a_remedy_that_works() {
    let shop = Shop::new();
    let store = shop.open("");
    for number in 0..500 {
        store.append(&Message::new("other", b"x").keys(&[&number.to_string()])).unwrap();
    }
    store.close().unwrap();
    // Files that were copied from another store can have other sizes.
    for (directory, more_bytes) in [("consumequeue/orders/0", 2000), ("index", 8000)] {
        let files = fs::read_dir(shop.path.join(directory)).unwrap();
        let first = files.map(|file| file.unwrap().path()).min().unwrap();
        let file = fs::File::options().write(true).open(first).unwrap();
        file.set_len(file.metadata().unwrap().len() + more_bytes).unwrap();
    }
    shop.hand_over(&[]).warns(&["delete consumequeue/", "delete index/"]);
    for name in ["consumequeue", "index"] {
        fs::remove_dir_all(shop.path.join(name)).unwrap();
    }
    shop.hand_over_with(SMALL).has("mappedFileSizeConsumeQueue=2000 maxIndexNum=400").warns(&[]);
    let found = run(&["query", &text(&shop.path), "-t", "orders", "--key", "42"]);
    assert_eq!(stdout_of(&found), "20 pears\n");
}

#[test]
fn the_files_of_an_earlier_broker_keep_their_settings() {
    let shop = Shop::new();
    let extension = shop.path.join("consumequeue_ext/orders/0");
    fs::create_dir_all(&extension).unwrap();
    fs::write(extension.join("0".repeat(20)), [0; 8192]).unwrap();
    fs::write(shop.path.join("config/lmqConsumerOffset.json"), "{\"offsetTable\":{}}").unwrap();
    let _ = fs::remove_file(shop.path.join("config/consumerOffset.json"));
    shop.append("", &Message::new("orders", b"later").delay(HOUR));
    let told = shop.hand_over(&[]);
    let timer_log = fs::read_dir(shop.path.join("timerlog")).unwrap().next().unwrap().unwrap();
    told.has("enableLmq=true enableMultiDispatch=true")
        .has("enableConsumeQueueExt=true mappedFileSizeConsumeQueueExt=8192")
        .has(&format!("mappedFileSizeTimerLog={}", timer_log.metadata().unwrap().len()));
}

#[test]
fn topics_that_a_broker_treats_differently_are_named() {
    let shop = Shop::new();
    let long = "t".repeat(128);
    shop.append("", &Message::new(&long, b"x"));
    let store = shop.open("");
    store.create_priority_topic("urgent", 3).unwrap();
    store.close().unwrap();
    shop.hand_over(&[]).warns(&[&long, "priorities of these topics: urgent"]);
}
