use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;
use crate::Status;
use crate::sys::disk::OsDisk;

fn open(directory: &tempfile::TempDir, ids: &[RunId]) -> Result<SortedSet> {
    SortedSet::open(&(Arc::new(OsDisk) as Arc<dyn Disk>), directory.path().join("set"), ids)
}

fn entry(number: u64) -> Entry {
    Entry((number % 3) as u8, [number / 30, number, u64::MAX - number])
}

fn all(set: &SortedSet) -> Result<Vec<Entry>> {
    (0..3).flat_map(|kind| set.content().range(Entry::with_prefix(kind, &[]))).collect()
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 24,
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    /// Each number inserts its entry, or removes it if it is there.
    #[test]
    fn it_has_what_a_set_in_memory_has(numbers in prop::collection::vec(0..900u64, 0..2000)) {
        let directory = tempfile::tempdir().unwrap();
        let mut set = open(&directory, &[]).unwrap();
        let mut model = BTreeSet::new();
        for number in numbers {
            if model.insert(entry(number)) {
                set.insert(entry(number));
            } else {
                model.remove(&entry(number));
                set.remove(entry(number));
            }
            if set.fill() > 0 || number == 0 {
                set.flush(&|_| false).unwrap();
            }
            if number == 0 {
                set = open(&directory, &set.content().run_ids()).unwrap();
            }
            let range = Entry::with_prefix((number % 3) as u8, &[number / 31]);
            let found: Result<Vec<_>> = set.content().range(range.clone()).collect();
            prop_assert_eq!(found.unwrap(), model.range(range).copied().collect::<Vec<_>>());
            // A run that needs no merge has more than a third of the changes of all newer ones. So
            // 2,000 changes can make 27 such runs. Without merges, they make about 80.
            prop_assert!(set.content().runs.len() < 32);
        }
        prop_assert_eq!(all(&set).unwrap(), model.into_iter().collect::<Vec<_>>());
    }
}

#[test]
fn removed_entries_and_garbage_give_their_space_back() {
    let directory = tempfile::tempdir().unwrap();
    let mut set = open(&directory, &[]).unwrap();
    let garbage = |Entry(_, [_, number, _])| number >= 900;
    for (numbers, sign) in [(0..1000, 1), (0..900, -1)] {
        for number in numbers {
            set.now.memtable.add(entry(number), sign);
            if set.fill() > 0 {
                set.flush(&garbage).unwrap();
            }
        }
    }
    set.flush(&garbage).unwrap();
    set.merge(usize::MAX, &garbage).unwrap();
    set.remove_unused().unwrap();
    assert_eq!((all(&set).unwrap(), set.numbers().unwrap()), (vec![], vec![]));
}

#[test]
fn each_changed_byte_is_noticed() {
    let directory = tempfile::tempdir().unwrap();
    let mut set = open(&directory, &[]).unwrap();
    (0..12).for_each(|number| set.insert(entry(number)));
    set.flush(&|_| false).unwrap();
    let ids = set.content().run_ids();
    let path = path_of(&set.directory, 0);
    let whole = std::fs::read(&path).unwrap();
    for at in 0..=whole.len() {
        let mut bytes = whole.clone();
        match bytes.get_mut(at) {
            Some(byte) => *byte ^= 4,
            None => drop(bytes.pop()),
        }
        std::fs::write(&path, bytes).unwrap();
        let error = open(&directory, &ids).and_then(|set| all(&set)).unwrap_err();
        assert_eq!(error.status(), Status::Corruption, "{at}");
    }
}

#[test]
fn a_merge_removes_the_runs_that_no_snapshot_has() {
    let directory = tempfile::tempdir().unwrap();
    let mut set = open(&directory, &[]).unwrap();
    let mut add_run = |number| {
        set.insert(entry(number));
        set.flush(&|_| false).unwrap();
        set.content().clone()
    };
    let synced = add_run(0);
    let staged = add_run(1);
    add_run(2);
    set.sync(&synced).unwrap();
    drop(synced);
    assert_eq!(set.content().runs.len(), 3);
    set.compact(&|_| false).unwrap();
    let mut numbers = set.numbers().unwrap();
    numbers.sort_unstable();
    assert_eq!(numbers, [0, 1, 3]);
    set.sync(&staged).unwrap();
}
