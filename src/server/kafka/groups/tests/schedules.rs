//! Members of both protocols come and go, while messages get lost, writes fail, and topics and leaders change.

use std::collections::BTreeSet;
use std::time::Duration;

use fastrand::Rng;

use super::client::{Kind, Next, REBALANCE, SESSION};
use super::world::{Transaction, World, Write, key, offsets};
use crate::log::LogId;
use crate::server::kafka::groups::consumer::CommitKind;

const N_SCHEDULES: u64 = 100;

/// So many events take less than a session, so no working member expires.
const N_EVENTS: usize = 600;
const EVENT_TIME: Duration = Duration::from_millis(40);

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);

/// Lets all clients work without faults. The clients from `n_prompt` on send heartbeats, but don't act on them.
fn run_calmly(world: &mut World, duration: Duration, n_prompt: usize) {
    let end = world.now + duration;
    while world.now < end {
        (0..world.clients.len()).for_each(|index| world.send(index));
        world.coordinate(Write::Succeeds, |_| ());
        (0..n_prompt.min(world.clients.len())).for_each(|index| world.apply(index));
        world.now += HEARTBEAT_INTERVAL;
    }
}

fn settle(world: &mut World) {
    world.delayed.clear();
    run_calmly(world, 4 * SESSION, usize::MAX);
    let has_consumer = world.clients.iter().any(|client| client.kind == Kind::Consumer);
    assert_eq!(world.group.as_consumer().is_some(), has_consumer);
    if !has_consumer {
        return;
    }
    let mut wanted = world.topics.partitions();
    wanted.retain(|it| world.clients.iter().any(|client| client.topics.contains(&*it.topic.name)));
    let read = BTreeSet::from_iter(world.clients.iter().flat_map(|it| &it.reading).map(key));
    assert_eq!(read, wanted.iter().map(key).collect(), "UNSETTLED: {:?}", world.group);
    let n_writes = world.n_writes;
    world.fail_over();
    run_calmly(world, 2 * HEARTBEAT_INTERVAL, usize::MAX);
    assert_eq!(world.n_writes, n_writes, "a failover or an idle heartbeat has changed the group");
}

fn change_members(world: &mut World, random: &mut Rng, kinds: &[Kind]) {
    let index = random.usize(..5);
    if index >= world.clients.len() {
        let is_free = world.clients.iter().all(|client| client.member.instance.is_none());
        let instance = (is_free && random.bool()).then(|| "static".to_owned());
        world.start(kinds[random.usize(..kinds.len())], instance);
    } else if random.u8(..8) == 0 {
        world.clients.remove(index);
    } else {
        world.stop(index);
    }
}

fn disturb(world: &mut World, random: &mut Rng, index: usize) {
    let client = &mut world.clients[index];
    match random.u8(..16) {
        0 => world.fail_over(),
        1 => world.coordinate(Write::Fails, |_| ()),
        2 => world.coordinate(Write::TimesOut, |_| ()),
        3 => {
            let id = LogId(world.number());
            world.topics.0.insert("b", (id, random.i32(1..4)));
            world.delayed.clear();
        }
        4 if client.kind == Kind::Consumer && client.awaited.is_none() => {
            if !client.topics.remove("b") {
                client.topics.insert("b".to_owned());
            }
            client.drop_unsubscribed();
            client.has_new_topics = true;
            world.delayed.clear();
        }
        5..8 if client.kind == Kind::Consumer && client.epoch > 0 => {
            world.delayed.push(client.heartbeat());
            world.disconnect(index);
        }
        8..10 if !world.delayed.is_empty() => {
            let heartbeat = world.delayed.remove(0);
            drop(world.deliver(heartbeat, 0));
        }
        _ => world.disconnect(index),
    }
}

/// Returns the number of commits that were accepted.
fn run_schedule(seed: u64) -> usize {
    let random = &mut Rng::with_seed(seed);
    let kinds = &[Kind::Consumer, Kind::Cooperative, Kind::Eager][..random.usize(1..=3)];
    let world = &mut World::new();
    let mut transactions = Vec::<Transaction>::new();
    let mut n_commits = 0;
    for n_events in 1..=2 * N_EVENTS {
        world.now += EVENT_TIME;
        match (random.u8(..100), random.choice(0..world.clients.len())) {
            (..3, _) | (_, None) => change_members(world, random, kinds),
            (3..12, Some(index)) => disturb(world, random, index),
            (12..45, Some(index)) => world.send(index),
            (45..70, Some(index)) => world.coordinate(Write::Succeeds, |world| world.send(index)),
            (70..85, Some(index)) => world.apply(index),
            (85..90, Some(index)) if world.clients[index].kind == Kind::Consumer => {
                let partition = random.choice(&world.clients[index].reading).cloned();
                transactions.extend(partition.map(|partition| world.begin(index, partition)));
            }
            _ => {
                n_commits +=
                    usize::from(random.choice(&transactions).is_some_and(|it| world.commit(it)))
            }
        }
        if n_events % N_EVENTS == 0 {
            settle(world);
        }
    }
    n_commits
}

#[test]
fn no_schedule_gives_a_partition_two_readers_or_a_stale_commit_and_each_one_settles() {
    let first = std::env::var("PROGLOG_SEED").map_or(0, |seed| seed.parse().expect("a number"));
    let mut n_commits = 0;
    let mut failed = Vec::new();
    for seed in first..first + N_SCHEDULES {
        match std::panic::catch_unwind(|| run_schedule(seed)) {
            Ok(count) => n_commits += count,
            Err(_) => failed.push(seed),
        }
    }
    assert!(failed.is_empty(), "PROGLOG_SEED repeats these failures: {failed:?}");
    assert!(n_commits > 500, "only {n_commits} commits were accepted");
}

#[test]
fn a_member_that_keeps_a_revoked_partition_is_removed_after_its_rebalance_timeout() {
    let world = &mut World::new();
    world.start(Kind::Consumer, None);
    settle(world);
    world.start(Kind::Consumer, None);
    world.clients.swap(0, 1);
    run_calmly(world, REBALANCE, 1);
    assert_eq!(world.clients[0].reading.len(), 0);
    // The slow member's session would last much longer.
    world.clients.pop();
    run_calmly(world, 2 * HEARTBEAT_INTERVAL, 1);
    assert_eq!(world.clients[0].reading.len(), 6);
}

#[test]
fn classic_members_commit_before_each_rejoin_while_their_group_changes_and_changes_back() {
    let world = &mut World::new();
    world.start(Kind::Eager, None);
    world.start(Kind::Cooperative, None);
    settle(world);
    for step in 0..40 {
        match step {
            0 => world.start(Kind::Consumer, None),
            20 => world.stop(2),
            _ => run_calmly(world, HEARTBEAT_INTERVAL, usize::MAX),
        }
        for client in world.clients.iter().filter(|it| matches!(it.next, Next::Join)) {
            for offsets in client.reading.iter().map(offsets) {
                let checked = world.group.check_commit(
                    &client.member,
                    client.epoch,
                    &offsets,
                    CommitKind::Plain,
                    world.now,
                );
                assert_eq!(checked.err(), None, "step {step}: {client:?}");
            }
        }
    }
    assert!(world.group.as_consumer().is_none());
}

#[test]
fn a_topic_that_a_client_gives_up_by_itself_needs_no_revocation() {
    let world = &mut World::new();
    world.start(Kind::Consumer, None);
    settle(world);
    let client = &mut world.clients[0];
    client.topics.remove("b");
    client.reading.retain(|partition| &*partition.topic.name == "a");
    client.has_to_send_all = true;
    run_calmly(world, HEARTBEAT_INTERVAL, 1);
    world.start(Kind::Consumer, None);
    run_calmly(world, SESSION, 2);
    assert_eq!(world.clients[1].reading.len(), 3);
}

#[test]
fn a_stored_group_has_the_golden_bytes() {
    let world = &mut World::new();
    world.topics.0.remove("a");
    world.start(Kind::Consumer, Some("static".to_owned()));
    settle(world);
    assert_eq!(world.stored, include_bytes!("../../../../../tests/data/consumer-group"));
}
