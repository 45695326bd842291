//! A slave, a backup and a store after a power failure have each job once, although it has failed
//! or moved since their offsets were read.

use std::collections::BTreeMap;
use std::time::Duration;

use super::audit::{auditor, find_in};
use super::disk::CrashDisk;
use super::failure::{Checked, ensure};
use super::model::State;
use super::plan::{GROUPS, Lagging, SUBSCRIPTIONS, Set, Setup, Span, TOPICS};
use super::polls::subscribed;
use super::run::Run;
use super::succession::finish_files;
use crate::replication::ManualSlave;
use crate::{ConsumeOrder, Consumer, Filter, PhysicalOffset, Store};

type Phase = fn(&Store, Setup) -> Checked;

/// What happens after the offsets were read. No phase finishes a job.
pub(super) const PHASES: [Phase; 8] = [fill, retain, fail, fill, retain, fail, revive, fail];

fn worker(store: &Store, setup: Setup, group: usize) -> Checked<Consumer> {
    let mut options = subscribed(group, &Filter::all());
    if setup.is_orderly(group) {
        options.order = ConsumeOrder::Orderly;
    }
    options.set("max_crashes", "0")?;
    Ok(store.consumer(GROUPS[group], options)?)
}

fn fill(store: &Store, _: Setup) -> Checked {
    finish_files(store)
}

fn retain(store: &Store, setup: Setup) -> Checked {
    if setup.keeps_jobs() { Ok(store.remove_expired().map(drop)?) } else { Ok(()) }
}

/// Lets some jobs of each group fail, and one of them die.
fn fail(store: &Store, setup: Setup) -> Checked {
    for (group, name) in GROUPS.into_iter().enumerate() {
        for topic in SUBSCRIPTIONS[group] {
            store.retry_jobs(name, TOPICS[topic], Set::Retrying)?;
        }
        let worker = worker(store, setup, group)?;
        store.dispatch_all()?;
        for nth in 0..4 {
            match (worker.poll(1, Duration::ZERO)?.pop(), nth) {
                (None, _) => break,
                (Some(job), 1) => job.give_up()?,
                (Some(job), 2) => worker.retry_later(&job)?,
                (Some(job), _) => job.retry_after(Duration::from_hours(1))?,
            };
        }
    }
    Ok(())
}

fn revive(store: &Store, _: Setup) -> Checked {
    GROUPS.into_iter().try_for_each(|group| Ok(store.retry_dead_letters(group).map(drop)?))
}

impl Run {
    pub(super) fn lag(&mut self, lagging: Lagging, phase: usize, steps: u32) -> Checked {
        let setup = self.setup;
        let before = find_in(&self.begin_in_copy()?.0)?;
        let master = self.begin_in_copy()?;
        let store = match lagging {
            Lagging::Slave => self.promote_in_phase(&master.0, phase, steps)?,
            Lagging::Backup => {
                let earlier = self.machine.image_of_copy();
                self.kill_in_phase(master, phase, steps)?;
                self.machine.open_backup_of_copy(&earlier)?
            }
            Lagging::Rebooted => {
                self.kill_in_phase(master, phase, steps)?;
                self.machine.reboot_copy()?
            }
        };
        let after = find_in(&store)?;

        let model = &self.model;
        let mut counts = BTreeMap::<_, [usize; 2]>::new();
        for (index, all) in [&before, &after].into_iter().enumerate() {
            for found in all {
                let job = model.find_job(&found.label, &found.id);
                counts.entry((found.group, job)).or_default()[index] += 1;
            }
        }
        let letters_expire =
            model.time.age_ms >= Span::Hours(setup.keep_dead_letters_hours.cast_signed()).ms();
        for ((group, job), [expected, found]) in counts {
            let Some(job) = job else { continue };
            let text = || format!("{found}, not {expected}, in {group}: {}", model.describe(job));
            let may_go = model
                .attempts_of(job)
                .any(|it| model.has_ttl_passed(it) || letters_expire && it.state == State::Dead);
            ensure!(found > 0 || may_go, format!("{lagging:?} loses a job"), "{}", text());
            // Of two attempts of one job, the log cannot tell which has failed.
            let is_right = found <= expected || expected > 1;
            ensure!(is_right, format!("{lagging:?} has a job twice"), "{}", text());
        }
        Ok(())
    }

    /// Opens a copy of the store in which both groups have begun, and have saved their offsets.
    fn begin_in_copy(&self) -> Checked<(Store, CrashDisk)> {
        self.machine.make_copy();
        let (store, disk) = self.machine.reopen_copy()?;
        for group in 0..GROUPS.len() {
            drop(auditor(&store, group)?);
            drop(worker(&store, self.setup, group)?);
        }
        store.dispatch_all()?;
        store.persist_offsets()?;
        Ok((store, disk))
    }

    /// Runs the phases up to this one, and kills the process when that has read the clock so often.
    fn kill_in_phase(
        &self,
        (store, disk): (Store, CrashDisk),
        phase: usize,
        readings: u32,
    ) -> Checked {
        PHASES[..phase].iter().try_for_each(|run| run(&store, self.setup))?;
        self.machine.clock.kill_after(Some(readings), &disk);
        let outcome = PHASES[phase](&store, self.setup);
        self.machine.clock.kill_after(None, &disk);
        let crash = disk.crash();
        drop(store);
        disk.kill(crash);
        outcome
    }

    /// Promotes a slave that has the phases before this one, and a percentage of its records.
    fn promote_in_phase(&mut self, master: &Store, phase: usize, percent: u32) -> Checked<Store> {
        self.slave = None;
        let slave = ManualSlave::new(self.machine.open_slave()?, master)?;
        slave.copy(master, master.max_offset().get())?;
        slave.follow(master)?;
        for (index, run) in PHASES[..=phase].iter().enumerate() {
            let from = master.max_offset().get();
            run(master, self.setup)?;
            let mut starts = Vec::new();
            for record in master.scan_records(PhysicalOffset::new(from).max(master.min_offset()))? {
                starts.push(record?.physical_offset().get());
            }
            let copied =
                if index == phase { starts.len() * percent as usize / 100 } else { usize::MAX };
            let end = starts.get(copied).copied().unwrap_or(master.max_offset().get());
            slave.copy(master, end)?;
            ensure!(slave.store.max_offset().get() == end, "a slave cannot copy the log", "{end}");
        }
        slave.store.promote()?;
        Ok(slave.store)
    }
}
