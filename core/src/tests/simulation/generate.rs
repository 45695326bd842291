//! Makes the plan of a seed.

use super::lag::PHASES;
use super::plan::Span::{Days, Hours, Secs};
use super::plan::{
    Answer, How, JOB, Job, Kind, Lagging, Leaving, Op, Repeat, Rule, STOP, Series, Set, Stop, When,
};
use super::seeds::Plan;
use super::swarm::Generator;

type Make = fn(&mut Generator) -> Op;

/// The operations, each with its weight and with the percentage of seeds that have it.
const OPS: &[(usize, u64, Make)] = &[
    (12, 90, |it| Op::Append(it.job())),
    (1, 15, |it| Op::Burst(it.pick(&[3, 8, 20, 40]), it.job())),
    (4, 55, |it| Op::Fill(it.pick(&[1, 3, 4, 7]))),
    (3, 40, |it| Op::Every(it.series())),
    (2, 25, |it| Op::Begin(it.topic(), it.pick(&[0, 0, 1, 4]))),
    (1, 70, |it| Op::Commit(it.below(4))),
    (1, 30, |it| Op::Rollback(it.below(4))),
    (8, 80, poll),
    (7, 80, reply),
    (2, 35, kill_in_reply),
    (5, 60, work),
    (2, 40, |it| Op::Leave(it.worker())),
    (2, 30, change_filter),
    (1, 15, |it| Op::Narrow(it.below(2), it.below(2), it.below(2))),
    (2, 40, |it| Op::Cancel(it.topic(), it.key())),
    (2, 40, |it| Op::CancelId(it.below(16))),
    (1, 15, |it| Op::CancelIdElsewhere(it.below(16))),
    (1, 20, |it| Op::CancelRun(it.below(4))),
    (2, 35, |it| Op::CancelReady(it.topic(), it.key())),
    (2, 35, |it| Op::CancelReadyId(it.below(6))),
    (1, 25, |it| Op::CancelJob(it.below(6))),
    (3, 25, pause),
    (2, 25, |it| Op::RunNow(it.below(6))),
    (3, 25, change_jobs),
    (1, 10, |_| Op::RunSeries),
    (2, 25, |it| Op::SkipRun(it.below(3))),
    (1, 15, |it| Op::SteerWithoutSpace(it.below(2), it.below(20))),
    (1, 10, |it| Op::SteerAgain(it.below(2))),
    (1, 10, |it| Op::Hang(it.below(2), 2 + it.below(3))),
    (1, 15, |it| Op::Unsubscribe(it.below(2), it.below(2))),
    (2, 35, |it| Op::RetryDead(it.below(4))),
    (1, 35, |it| Op::DeleteDead(it.below(4))),
    (1, 25, |it| Op::RetryAllDead(it.below(2))),
    (1, 25, |_| Op::Alert),
    (2, 15, commit_offset),
    (1, 30, |it| Op::Purge(it.topic())),
    (1, 20, |it| Op::DeleteTopic(it.topic())),
    (4, 75, |it| Op::Wait(it.span())),
    (3, 60, |_| Op::WaitForNext),
    (2, 30, |it| Op::Freeze(it.span())),
    (1, 30, |_| Op::Step),
    (2, 30, |it| Op::SetClock(it.clock_change())),
    (2, 30, |it| Op::SetFull(it.percent(60))),
    (3, 50, |it| Op::Retain(it.rule())),
    (2, 30, |_| Op::Tidy),
    (1, 40, |_| Op::Flush),
    (1, 30, |_| Op::SyncQueues),
    (1, 30, |_| Op::SaveOffsets),
    (2, 40, |_| Op::List),
    (1, 30, |_| Op::Read),
    (3, 60, |_| Op::Compare),
    (1, 15, |_| Op::Audit),
    (1, 20, |it| Op::Regroup(it.below(2))),
    (1, 20, |it| Op::Skip(it.below(2))),
    (1, 20, succeed),
    (2, 20, |_| Op::Broadcast),
    (1, 25, |_| Op::Drain),
    (1, 5, |it| it.pick(&[Op::Backup, Op::RestoreBackup])),
    (3, 70, |it| Op::Restart(it.stop())),
    (2, 70, |_| Op::Failover),
    (3, 70, |_| Op::LoseAnswer),
    (2, 15, copy),
    (1, 15, |_| Op::Follow),
    (1, 15, |_| Op::Promote),
    (1, 15, lag),
];

/// Small sets of operations for what needs many steps in the right order. Some seeds have one of
/// them in place of a random set.
const THEMES: &[&[Make]] = &[
    // Queues that are read by hand.
    &[
        |it| Op::Burst(3, Job { queue: it.pick(&[0, 1]), padding_bytes: 12_000, ..JOB }),
        |it| Op::CommitOffset(it.below(2), 0, it.pick(&[0, 0, 1])),
        |_| Op::Retain(Rule::Consumed),
    ],
    // Retries and series in files that are deleted.
    &[
        |it| Op::Append(Job { when: When::Now, kind: Kind::Unique(it.key()), ..it.job() }),
        |it| Op::Every(Series { repeat: Repeat::Interval(Secs(1)), ..it.series() }),
        |_| Op::Wait(Secs(1)),
        |it| Op::Work(it.worker(), Answer::RetryLater),
        |_| Op::Fill(4),
        |_| Op::Retain(Rule::Before(100)),
    ],
    // Files that are full of waiting jobs.
    &[
        |it| Op::Burst(it.pick(&[2, 8, 20]), Job { padding_bytes: 1000, ..it.job() }),
        |_| Op::Fill(7),
        |_| Op::Fill(4),
        |it| Op::Retain(it.rule()),
        |_| Op::Retain(Rule::Before(100)),
    ],
    // Crashes while jobs are delivered.
    &[
        |it| Op::Burst(5, it.job()),
        |it| Op::Every(it.series()),
        |it| Op::Cancel(it.topic(), it.key()),
        |_| Op::WaitForNext,
        |_| Op::WaitForNext,
        work,
        |it| Op::Restart(Stop { how: How::Kill, reboots: true, ..it.stop() }),
    ],
    // Jobs that kill their workers.
    &[
        |it| Op::Append(Job { when: When::Now, ..it.job() }),
        poll,
        poll,
        poll,
        reply,
        kill_in_reply,
        |it| Op::Restart(Stop { how: How::Kill, ..it.stop() }),
        |_| Op::Restart(Stop { how: How::Kill, ..STOP }),
    ],
    // Jobs that outlast their timeouts.
    &[|it| Op::Append(it.job()), poll, poll, poll, reply, |_| Op::Wait(Hours(1))],
    // Unfinished jobs in files that are deleted.
    &[
        |it| Op::Append(it.job()),
        |it| Op::Append(it.job()),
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
    // Backlogs that move, and keep their order.
    &[
        |it| Op::Burst(3, it.job()),
        poll,
        reply,
        |_| Op::WaitForNext,
        |_| Op::Fill(4),
        |_| Op::Retain(Rule::Expired),
        any,
    ],
    // Messages that move past their readers, and groups that leave.
    &[
        |it| Op::Burst(2, it.job()),
        work,
        |it| it.pick(&[Op::Broadcast, Op::Alert]),
        |it| it.pick(&[Op::Broadcast, Op::Work(0, Answer::GiveUp)]),
        |_| Op::Fill(7),
        |_| Op::Retain(Rule::Expired),
        succeed,
        any,
    ],
    // Revocations in files that are deleted.
    &[
        |it| Op::Append(it.job()),
        |it| Op::Append(it.job()),
        poll,
        reply,
        work,
        |it| Op::CancelReadyId(it.below(3)),
        |it| it.pick(&[Op::Purge, Op::DeleteTopic, Op::RetryDead])(it.topic()),
        |_| Op::Fill(7),
        |_| Op::Tidy,
        |it| Op::Restart(Stop { deletes_jobs: it.percent(50), ..it.stop() }),
        any,
    ],
    // Power failures.
    &[
        |it| Op::Burst(2, it.job()),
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
        |it| Op::Burst(2, Job { when: When::Now, ..it.job() }),
        |it| Op::Work(it.worker(), Answer::GiveUp),
        |it| it.pick(&[Op::RetryDead, Op::DeleteDead])(it.below(4)),
        |_| Op::Fill(4),
        |it| Op::Retain(it.rule()),
        any,
    ],
    // Failovers while jobs run.
    &[
        |it| Op::Append(it.job()),
        poll,
        poll,
        reply,
        |it| Op::Wait(it.span()),
        |_| Op::Fill(4),
        |_| Op::Tidy,
        |it| it.pick(&[Op::Failover, Op::LoseAnswer]),
        any,
    ],
    // Calls whose answers are lost.
    &[
        |it| Op::Append(it.job()),
        |it| Op::Begin(it.topic(), it.pick(&[0, 0, 1])),
        |it| it.pick(&[Op::Commit, Op::Commit, Op::Rollback, Op::CancelId])(it.below(4)),
        |it| Op::Every(it.series()),
        |_| Op::LoseAnswer,
        |_| Op::LoseAnswer,
        any,
        any,
    ],
    // Backups that lack the newest jobs.
    &[
        |it| Op::Burst(2, it.job()),
        |it| Op::Every(it.series()),
        work,
        |_| Op::WaitForNext,
        |it| it.pick(&[Op::Fill(4), Op::Tidy]),
        |it| it.pick(&[Op::Backup, Op::RestoreBackup]),
        lag,
        any,
    ],
    // Slaves that lag.
    &[
        |it| Op::Burst(2, it.job()),
        work,
        |_| Op::WaitForNext,
        |it| it.pick(&[Op::Fill(4), Op::Tidy]),
        copy,
        copy,
        |_| Op::Follow,
        |_| Op::Promote,
        lag,
        any,
    ],
    // Jobs that fail and move after the offsets were read.
    &[|it| Op::Burst(3, it.job()), work, |it| it.pick(&[Op::Fill(4), Op::Tidy]), lag, any],
    // An operator who steers jobs that fail and move.
    &[
        |it| Op::Burst(2, it.job()),
        |it| Op::Work(it.worker(), Answer::RetryLater),
        poll,
        reply,
        pause,
        change_jobs,
        |it| it.pick(&[Op::RunNow, Op::CancelJob])(it.below(6)),
        |it| it.pick(&[Op::Fill(4), Op::Tidy, Op::Compare, Op::LoseAnswer]),
        |it| it.pick(&[Op::Fill(4), Op::Tidy, Op::Compare, Op::LoseAnswer]),
        any,
    ],
    // Jobs that expire while they wait for a filter.
    &[
        |it| Op::Append(Job { when: When::Now, expires: Some(it.span()), ..it.job() }),
        |it| Op::Burst(2, it.job()),
        poll,
        work,
        change_filter,
        |it| Op::Wait(it.span()),
        |it| it.pick(&[Op::Fill(4), Op::Tidy, Op::Compare]),
        |it| Op::Restart(it.stop()),
        any,
    ],
    // Results in files that are deleted.
    &[
        |it| Op::Burst(2, it.job()),
        poll,
        |it| Op::Reply(it.below(4), Answer::WithResult(0)),
        |it| Op::Work(it.worker(), Answer::WithResult(it.pick(&[0, 1000]))),
        |_| Op::Fill(4),
        |it| it.pick(&[Op::Tidy, Op::Retain(Rule::Before(100))]),
        |it| Op::Restart(it.stop()),
        |_| Op::Compare,
        any,
    ],
    // Jobs that are snoozed again and again.
    &[
        |it| Op::Append(it.job()),
        poll,
        |it| Op::Reply(it.below(4), Answer::Snooze(it.span())),
        |it| Op::Work(it.worker(), Answer::Snooze(it.span())),
        reply,
        |_| Op::WaitForNext,
        |it| it.pick(&[Op::Fill(4), Op::Tidy, Op::LoseAnswer]),
        any,
        any,
    ],
    // Backlogs of a few keys.
    &[
        |it| {
            Op::Burst(it.pick(&[2, 3, 8]), Job { when: When::Now, key: Some(it.key()), ..it.job() })
        },
        poll,
        poll,
        poll,
        reply,
        reply,
        |it| it.pick(&[Op::Fill(4), Op::Tidy, Op::Failover]),
        any,
        any,
    ],
    // Runs that overlap.
    &[|it| Op::Every(it.series()), |_| Op::WaitForNext, |_| Op::WaitForNext, poll, reply, any],
];

pub(super) fn plan_of(seed: u64) -> Plan {
    let mut it = Generator::new(seed);
    let mut setup = it.setup();
    let (makers, count) = if it.percent(35) {
        (it.pick(THEMES).to_vec(), 15 + it.below(40))
    } else {
        (it.some_ops(OPS), 25 + it.below(45))
    };
    let mut ops: Vec<Op> = (0..count).map(|_| it.pick(&makers)(&mut it)).collect();
    if it.below(200) == 0 {
        // More jobs than one round of a call handles.
        let job = Job { topic: it.topic(), when: When::After(it.span()), key: Some(0), ..JOB };
        let at = it.below(count);
        ops.insert(at + it.below((count - at).min(8)), Op::Cancel(job.topic, 0));
        ops.insert(at, Op::Burst(1100, job));
        setup.always_compares = false;
    }
    if it.percent(25) {
        // Both groups begin before the first job, so retention must keep each job for both.
        ops.splice(..0, [Op::Poll(0, 1), Op::Poll(1, 1)]);
    }
    // At the end, all jobs that are left must come.
    if ops.iter().any(|op| matches!(op, Op::Pause(..))) {
        ops.extend([Op::Compare, Op::Resume(0, None), Op::Resume(1, None)]);
    }
    ops.extend([Op::List, Op::Compare, Op::WaitForNext, Op::WaitForNext, Op::Wait(Days(6))]);
    ops.push(Op::Wait(Days(900)));
    ops.extend(it.percent(25).then_some(Op::Audit));
    ops.extend([4, 5].map(|worker| Op::Work(worker, Answer::Acknowledge)));
    ops.push(Op::Compare);
    Plan { setup, ops }
}

/// The last worker of each group always wants all jobs.
fn change_filter(it: &mut Generator) -> Op {
    Op::ChangeFilter(it.below(4), it.pick(&[Some(0), Some(1), None]))
}

fn any(it: &mut Generator) -> Op {
    it.pick(OPS).2(it)
}

fn succeed(it: &mut Generator) -> Op {
    let ways = [
        Leaving::Unsubscribed,
        Leaving::Deleted,
        Leaving::BesideSkipping,
        Leaving::Replaced,
        Leaving::Continued,
        Leaving::RolledBack,
    ];
    Op::Succeed(it.below(2), it.pick(&ways), it.percent(50))
}

fn lag(it: &mut Generator) -> Op {
    let lagging = it.pick(&[Lagging::Slave, Lagging::Backup, Lagging::Rebooted]);
    let most = it.pick(&[6, 20, 100]);
    Op::Lag(lagging, it.below(PHASES.len()), it.below(most) as u32)
}

fn pause(it: &mut Generator) -> Op {
    it.pick(&[Op::Pause, Op::Resume])(it.below(2), it.pick(&[None, Some(0), Some(0), Some(1)]))
}

fn change_jobs(it: &mut Generator) -> Op {
    let change = it.pick(&[Op::RetryJobs, Op::DeleteJobs]);
    let key = it.pick(&[None, None, Some(0), Some(1)]);
    change(it.below(2), it.pick(&[0, 0, 1]), it.pick(Set::ALL), key)
}

fn commit_offset(it: &mut Generator) -> Op {
    Op::CommitOffset(it.below(2), it.topic(), it.pick(&[0, 0, 1]))
}

fn copy(it: &mut Generator) -> Op {
    Op::Copy(it.pick(&[30, 70, 100, 100]))
}

fn poll(it: &mut Generator) -> Op {
    Op::Poll(it.worker(), it.pick(&[1, 1, 3, 32]))
}

fn reply(it: &mut Generator) -> Op {
    Op::Reply(it.below(4), it.answer())
}

fn kill_in_reply(it: &mut Generator) -> Op {
    let answer = it.pick(&[
        Answer::RetryLater,
        Answer::RetryAfter(Secs(1)),
        Answer::GiveUp,
        Answer::Snooze(Secs(1)),
        Answer::WithResult(0),
    ]);
    Op::KillInReply(it.below(4), answer, it.below(8) as u32)
}

fn work(it: &mut Generator) -> Op {
    Op::Work(it.worker(), it.answer())
}
