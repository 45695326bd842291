//! The outbox in each role, with a table in memory. `tests/frameworks/outbox` has real databases.

use std::collections::BTreeMap;
use std::time::Duration;

use cairnlog::SqlValue::{Integer, Null, Text};
use cairnlog::bindings::RelayStop;
use cairnlog::{
    Dialect, Error, JobState, Message, Outbox, Preset, Row, SqlValue, Statement, Status, Store,
    StoreOptions,
};

use crate::common::{patient_options, wait_until};
use crate::replication::{open_master, slave_of};
use crate::roles::TestStore;

in_each_role!(a_row_is_relayed_once_through_a_restart);

#[derive(Default)]
struct Table {
    name: Option<SqlValue>,
    rows: BTreeMap<i64, Row>,
    refuses_deletes: bool,
}

impl Table {
    fn run(&mut self, Statement { sql, parameters, .. }: &Statement) -> Result<Vec<Row>, Error> {
        let last = self.rows.keys().next_back().copied();
        if sql.starts_with("INSERT INTO cairnlog_outbox_store") {
            self.name = Some(parameters[0].clone());
        } else if sql.starts_with("INSERT") {
            self.rows.insert(last.unwrap_or(0) + 1, parameters.clone());
        } else if sql.starts_with("DELETE") && self.refuses_deletes {
            return Err(Error::new(Status::Io, "the database is down"));
        } else if sql.starts_with("DELETE") {
            self.rows.retain(|_, row| !parameters.contains(&row[0]));
        } else if sql.starts_with("SELECT seq") {
            let row = |(seq, row): (&i64, &Row)| [&[Text(seq.to_string())], &row[..]].concat();
            return Ok(self.rows.iter().map(row).collect());
        } else {
            let name = self.name.clone().unwrap_or(Null);
            return Ok(vec![vec![name, Integer(1), last.map_or(Null, Integer), Integer(0)]]);
        }
        Ok(Vec::new())
    }

    fn add(&mut self, store: &Store) -> String {
        let (id, insert) = outbox().insert(store, &Message::new("mails", b"Ada")).unwrap();
        self.run(&insert).unwrap();
        id
    }

    fn relay(&mut self, store: &Store) -> Result<u64, Error> {
        outbox().relay(store, |statement| self.run(statement))
    }
}

fn outbox() -> Outbox {
    Outbox::new(Dialect::Sqlite, Outbox::TABLE).unwrap()
}

fn options() -> StoreOptions {
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    options.preset = Preset::Jobs;
    options
}

fn a_row_is_relayed_once_through_a_restart() {
    let directory = tempfile::tempdir().unwrap();
    let mut table = Table::default();
    let store = TestStore::open(directory.path(), &options()).unwrap();
    let wrong = outbox().insert(&store, &Message::new("mails", b"Ada").priority(1));
    assert_eq!(wrong.unwrap_err().status(), Status::InvalidArgument);
    let first = table.add(&store);
    table.refuses_deletes = true;
    assert_eq!(table.relay(&store).unwrap_err().status(), Status::Io);
    drop(store);
    let store = TestStore::open(directory.path(), &options()).unwrap();
    table.refuses_deletes = false;
    table.add(&store);
    assert_eq!((table.relay(&store).unwrap(), table.rows.len()), (1, 0));
    wait_until(|| store.backlog("g", "mails").unwrap().ready == 2);
    assert_eq!(store.job_state("g", &first).unwrap(), JobState::Ready);
    assert_eq!(store.find_by_message_id("mails", &first).unwrap().unwrap().body(), b"Ada");
}

#[test]
fn a_promoted_slave_knows_the_outbox_and_its_rows() {
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (master, address) = open_master(&first, options());
    let mut table = Table::default();
    let slave = Store::open(second.path(), &slave_of(&address)).unwrap();
    table.add(&master);
    table.refuses_deletes = true;
    table.relay(&master).unwrap_err();
    wait_until(|| slave.max_offset() == master.max_offset());
    table.refuses_deletes = false;
    assert_eq!(table.relay(&slave).unwrap_err().status(), Status::ReadOnly);
    drop((master, slave));
    // `promote` would need a free port.
    let promoted = Store::open(second.path(), &options()).unwrap();
    assert_eq!((table.relay(&promoted).unwrap(), table.rows.len()), (0, 0));
}

#[test]
fn a_stop_allows_one_last_pass_within_its_time() {
    let hour = Duration::from_secs(3600);
    let stop = RelayStop::new("rocketmq://names:9876".as_ref(), Duration::ZERO, hour);
    assert!(stop.begin_pass() && stop.begin_pass());
    assert!(stop.request() > hour / 2);
    assert!(stop.begin_pass() && !stop.begin_pass());
    let pass = outbox().begin_relay().until(&stop);
    assert!(pass.statement().is_some());
    stop.abandon();
    assert!(pass.statement().is_none());

    let stop = RelayStop::new("directory".as_ref(), Duration::ZERO, hour);
    assert!(stop.request().is_zero() && !stop.begin_pass());
}
