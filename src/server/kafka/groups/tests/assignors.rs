//! What users expect of the assignors, for random groups.

use std::sync::Arc;

use crate::log::LogId;
use crate::server::kafka::groups::assignors::{RANGE, Sizes, Subscriber, UNIFORM, assign};
use crate::server::kafka::groups::partitions::{Partitions, SubscribedTopic};

const TOPICS: [&str; 4] = ["a", "b", "c", "d"];

fn sizes(mut size: impl FnMut() -> i32) -> Sizes {
    TOPICS.map(|name| (SubscribedTopic::new(name, LogId(1)), size())).into()
}

/// Adds a member, and returns the new assignments.
fn add(
    assignor: &str,
    members: &mut Vec<Subscriber>,
    topics: &[&str],
    sizes: &Sizes,
) -> Vec<Partitions> {
    let topics = Arc::new(topics.iter().map(ToString::to_string).collect());
    let id = members.len().to_string();
    members.push(Subscriber { id, instance: None, topics, previous: Arc::default() });
    let targets = assign(assignor, members, sizes);
    for (member, target) in members.iter_mut().zip(&targets) {
        member.previous = Arc::new(target.clone());
    }
    targets
}

#[test]
fn each_partition_gets_one_subscriber_and_a_second_run_moves_nothing() {
    for (seed, assignor) in (0..100).zip([UNIFORM, RANGE].into_iter().cycle()) {
        let mut random = fastrand::Rng::with_seed(seed);
        let sizes = sizes(|| random.i32(1..12));
        let mut members = Vec::new();
        add(assignor, &mut members, &TOPICS, &sizes);
        for _ in 0..6 {
            let topics = Vec::from_iter(TOPICS.into_iter().filter(|_| random.bool()));
            let targets = add(assignor, &mut members, &topics, &sizes);
            assert_eq!(assign(assignor, &members, &sizes), targets, "seed {seed}");
            let mut assigned = Vec::from_iter(targets.into_iter().flatten());
            assigned.sort();
            let all =
                sizes.iter().flat_map(|(topic, size)| (0..*size).map(|it| topic.partition(it)));
            assert_eq!(assigned, Vec::from_iter(all), "seed {seed}");
            for member in &members {
                assert!(member.previous.iter().all(|it| member.topics.contains(&*it.topic.name)));
            }
        }
    }
}

#[test]
fn uniform_moves_partitions_only_to_a_newcomer_until_all_have_equal_shares() {
    let sizes = sizes(|| 25);
    let mut members = Vec::new();
    let mut before = Vec::<Partitions>::new();
    for n_members in 1..30 {
        let after = add(UNIFORM, &mut members, &TOPICS, &sizes);
        assert!(after.iter().zip(&before).all(|(after, before)| after.is_subset(before)));
        let fair = 100 / n_members..=100_usize.div_ceil(n_members);
        assert!(after.iter().all(|target| fair.contains(&target.len())));
        before = after;
    }
}

#[test]
fn range_gives_a_member_the_same_numbers_in_each_topic() {
    let sizes = sizes(|| 5);
    let mut members = Vec::new();
    add(RANGE, &mut members, &["a", "b"], &sizes);
    let targets = add(RANGE, &mut members, &["a", "b"], &sizes);
    let numbers = targets.iter().map(|target| Vec::from_iter(target.iter().map(|it| it.number)));
    assert_eq!(Vec::from_iter(numbers), [vec![0, 1, 2, 0, 1, 2], vec![3, 4, 3, 4]]);
}
