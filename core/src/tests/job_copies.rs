//! A slave has the copies of a move, and offsets from before it.

use super::fault_disk::{Call, Hits};
use super::job_retention::{append, finish_files, join, scene, take, work};
use super::retention::settle;
use super::scene::Scene;
use crate::replication::ManualSlave;
use crate::{Role, Store};

/// Jobs that wait for a group, dead letters, and messages without a group.
fn with_waiting_jobs(scene: &Scene) -> Store {
    let store = scene.open().unwrap();
    drop(join(&store, "g", "ready"));
    let worker = join(&store, "g", "dead");
    for topic in ["ready", "dead", "unconsumed"] {
        append(&store, topic, 4, 10);
    }
    assert!(take(&store, &worker).iter().all(|job| job.give_up().unwrap()));
    finish_files(&store, 8);
    store.flush().unwrap();
    store
}

/// Moves the jobs, and leaves their file.
fn move_jobs(scene: &Scene, store: &Store) {
    scene.disk.fail(Call::Remove, "commitlog", Hits::From(1), libc::EIO);
    store.remove_expired().unwrap_err();
    scene.disk.mend();
    settle(store);
}

#[track_caller]
fn assert_each_once(store: &Store) {
    assert_eq!(store.min_offset().get(), 0);
    assert_eq!(store.backlog("g", "ready").unwrap().ready, 4);
    assert_eq!(store.backlog("g", "dead").unwrap().dead, 4);
    assert_eq!(store.backlog("late", "unconsumed").unwrap().ready, 4);
}

#[test]
fn a_promoted_slave_ends_the_originals_of_moved_jobs() {
    for (follows_again, promotes) in [(false, true), (true, true), (false, false)] {
        let scene = scene();
        let master = with_waiting_jobs(&scene);
        let mut of_slave = super::job_retention::scene();
        of_slave.options.role = Role::Slave;
        of_slave.options.set("segment_size_bytes", "64K").unwrap();
        of_slave.options.ha_master_address = "test:none".to_owned();
        of_slave.options.master_address = "test:none".to_owned();
        let slave = ManualSlave::new(of_slave.open().unwrap(), &master).unwrap();
        slave.copy(&master, master.max_offset().get()).unwrap();
        slave.follow(&master).unwrap();
        move_jobs(&scene, &master);
        slave.copy(&master, master.max_offset().get()).unwrap();
        if follows_again {
            slave.follow(&master).unwrap();
        }
        if promotes {
            slave.store.promote_to(Role::AsyncMaster).unwrap();
            assert_each_once(&slave.store);
        }
        slave.store.close().unwrap();
        of_slave.options.role = Role::None;
        for _ in 0..2 {
            assert_each_once(&of_slave.open().unwrap());
        }
        assert_eq!(work(&of_slave.open().unwrap(), "g", "ready").len(), 4);
    }
}
