//! Plans about the ids of jobs, and about what a copy keeps of its original.

use crate::tests::simulation::plan::{Answer::*, How::*, Op::*, Rule::*, Span::*, When::*};
use crate::tests::simulation::plan::{JOB, Job, Profile, SERIES, SETUP, STOP, Set, Setup, Stop};
use crate::tests::simulation::seeds::check;

const LOG: Setup =
    Setup { profile: Profile::Log, competing: false, max_per_poll: 0, max_crashes: 0, ..SETUP };

#[test]
fn a_retry_does_not_answer_to_the_id_of_a_lost_job() {
    let power_failure = Restart(Stop { how: Kill, reboots: true, luck: 0, ..STOP });
    let setup = Setup { is_sync: false, dispatches_late: true, ..SETUP };
    check(setup, &[Append(JOB), Flush, Append(JOB), power_failure, Work(0, RetryLater)]);
}

#[test]
fn the_next_run_gets_a_new_id_after_a_restore_or_a_promotion() {
    check(SETUP, &[Every(SERIES), Backup, Copy(100), WaitForNext, RestoreBackup, Promote]);
}

#[test]
fn a_rebuild_finds_a_delivery_by_the_id_of_its_deleted_record() {
    for is_shared in [false, true] {
        check(
            Setup { is_shared, ..LOG },
            &[
                Append(Job { when: After(Secs(15)), ..JOB }),
                Fill(4),
                WaitForNext,
                Fill(4),
                Retain(Before(50)),
                Wait(Days(1)),
                Restart(Stop { deletes_queues: true, deletes_jobs: true, ..STOP }),
                Compare,
            ],
        );
    }
}

#[test]
fn the_copy_of_a_delay_from_an_earlier_boot_follows_the_clock() {
    for when in [After(Secs(15)), Level(3)] {
        for while_off in [Secs(0), Hours(-1)] {
            for later in [Hours(1), Secs(-1), Hours(-1)] {
                let mut ops = vec![
                    Append(Job { when, ..JOB }),
                    Restart(Stop { how: Close, reboots: true, clock_set_by: while_off, ..STOP }),
                    Wait(Secs(2)),
                ];
                ops.extend([Fill(4), Tidy, Fill(4), Tidy, SetClock(later)]);
                ops.extend([Wait(Secs(1)); 20]);
                check(Setup { runs_twice: true, ..SETUP }, &ops);
            }
        }
    }
}

#[test]
fn a_clock_note_after_a_lost_job_has_a_new_id() {
    let ops = [
        Append(JOB),
        Poll(0, 1),
        Reply(0, WithResult(12000)),
        SetClock(Secs(15)),
        Poll(4, 1),
        Append(Job { expires: Some(Days(14)), ..JOB }),
        Restart(Stop { how: Kill, reboots: true, ..STOP }),
        Append(JOB),
    ];
    check(Setup { has_filters: true, ..SETUP }, &ops);
}

#[test]
fn a_deleted_job_does_not_count_as_acknowledged_when_its_topic_returns() {
    let ops = [
        Poll(1, 1),
        Append(JOB),
        Restart(STOP),
        DeleteJobs(1, 0, Set::Ready, None),
        DeleteTopic(0),
        Poll(1, 1),
    ];
    check(Setup { always_compares: true, ..SETUP }, &ops);
}
