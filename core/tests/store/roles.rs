//! Runs a test in four roles: with an exclusive store, as the leader of a shared store, as its
//! client, and on a cluster. The fourth needs brokers, so it has its own program, `cluster.rs`.
//!
//! A test is a function that its file names in [`in_each_role`]. It opens stores with
//! [`TestStore::open`]. `calls.rs` lists the calls that a role refuses.
//!
//! A function with `#[test]` runs once, and has no role. There are only these:
//!
//! | Tests | Reason |
//! |---|---|
//! | four in `replication.rs` | a shared store is neither master nor slave |
//! | `descriptors.rs` | it expects a fence, which in a shared store causes a failover |
//! | three in `reader.rs`, one in `fixtures.rs` | they are about readers alone |
//! | four in `preset.rs` | they are about how a store is opened |
//! | `damage/` | each of its seeds has all roles |
//! | one in `retention.rs` | it checks options, and opens no store |

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::net::TcpStream;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use cairnlog::{RecoveryReport, Result, Store, StoreOptions};

use crate::common::{LONG, patient_options};

/// Makes the tests `NAME::exclusive`, `NAME::leader` and `NAME::client` from each function.
macro_rules! in_each_role {
    ($($test:ident),+ $(,)?) => {$(
        mod $test {
            use crate::roles::TestRole;

            #[test]
            fn exclusive() {
                TestRole::Exclusive.run(super::$test);
            }

            #[test]
            #[ignore = "slow: the leader's code also runs beside the client"]
            fn leader() {
                TestRole::Leader.run(super::$test);
            }

            #[test]
            fn client() {
                TestRole::Client.run(super::$test);
            }
        }
    )+};
}

/// How a test has its stores open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TestRole {
    Exclusive,
    Leader,
    Client,
    Cluster,
}

thread_local! {
    static ROLE: Cell<Option<TestRole>> = const { Cell::new(None) };
}

impl TestRole {
    /// The role of the test that runs on this thread.
    pub(crate) fn current() -> Self {
        ROLE.get().expect("name the test in `in_each_role!`, and open stores on its own thread")
    }

    /// The last part of the name of a test in this role.
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// Calls a function in this role.
    pub(crate) fn run<T>(self, test: fn() -> T) -> T {
        let outer = ROLE.replace(Some(self));
        let output = test();
        ROLE.set(outer);
        output
    }
}

/// A store in the role of the test. A client has a leader in the same process, which is closed or
/// dropped after it.
#[derive(Debug)]
pub(crate) struct TestStore {
    store: Store,
    leader: Option<Store>,
}

impl TestStore {
    /// Opens a store in the role of the test. The leader of a client gets the same options.
    pub(crate) fn open(path: impl AsRef<Path>, options: &StoreOptions) -> Result<Self> {
        let role = TestRole::current();
        let mut options = options.clone();
        if role == TestRole::Cluster {
            options.cluster_timeout_ms = LONG.as_millis() as u64;
            let store = Store::open(cluster_of(path.as_ref()), &options)?;
            return Ok(Self { store, leader: None });
        }
        options.set("shared", &(role != TestRole::Exclusive).to_string())?;
        let first = Store::open(&path, &options)?;
        assert!(first.is_written_here(), "the store has a leader already");
        if role != TestRole::Client {
            return Ok(Self { store: first, leader: None });
        }
        let client = Store::open(&path, &options).expect("a client can join its leader");
        assert!(!client.is_written_here(), "the client has become the leader");
        Ok(Self { store: client, leader: Some(first) })
    }

    /// The store that writes the files: the leader of a client, or else the store itself.
    pub(crate) fn leader(&self) -> &Store {
        self.leader.as_ref().unwrap_or(&self.store)
    }

    /// The report of the store that has recovered the files. A client recovers nothing.
    pub(crate) fn recovery_report(&self) -> &RecoveryReport {
        self.leader().recovery_report()
    }

    /// Closes the store, and then its leader. Returns the first error.
    pub(crate) fn close(&self) -> Result<()> {
        let closed = self.store.close();
        closed.and(self.leader.as_ref().map_or(Ok(()), Store::close))
    }
}

impl Deref for TestStore {
    type Target = Store;

    fn deref(&self) -> &Store {
        &self.store
    }
}

/// The address of a new cluster for each directory. The server that `CAIRNLOG_CLUSTERS` names keeps
/// a cluster while its connection is open.
fn cluster_of(directory: &Path) -> String {
    static KNOWN: Mutex<BTreeMap<PathBuf, (String, TcpStream)>> = Mutex::new(BTreeMap::new());
    let start = || {
        let server = std::env::var("CAIRNLOG_CLUSTERS").expect("`make cluster` starts the brokers");
        let connection = TcpStream::connect(server).unwrap();
        let mut name_server = String::new();
        BufReader::new(&connection).read_line(&mut name_server).unwrap();
        (format!("rocketmq://{}?producer_group=tests", name_server.trim()), connection)
    };
    KNOWN.lock().unwrap().entry(directory.to_owned()).or_insert_with(start).0.clone()
}

/// Opens a store with small log files in the role of the test.
pub(crate) fn open_small(path: &Path) -> TestStore {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    TestStore::open(path, &options).unwrap()
}

/// One of the calls that append encoded items.
pub(crate) type AppendEncoded<'a> =
    &'a dyn Fn(&Store, &cairnlog::EncodedBatch<'_>) -> cairnlog::Result<cairnlog::AppendResult>;
