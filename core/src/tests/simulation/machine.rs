//! The machine of a simulation: its directory, disk, clock and boot id.

use std::path::PathBuf;
use std::sync::Arc;

use super::clock::{LOCAL_HOUR, VirtualClock};
use super::disk::{Crash, CrashDisk};
use super::image::Image;
use super::plan::{How, LEVELS, Stop};
use super::retention::remove;
use crate::backup::{AFTER_STATE, copy_store};
use crate::opening::Environment;
use crate::tests::scene::SEGMENT;
use crate::{LogReader, Result, Role, Store, StoreOptions, StoreReader};

/// An interval that never passes, because these threads wait in real time.
const NEVER_MS: u64 = 36_000_000;

pub(super) struct Machine {
    directory: tempfile::TempDir,
    options: StoreOptions,
    boot_id: u64,
    disk: CrashDisk,
    pub(super) clock: Arc<VirtualClock>,
}

impl Machine {
    /// The options that all runs have.
    pub(super) fn options() -> StoreOptions {
        StoreOptions::default().with(|it| {
            it.segment_size_bytes = SEGMENT;
            it.consume_queue_file_size_bytes = 2000;
            it.max_hash_slot_num = 64;
            it.max_index_num = 200;
            it.flush_interval_ms = NEVER_MS;
            it.flush_consume_queue_interval_ms = NEVER_MS;
            it.flush_consumer_offset_interval_ms = NEVER_MS;
            it.page_cache_busy_timeout_ms = NEVER_MS;
            it.message_delay_level =
                LEVELS.map(|level| format!("{}s", level.ms() / 1000)).join(" ");
            it.retention_enable = true;
            it.delete_when = LOCAL_HOUR.to_string();
            it.delete_file_batch_max = 1000;
        })
    }

    /// Only a machine that `reboots` tracks what is synced.
    pub(super) fn new(options: StoreOptions, reboots: bool) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let disk = CrashDisk::new(&directory.path().join("store"), reboots);
        Self { directory, options, boot_id: 1, disk, clock: Arc::new(VirtualClock::new()) }
    }

    pub(super) fn disk(&self) -> CrashDisk {
        self.disk.clone()
    }

    fn store_path(&self) -> PathBuf {
        self.directory.path().join("store")
    }

    fn backup_path(&self) -> PathBuf {
        self.directory.path().join("backup")
    }

    fn environment(&self, disk: CrashDisk) -> Environment {
        let disk = Arc::new(disk);
        let clock = self.clock.clone();
        Environment { disk, clock, boot_id: Some(self.boot_id), is_manual: true }
    }

    pub(super) fn open(&self) -> Result<Store> {
        let store = if self.options.shared {
            self.open_client()
        } else {
            Store::open_in(&self.store_path(), &self.options, &self.environment(self.disk.clone()))
        };
        store.inspect(|store| store.cleaner().measure_now())
    }

    /// Opens a shared store as one more process does.
    pub(super) fn open_client(&self) -> Result<Store> {
        Store::open_shared(&self.store_path(), &self.options, self.environment(self.disk.clone()))
    }

    /// Opens an empty slave. Its own threads connect to nothing, because no host has this port.
    pub(super) fn open_slave(&self) -> Result<Store> {
        let path = self.directory.path().join("slave");
        let mut options = self.unshared_options()?;
        self.disk.delete(&path);
        options.role = Role::Slave;
        options.set("segment_size_bytes", &SEGMENT.to_string())?;
        options.ha_master_address = "test:none".to_owned();
        options.master_address = "test:none".to_owned();
        Store::open_in(&path, &options, &self.environment(CrashDisk::new(&path, false)))
    }

    fn unshared_options(&self) -> Result<StoreOptions> {
        let mut options = self.options.clone();
        options.set("shared", "false").map(|()| options)
    }

    /// Makes the disk too full for new jobs, or gives it space again.
    pub(super) fn set_full(&self, store: &Store, is_full: bool) {
        self.disk.set_full(is_full);
        store.cleaner().measure_now();
    }

    /// Calls `work`. A kill after it leaves the files as they were when `work` had read the clock
    /// so often.
    pub(super) fn kill_during<T>(&self, readings: u32, work: impl FnOnce() -> T) -> T {
        self.clock.kill_after(Some(readings), &self.disk);
        let result = work();
        self.clock.kill_after(None, &self.disk);
        result
    }

    /// Opens the files as `StoreReader::delays` does.
    pub(super) fn open_reader(&self) -> Result<LogReader> {
        let mut reader = LogReader::open_with(self.store_path(), &self.options)?;
        (reader.clock, reader.boot_id) = (self.clock.clone(), Some(self.boot_id));
        Ok(reader)
    }

    /// Opens the store for reading.
    pub(super) fn open_store_reader(&self) -> Result<StoreReader> {
        let mut reader = StoreReader::open(&self.store_path(), &self.options)?;
        reader.clock = self.clock.clone();
        reader.boot_id = Some(self.boot_id);
        Ok(reader)
    }

    /// Opens a copy of the files as a kill would leave them now.
    pub(super) fn open_copy(&self) -> Result<Store> {
        self.make_copy();
        Ok(self.reopen_copy()?.0)
    }

    fn copy_path(&self) -> PathBuf {
        self.directory.path().join("copy")
    }

    pub(super) fn make_copy(&self) {
        let copy = self.copy_path();
        std::fs::create_dir_all(&copy).unwrap();
        Image::read(&self.store_path()).moved(&self.store_path(), &copy).write(&copy);
    }

    /// Opens the last copy on a disk of its own.
    pub(super) fn reopen_copy(&self) -> Result<(Store, CrashDisk)> {
        let copy = self.copy_path();
        let options = self.unshared_options()?;
        let disk = CrashDisk::new(&copy, false);
        Ok((Store::open_in(&copy, &options, &self.environment(disk.clone()))?, disk))
    }

    /// Opens the last copy as after a reboot that has lost no byte.
    pub(super) fn reboot_copy(&self) -> Result<Store> {
        let disk = CrashDisk::new(&self.copy_path(), false);
        let environment =
            Environment { boot_id: Some(u64::from(u32::MAX)), ..self.environment(disk) };
        Store::open_in(&self.copy_path(), &self.unshared_options()?, &environment)
    }

    pub(super) fn image_of_copy(&self) -> Image {
        Image::read(&self.copy_path())
    }

    /// Makes a backup of the last copy, and opens it. The backup reads the offsets while the copy
    /// still has its `earlier` files.
    pub(super) fn open_backup_of_copy(&self, earlier: &Image) -> Result<Store> {
        let copy = self.copy_path();
        let later = self.image_of_copy();
        earlier.write(&copy);
        AFTER_STATE.set(Some(Box::new(move || later.write(&copy))));
        let path = self.directory.path().join("backup-of-copy");
        self.disk.delete(&path);
        let options = self.unshared_options()?;
        let environment = self.environment(CrashDisk::new(&path, false));
        copy_store(&self.copy_path(), &path, &options, &environment, &mut |_, _| {})?;
        Store::open_in(&path, &options, &environment)
    }

    pub(super) fn back_up(&self) -> Result<()> {
        let store = self.store_path();
        let backup = self.backup_path();
        let environment = self.environment(CrashDisk::new(&backup, false));
        copy_store(&store, &backup, &self.options, &environment, &mut |_, _| {}).map(|_| ())
    }

    /// Restores the last backup to another directory, and opens that. Makes one if there is none.
    pub(super) fn open_restored(&self) -> Result<Store> {
        if !self.backup_path().exists() {
            self.back_up()?;
        }
        let path = self.directory.path().join("restored");
        self.disk.delete(&path);
        let environment = self.environment(CrashDisk::new(&path, false));
        copy_store(&self.backup_path(), &path, &self.options, &environment, &mut |_, _| {})?;
        Store::open_in(&path, &self.unshared_options()?, &environment)
    }

    /// Ends the process that has the store and its `consumers`.
    pub(super) fn stop(&self, store: Store, consumers: impl Sized, stop: Stop) -> Result<()> {
        match self.end_process(store, consumers, stop)? {
            Some(crash) if stop.reboots => self.disk.cut_power(crash, stop.luck),
            Some(crash) => self.disk.kill(crash),
            None => {}
        }
        if stop.cuts_power() {
            // It can have records that the store has lost.
            self.disk.delete(&self.backup_path());
        }
        Ok(())
    }

    /// Returns the files that the process leaves, unless they are in place.
    fn end_process(
        &self,
        store: Store,
        consumers: impl Sized,
        stop: Stop,
    ) -> Result<Option<Crash>> {
        let disk = &self.disk;
        match stop.how {
            How::Close => {
                store.close()?;
                return Ok(stop.reboots.then(|| disk.crash()));
            }
            How::Restore => {
                self.back_up()?;
                drop((consumers, store));
                disk.delete(&self.store_path());
                std::fs::rename(self.backup_path(), self.store_path()).unwrap();
                disk.take_as_synced(Image::read(&self.store_path()));
                return Ok(None);
            }
            How::Kill => {}
            How::KillInClose(changes) => {
                disk.crash_after(changes);
                store.close()?;
            }
            How::KillInRetention(rule, changes) => {
                disk.crash_after(changes);
                remove(&store, rule)?;
            }
            How::KillInRecovery(changes) => {
                let crash = disk.crash();
                drop((consumers, store));
                disk.kill(crash);
                disk.crash_after(changes);
                let _store = self.open()?;
                return Ok(Some(disk.crash()));
            }
        }
        Ok(Some(disk.crash()))
    }

    /// Does what happens while no process has the store.
    pub(super) fn pause(&mut self, stop: Stop) {
        let derived = [
            ("consumequeue", stop.deletes_queues),
            ("index", stop.deletes_index),
            ("jobtable", stop.deletes_jobs),
        ];
        for (name, _) in derived.into_iter().filter(|(_, deletes)| *deletes) {
            self.disk.delete(&self.store_path().join(name));
        }
        self.clock.advance(stop.pause.ms());
        if stop.reboots {
            self.boot_id += 1;
            self.clock.reboot();
        }
        self.clock.set_by(stop.clock_set_by.ms());
    }
}
