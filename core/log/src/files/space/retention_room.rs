//! Divides the last space of a disk under the rule `jobs`.
//!
//! The *outcome* of a job, such as a retry or a result, first needs space. It frees space only when
//! its file goes, and before that retention must copy the unfinished jobs out of all older files.
//!
//! 1. Outcomes leave retention the *usual* room, which is that of two files. While that is all
//!    there is, it also copies files that are more than half live.
//! 2. They never take the room that retention has found to [need](Need).
//! 3. If retention can free nothing, outcomes get the usual room in steps, but not its last
//!    quarter.
//! 4. The results behind a backlog can be freed only by a [rotation](Rotation), and the copy of a
//!    small job is much larger than the job. Outcomes leave its room, if the backlog has.
//!
//! A new job is refused unless all unfinished jobs could then still move, with room for outcomes
//! beside them. So only another program, or another group, can take that room. A log that
//! deletes only for room leaves just the room of a move that frees space.
//!
//! The ballast keeps the room for one file from other programs.

use std::sync::atomic::Ordering;

use super::ballast::{Ballast, STATE_BYTES};
use super::reserves::LogSpace;
use super::{AMPLE_BYTES, MAX_COPY_BYTES, PARTS_OF_DISK, SpaceAccount};
use crate::runtime::error::{Error, Result};
use crate::types::status::Status;

/// A log with fewer files has little to free.
const LEAST_FILES: u64 = 3;
/// The ballast of such a log has half its size, and changes in these steps.
const BALLAST_STEP: u64 = 1 << 20;
/// By about so much the first move of a job fills the disk.
const MOVE_GROWTH_BYTES: u64 = 220;
/// About so much of the job table belongs to a job that has moved or was retried.
const TABLE_BYTES: u64 = 80;
/// With the growth of its move, the smallest job takes less than this many times its record.
const SPACE_PER_RECORD: u64 = 8;

/// The room that retention needs to move the unfinished jobs.
#[derive(Debug, Clone, Copy, Default)]
pub struct Need {
    pub bytes: u64,
    /// Whether the move spans several files. A running job may hold the first after its removal.
    pub spans_files: bool,
    /// Whether the move is known to free space, at the latest when the results have expired.
    pub frees_space: bool,
    /// The room to move all that is needed, also the results.
    pub all_bytes: u64,
    /// The number of jobs that would then move.
    pub jobs: u64,
    /// Absent if there are few unfinished jobs.
    pub rotation: Option<Rotation>,
}

/// The move of all unfinished jobs. A job grows only in its first move, so a rotation uses up its
/// room for good. It gains the space of the finished jobs and of their results.
#[derive(Debug, Clone, Copy)]
pub struct Rotation {
    /// The room that it needs.
    pub bytes: u64,
    /// What it gains, at the latest when the results have expired. 0 if that is too little.
    pub gained_bytes: u64,
}

/// What retention can use for its copies.
#[derive(Debug, Clone, Copy)]
pub struct Room {
    /// What it should use at most.
    pub bytes: u64,
    /// With more than this, the disk is completely full.
    pub max_bytes: u64,
    /// Whether outcomes wait for retention, or soon will.
    pub is_tight: bool,
    /// Whether an outcome was refused, while the room of a rotation was kept.
    pub wants_rotation: bool,
}

/// A part of the usual room that outcomes have got.
#[derive(Debug, Clone, Copy)]
struct Grant {
    /// Outcomes leave this much until the next step.
    step_floor: u64,
    /// They leave this much after all steps.
    last_floor: u64,
}

#[derive(Debug, Default)]
pub(super) struct RetentionRoom {
    need: Need,
    /// The number of appended messages when the need was found.
    seen_messages: u64,
    /// Whether the room is too small for the move, and so of more use to the outcomes.
    is_out_of_reach: bool,
    grant: Option<Grant>,
    /// The room that outcomes leave for a rotation. 0 if there is none.
    for_rotation: u64,
    /// Whether the backlog has not left that room, or it would gain nothing.
    has_given_up_rotation: bool,
    /// The size of the last outcome that was refused since the last pass of retention.
    refused_bytes: Option<u64>,
}

impl RetentionRoom {
    /// Decides how much of the room stays for a rotation.
    fn plan_rotation(&mut self, room: u64, file_bytes: u64) {
        let refused_bytes = self.refused_bytes.take();
        let Some(Rotation { bytes, gained_bytes }) = self.need.rotation else {
            self.has_given_up_rotation = false;
            self.for_rotation = 0;
            return;
        };
        // For other files, and for the outcomes that come before the next pass.
        let margin = bytes / 8 + file_bytes + self.need.jobs * TABLE_BYTES;
        let kept = bytes + margin.min((room + gained_bytes).saturating_sub(bytes) / 2);
        let is_in_the_way =
            self.has_given_up_rotation || refused_bytes.is_some_and(|it| room < kept + it);
        let gives_up = room < bytes || gained_bytes == 0 && is_in_the_way;
        if gives_up && !self.has_given_up_rotation {
            let what = "no room is kept to move all unfinished jobs";
            tracing::debug!(room, bytes, gained_bytes, "{what}");
        }
        self.has_given_up_rotation = gives_up;
        self.for_rotation = if gives_up { 0 } else { kept };
    }
}

/// The space of the disk at one moment, in bytes.
#[derive(Debug, Clone, Copy)]
struct Division {
    space: LogSpace,
    /// What retention could use, with the ballast.
    room: u64,
    /// With no more room than this, retention copies all that frees a little.
    tight: u64,
    /// No outcome begins with less room.
    floor: u64,
    /// No outcome ends with less room.
    needed: u64,
    /// No new job ends with less room.
    for_backlog: u64,
}

impl SpaceAccount {
    fn ballast(&self) -> Ballast<'_> {
        Ballast(self.log.disk(), &self.store_path)
    }

    fn log_bytes(&self) -> u64 {
        self.log.published().saturating_sub(self.log.min_offset())
    }

    /// The number of log files after so many more bytes.
    fn files_with(&self, bytes: u64) -> u64 {
        self.log_bytes().saturating_add(bytes).div_ceil(self.log.file_size_bytes())
    }

    fn copy_bytes(&self) -> u64 {
        self.log.file_size_bytes().min(MAX_COPY_BYTES)
    }

    fn step_bytes(&self) -> u64 {
        self.copy_bytes() / 4
    }

    /// Lets the ballast grow and shrink with the log.
    pub fn keep_ballast(&self) {
        let ballast = self.ballast();
        let files = self.files_with(0);
        let was_large = ballast.bytes() >= STATE_BYTES + self.copy_bytes();
        let more_bytes = if files >= LEAST_FILES || files > 1 && was_large {
            self.copy_bytes()
        } else {
            // Nothing is copied, but retries take space in the log, the queues and the index.
            (self.log_bytes() / 2 / BALLAST_STEP * BALLAST_STEP).min(self.copy_bytes())
        };
        let mut resized = ballast.resize(STATE_BYTES + more_bytes);
        if more_bytes > 0 && ballast.bytes() == 0 {
            resized = ballast.resize(STATE_BYTES);
        }
        if let Err(error) = resized {
            tracing::debug!(%error, "no space is held back for a full disk");
        }
    }

    /// From now on, appends leave retention its room. Frees the ballast if the disk is full.
    pub fn keep_room(&self) {
        self.keeps_room.store(true, Ordering::Relaxed);
        let mut state = self.room.lock();
        if self.ballast().is_needed() {
            self.release_locked(&mut state);
        }
        self.plan_next_check(&mut state);
    }

    /// Frees the ballast for retention. Returns whether there was any.
    pub fn release_ballast(&self) -> bool {
        self.release_locked(&mut self.room.lock())
    }

    /// The next check of appends may be from the time before the disk filled. It is due first, or
    /// they would take all that is freed, also the room of the queues.
    fn release_locked(&self, _locked: &mut RetentionRoom) -> bool {
        self.unchecked_end.store(0, Ordering::Relaxed);
        self.ballast().release()
    }

    /// Measures the disk, and frees the ballast if little else is left. `None` if retention needs
    /// no room, or the free space is unknown.
    fn divide(&self, state: &mut RetentionRoom) -> Option<Division> {
        let space = self.keeps_room.load(Ordering::Relaxed).then(|| self.log_space())??;
        let copy_bytes = self.copy_bytes();
        let free = space.free_bytes.saturating_sub(STATE_BYTES);
        let held = self.ballast().bytes().saturating_sub(STATE_BYTES);
        let room = free + held;
        let usual = match self.files_with(free) {
            // Copies are larger than their originals, and the first files can be all live.
            LEAST_FILES.. => (2 * copy_bytes).min(space.usage.total_bytes / PARTS_OF_DISK),
            _ => 0,
        };
        // Space that has come back is divided anew.
        state.is_out_of_reach &= room < state.need.bytes;
        state.grant.take_if(|grant| room > grant.step_floor + 2 * self.step_bytes());
        let Need { bytes, spans_files, frees_space, .. } = state.need;
        let is_only_for_rotation = state.for_rotation > 0 && !frees_space;
        let for_move = if usual == 0 || bytes == 0 || state.is_out_of_reach || is_only_for_rotation
        {
            0
        } else {
            // Queues, index and job table grow for the copies, and for outcomes that are in the
            // log.
            bytes + bytes / 4 + usual / 8 + u64::from(spans_files) * copy_bytes
        };
        if held > 0 && room < usual.max(held) + copy_bytes {
            self.release_locked(state);
        }
        let for_rotation = if usual == 0 { 0 } else { state.for_rotation };
        let tight = usual.max(for_move).max(for_rotation) + copy_bytes;
        let (floor, for_move) = match state.grant {
            None => (usual, for_move),
            Some(Grant { step_floor, last_floor }) => {
                (step_floor.min(usual), last_floor.max(if frees_space { for_move } else { 0 }))
            }
        };
        let needed = for_move.max(for_rotation);
        let for_backlog = if usual > 0 && !self.deletes_only_for_room {
            self.room_for_backlog(state, room)
        } else if frees_space {
            for_move
        } else {
            0
        };
        Some(Division { space, room, tight, floor: floor.max(needed), needed, for_backlog })
    }

    /// The room with which all jobs can finish. Each message that retention has not looked at yet
    /// counts as an unfinished job.
    fn room_for_backlog(&self, state: &RetentionRoom, room: u64) -> u64 {
        let Need { all_bytes, jobs, .. } = state.need;
        let unseen = self.metrics.messages().saturating_sub(state.seen_messages);
        let bytes = all_bytes + jobs * TABLE_BYTES + unseen * (MOVE_GROWTH_BYTES + TABLE_BYTES);
        // Outcomes must fill the newest file, because only then can its space be freed. On a disk
        // for few files, that must not keep new jobs from filling it.
        let file_bytes = self.log.file_size_bytes();
        let beside_newest = (self.log_bytes() + room).saturating_sub(file_bytes);
        let for_outcomes = (file_bytes + self.copy_bytes() / 2).min(beside_newest / 2);
        if bytes == 0 { 0 } else { bytes + bytes / 4 + for_outcomes }
    }

    /// Lets appends use half of what they may without a look at the disk. Other files grow, too.
    pub(super) fn plan_next_check(&self, state: &mut RetentionRoom) {
        let end = match self.divide(state) {
            _ if self.is_refusing() => 0,
            // A burst must leave the queues room, because only dispatched files can be removed.
            None => self.log_space().map_or(u64::MAX, |LogSpace { usage, log_end, .. }| {
                let below_refusal = usage.room_below(self.thresholds.refusal).unwrap_or(0);
                log_end + below_refusal.midpoint(usage.available_bytes)
            }),
            Some(Division { space, room, floor, for_backlog, .. }) => {
                let LogSpace { usage, log_end, .. } = space;
                let below_refusal = usage.room_below(self.thresholds.refusal).unwrap_or(0);
                let for_new = below_refusal.max(usage.available_bytes.saturating_sub(AMPLE_BYTES));
                let for_jobs = room.saturating_sub(for_backlog) / SPACE_PER_RECORD;
                log_end + (for_new.min(room.saturating_sub(floor)) / 2).min(for_jobs)
            }
        };
        self.unchecked_end.store(end, Ordering::Relaxed);
    }

    /// Calls `find` with the room that is left, unless that is ample, and keeps what retention
    /// needs of it. Removed files still hold `held_bytes`, of which readers are about to free
    /// `coming_bytes`.
    pub fn update_need(
        &self,
        held_bytes: u64,
        coming_bytes: u64,
        find: impl FnOnce(u64) -> Result<Need>,
    ) -> Result<()> {
        let room = self.divide(&mut self.room.lock()).map(|it| it.room);
        let ample = AMPLE_BYTES + SPACE_PER_RECORD * self.log_bytes();
        let messages = self.metrics.messages();
        let need = room.filter(|room| *room < ample).map(find).transpose()?;
        let mut state = self.room.lock();
        state.seen_messages = messages;
        state.need = need.unwrap_or_default();
        state.is_out_of_reach = room.is_some_and(|room| room + coming_bytes < state.need.bytes);
        state.plan_rotation(room.map_or(0, |room| room + held_bytes), self.copy_bytes());
        self.plan_next_check(&mut state);
        Ok(())
    }

    /// `None` if retention needs no room, or the free space is unknown.
    pub fn room(&self) -> Option<Room> {
        let mut state = self.room.lock();
        let Division { space, room, tight, .. } = self.divide(&mut state)?;
        Some(Room {
            bytes: room,
            max_bytes: space.free_bytes + self.ballast().bytes(),
            is_tight: room < tight,
            wants_rotation: state.refused_bytes.is_some() && state.for_rotation > 0,
        })
    }

    /// Whether another file of the store can grow by so much, and leave the room that retention
    /// has found to need.
    pub fn fits_beside_moves(&self, bytes: u64) -> bool {
        let mut state = self.room.lock();
        if !self.keeps_room.load(Ordering::Relaxed) {
            // A store that is being opened does not know that room yet.
            let is_small = |space: LogSpace| bytes <= space.free_bytes / PARTS_OF_DISK;
            return !self.keeps_jobs || self.log_space().is_none_or(is_small);
        }
        let fits = |it: Division| it.needed == 0 || it.room >= it.needed + bytes;
        state.need.all_bytes == 0 || self.divide(&mut state).is_none_or(fits)
    }

    /// Gives outcomes the next step of the room, because retention can free nothing now.
    pub fn grant_step(&self) {
        let mut state = self.room.lock();
        let division = self.divide(&mut state).filter(|it| it.room < it.tight);
        state.grant = division.map(|Division { room, floor, .. }| Grant {
            step_floor: room.saturating_sub(self.step_bytes()),
            last_floor: state.grant.map_or(room.min(floor) / 4, |first| first.last_floor),
        });
        self.plan_next_check(&mut state);
    }

    /// Takes the room back, because retention is about to remove a file.
    pub fn end_grant(&self) {
        let mut state = self.room.lock();
        if state.grant.take().is_some() {
            self.plan_next_check(&mut state);
        }
    }

    /// Fails with [`Status::DiskFull`] if one outcome of this size would take the room of
    /// retention.
    pub fn check_outcome(&self, bytes: u64) -> Result<()> {
        // A record that does not fit leaves the rest of its file unused.
        let file_bytes = self.log.file_size_bytes();
        let rest = file_bytes - self.log.published() % file_bytes;
        let bytes = if bytes > rest { bytes + rest } else { bytes };
        self.check(bytes, |it| it.room > it.floor && it.room.saturating_sub(bytes) >= it.needed)
    }

    /// Like [`Self::check_outcome`], for many records with so many bytes together.
    pub fn check_outcomes(&self, bytes: u64) -> Result<()> {
        self.check(bytes, |it| it.room.saturating_sub(bytes) > it.floor)
    }

    fn check(&self, bytes: u64, fits: impl Fn(Division) -> bool) -> Result<()> {
        if !self.may_refuse(bytes) {
            return Ok(());
        }
        let mut state = self.room.lock();
        if self.divide(&mut state).is_some_and(|it| !fits(it)) {
            state.refused_bytes = Some(bytes);
            self.cleaner.wakeup();
            let what = "no space is left on the disk, except what retention needs to free more";
            return Err(Error::new(Status::DiskFull, what).at_path(&self.store_path));
        }
        if !self.is_refusing() {
            self.plan_next_check(&mut state);
        }
        Ok(())
    }

    /// Whether unfinished jobs can grow by so much, and still be finished.
    pub fn has_room_beside_backlog(&self, bytes: u64) -> bool {
        let fits = |it: Division| it.for_backlog == 0 || it.room >= it.for_backlog + bytes;
        !self.may_refuse(bytes) || self.divide(&mut self.room.lock()).is_none_or(fits)
    }

    /// Fails if the store could not finish its jobs with so many more, of so many bytes together.
    pub(super) fn check_new_jobs(&self, count: u64, bytes: u64) -> Result<()> {
        let mut state = self.room.lock();
        let Some(Division { room, for_backlog, .. }) = self.divide(&mut state) else {
            return Ok(());
        };
        // Retention finds out how many of the latest jobs are finished.
        self.cleaner.wakeup();
        let more = bytes + count * (MOVE_GROWTH_BYTES + TABLE_BYTES);
        if for_backlog == 0 || room >= for_backlog + more {
            return Ok(());
        }
        let what = "the disk has no room to finish more jobs";
        let error = Error::new(Status::DiskUsageHigh, what).at_path(&self.store_path);
        Err(error.advise("let workers finish jobs, delete some, or free space"))
    }
}
