//! Makes the plan of a seed, from a random part of the operations and their variants.

use super::plan::{Answer, JOB, Job, Kind, Op, Setup};
use crate::tests::simulation::generate::{Generator, Variant};
use crate::tests::simulation::plan::Span::{Days, Hours, Secs};
use crate::tests::simulation::plan::{How, Rule, STOP, Stop, When};
use crate::tests::simulation::seeds::Plan;

type Make = fn(&mut Generator) -> Op;

/// The operations, each with its weight and with the percentage of seeds that have it.
const OPS: [(usize, u64, Make); 39] = [
    (12, 90, |it| Op::Append(job(it))),
    (1, 15, |it| Op::Burst(it.pick(&[3, 8, 40]), job(it))),
    (4, 55, |it| Op::Fill(it.pick(&[1, 3, 4, 7]))),
    (2, 30, series),
    (8, 80, poll),
    (7, 80, reply),
    (2, 35, kill_in_reply),
    (5, 60, work),
    (2, 40, |it| Op::Leave(worker(it))),
    (1, 20, |it| Op::Cancel(it.topic(), it.key())),
    (2, 35, |it| Op::CancelReady(it.topic(), it.key())),
    (2, 35, |it| Op::CancelReadyId(it.below(6))),
    (2, 35, |it| Op::RetryDead(it.below(4))),
    (1, 35, |it| Op::DeleteDead(it.below(4))),
    (1, 25, |it| Op::RetryAllDead(it.below(2))),
    (1, 30, |it| Op::Purge(it.topic())),
    (1, 20, |it| Op::DeleteTopic(it.topic())),
    (4, 75, |it| Op::Wait(it.span())),
    (3, 60, |_| Op::WaitForNext),
    (2, 30, |it| Op::Freeze(it.span())),
    (2, 25, |it| Op::SetClock(it.clock_change())),
    (2, 30, |it| Op::SetFull(it.percent(60))),
    (3, 50, |it| Op::Retain(safe(it.rule()))),
    (2, 30, |_| Op::Tidy),
    (1, 40, |_| Op::Flush),
    (1, 30, |_| Op::SyncQueues),
    (1, 30, |_| Op::SaveOffsets),
    (3, 60, |_| Op::Compare),
    (1, 15, |_| Op::Audit),
    (1, 20, |it| Op::Regroup(it.below(2))),
    (1, 20, |it| Op::Skip(it.below(2))),
    (1, 25, |_| Op::Drain),
    (1, 5, |_| Op::Backup),
    (3, 70, |it| Op::Restart(stop(it))),
    (2, 70, |_| Op::Failover),
    (3, 70, |_| Op::LoseAnswer),
    (2, 15, copy),
    (1, 15, |_| Op::Follow),
    (1, 15, |_| Op::Promote),
];

/// Small sets of operations for what needs many steps in the right order.
const THEMES: [&[Make]; 9] = [
    // Jobs that kill their workers.
    &[
        |it| Op::Append(Job { when: When::Now, ..job(it) }),
        poll,
        poll,
        poll,
        reply,
        kill_in_reply,
        |it| Op::Restart(Stop { how: How::Kill, ..it.stop() }),
        |_| Op::Restart(Stop { how: How::Kill, ..STOP }),
    ],
    // Jobs that outlast their timeouts.
    &[|it| Op::Append(job(it)), poll, poll, poll, reply, |_| Op::Wait(Hours(1))],
    // Unfinished jobs in files that are deleted.
    &[
        |it| Op::Append(job(it)),
        |it| Op::Append(job(it)),
        poll,
        work,
        |_| Op::Fill(4),
        |_| Op::Tidy,
        |it| {
            let how = How::KillInRetention(Rule::Expired, it.below(40) as u32);
            Op::Restart(Stop { how, ..it.stop() })
        },
        |it| it.pick(&[Op::Regroup, Op::Skip])(it.below(2)),
        any,
        any,
    ],
    // Withdrawals in files that are deleted.
    &[
        |it| Op::Append(job(it)),
        |it| Op::Append(job(it)),
        poll,
        reply,
        work,
        |it| Op::CancelReadyId(it.below(3)),
        |it| it.pick(&[Op::Purge, Op::DeleteTopic, Op::RetryDead])(it.topic()),
        |_| Op::Fill(7),
        |_| Op::Tidy,
        |it| Op::Restart(Stop { deletes_jobs: it.percent(50), ..stop(it) }),
        any,
    ],
    // Power failures.
    &[
        |it| Op::Burst(2, job(it)),
        poll,
        reply,
        work,
        any,
        any,
        any,
        |it| Op::Restart(Stop { how: How::Kill, reboots: true, ..it.stop() }),
    ],
    // Dead letters.
    &[
        |it| Op::Burst(2, Job { when: When::Now, ..job(it) }),
        |it| Op::Work(worker(it), Answer::GiveUp),
        |it| it.pick(&[Op::RetryDead, Op::DeleteDead])(it.below(4)),
        |_| Op::Fill(4),
        |it| Op::Retain(safe(it.rule())),
        any,
    ],
    // Failovers while jobs run.
    &[
        |it| Op::Append(job(it)),
        poll,
        poll,
        reply,
        |it| Op::Wait(it.span()),
        |_| Op::Fill(4),
        |_| Op::Tidy,
        |it| it.pick(&[Op::Failover, Op::LoseAnswer]),
        any,
    ],
    // Slaves that lag.
    &[
        |it| Op::Burst(2, job(it)),
        work,
        |_| Op::WaitForNext,
        |it| it.pick(&[Op::Fill(4), Op::Tidy]),
        copy,
        copy,
        |_| Op::Follow,
        |_| Op::Promote,
        any,
    ],
    // Runs that overlap.
    &[series, |_| Op::WaitForNext, |_| Op::WaitForNext, poll, reply, any],
];

pub(super) fn plan_of(seed: u64) -> Plan<Setup> {
    let mut it = Generator::new(seed);
    let setup = setup(&mut it);
    let makers = if it.percent(45) { it.pick(&THEMES).to_vec() } else { it.some_ops(&OPS) };
    let count = 20 + it.below(45);
    let mut ops: Vec<Op> = (0..count).map(|_| it.pick(&makers)(&mut it)).collect();
    // At the end, all jobs that are left must come.
    ops.extend([Op::Compare, Op::Wait(Days(900)), Op::Audit]);
    ops.extend([4, 5].map(|worker| Op::Work(worker, Answer::Acknowledge)));
    ops.push(Op::Compare);
    Plan { setup, ops }
}

fn setup(it: &mut Generator) -> Setup {
    let (has_limit, is_shared) = (it.percent(25), it.percent(35));
    Setup {
        has_preset: it.percent(70),
        is_shared,
        is_sync: it.percent(15),
        has_filters: it.percent(25),
        max_files: it.pick(&[0, 0, 2, 4]),
        keep_unconsumed_hours: it.pick(&[5, 720, 720]),
        keep_dead_letters_hours: it.pick(&[5, 720, 720]),
        competing: it.percent(85),
        max_per_poll: it.pick(&[0, 0, 1, 1, 2]),
        max_crashes: it.pick(&[0, 2, 2, 3, 5]),
        timeout: if it.percent(50) { it.span() } else { it.pick(&[Secs(0), Secs(900)]) },
        retries: it.pick(&[0, 1, 2, 3]),
        backoff: it.percent(60).then(|| it.span()),
        jitter_per_cent: it.pick(&[0, 0, 20, 100]),
        rate: it
            .percent(20)
            .then(|| (it.pick(&[1, 2, 5]), it.pick(&[Secs(1), Secs(60), Hours(1)]))),
        in_flight: [0; 3].map(|_| if has_limit { it.below(4) } else { 0 }),
        // A client extends timeouts on a thread that waits in real time.
        auto_extend: !is_shared && it.percent(40),
        dispatches_late: it.percent(30),
        always_compares: it.percent(30),
    }
}

fn any(it: &mut Generator) -> Op {
    it.pick(&OPS).2(it)
}

fn job(it: &mut Generator) -> Job {
    let kind = if it.uses(Variant::UniqueKey, 45) {
        Kind::UntilFinished(it.key())
    } else if it.uses(Variant::Debounce, 45) {
        Kind::Debounced(it.key())
    } else {
        Kind::Plain
    };
    let when = if kind == Kind::Plain && it.uses(Variant::Level, 15) {
        When::Level(it.pick(&[1, 4]))
    } else if it.uses(Variant::Time, 40) || matches!(kind, Kind::Debounced(_)) && it.percent(80) {
        When::After(it.span())
    } else {
        JOB.when
    };
    Job {
        topic: it.topic(),
        queue: i32::from(it.uses(Variant::SecondQueue, 50)),
        when,
        key: it.percent(60).then(|| it.key()),
        kind,
        priority: it.pick(&[0, 1, 2]),
        tag: it.below(2),
        padding_bytes: if it.uses(Variant::Padding, 40) { it.pick(&[1000, 5000]) } else { 0 },
    }
}

fn series(it: &mut Generator) -> Op {
    let kind = if it.percent(75) { Kind::NotOverlapping } else { Kind::Overlapping };
    Op::Every(it.topic(), it.key(), it.pick(&[Secs(1), Secs(45), Days(7)]), kind)
}

fn worker(it: &mut Generator) -> usize {
    let nth = if it.uses(Variant::SecondWorker, 100) { it.below(3) } else { 0 };
    2 * nth + usize::from(it.uses(Variant::SecondGroup, 50))
}

fn copy(it: &mut Generator) -> Op {
    Op::Copy(it.pick(&[30, 70, 100, 100]))
}

fn poll(it: &mut Generator) -> Op {
    Op::Poll(worker(it), it.pick(&[1, 1, 3, 32]))
}

fn reply(it: &mut Generator) -> Op {
    Op::Reply(it.below(4), answer(it))
}

fn kill_in_reply(it: &mut Generator) -> Op {
    let answer = it.pick(&[Answer::RetryLater, Answer::RetryAfter(Secs(1)), Answer::GiveUp]);
    Op::KillInReply(it.below(4), answer, it.below(8) as u32)
}

fn work(it: &mut Generator) -> Op {
    Op::Work(worker(it), answer(it))
}

fn answer(it: &mut Generator) -> Answer {
    if it.uses(Variant::GiveUp, 25) {
        Answer::GiveUp
    } else if it.uses(Variant::GiveBack, 20) {
        Answer::GiveBack
    } else if it.uses(Variant::Extend, 15) {
        Answer::Extend(it.span())
    } else if it.uses(Variant::NotStarted, 40) {
        Answer::SetStarted(it.percent(25))
    } else if it.uses(Variant::RetryAfter, 30) {
        Answer::RetryAfter(it.span())
    } else if it.uses(Variant::Failure, 55) || it.percent(10) {
        Answer::RetryLater
    } else {
        Answer::Acknowledge
    }
}

/// `remove_before` deletes unfinished jobs, too.
fn safe(rule: Rule) -> Rule {
    if let Rule::Before(_) = rule { Rule::Expired } else { rule }
}

fn stop(it: &mut Generator) -> Stop {
    let stop = it.stop();
    let How::KillInRetention(rule, _) = stop.how else { return stop };
    Stop { how: How::KillInRetention(safe(rule), it.below(40) as u32), ..stop }
}
