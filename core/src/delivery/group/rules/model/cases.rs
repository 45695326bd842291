//! Fixed schedules of a group, for cases that random ones seldom reach.

use super::*;

fn holder() -> DeliveryLease {
    let thread = std::thread::current().id();
    let since = Instant::now();
    DeliveryLease {
        member: 0,
        thread,
        since,
        due: None,
        is_listener: false,
        in_flight: None,
        admission: None,
        place: None,
        is_kept: false,
        is_renewed: false,
        is_prefetched: false,
        is_started: true,
        is_stopping: false,
    }
}

#[test]
fn each_member_takes_the_highest_priority_first() {
    let mut world = World::new(true);
    let members = [0; 2].map(|_| world.join(2, ConsumeOrder::Concurrent, false));
    world.queues = vec![vec![Message::default(); 4], vec![Message::default(); 2]];
    let take = |world: &mut World, id| {
        while world.begin_read(id) && world.end_read(id, 1) != Some(1) {}
        world.members[&id].unacknowledged.last().unwrap().queue
    };
    let [one, other] = members;
    assert_eq!([one, other, other, one].map(|id| take(&mut world, id)), [1, 1, 0, 0]);
    world.queues[1].push(Message::default());
    assert_eq!([other, one].map(|id| take(&mut world, id)), [1, 0]);
}

/// Two threads of a member look for messages at the same time.
#[test]
fn each_thread_looks_at_all_queues() {
    let mut world = World::new(false);
    let id = world.join(2, ConsumeOrder::Concurrent, false);
    let mut seen = [Vec::new(), Vec::new()];
    for number in world.group.round(id, world.now) {
        for queue_indexes in &mut seen {
            let Next::Fetch(fetch) = world.group.next_fetch(id, number, Purpose::Poll, world.now)
            else {
                panic!()
            };
            queue_indexes.push(fetch.queue_index);
            let read = Read { epoch: fetch.epoch, range: 0..0, found: Vec::new() };
            world.group.end_fetch(id, &fetch, &read, world.now);
        }
    }
    assert_eq!(seen, [[0, 1], [0, 1]]);
}

/// The timer of a listener sleeps until the next message is overdue, not longer.
#[test]
fn a_message_that_is_sent_back_hides_no_later_one() {
    let mut world = World::new(false);
    let id = world.join(2, ConsumeOrder::Concurrent, true);
    world.queues[0] = vec![Message::default(); 2];
    for _ in 0..2 {
        while world.end_read(id, 1) != Some(1) {
            world.begin_read(id);
        }
        world.now += TIMEOUT / 2;
    }
    world.begin_overdue_retries();
    world.end_retries(true);
    assert_eq!(world.group.next_due(world.now), Some(world.now + TIMEOUT / 2));
}

#[test]
fn a_group_can_begin_inside_an_inner_batch() {
    let mut position = Position::new(7);
    let holder = holder();
    let read = Read { epoch: 0, range: 7..10, found: vec![(5..10, true)] };
    assert!(position.take(&read, &holder, 0, &[0, 1])[0].is_some());
    assert!(position.finish(0, 5, 0));
    assert_eq!(position.committed(), 10);
}

#[test]
fn a_member_that_acknowledges_nothing_is_noticed_once() {
    let mut world = World::new(false);
    let id = world.join(2, ConsumeOrder::Concurrent, false);
    world.queues = vec![vec![Message::default(); MAX_IN_HAND + 1]; 2];
    let seconds = Duration::from_secs;
    let mut look = |after: u64, finish: bool| {
        for _ in 0..2 {
            world.begin_read(id);
            world.end_read(id, MAX_IN_HAND);
        }
        world.begin_read(id);
        if finish {
            world.finish(id, 0);
        }
        world.group.should_warn_of_missing_acks(id, world.now + seconds(after))
    };
    assert!(!look(4, true), "it acknowledges in time");
    assert!(!look(4, false));
    assert!(look(5, false));
    assert!(!look(50, false), "once is enough");
}

/// A message that a full member has forgotten can be of a queue that another member reads now.
#[test]
fn a_full_member_goes_on_when_a_message_of_any_queue_is_overdue() {
    let mut world = World::new(false);
    let full = world.join_limited(2, ConsumeOrder::Concurrent, false, true);
    world.queues[1] = vec![Message::default(); MAX_IN_FLIGHT];
    world.wait(full);
    let other = world.join(2, ConsumeOrder::Concurrent, false);
    world.poll(other);
    world.queues[0] = vec![Message::default()];
    world.wait(full);
    assert_eq!(world.members[&full].unacknowledged.len(), MAX_IN_FLIGHT);
    let later = world.now + TIMEOUT * 2 / 3;
    assert_eq!(world.group.next_change(full, later), Some(world.now + TIMEOUT));
    world.now += TIMEOUT;
    world.wait(full);
    assert_eq!(world.members[&full].unacknowledged.len(), MAX_IN_FLIGHT + 1);
}

#[test]
fn a_claim_takes_the_larger_count_of_attempts() {
    for (claimed, expected) in [(0, 2), (3, 3)] {
        let mut world = World::new(false);
        world.delivery_state[0].attempts = vec![(1, 2)];
        world.begin();
        let id = world.join(2, ConsumeOrder::Orderly, false);
        world.group.take_changed();
        let found = world.group.claim(id, &(TOPIC.to_owned(), 0), &(1..2), claimed, world.now);
        assert_eq!(found, Some((0, 0)));
        assert_eq!(world.group.take_changed()[0].delivery_state.attempts, [(1, expected)]);
    }
}

#[test]
fn the_death_of_the_leader_is_a_crash_only_of_the_messages_that_no_consumer_claims() {
    let delivery_state =
        DeliveryState { crashes: vec![(0, 1), (1, 1)], delivered: 2, ..DeliveryState::default() };
    let mut position = Position::resume(0, &delivery_state, None);
    let holder = holder();
    position.claim(&(0..1), |_| holder.clone(), 0, 0).unwrap();
    position.give_back(0, 0, 0);
    let read = Read { epoch: 0, range: 0..2, found: vec![(0..1, true), (1..2, true)] };
    let taken = position.take(&read, &holder, 0, &[0]).into_iter();
    assert!(taken.map(|taken| taken.unwrap().crashes.unwrap().count).eq([0, 1]));
}
