//! Filters for the messages of a store.

use cairnlog::{Filter, LogEntry, LogReader, Message, PhysicalOffset, Status, Store};

use crate::common::patient_options;
use crate::roles::TestStore;

in_each_role!(a_filter_picks_messages_by_tag_and_by_property,);

fn wanted(store: &Store, filter: &Filter) -> String {
    let messages = store.scan(PhysicalOffset::new(0)).unwrap().map(Result::unwrap);
    let bodies = messages.filter(|message| filter.matches(message)).map(|message| {
        assert!(filter.matches_record(&message.record()));
        String::from_utf8(message.body().to_vec()).unwrap()
    });
    bodies.collect::<Vec<_>>().join(" ")
}

fn a_filter_picks_messages_by_tag_and_by_property() {
    let directory = tempfile::tempdir().unwrap();
    let mut options = patient_options();
    options.segment_size_bytes = 1 << 20;
    let store = TestStore::open(directory.path(), &options).unwrap();
    let north = [("price", "12"), ("region", "north")];
    let south = [("price", "twelve"), ("region", "south")];
    // The tags Aa and BB have the same hash.
    store.append(&Message::new("fruit", b"pears").tag("Aa").properties(&north)).unwrap();
    store.append(&Message::new("fruit", b"plums").tag("BB").properties(&south)).unwrap();
    store.append(&Message::new("fruit", b"figs").keys(&["k1", "k2"])).unwrap();

    for (expression, bodies) in
        [("*", "pears plums figs"), ("Aa", "pears"), ("BB || Aa", "pears plums"), ("none", "")]
    {
        assert_eq!(wanted(&store, &Filter::tags(expression).unwrap()), bodies, "{expression}");
    }
    // A plain text can be a condition or a tag. It matches as both.
    store.append(&Message::new("fruit", b"kiwis").tag("price > 10")).unwrap();
    for (expression, bodies) in [("price > 10", "pears kiwis"), ("region <> 'x'", "pears plums")] {
        assert_eq!(wanted(&store, &Filter::tags(expression).unwrap()), bodies, "{expression}");
    }
    let error = Filter::tags("price == 10").unwrap_err();
    assert_eq!((error.status(), error.offset()), (Status::FilterIllegal, Some(7)));
    for (expression, bodies) in [
        ("TRUE", "pears plums figs kiwis"),
        ("price > 10", "pears"),
        ("price > 10 OR region = 'south'", "pears"),
        ("region = 'south' OR price > 10", "pears plums"),
        ("region <> 'north'", "plums"),
        ("region IS NULL AND KEYS CONTAINS 'k2'", "figs"),
        ("TAGS IN ('Aa', 'BB') AND NOT (region = 'north')", "plums"),
    ] {
        assert_eq!(wanted(&store, &Filter::sql(expression).unwrap()), bodies, "{expression}");
    }
    store.close().unwrap();

    // The filter also works on log files without an open store.
    let filter = Filter::sql("price BETWEEN 12 AND 13").unwrap();
    let reader = LogReader::open(directory.path()).unwrap();
    let found =
        reader.entries(PhysicalOffset::new(0)).filter(|entry| match entry.as_ref().unwrap() {
            LogEntry::Message(message) => filter.clone().matches(message),
            LogEntry::Blank { .. } => false,
        });
    assert_eq!(found.count(), 1);
}
