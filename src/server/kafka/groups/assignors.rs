//! The assignors of the consumer protocol, which divide the partitions of topics among their subscribers.
//!
//! Invariant: an assignor that is given its own result returns it unchanged, so a failover moves no partition.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::partitions::{AssignedPartition, Partitions, SubscribedTopic, TopicNames};

/// The assignor that gives all members about as many partitions, and moves as few as it can.
pub(in crate::server::kafka) const UNIFORM: &str = "uniform";

/// The assignor that gives a member the same partition numbers in topics of equal size, which joins rely on.
pub(in crate::server::kafka) const RANGE: &str = "range";

/// A member, as an assignor sees it.
#[derive(Clone, Debug)]
pub(super) struct Subscriber {
    pub(super) id: String,
    pub(super) instance: Option<String>,
    pub(super) topics: Arc<TopicNames>,
    pub(super) previous: Arc<Partitions>,
}

/// Topics with their numbers of partitions.
pub(super) type Sizes = BTreeMap<Arc<SubscribedTopic>, i32>;

impl Subscriber {
    fn wants(&self, topic: &SubscribedTopic) -> bool {
        self.topics.contains(&*topic.name)
    }
}

/// Returns the partitions of each member, in the order of `members`.
pub(super) fn assign(assignor: &str, members: &[Subscriber], sizes: &Sizes) -> Vec<Partitions> {
    if assignor == RANGE { range(members, sizes) } else { uniform(members, sizes) }
}

fn range(members: &[Subscriber], sizes: &Sizes) -> Vec<Partitions> {
    let mut sorted = Vec::from_iter(members.iter().enumerate());
    sorted.sort_by_key(|&(_, member)| member.instance.as_ref().unwrap_or(&member.id));
    let mut targets = vec![Partitions::new(); members.len()];
    for (topic, size) in sizes {
        let subscribers = Vec::from_iter(sorted.iter().filter(|(_, member)| member.wants(topic)));
        let mut rest = (0..*size).map(|number| topic.partition(number));
        for (n_served, (index, _)) in subscribers.iter().enumerate() {
            let share = rest.len().div_ceil(subscribers.len() - n_served);
            targets[*index].extend(rest.by_ref().take(share));
        }
    }
    targets
}

fn uniform(members: &[Subscriber], sizes: &Sizes) -> Vec<Partitions> {
    let mut free = Partitions::new();
    for (topic, size) in sizes {
        free.extend((0..*size).map(|number| topic.partition(number)));
    }
    let mut shares = Vec::new();
    for member in members {
        let wanted = member.previous.iter().filter(|it| member.wants(&it.topic));
        let mut kept = Vec::from_iter(wanted.filter_map(|it| free.take(it)));
        kept.sort_by_key(|it| it.number);
        shares.push(kept);
    }
    let by_load = shares.iter().map(Vec::len).zip(0..).collect();
    let mut balance = Balance { members, shares, by_load };
    for partition in free {
        let least = balance.by_load.iter().find(|(_, it)| members[*it].wants(&partition.topic));
        if let Some(&(_, member)) = least {
            balance.change(member, |share| share.push(partition));
        }
    }
    while balance.level() {}
    balance.shares.into_iter().map(Partitions::from_iter).collect()
}

/// The state of the uniform assignor. Members are known by their indexes.
struct Balance<'a> {
    members: &'a [Subscriber],
    /// The partitions of each member, which gives away the last ones first. Those are the ones that it has only just
    /// got, and then the highest numbers of all its topics, so that each topic stays spread out.
    shares: Vec<Vec<AssignedPartition>>,
    /// Each member after its number of partitions.
    by_load: BTreeSet<(usize, usize)>,
}

impl Balance<'_> {
    fn change<T>(
        &mut self,
        member: usize,
        change: impl FnOnce(&mut Vec<AssignedPartition>) -> T,
    ) -> T {
        self.by_load.remove(&(self.shares[member].len(), member));
        let result = change(&mut self.shares[member]);
        self.by_load.insert((self.shares[member].len(), member));
        result
    }

    /// Moves partitions away from the most loaded members, and returns whether any has moved.
    fn level(&mut self) -> bool {
        let mut donors = self.by_load.clone();
        let mut has_moved = false;
        while let Some((_, donor)) = donors.pop_last() {
            let Some((position, receiver)) = self.next_move(donor) else { continue };
            let partition = self.change(donor, |share| share.remove(position));
            self.change(receiver, |share| share.push(partition));
            donors.insert((self.shares[donor].len(), donor));
            has_moved = true;
        }
        has_moved
    }

    /// Finds a partition of `donor`, and a subscriber of its topic that has at least two partitions fewer.
    fn next_move(&self, donor: usize) -> Option<(usize, usize)> {
        let share = &self.shares[donor];
        let mut receivers = self.by_load.iter().take_while(|(load, _)| load + 2 <= share.len());
        receivers.find_map(|&(_, receiver)| {
            if self.members[receiver].topics.is_disjoint(&self.members[donor].topics) {
                return None;
            }
            let position = share.iter().rposition(|it| self.members[receiver].wants(&it.topic))?;
            Some((position, receiver))
        })
    }
}
