//! Runs the scans of `test_scans.py`. The argument is the store.
#![allow(clippy::print_stdout, reason = "the test reads the output")]

use cairnlog::{
    Filter, OnDamage, PhysicalOffset, Result, ScanOptions, Store, StoreOptions, StoreReader,
};

fn scan(reader: &StoreReader, words: [&str; 12]) -> Result<()> {
    let [from, until, topic, tags, reverse, durable, skip, unpack, count, ..] = words;
    let [.., key, from_time, until_time] = words;
    let mut options = ScanOptions::new().reverse(reverse == "1").durable(durable == "1");
    options.from_offset = from.parse().ok().map(PhysicalOffset::new);
    options.until = until.parse().ok().map(PhysicalOffset::new);
    options.topic = (topic != "-").then_some(topic);
    options.filter = (tags != "-").then(|| Filter::tags(tags)).transpose()?;
    options.on_damage = if skip == "1" { OnDamage::Skip } else { OnDamage::Fail };
    options = if unpack == "-" { options } else { options.unpack(unpack == "1") };
    options.key = (key != "-").then_some(key);
    options.from_time = from_time.parse().ok();
    options.until_time = until_time.parse().ok();
    let mut scan = reader.scan_with(&options)?;
    for message in scan.by_ref().take(count.parse().unwrap_or(0)) {
        let message = message?;
        print!("message {} {} ", message.physical_offset(), message.body().len());
    }
    for range in scan.skipped() {
        print!("skipped {} {} ", range.start, range.end);
    }
    println!("offset {}", scan.offset());
    Ok(())
}

fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
    let path = std::env::args().nth(1).ok_or("name the store")?;
    let reader = Store::open_reader(path, &StoreOptions::default())?;
    for line in std::io::stdin().lines() {
        let line = line?;
        let words = line.split(' ').collect::<Vec<_>>().try_into().map_err(|_| "not a row")?;
        if let Err(error) = scan(&reader, words) {
            println!("error {}", error.status().name());
        }
    }
    Ok(())
}
