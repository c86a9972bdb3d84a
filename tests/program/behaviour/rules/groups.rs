//! Rules for consumer groups. Their consumers speak Kafka's protocol, and their operator uses the interface under test.

use std::time::{SystemTime, UNIX_EPOCH};

use proglog::testing::log::{CursorUpdate, LogSettings, Offset, ResetOptions, ResetTo};

use crate::behaviour::case::{Case, Log, unused_name};
use crate::behaviour::interfaces::Group;
use crate::kafka::{Commit, Member, code};

const TO_START: ResetOptions = ResetOptions::new(ResetTo::Start);

/// A topic whose three partitions have 3, 2 and 1 records, and the name of a group that needs escaping in a URL.
struct Topic<'a> {
    name: String,
    partitions: [Log<'a>; 3],
    group: String,
}

impl<'a> Topic<'a> {
    fn new(case: &Case<'a>) -> Topic<'a> {
        let name = unused_name();
        case.coordinator().create_topic(&name, 3, &[]).expect("created");
        let partitions = ["", "~1", "~2"].map(|suffix| case.named(&format!("{name}{suffix}")));
        partitions.iter().zip([3, 2, 1]).for_each(|(log, n_records)| log.fill(n_records));
        Topic { group: format!("ü/{name} +"), name, partitions }
    }

    fn commit(&self, case: &Case<'_>, member: &Member, partition: i32, offset: i64) {
        let commit = Commit::new(&self.name, partition, offset);
        assert_eq!(case.coordinator().commit(member, commit), Ok(()));
    }

    fn describe(&self, case: &Case<'_>) -> Group {
        case.via.groups().describe(&self.group).expect("the group")
    }

    /// The number of members and the lag in each row of the list that has the group's name.
    fn listed(&self, case: &Case<'_>) -> Vec<(u64, u64)> {
        let groups = case.via.groups().list();
        assert!(groups.is_sorted(), "{groups:?}");
        let own = groups.into_iter().filter(|(name, ..)| *name == self.group);
        own.map(|(_, n_members, lag)| (n_members, lag)).collect()
    }

    /// The offsets at which a consumer would start.
    fn fetched(&self, case: &Case<'_>) -> Vec<i64> {
        let commits = case.coordinator().all_committed(&self.group).expect("offsets");
        commits.iter().filter(|it| it.topic == self.name).map(|it| it.offset).collect()
    }
}

pub(super) fn the_lag_covers_every_partition_from_its_lowest_offset(case: &Case<'_>) {
    let topic = Topic::new(case);
    let outsider = Member::outside(&topic.group);
    topic.commit(case, &outsider, 0, 1);
    topic.commit(case, &outsider, 2, 9);
    let partitions = vec![(Some(1), 2), (None, 2), (Some(9), 0)];
    let wanted = Group { lag: 4, is_behind_retention: false, members: Vec::new(), partitions };
    assert_eq!(topic.describe(case), wanted);
    assert_eq!(topic.listed(case), [(0, 4)]);

    assert_eq!(case.elsewhere(&topic.partitions[1]).truncate(1), Ok(1));
    assert!(!topic.describe(case).is_behind_retention, "there is no offset to be passed");
    assert_eq!(case.elsewhere(&topic.partitions[0]).truncate(2), Ok(2));
    let partitions = vec![(Some(1), 1), (None, 1), (Some(9), 0)];
    assert_eq!(
        topic.describe(case),
        Group { lag: 2, is_behind_retention: true, partitions, ..wanted }
    );
    assert_eq!(topic.listed(case), [(0, 2)]);
}

pub(super) fn a_plain_cursor_is_no_group_and_stays(case: &Case<'_>) {
    let topic = Topic::new(case);
    let unrelated = case.new_log(LogSettings::default());
    for log in [&topic.partitions[0], &unrelated] {
        log.set_cursor(&topic.group, 0).expect("set");
    }
    assert_eq!(topic.listed(case), []);
    case.rejects(case.via.groups().describe(&topic.group), "no_such_group");
    case.rejects(case.via.groups().delete(&topic.group, false), "no_such_group");

    // A commit marks the cursor, although it moves nothing.
    topic.commit(case, &Member::outside(&topic.group), 0, 0);
    assert_eq!(topic.listed(case), [(0, 6)]);
    topic.partitions[1].set_cursor(&topic.group, 2).expect("set");
    topic.partitions[0].delete_cursor(&topic.group, None).expect("deleted");
    assert_eq!(topic.listed(case), [(0, 4)], "the cursor of the other partition is marked");

    assert_eq!(case.via.groups().delete(&topic.group, false), Ok(()));
    assert_eq!(topic.listed(case), []);
    assert_eq!(topic.fetched(case), [0; 0]);
    assert_eq!(unrelated.cursor(&topic.group).map(|cursor| cursor.offset), Ok(0));
}

pub(super) fn a_reset_moves_all_partitions(case: &Case<'_>) {
    let topic = Topic::new(case);
    let reset = |options| case.via.groups().reset(&topic.group, &topic.name, options);
    let mut options = ResetOptions::new(ResetTo::End);
    let to_end = Ok(vec![(None, 3), (None, 2), (None, 1)]);
    options.dry_run = true;
    assert_eq!(reset(options), to_end);
    assert_eq!(topic.listed(case), []);
    options.dry_run = false;
    assert_eq!(reset(options), to_end);
    assert_eq!(topic.fetched(case), [3, 2, 1]);

    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    topic.partitions[1].fill(2);
    assert_eq!(case.elsewhere(&topic.partitions[0]).truncate(1), Ok(1));
    assert_eq!(reset(TO_START), Ok(vec![(Some(3), 1), (Some(2), 0), (Some(1), 0)]));
    reset(ResetOptions::new(ResetTo::Time(now.as_micros() as u64))).expect("reset");
    assert_eq!(topic.fetched(case), [3, 2, 1]);
    assert_eq!(topic.listed(case), [(0, 2)]);
}

fn in_partition(partition: u32, to: ResetTo) -> ResetOptions {
    let mut options = ResetOptions::new(to);
    options.partition = Some(partition);
    options
}

pub(super) fn a_reset_in_one_partition_leaves_the_others(case: &Case<'_>) {
    let topic = Topic::new(case);
    let reset = |options| case.via.groups().reset(&topic.group, &topic.name, options);
    let to_two = ResetOptions::new(ResetTo::Offset(Offset(2)));
    assert_eq!(reset(to_two), Ok(vec![(None, 2), (None, 2), (None, 1)]));
    assert_eq!(reset(in_partition(1, ResetTo::Start)), Ok(vec![(Some(2), 0)]));
    assert_eq!(case.elsewhere(&topic.partitions[0]).truncate(1), Ok(1));
    assert_eq!(reset(in_partition(0, ResetTo::Offset(Offset(0)))), Ok(vec![(Some(2), 1)]));
    for missing in [3, u32::MAX] {
        case.rejects(reset(in_partition(missing, ResetTo::End)), "no_such_partition");
    }
    assert_eq!(topic.fetched(case), [1, 0, 1]);
}

pub(super) fn a_shift_moves_the_offsets_that_exist_within_their_partitions(case: &Case<'_>) {
    let topic = Topic::new(case);
    let reset = |options| case.via.groups().reset(&topic.group, &topic.name, options);
    let shift = |n_offsets| reset(ResetOptions::new(ResetTo::Shift(n_offsets)));
    case.rejects(shift(1), "no_such_offset");
    topic.commit(case, &Member::outside(&topic.group), 0, 1);
    topic.commit(case, &Member::outside(&topic.group), 2, 1);
    assert_eq!(shift(1), Ok(vec![(Some(1), 2), (Some(1), 1)]));
    assert_eq!(reset(in_partition(0, ResetTo::Shift(-1))), Ok(vec![(Some(2), 1)]));
    case.rejects(reset(in_partition(1, ResetTo::Shift(1))), "no_such_offset");
    assert_eq!(shift(i64::MIN), Ok(vec![(Some(1), 0), (Some(1), 0)]));
    assert_eq!(shift(i64::MAX), Ok(vec![(Some(0), 3), (Some(0), 1)]));
    assert_eq!(topic.fetched(case), [3, 1]);
}

pub(super) fn one_topic_is_dropped_while_the_group_consumes_another(case: &Case<'_>) {
    let consumed = Topic::new(case);
    let dropped = Topic { group: consumed.group.clone(), ..Topic::new(case) };
    let groups = case.via.groups();
    let delete = |topic: &str, force| groups.delete_offsets(&consumed.group, topic, force);
    case.rejects(delete(&dropped.name, false), "no_such_group");
    groups.reset(&dropped.group, &dropped.name, TO_START).expect("reset");
    let member = case.coordinator().join_alone(&consumed.group, &consumed.name, &[0, 1, 2]);
    consumed.commit(case, &member, 0, 2);

    case.rejects(delete(&consumed.name, false), "group_active");
    case.rejects(delete(&unused_name(), false), "no_such_topic");
    case.rejects(delete(&format!("{}~1", dropped.name), false), "bad_topic_name");
    assert_eq!(dropped.fetched(case), [0, 0, 0]);
    assert_eq!(delete(&dropped.name, false), Ok(()));
    case.rejects(delete(&dropped.name, false), "no_such_offset");
    assert_eq!((dropped.fetched(case), consumed.fetched(case)), (vec![], vec![2]));
    assert_eq!(consumed.listed(case), [(1, 4)]);

    dropped.commit(case, &member, 1, 1);
    assert_eq!(delete(&consumed.name, true), Ok(()));
    assert_eq!((dropped.fetched(case), consumed.fetched(case)), (vec![1], vec![]));
    assert_eq!(consumed.listed(case), [(0, 5)]);
}

pub(super) fn the_offsets_of_a_group_with_members_stay(case: &Case<'_>) {
    let topic = Topic::new(case);
    let [first, second, _] = &topic.partitions;
    let member = case.coordinator().join_alone(&topic.group, &topic.name, &[2, 0]);
    assert_eq!(topic.describe(case).members, [(member.id.clone(), vec![0, 2])]);
    assert_eq!(topic.listed(case), [(1, 6)], "the lag counts before the first commit");
    case.rejects(first.set_cursor(&topic.group, 1), "group_active");

    topic.commit(case, &member, 0, 2);
    case.rejects(first.set_cursor(&topic.group, 1), "group_active");
    case.rejects(second.set_cursor(&topic.group, 1), "group_active");
    case.rejects(first.delete_cursor(&topic.group, None), "group_active");
    case.rejects(case.via.groups().reset(&topic.group, &topic.name, TO_START), "group_active");
    case.rejects(case.via.groups().delete(&topic.group, false), "group_active");
    assert_eq!(topic.fetched(case), [2]);

    let mut hold = CursorUpdate::new(&topic.group, Offset(2));
    hold.hold = Some(true);
    assert_eq!(first.update_cursor(hold).map(|cursor| cursor.hold), Ok(true));
    case.new_log(LogSettings::default()).set_cursor(&topic.group, 0).expect("another topic");

    assert_eq!(case.coordinator().leave(&member), Ok(()));
    case.via.groups().reset(&topic.group, &topic.name, TO_START).expect("no members are left");
    assert_eq!(first.cursor(&topic.group).map(|it| (it.offset, it.hold)), Ok((0, true)));
}

pub(super) fn force_removes_the_members(case: &Case<'_>) {
    let topic = Topic::new(case);
    let mut consumer = case.coordinator();
    let member = consumer.join_alone(&topic.group, &topic.name, &[0, 1, 2]);
    topic.commit(case, &member, 0, 2);
    let mut options = TO_START;
    options.force = true;
    case.via.groups().reset(&topic.group, &topic.name, options).expect("reset");
    let late = Commit::new(&topic.name, 0, 3);
    assert_eq!(consumer.commit(&member, late), Err(code::UNKNOWN_MEMBER_ID));
    assert_eq!(topic.listed(case), [(0, 6)]);

    let member = consumer.join_alone(&topic.group, &topic.name, &[0, 1, 2]);
    assert_eq!(topic.listed(case), [(1, 6)]);
    assert_eq!(case.via.groups().delete(&topic.group, true), Ok(()));
    assert!(!consumer.groups().expect("groups").contains(&topic.group));
    assert_eq!(consumer.heartbeat(&member), Err(code::UNKNOWN_MEMBER_ID));
    assert_eq!(topic.listed(case), []);
}

pub(super) fn a_bad_request_creates_no_group(case: &Case<'_>) {
    let log = case.log();
    let groups = case.via.groups();
    for name in ["a\tb", "__proglog_generation_floor", &"x".repeat(256)] {
        case.rejects(groups.reset(name, log.name(), TO_START), "bad_group");
        case.rejects(groups.describe(name), "bad_group");
        case.rejects(groups.delete(name, true), "bad_group");
    }
    let name = unused_name();
    case.rejects(groups.reset(&name, &unused_name(), TO_START), "no_such_topic");
    case.rejects(groups.reset(&name, &format!("{}~1", log.name()), TO_START), "bad_topic_name");
    case.rejects(groups.describe(&name), "no_such_group");
}
