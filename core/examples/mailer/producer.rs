//! Appends a job, and waits until it is on disk.

use cairnlog::{Message, Preset, Store, StoreOptions};

fn main() -> cairnlog::Result<()> {
    let mut options = StoreOptions::default();
    options.preset = Preset::Jobs;
    let store = Store::open("data", &options)?;
    store.append(&Message::new("mails", b"ada@example.com"))?; // now it survives a crash
    store.flush()?; // now it survives a power failure
    store.close()
}
