//! Plans about workers, and the retention of a job queue.

use crate::tests::simulation::plan::{
    Answer::*, How::*, Kind::*, Lagging, Op::*, Repeat::*, Rule::*, Span::*, When::*,
};
use crate::tests::simulation::plan::{JOB, Job, Profile, SERIES, SETUP, STOP, Series, Setup, Stop};
use crate::tests::simulation::seeds::check;

const KILL: Stop = Stop { how: Kill, ..STOP };
const POWER_FAILURE: Stop = Stop { reboots: true, ..KILL };

#[test]
fn a_job_keeps_its_crashes_when_it_moves() {
    check(
        Setup { max_crashes: 2, ..SETUP },
        &[
            Append(JOB),
            Fill(7),
            Poll(0, 1),
            Restart(KILL),
            Retain(Expired),
            Poll(0, 1),
            Wait(Days(1)),
            Poll(0, 1),
        ],
    );
}

#[test]
fn a_job_that_moves_after_a_restore_is_a_redelivery() {
    check(
        SETUP,
        &[
            Append(JOB),
            Fill(7),
            Poll(0, 1),
            Restart(Stop { how: Restore, ..STOP }),
            Retain(Expired),
            Poll(0, 1),
        ],
    );
}

#[test]
fn a_scheduled_job_is_a_redelivery_after_a_power_failure() {
    let job = Append(Job { when: After(Secs(1)), ..JOB });
    check(
        SETUP,
        &[
            job,
            Poll(0, 1),
            Wait(Secs(1)),
            Poll(0, 1),
            Restart(POWER_FAILURE),
            Wait(Secs(1)),
            Poll(0, 1),
        ],
    );
}

#[test]
fn a_purge_spares_new_jobs_in_a_queue_that_begins_again() {
    check(
        SETUP,
        &[
            Append(Job { padding_bytes: 5000, ..JOB }),
            Fill(3),
            Purge(0),
            Retain(Expired),
            Restart(Stop { deletes_queues: true, ..STOP }),
            Append(JOB),
            Compare,
            Fill(7),
            Tidy,
        ],
    );
}

#[test]
fn a_purged_job_that_runs_is_not_retried_after_retention() {
    check(
        SETUP,
        &[Append(JOB), Poll(0, 1), Purge(0), Fill(4), Tidy, Compare, Reply(0, RetryLater)],
    );
}

#[test]
fn a_rebuilt_table_knows_a_ready_job_whose_timer_record_is_deleted() {
    for deletes_queues in [false, true] {
        check(
            SETUP,
            &[
                Append(Job { when: After(Secs(1)), kind: UntilFinished(0), ..JOB }),
                Fill(4),
                Tidy,
                Fill(3),
                Restart(Stop { pause: Days(1), deletes_jobs: true, deletes_queues, ..STOP }),
                Compare,
                Append(Job { kind: UntilFinished(0), ..JOB }),
            ],
        );
    }
}

#[test]
fn a_group_resumes_the_newest_window_of_its_rate() {
    check(
        Setup { max_per_poll: 0, rate: Some((5, Hours(1))), ..SETUP },
        &[
            Append(Job { queue: 1, ..JOB }),
            Append(JOB),
            Poll(0, 1),
            Poll(0, 1),
            Restart(STOP),
            Poll(0, 1),
            Append(JOB),
            Restart(STOP),
            Poll(0, 3),
            Poll(0, 1),
        ],
    );
}

#[test]
fn a_kill_in_an_answer_leaves_one_job() {
    for answer in [RetryLater, GiveUp] {
        for readings in 0..8 {
            check(SETUP, &[Append(JOB), Poll(0, 1), KillInReply(0, answer, readings), Compare]);
        }
    }
}

#[test]
fn a_late_answer_does_not_end_the_redelivery() {
    for answer in [Acknowledge, RetryLater, GiveUp, GiveBack, Extend(Secs(1))] {
        check(SETUP, &[Append(JOB), Poll(0, 1), Wait(Days(1)), Poll(0, 1), Reply(0, answer)]);
    }
}

#[test]
fn a_dead_letter_is_not_retried_beside_a_job_with_its_key() {
    let job = Append(Job { kind: UntilFinished(0), topic: 1, ..JOB });
    for retry in [RetryDead(0), RetryAllDead(1)] {
        check(SETUP, &[job, Work(1, GiveUp), job, retry, Work(1, GiveUp), retry, Compare]);
    }
}

#[test]
fn a_full_disk_refuses_only_new_jobs() {
    let later = Append(Job { when: After(Days(1)), key: Some(0), ..JOB });
    let ends = [Work(0, RetryLater), Work(0, GiveUp), Cancel(0, 0), CancelReadyId(1), Purge(0)];
    for end in ends {
        check(SETUP, &[Append(JOB), later, SetFull(true), Append(JOB), end, RetryAllDead(0)]);
    }
}

#[test]
fn a_message_that_has_expired_is_not_ready_after_a_kill_in_retention() {
    for changes in 15..30 {
        check(
            SETUP,
            &[
                Every(Series { key: 1, repeat: Interval(Secs(45)), overlaps: false, ..SERIES }),
                Append(JOB),
                Freeze(Days(400)),
                Wait(Days(25)),
                Fill(7),
                Restart(Stop { how: KillInRetention(Round, changes), ..STOP }),
                Compare,
            ],
        );
    }
}

#[test]
fn a_worker_whose_job_has_timed_out_does_not_claim_it_in_a_failover() {
    check(
        Setup { is_shared: true, ..SETUP },
        &[
            Append(JOB),
            Poll(0, 1),
            Wait(Hours(1)),
            Poll(2, 1),
            Failover,
            Reply(0, Acknowledge),
            Reply(0, Acknowledge),
        ],
    );
}

#[test]
fn a_late_answer_of_a_client_is_no_error_when_its_record_is_deleted() {
    check(
        Setup { is_shared: true, timeout: Millis(300), ..SETUP },
        &[
            Append(JOB),
            Poll(2, 1),
            Freeze(Millis(300)),
            Poll(0, 1),
            Fill(7),
            Tidy,
            Reply(0, GiveUp),
        ],
    );
}

#[test]
fn a_slave_without_the_retry_of_a_job_has_the_job() {
    check(SETUP, &[Append(JOB), Copy(100), Work(0, RetryLater), Follow, Promote]);
}

#[test]
fn a_backlog_frees_a_disk_that_is_completely_full() {
    check(SETUP, &[Fill(4), Append(JOB), Fill(4), Drain]);
}

#[test]
fn copied_properties_make_no_redelivery_after_a_power_failure() {
    let delivery = [Wait(Secs(10)), Poll(0, 1)];
    let first = [Append(Job { when: Level(3), ..JOB }), Poll(0, 1)];
    let copy = [Append(Job { copies: true, ..JOB }), Poll(0, 1)];
    check(SETUP, &[&first[..], &delivery, &[Restart(POWER_FAILURE)], &delivery, &copy].concat());
}

#[test]
fn a_shared_store_finds_a_delivered_job_whose_first_record_is_deleted() {
    check(
        Setup { is_shared: true, always_compares: true, ..SETUP },
        &[
            Append(Job { when: After(Millis(2500)), ..JOB }),
            Append(JOB),
            Append(Job { topic: 2, key: Some(0), ..JOB }),
            Append(Job { when: After(Days(5)), ..JOB }),
            CancelReady(2, 0),
            Fill(3),
            Failover,
            Append(Job { when: After(Days(5)), key: Some(0), ..JOB }),
            Append(Job { topic: 2, key: Some(0), priority: 1, ..JOB }),
            Wait(Days(5)),
            Retain(Before(100)),
        ],
    );
}

#[test]
fn a_reset_skips_a_moved_job_whose_file_is_still_there() {
    let kill = Restart(Stop { how: KillInRetention(Expired, 37), ..STOP });
    check(SETUP, &[Append(JOB), Poll(0, 1), Tidy, Fill(3), Fill(4), kill, Skip(0)]);
}

#[test]
fn a_retry_that_is_too_late_does_not_count_when_its_answer_is_lost() {
    let late = [Freeze(Secs(60)), Poll(0, 1), LoseAnswer, Reply(1, RetryLater), Compare];
    check(
        Setup { is_shared: true, timeout: Secs(1), ..SETUP },
        &[&[Burst(2, JOB), Poll(0, 1), Poll(0, 1)][..], &late].concat(),
    );
}

#[test]
fn a_suspect_runs_after_it_has_moved_and_timed_out_beside_another_job() {
    let first = [Append(JOB), Poll(0, 1), Restart(KILL), Append(Job { topic: 2, ..JOB })];
    let again = [Work(0, Extend(Millis(2500))), Tidy, Poll(0, 1), Wait(Secs(2)), Poll(0, 1)];
    check(SETUP, &[&first[..], &again, &[Work(0, Acknowledge), Compare]].concat());
}

#[test]
fn remove_consumed_keeps_a_dead_letter_that_another_group_has_consumed() {
    check(SETUP, &[Append(JOB), Work(0, GiveUp), Fill(4), Alert, Retain(Consumed), Compare]);
}

#[test]
fn a_run_that_has_moved_holds_back_a_series_that_replaces_its_own() {
    check(
        Setup { runs_twice: true, ..SETUP },
        &[
            Every(SERIES),
            WaitForNext,
            Every(Series { overlaps: false, ..SERIES }),
            Fill(7),
            Retain(Expired),
            WaitForNext,
        ],
    );
}

#[test]
fn a_shared_store_finds_a_delivered_job_after_its_queues_were_rebuilt() {
    check(
        Setup { is_shared: true, ..SETUP },
        &[
            Append(Job { when: After(Days(14)), ..JOB }),
            Restart(Stop { pause: Days(25), ..STOP }),
            Fill(4),
            Tidy,
            Restart(Stop { deletes_queues: true, ..KILL }),
            Compare,
        ],
    );
}

#[test]
fn an_orderly_queue_pauses_through_the_kill_of_its_leader() {
    check(
        Setup { is_shared: true, has_orderly: true, kills_leaders: true, ..SETUP },
        &[Burst(2, JOB), Poll(0, 1), Reply(0, RetryLater), Failover, Poll(0, 1), Wait(Secs(15))],
    );
}

#[test]
fn the_job_of_a_listener_that_hangs_becomes_a_dead_letter() {
    check(
        Setup { has_listeners: true, retries: 0, ..SETUP },
        &[Append(JOB), Poll(0, 1), Wait(Hours(1)), Reply(0, Acknowledge), RetryDead(0), Compare],
    );
}

#[test]
fn an_orderly_failure_counts_once_if_its_answer_is_lost() {
    check(
        Setup { is_shared: true, has_orderly: true, retries: 1, ..SETUP },
        &[Append(JOB), Poll(0, 1), LoseAnswer, Reply(0, RetryLater), Wait(Secs(15)), Poll(0, 1)],
    );
}

#[test]
fn the_jobs_after_an_orderly_failure_are_not_claimed_from_the_next_leader() {
    for answer in [RetryAfter(Days(25)), GiveBack] {
        check(
            Setup { is_shared: true, has_orderly: true, max_per_poll: 0, ..SETUP },
            &[Burst(2, JOB), Poll(0, 3), Reply(0, answer), LoseAnswer, Append(JOB), Compare],
        );
    }
}

#[test]
fn a_group_without_consumers_lists_the_jobs_that_have_moved() {
    check(
        Setup { has_filters: true, ..SETUP },
        &[
            Append(Job { tag: 1, ..JOB }),
            Append(Job { padding_bytes: 12_000, ..JOB }),
            Fill(4),
            Poll(0, 1),
            KillInReply(2, RetryLater, 3),
            Tidy,
            Compare,
        ],
    );
}

#[test]
fn a_job_does_not_inherit_failed_attempts_with_properties() {
    let copy = Append(Job { copies: true, ..JOB });
    let failure = Reply(0, RetryAfter(Secs(1)));
    check(SETUP, &[Append(JOB), Poll(1, 1), failure, Wait(Secs(15)), Poll(1, 1), copy, Compare]);
}

#[test]
fn a_job_that_moves_does_not_inherit_failed_attempts_with_properties() {
    check(
        SETUP,
        &[
            Append(JOB),
            Poll(0, 1),
            Reply(0, RetryLater),
            Tidy,
            Poll(0, 1),
            Fill(2),
            Append(Job { copies: true, padding_bytes: 12_000, ..JOB }),
            Fill(4),
            Tidy,
            Compare,
        ],
    );
}

#[test]
fn a_new_group_gets_a_job_once_that_another_group_has_twice() {
    check(
        SETUP,
        &[
            Fill(1),
            Append(Job { when: After(Secs(1)), key: Some(1), ..JOB }),
            Tidy,
            Work(0, GiveUp),
            Restart(Stop { how: KillInRetention(Expired, 24), ..POWER_FAILURE }),
            RetryAllDead(0),
            Append(Job { when: After(Days(14)), padding_bytes: 1000, ..JOB }),
            Fill(4),
            Append(Job { padding_bytes: 5000, ..JOB }),
            Retain(Expired),
        ],
    );
}

#[test]
fn a_running_job_of_a_deleted_topic_is_not_consumed() {
    let job = Append(Job { topic: 2, ..JOB });
    check(SETUP, &[job, Poll(0, 1), DeleteTopic(2), Fill(4), Retain(Consumed), Compare]);
}

#[test]
fn a_deleted_topic_is_known_again_after_its_queue_was_rebuilt() {
    let rebuild = Restart(Stop { deletes_queues: true, ..STOP });
    check(SETUP, &[Append(JOB), DeleteTopic(0), Fill(4), Retain(Expired), rebuild, Append(JOB)]);
}

#[test]
fn a_late_extension_whose_answer_is_lost_can_prevent_a_timeout() {
    check(
        Setup { is_shared: true, max_crashes: 2, ..SETUP },
        &[
            Append(JOB),
            Poll(1, 1),
            Wait(Hours(1)),
            Poll(1, 1),
            Reply(0, Acknowledge),
            Wait(Days(14)),
            LoseAnswer,
            Reply(0, Extend(Secs(600))),
            Poll(1, 1),
        ],
    );
}

#[test]
fn a_running_job_whose_file_was_deleted_still_holds_the_committed_offset() {
    check(
        Setup { profile: Profile::Log, max_files: 4, ..SETUP },
        &[
            Append(JOB),
            Fill(6),
            Append(JOB),
            Poll(0, 1),
            Fill(4),
            Poll(0, 1),
            Reply(3, Acknowledge),
            Fill(3),
            Retain(Expired),
            Retain(Consumed),
        ],
    );
}

#[test]
fn running_an_overdue_series_now_is_not_refused_halfway() {
    check(SETUP, &[Every(SERIES), Freeze(Hours(7)), Fill(1), SteerWithoutSpace(0, 6)]);
}

#[test]
fn a_job_that_finished_despite_its_revocation_stays_finished_when_a_read_spans_it() {
    check(
        Setup { has_orderly: true, max_per_poll: 2, ..SETUP },
        &[
            Append(Job { key: Some(0), ..JOB }),
            Append(JOB),
            Append(JOB),
            CancelReady(0, 0),
            Poll(0, 32),
            CancelReadyId(3),
            Reply(1, Acknowledge),
            Restart(STOP),
            Poll(0, 3),
            Compare,
        ],
    );
}

#[test]
fn a_dead_letter_that_has_moved_ends_its_original_in_a_slave() {
    for percent in [50, 99] {
        check(SETUP, &[Burst(2, JOB), Lag(Lagging::Slave, 4, percent)]);
    }
}

#[test]
fn a_retry_ends_its_snoozed_original_in_a_slave_without_the_first_record() {
    check(
        Setup { has_listeners: true, ..SETUP },
        &[
            Append(JOB),
            Poll(0, 1),
            Append(Job { when: After(Days(14)), ..JOB }),
            Fill(4),
            WaitForNext,
            Tidy,
            Work(0, Snooze(Millis(300))),
            Lag(Lagging::Slave, 6, 14),
        ],
    );
}

#[test]
fn a_client_claims_no_job_that_an_orderly_queue_took_back_after_a_dead_letter() {
    let setup = Setup { is_shared: true, has_orderly: true, max_per_poll: 0, ..SETUP };
    check(setup, &[Burst(2, JOB), Poll(0, 32), Reply(0, GiveUp), Failover, Compare]);
}

#[test]
fn the_snooze_of_an_orderly_job_outlasts_a_killed_leader() {
    check(
        Setup { is_shared: true, has_orderly: true, kills_leaders: true, ..SETUP },
        &[Append(JOB), Work(0, Snooze(Secs(1))), Failover, Poll(0, 1)],
    );
}

#[test]
fn a_caller_learns_that_a_cancelled_job_has_lost_its_worker() {
    check(
        Setup { has_callers: true, ..SETUP },
        &[Append(JOB), Poll(0, 1), CancelReadyId(0), Leave(0)],
    );
}

#[test]
fn a_new_group_adopts_snoozed_jobs_after_newer_ones() {
    check(
        Setup { runs_twice: true, ..SETUP },
        &[
            Append(Job { when: After(Hours(7)), padding_bytes: 1000, ..JOB }),
            Append(JOB),
            Append(Job { when: After(Hours(7)), padding_bytes: 1000, ..JOB }),
            Wait(Hours(7)),
            Work(1, Snooze(Days(2))),
            Append(Job { when: After(Secs(600)), padding_bytes: 1000, ..JOB }),
            Wait(Hours(7)),
            Append(Job { when: After(Days(2)), padding_bytes: 12000, ..JOB }),
            Fill(4),
            Restart(Stop { pause: Days(2), ..STOP }),
            Step,
            Retain(Expired),
            Poll(0, 1),
        ],
    );
}
