//! Each kind of damage of the log, in a store without queues and in its twin with them. Commands of
//! the tool run on the damaged store, and then the small library opens it.

use std::path::Path;
use std::process::Output;

use cairnlog::{Message, Status, Store};
use cairnlog_log::Log;
use tempfile::TempDir;

use crate::common::forms::{self, Form, Names, run_form};
use crate::common::*;
use crate::scene::{Base, TOPICS, options};
use crate::table::{self, Damage, Found};

fn damaged(base: &Base, damage: &Damage) -> (TempDir, String) {
    let (directory, store) = new_store();
    copy_directory(&base.path(), Path::new(&store));
    (damage.make)(Path::new(&store));
    (directory, store)
}

/// The queue offsets that the small library gives to a new message in each queue, or its refusal.
fn next_offsets(store: &str) -> Result<Vec<u64>, Status> {
    let log = Log::open(store, &options()).map_err(|error| error.status())?;
    let append = |(topic, queue_id)| {
        log.append(&Message::new(topic, b"next").queue_id(queue_id)).unwrap().queue_offset.get()
    };
    let offsets = TOPICS.map(append).to_vec();
    log.close().unwrap();
    Ok(offsets)
}

/// Both stores print the same messages, and `verify` finds the same damage.
fn compare(alone: &str, with_queues: &str, found: Found, at: &str) {
    let [printed, printed_with_queues] = [alone, with_queues].map(|store| run(&["cat", store]));
    assert!(printed.stdout == printed_with_queues.stdout, "{at}: cat prints other messages");
    assert_eq!(printed.status.code(), printed_with_queues.status.code(), "{at}: cat");
    let is_found = !run(&["verify", alone]).status.success();
    match found {
        Found::Always => assert!(is_found, "{at}: verify finds nothing"),
        Found::Never => assert!(!is_found, "{at}: verify finds something"),
        Found::OrHarmless => {}
    }
}

/// Runs a form on both stores. It must not change what the small library does next.
fn check_form(form: Form, case: &Case<'_>, expected: &Result<Vec<u64>, Status>, broker: &str) {
    let at = format!("{}, {form}", case.name());
    let [(_one, alone), (_other, with_queues)] = case.stores();
    let ended = [(&alone, &case.bases[0]), (&with_queues, &case.bases[1])]
        .map(|(store, base)| run_form(form, Names { store, id: &base.first_id, broker }));
    for output in &ended {
        assert!(matches!(output.status.code(), Some(0..=2 | 130)), "{at}: {output:?}");
    }
    // Without queues, a command reads other parts of the log. So only one may meet the damage.
    let meets_damage = |output: &Output| {
        let said =
            String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
        output.status.code() == Some(1)
            && ["commitlog", "record"].iter().any(|it| said.contains(it))
    };
    assert!(
        ended[0].status == ended[1].status || ended.iter().any(meets_damage),
        "{at}: {ended:?}"
    );
    assert_eq!(&next_offsets(&alone), expected, "{at}");
}

/// One damage, in a store without queues and in one with them.
struct Case<'a> {
    bases: &'a [Base; 2],
    damages: [&'a Damage; 2],
}

impl Case<'_> {
    fn name(&self) -> String {
        format!("{} log, {}", self.bases[0].name, self.damages[0].name)
    }

    fn stores(&self) -> [(TempDir, String); 2] {
        [0, 1].map(|which| damaged(&self.bases[which], self.damages[which]))
    }
}

#[test]
#[ignore = "slow: it runs each command after each kind of damage"]
fn no_command_changes_what_the_small_library_does_after_damage() {
    let pairs = [[Base::closed_log(), Base::closed()], [Base::killed_log(), Base::killed()]];
    let tables = pairs.each_ref().map(|bases| bases.each_ref().map(table::of_log));
    let mut cases = Vec::new();
    for (bases, [alone, with_queues]) in pairs.iter().zip(&tables) {
        cases.extend(alone.iter().zip(with_queues).map(|(a, b)| Case { bases, damages: [a, b] }));
    }
    let forms = [forms::WITH_SAME_OUTPUT, forms::WITH_SAME_STATUS].concat();
    assert!(cases.len() >= forms.len());
    let (_directory, master) = new_store();
    let (_master, broker) = open_master(&master);
    let failed = crate::failures(cases.len(), &|number| {
        let case = &cases[number];
        let [(_one, alone), (_other, with_queues)] = case.stores();
        compare(&alone, &with_queues, case.damages[0].found, &case.name());
        assert!(Store::is_log_alone(&alone).unwrap(), "{}", case.name());
        let expected = next_offsets(&alone);
        // The forms take turns.
        check_form(forms[number % forms.len()], case, &expected, &broker);
    });
    let failed: Vec<_> = failed.into_iter().map(|number| cases[number].name()).collect();
    assert!(failed.is_empty(), "{} cases failed: {failed:#?}", failed.len());
}
