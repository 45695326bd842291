//! Measures queries for keys.

use std::hint::black_box;
use std::path::Path;

use crate::amounts::Amounts;
use crate::floor::{MappedLog, Records, Table};
use crate::report::{Figure, Report};
use crate::scene::{self, Key, Random, SMALL_BODY, TOPIC, TemporaryStore, body, rates};
use crate::{Case, Result};

/// The most messages that a query returns. There are fewer, so a query searches the whole chain.
const WANTED: usize = 32;
/// The number of queries between two readings of the clock.
const QUERIES: u64 = 500;

const HIT: Figure = Figure {
    name: "query a key, one index file",
    unit: "queries/s",
    floor: "hash the key, load one slot, one entry and the record",
    target: None,
};

/// A store, and the data that its baseline loads.
struct Keys {
    amounts: Amounts,
    store: TemporaryStore,
    records: Records,
    table: Table,
    random: Random,
}

/// Fills a store with keys.
pub(crate) fn prepare(path: &Path, amounts: Amounts) -> Result<Box<dyn Case>> {
    let mut options = scene::options();
    // An index file never uses its first entry.
    options.max_index_num = amounts.keys + 1;
    options.max_hash_slot_num = (amounts.keys / 4).max(1);
    let store = TemporaryStore::new(&path.join("store"), &options, amounts.keys as usize * 320)?;
    store.fill(u64::from(amounts.keys), &body(SMALL_BODY))?;
    let records = Records {
        log: MappedLog::new(&store.log_file(), store.store.max_offset().get())?,
        units: store.units(0)?,
    };
    let table = Table::new(amounts.keys as usize);
    Ok(Box::new(Keys { amounts, store, records, table, random: Random::new(13) }))
}

impl Keys {
    /// Queries random keys. Each must be found once.
    fn query(&self, random: &mut Random) -> Result<u64> {
        let mut key = Key::new();
        for _ in 0..QUERIES {
            let key = key.set(random.below(u64::from(self.amounts.keys)));
            if self.store.store.query_key(TOPIC, key, 0, i64::MAX, WANTED)?.len() != 1 {
                return Err(format!("key {key} was not found once").into());
            }
        }
        Ok(QUERIES)
    }

    fn look_up(&self, random: &mut Random) -> Result<u64> {
        let mut key = Key::new();
        let mut all = 0;
        for _ in 0..QUERIES {
            let number = random.below(u64::from(self.amounts.keys));
            all ^= self.table.look_up(key.set(number).as_bytes());
            all ^= self.records.load_head(usize::try_from(number)?);
        }
        black_box(all);
        Ok(QUERIES)
    }
}

impl Case for Keys {
    fn round(&mut self, report: &mut Report) -> Result<()> {
        let mut random = self.random.clone();
        let mut floor_random = self.random.clone();
        let (value, floor) =
            rates(self.amounts.turn, &mut || self.query(&mut random), &mut || {
                self.look_up(&mut floor_random)
            })?;
        report.add(HIT, value, floor);
        self.random = random;
        Ok(())
    }
}
