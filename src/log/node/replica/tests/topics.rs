//! A node shows a topic whole or not at all: while it applies a change, and after a crash.

use super::history::History;
use super::memory_disk::MemoryDisk;
use super::node::{self, follow, for_each_end, receive, restart};
use crate::log::node::replica::{Command, EntryKind, WalEntry};
use crate::log::node::wal::EntryId;
use crate::log::{Catalog, Change, LogName, LogSettings, SettingsChange, TopicAction, TopicChange};

/// The number of partitions before each round of [`history`], and after the last one.
const N_PARTITIONS: [usize; 4] = [0, 3, 5, 0];

fn topic() -> LogName {
    LogName::new("t").unwrap()
}

/// Creates, grows and deletes a topic, each in one round.
fn history() -> History {
    let mut history = History::empty();
    let mut catalog = Catalog::default();
    for action in [
        TopicAction::Create { n_partitions: 3, settings: LogSettings::default() },
        TopicAction::Configure { n_partitions: Some(5), settings: SettingsChange::default() },
        TopicAction::Delete,
    ] {
        let plan = catalog.plan(&TopicChange::new(&topic(), action), 10).unwrap();
        catalog.apply(&Change::All(plan.clone())).unwrap();
        let command = |change| match change {
            Change::Create { name, id, settings, .. } => (id, Command::Create(name, settings)),
            Change::Delete { id, .. } => (id, Command::Delete),
            other => panic!("{other:?}"),
        };
        history.push(plan.into_iter().map(command).collect());
    }
    history
}

/// The number of the topic's logs up to the first missing one.
fn n_partitions(catalog: &Catalog) -> usize {
    (0..).take_while(|number| catalog.get(&topic().partition(*number).unwrap()).is_ok()).count()
}

#[test]
fn no_reader_sees_a_part_of_a_change() {
    let history = history();
    let replica = node::create(&MemoryDisk::new(true));
    for (index, round) in history.rounds.iter().enumerate() {
        let id = EntryId { index: index as u64, term: 1 };
        receive(&replica, &history).and_then(|()| replica.wal().commit(id.index)).unwrap();
        let before = N_PARTITIONS[index];
        let after = N_PARTITIONS[index + 1];
        let mut n_commands = 0;
        let mut check = |_| {
            n_commands += 1;
            assert_eq!(replica.whole_catalog().n_named(), before as u64, "HALF A TOPIC");
            assert!([before, after].contains(&n_partitions(&replica.catalog())), "HALF A TOPIC");
        };
        let entry = WalEntry { kind: EntryKind::Round, bytes: round };
        replica.apply(id, Some(entry), &mut check).unwrap();
        assert_eq!(n_commands, before.abs_diff(after));
        assert_eq!(replica.whole_catalog().n_named(), after as u64);
    }
}

#[test]
fn a_crash_leaves_a_topic_whole_or_absent() {
    let history = history();
    let work = |disk: &MemoryDisk, n_calls| {
        let replica = node::create(disk);
        let mut n_acknowledged = 0;
        disk.end_after(n_calls);
        let result = (1..=history.rounds.len()).try_for_each(|end| {
            follow(&replica, &history, end, &mut n_acknowledged)?;
            replica.checkpoint()
        });
        assert!(result.is_ok() || disk.has_ended(), "{result:?}");
        (replica, n_acknowledged)
    };
    for_each_end(1, work, |disk, &(_, n_acknowledged), _| {
        let catalog = restart(disk, &history, n_acknowledged).catalog();
        assert!(N_PARTITIONS.contains(&n_partitions(&catalog)), "HALF A TOPIC");
        assert_eq!(catalog.n_named(), n_partitions(&catalog) as u64, "HALF A TOPIC");
    });
}
