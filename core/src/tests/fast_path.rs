//! The fast path of an append obeys retention. The log's crate has the other cases.

use super::scene::Scene;
use crate::{FlushMode, Message, Status};

#[test]
fn it_takes_nothing_while_the_disk_is_too_full() {
    let mut scene = Scene::new(FlushMode::Async);
    // Only records with their CRC take the fast path.
    scene.options.append_record_crc = true;
    scene.options.retention_enable = true;
    scene.options.clean_resource_interval_ms = 3_600_000;
    let store = scene.open().unwrap();
    let message = Message::new("t", b"b");
    // The first append takes the slow path.
    store.append(&message).unwrap();
    scene.disk.fill_to("", 95);
    store.cleaner().round(|| true).unwrap();
    assert_eq!(store.append(&message).unwrap_err().status(), Status::DiskUsageHigh);
}
