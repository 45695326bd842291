//! Plans about scheduled jobs, series, keys and TTLs.

use crate::tests::simulation::plan::{
    Answer::*, How::*, Kind::*, Op::*, Repeat::*, Rule::*, Span::*, When::*,
};
use crate::tests::simulation::plan::{
    JOB, Job, Op, Profile, SERIES, SETUP, STOP, Series, Setup, Stop,
};
use crate::tests::simulation::seeds;

/// Retries wait in delay levels.
const LEVELS: Setup = Setup { backoff: None, ..SETUP };

/// Runs a plan in a store with the default options, and in a job queue.
#[track_caller]
fn check(setup: Setup, ops: &[Op]) {
    let log =
        Setup { profile: Profile::Log, competing: false, max_per_poll: 0, max_crashes: 0, ..setup };
    seeds::check(log, ops);
    seeds::check(setup, ops);
}

#[test]
fn an_id_cancels_its_job_after_retention() {
    check(
        SETUP,
        &[Append(Job { when: After(Secs(15)), ..JOB }), Fill(4), Retain(Before(100)), CancelId(0)],
    );
}

#[test]
fn cancel_ends_any_number_of_jobs() {
    check(
        SETUP,
        &[Burst(1100, Job { when: After(Millis(300)), key: Some(0), ..JOB }), Cancel(0, 0)],
    );
}

#[test]
fn a_cancelled_job_stays_cancelled_after_a_restart() {
    check(
        SETUP,
        &[
            Append(JOB),
            Append(JOB),
            Append(JOB),
            Append(Job { when: After(Hours(1)), ..JOB }),
            Append(Job { when: At(Days(2)), ..JOB }),
            CancelId(9),
            WaitForNext,
            Restart(STOP),
            Wait(Days(2)),
        ],
    );
}

#[test]
fn a_cancelled_series_stays_cancelled_after_a_restart() {
    check(
        SETUP,
        &[
            Wait(Days(5)),
            Wait(Days(5)),
            Every(Series { repeat: MondaysAtNine, ..SERIES }),
            Wait(Hours(7)),
            Wait(Hours(7)),
            CancelRun(1),
            Restart(STOP),
            Wait(Days(5)),
        ],
    );
}

#[test]
fn a_changed_series_delivers_its_overdue_run() {
    check(
        SETUP,
        &[
            Every(Series { key: 1, ..SERIES }),
            Restart(Stop { pause: Days(400), ..STOP }),
            Every(Series { key: 1, repeat: DailyAtNine, ..SERIES }),
        ],
    );
}

#[test]
fn copied_properties_carry_no_expiry() {
    check(
        LEVELS,
        &[
            Append(Job { expires: Some(Millis(2500)), ..JOB }),
            Work(0, Acknowledge),
            Append(Job { copies: true, ..JOB }),
            Wait(Hours(1)),
            Work(0, Acknowledge),
        ],
    );
}

#[test]
fn copied_properties_carry_no_identity() {
    check(
        LEVELS,
        &[
            Append(Job { kind: Unique(1), ..JOB }),
            Work(0, Acknowledge),
            Append(Job { topic: 2, when: At(Days(2)), copies: true, ..JOB }),
            Cancel(2, 1),
        ],
    );
}

#[test]
fn a_reader_lists_no_cancelled_job() {
    check(
        SETUP,
        &[
            Append(Job { when: After(Secs(1)), ..JOB }),
            CancelId(0),
            Append(Job { when: After(Days(14)), ..JOB }),
            Restart(Stop { clock_set_by: Secs(3), ..STOP }),
            CancelId(5),
            CancelId(0),
            Read,
        ],
    );
}

#[test]
fn every_does_not_read_the_jobs_of_other_keys() {
    check(
        SETUP,
        &[
            Burst(40, Job { topic: 2, when: After(Secs(1)), ..JOB }),
            Every(Series { topic: 2, key: 1, ..SERIES }),
            Burst(10, Job { topic: 2, when: At(Hours(7)), ..JOB }),
            Every(Series { topic: 2, key: 1, repeat: Interval(Secs(45)), ..SERIES }),
        ],
    );
}

#[test]
fn a_retry_does_not_expire() {
    check(
        LEVELS,
        &[
            Append(Job { expires: Some(Millis(1)), ..JOB }),
            Work(0, RetryLater),
            WaitForNext,
            Work(0, Acknowledge),
        ],
    );
}

#[test]
fn a_dead_letter_does_not_expire() {
    check(
        Setup { retries: 0, ..SETUP },
        &[
            Append(Job { expires: Some(Millis(2500)), ..JOB }),
            Work(0, RetryLater),
            Wait(Secs(600)),
            Alert,
        ],
    );
}

#[test]
fn copies_of_a_few_jobs_do_not_stop_retention() {
    check(
        SETUP,
        &[
            Burst(8, Job { when: At(Secs(600)), padding_bytes: 1000, ..JOB }),
            Fill(7),
            Retain(Before(100)),
            Fill(4),
            Retain(Before(100)),
        ],
    );
}

#[test]
fn an_interval_keeps_its_length_when_the_clock_is_set_back() {
    check(SETUP, &[Every(SERIES), Restart(Stop { clock_set_by: Hours(-7), ..STOP }), List]);
}

#[test]
fn a_series_survives_a_long_pause() {
    check(SETUP, &[Every(Series { repeat: Interval(Days(7)), ..SERIES }), Wait(Days(400))]);
}

#[test]
fn a_job_survives_a_long_pause() {
    check(
        SETUP,
        &[
            Append(Job { when: At(Secs(1)), ..JOB }),
            Wait(Secs(1)),
            Append(Job { when: After(Secs(1)), ..JOB }),
            Freeze(Days(400)),
            WaitForNext,
        ],
    );
}

#[test]
fn remove_consumed_keeps_a_queue_without_an_offset() {
    check(
        SETUP,
        &[
            Burst(3, Job { queue: 1, padding_bytes: 12000, ..JOB }),
            Burst(3, Job { padding_bytes: 12000, ..JOB }),
            CommitOffset(0, 0, 0),
            Retain(Consumed),
        ],
    );
}

#[test]
fn retention_warns_of_the_dead_letters_that_it_deletes() {
    check(
        Setup { retries: 0, ..SETUP },
        &[Append(JOB), Fill(3), Work(0, RetryLater), Fill(1), Retain(Before(100))],
    );
}

#[test]
fn retention_keeps_retries_with_one_unique_key() {
    check(
        SETUP,
        &[
            Append(Job { kind: Unique(0), ..JOB }),
            Append(Job { topic: 2, kind: Unique(0), ..JOB }),
            Work(0, RetryLater),
            Fill(4),
            Retain(Before(100)),
            List,
        ],
    );
}

#[test]
fn retention_keeps_the_retries_of_all_runs() {
    check(
        SETUP,
        &[
            Every(Series { repeat: Interval(Secs(1)), ..SERIES }),
            Wait(Secs(1)),
            Wait(Secs(1)),
            Work(0, RetryLater),
            Fill(4),
            Retain(Before(100)),
            List,
        ],
    );
}

#[test]
fn a_series_goes_on_if_its_first_time_passes_within_the_call() {
    check(
        SETUP,
        &[
            Append(Job { when: After(Millis(2500)), ..JOB }),
            Every(Series { repeat: Interval(Secs(1)), stalls_after: Some(3), ..SERIES }),
            Cancel(0, 0),
        ],
    );
}

#[test]
fn a_unique_key_outlives_its_file() {
    check(
        SETUP,
        &[
            Append(Job { kind: Unique(0), ..JOB }),
            Fill(4),
            Restart(STOP),
            Retain(Before(100)),
            Append(Job { kind: Unique(0), ..JOB }),
        ],
    );
}

#[test]
fn a_dense_file_does_not_keep_those_after_it() {
    check(
        SETUP,
        &[
            Burst(20, Job { when: After(Days(14)), padding_bytes: 1000, ..JOB }),
            Fill(5),
            Retain(Before(100)),
        ],
    );
}

#[test]
fn a_job_comes_once_after_a_kill_with_the_clock_set_back() {
    check(
        SETUP,
        &[
            Append(Job { when: After(Secs(600)), ..JOB }),
            WaitForNext,
            Restart(Stop { how: Kill, clock_set_by: Days(-2), ..STOP }),
            Wait(Days(5)),
        ],
    );
}

#[test]
fn a_level_keeps_its_length_after_a_kill_with_the_clock_set_ahead() {
    check(
        SETUP,
        &[
            SetClock(Days(25)),
            Append(Job { when: Level(4), ..JOB }),
            Restart(Stop { how: Kill, pause: Hours(7), ..STOP }),
            WaitForNext,
        ],
    );
}

#[test]
fn a_level_keeps_its_length_after_a_kill_with_the_clock_set_back() {
    check(
        LEVELS,
        &[
            Append(JOB),
            Restart(Stop { clock_set_by: Days(-5), ..STOP }),
            Work(0, RetryLater),
            Restart(Stop { how: Kill, pause: Hours(1), ..STOP }),
            Wait(Millis(300)),
        ],
    );
}

#[test]
fn a_level_does_not_depend_on_when_its_record_is_dispatched() {
    check(
        Setup { dispatches_late: true, ..SETUP },
        &[Append(JOB), SetClock(Days(-5)), Append(Job { when: Level(4), ..JOB }), Wait(Days(2))],
    );
}

#[test]
fn a_level_keeps_its_time_when_the_queues_are_built_again() {
    check(
        SETUP,
        &[
            Append(JOB),
            Restart(Stop { clock_set_by: Days(-400), ..STOP }),
            Append(Job { when: Level(3), ..JOB }),
            Restart(Stop { pause: Days(5), deletes_queues: true, ..STOP }),
            Read,
        ],
    );
}

#[test]
fn expiry_begins_when_a_delay_ends_also_after_the_clock_was_set() {
    check(
        SETUP,
        &[
            Append(Job { when: After(Secs(600)), expires: Some(Secs(600)), ..JOB }),
            SetClock(Hours(1)),
            WaitForNext,
            Work(0, Acknowledge),
        ],
    );
}

#[test]
fn a_repeated_append_has_the_first_position_after_delivery() {
    check(
        Setup { dedup_window: Days(30), ..SETUP },
        &[
            Append(Job { when: After(Days(2)), kind: Unique(0), ..JOB }),
            Restart(STOP),
            WaitForNext,
            Append(Job { kind: Unique(0), ..JOB }),
        ],
    );
}

#[test]
fn delivery_does_not_prolong_a_unique_key() {
    check(
        SETUP,
        &[
            Append(Job { topic: 1, when: At(Days(5)), kind: Unique(0), ..JOB }),
            Restart(STOP),
            WaitForNext,
            Append(Job { topic: 1, kind: Unique(0), ..JOB }),
        ],
    );
}

#[test]
fn cancel_ends_all_jobs_with_one_unique_key() {
    check(
        SETUP,
        &[
            Append(Job { topic: 1, when: At(Secs(600)), kind: Unique(1), ..JOB }),
            Freeze(Days(2)),
            Append(Job { topic: 1, when: After(Secs(600)), kind: Unique(1), ..JOB }),
            Cancel(1, 1),
        ],
    );
}

#[test]
fn the_id_of_a_replaced_run_ends_the_series() {
    check(
        SETUP,
        &[
            Every(Series { topic: 2, ..SERIES }),
            Every(Series { topic: 2, other_text: true, ..SERIES }),
            CancelId(0),
        ],
    );
}

#[test]
fn retention_does_not_revive_a_replaced_series() {
    check(
        SETUP,
        &[
            Every(Series { topic: 2, key: 1, repeat: Interval(Days(30)), ..SERIES }),
            Every(Series { topic: 2, key: 1, ..SERIES }),
            Fill(4),
            Retain(Before(100)),
            Every(Series { topic: 2, key: 1, repeat: Interval(Days(30)), ..SERIES }),
        ],
    );
}

#[test]
fn retention_does_not_revive_a_cancelled_job() {
    check(
        SETUP,
        &[
            Append(Job { topic: 1, when: After(Millis(2500)), key: Some(0), ..JOB }),
            Fill(4),
            Cancel(1, 0),
            Retain(Before(100)),
            List,
        ],
    );
}

#[test]
fn every_works_after_retention_has_deleted_its_first_run() {
    check(
        SETUP,
        &[
            Every(Series { repeat: Interval(Secs(1)), stalls_after: Some(1), ..SERIES }),
            Fill(4),
            Retain(Before(100)),
            Every(SERIES),
        ],
    );
}

#[test]
fn a_new_job_is_listed_after_a_long_pause() {
    check(
        SETUP,
        &[
            Append(Job { when: After(Millis(300)), ..JOB }),
            Restart(STOP),
            Restart(Stop { pause: Days(14), ..STOP }),
            Append(Job { when: After(Days(1)), ..JOB }),
            List,
        ],
    );
}

#[test]
fn a_level_does_not_wait_for_a_job_of_an_earlier_boot() {
    check(
        SETUP,
        &[
            Append(Job { when: Level(3), ..JOB }),
            Restart(Stop { reboots: true, ..STOP }),
            Append(Job { when: Level(3), ..JOB }),
            SetClock(Days(-1)),
            Restart(Stop { reboots: true, clock_set_by: Hours(1), ..STOP }),
            WaitForNext,
        ],
    );
}
