//! Which gossip gets a peer fenced.

use super::*;

fn incarnation(number: u64, id: u64) -> Option<peers::Incarnation> {
    Some(peers::Incarnation { number, id })
}

/// The gossip of node 7 in its incarnation `number`, when its clock shows `time_us`.
fn said_at(number: u64, time_us: u64) -> NodeInfo {
    NodeInfo { id: 7, incarnation: incarnation(number, number), time_us, ..compatible() }
}

fn compatible() -> NodeInfo {
    NodeInfo { highest_protocol: *PROTOCOLS.end(), ..NodeInfo::default() }
}

#[test]
fn a_node_that_comes_back_with_an_old_disk_is_fenced() {
    let peer_table = PeerTable::default();
    let started =
        |number| NodeInfo { id: 7, incarnation: incarnation(number, number), ..compatible() };
    peer_table.note_gossip(started(2));
    peer_table.note_gossip(started(3));
    assert_eq!(peer_table.block_reason(7), None);
    let again = NodeInfo { incarnation: incarnation(2, 99), ..started(2) };
    peer_table.note_gossip(again);
    assert_eq!(peer_table.block_reason(7), Some(FenceReason::OldDisk.reason()));
}

#[test]
fn a_backup_of_the_last_incarnation_is_an_old_disk_too() {
    let peer_table = PeerTable::default();
    peer_table.note_gossip(NodeInfo { id: 7, incarnation: incarnation(3, 1), ..compatible() });
    // The backup was made during the second incarnation, so it starts as the third one again.
    peer_table.note_gossip(NodeInfo { id: 7, incarnation: incarnation(3, 2), ..compatible() });
    assert_eq!(peer_table.block_reason(7), Some(FenceReason::OldDisk.reason()));
}

#[test]
fn a_message_of_an_earlier_incarnation_does_not_count() {
    let peer_table = PeerTable::default();
    assert!(peer_table.accept_incarnation(7, incarnation(2, 1)));
    assert!(peer_table.accept_incarnation(7, incarnation(3, 2)));
    assert!(!peer_table.accept_incarnation(7, incarnation(2, 1)));
    assert!(!peer_table.accept_incarnation(7, incarnation(3, 1)));
    assert_eq!(peer_table.block_reason(7), None);
}

#[test]
fn only_a_node_that_says_so_leads() {
    let peer_table = PeerTable::default();
    let within = Duration::from_secs(60);
    peer_table.note_gossip(NodeInfo { id: 7, ..compatible() });
    peer_table.note_response(7);
    assert!(peer_table.is_available(7, within) && !peer_table.has_led(7, within));
    peer_table.follow(7, 2);
    assert!(peer_table.has_led(7, within));
}

#[test]
fn an_incompatible_node_is_blocked_until_it_is_upgraded() {
    let peer_table = PeerTable::default();
    let said = |number, lowest_protocol, highest_protocol| NodeInfo {
        id: 7,
        incarnation: incarnation(number, number),
        lowest_protocol,
        highest_protocol,
        ..compatible()
    };
    peer_table.note_gossip(said(2, 1000, 1001));
    assert_eq!(peer_table.block_reason(7), Some(INCOMPATIBLE));
    assert!(!peer_table.is_available(7, Duration::from_secs(60)));
    assert!(!peer_table.is_fenced(7), "its disk is as good as before");
    peer_table.note_gossip(said(3, 1, 11));
    assert_eq!(peer_table.block_reason(7), Some(INCOMPATIBLE));
    peer_table.note_gossip(said(4, 1, 12));
    assert_eq!(peer_table.block_reason(7), None);
}

#[test]
fn a_remembered_protocol_below_the_lowest_blocks_nothing() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("neighbours.json");
    let peer_table = PeerTable::default();
    peer_table.note_gossip(NodeInfo { highest_protocol: 7, ..said_at(1, 0) });
    peer_table.save(&file);

    let peer_table = PeerTable::default();
    peer_table.load(&file);
    assert_eq!(peer_table.block_reason(7), None);
    assert!(peer_table.speaks(7, 12) && !peer_table.speaks(7, 13));
}

#[test]
fn a_late_message_from_before_a_restart_fences_nobody() {
    let peer_table = PeerTable::default();
    peer_table.note_gossip(said_at(3, 200));
    peer_table.note_gossip(said_at(2, 100));
    assert_eq!(peer_table.block_reason(7), None);
    peer_table.note_gossip(said_at(2, 300));
    assert_eq!(peer_table.block_reason(7), Some(FenceReason::OldDisk.reason()));
}

#[test]
fn a_late_message_fences_nobody_if_the_clock_was_set_back_meanwhile() {
    let peer_table = PeerTable::default();
    for (number, time_us) in [(1, 900), (2, 1000), (3, 200), (2, 1001), (1, 901)] {
        peer_table.note_gossip(said_at(number, time_us));
    }
    assert_eq!(peer_table.block_reason(7), None);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_speaks_on_beside_its_copy_is_fenced() {
    let peer_table = PeerTable::default();
    let said =
        |number| NodeInfo { id: 7, incarnation: incarnation(number, number), ..compatible() };
    peer_table.note_gossip(said(3));
    peer_table.note_gossip(said(4));
    peer_table.note_gossip(said(3));
    assert_eq!(peer_table.block_reason(7), None, "it may have been in flight");
    tokio::time::advance(MAX_MESSAGE_DELAY).await;
    peer_table.note_gossip(said(3));
    assert_eq!(peer_table.block_reason(7), Some(FenceReason::OldDisk.reason()));
}

#[test]
fn a_late_message_fences_nobody_if_the_new_incarnation_is_known_otherwise() {
    let peer_table = PeerTable::default();
    let said =
        |time_us| NodeInfo { id: 7, incarnation: incarnation(2, 2), time_us, ..compatible() };
    peer_table.note_gossip(said(100));
    assert!(peer_table.accept_incarnation(7, incarnation(3, 3)), "entries of the new start");
    peer_table.note_gossip(said(200));
    assert_eq!(peer_table.block_reason(7), None);
}

#[test]
fn two_nodes_with_copies_of_one_disk_are_fenced() {
    let peer_table = PeerTable::default();
    let started = |number, id, address: &str| {
        let peer_address = address.to_owned();
        NodeInfo { id: 7, incarnation: incarnation(number, id), peer_address, ..compatible() }
    };
    peer_table.note_gossip(started(2, 1, "a:8401"));
    // A node's address may change with a restart.
    peer_table.note_gossip(started(3, 2, "b:8401"));
    assert_eq!(peer_table.block_reason(7), None);
    peer_table.note_gossip(started(3, 3, "a:8401"));
    assert_eq!(peer_table.block_reason(7), Some(FenceReason::CopiedDisk.reason()));
}

#[test]
fn a_node_may_miss_only_what_it_has_not_acknowledged() {
    let peer_table = PeerTable::default();
    peer_table.acknowledge(7, 5);
    peer_table.acknowledge(7, 3);
    assert!(!peer_table.note_missing(7, 1, 5));
    assert_eq!(peer_table.block_reason(7), None);
    assert!(peer_table.note_missing(7, 1, 4));
    assert_eq!(peer_table.block_reason(7), Some(FenceReason::LostEntries.reason()));
}

#[test]
fn what_can_not_be_written_is_kept_later() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("raft/neighbours.json");
    let peer_table = PeerTable::default();
    peer_table.acknowledge(7, 5);
    peer_table.save(&file);
    std::fs::create_dir(dir.path().join("raft")).expect("a directory");
    peer_table.save(&file);

    let peer_table = PeerTable::default();
    peer_table.load(&file);
    assert!(peer_table.note_missing(7, 1, 4));
}

#[test]
fn what_is_known_of_others_outlasts_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("neighbours.json");
    let peer_table = PeerTable::default();
    peer_table.acknowledge(7, 5);
    peer_table.note_gossip(NodeInfo { id: 8, incarnation: incarnation(3, 3), ..compatible() });
    peer_table.save(&file);

    let peer_table = PeerTable::default();
    peer_table.load(&file);
    assert!(peer_table.note_missing(7, 1, 4));
    peer_table.note_gossip(NodeInfo { id: 8, incarnation: incarnation(2, 2), ..compatible() });
    peer_table.save(&file);

    let peer_table = PeerTable::default();
    peer_table.load(&file);
    assert_eq!(peer_table.block_reason(7), Some(FenceReason::LostEntries.reason()));
    assert_eq!(peer_table.block_reason(8), Some(FenceReason::OldDisk.reason()));
}

#[test]
fn a_follower_must_keep_the_uncommitted_entries_of_its_leader() {
    let peer_table = PeerTable::default();
    peer_table.note_matched(7, 3, 10);
    assert!(!peer_table.note_missing(7, 4, 9), "another leader may have replaced that entry");
    assert!(!peer_table.note_missing(7, 3, 10));
    assert!(peer_table.note_missing(7, 3, 9) && peer_table.is_fenced(7));
}

#[test]
fn a_protocol_is_forgotten_when_its_node_starts_again() {
    let peer_table = PeerTable::default();
    peer_table.note_gossip(NodeInfo { highest_protocol: 14, ..said_at(1, 0) });
    peer_table.follow(7, 14);
    assert!(peer_table.speaks(7, 14));
    assert!(peer_table.accept_incarnation(7, incarnation(2, 2)));
    assert!(!peer_table.speaks(7, 14), "it may have been rolled back");
    peer_table.note_gossip(NodeInfo { highest_protocol: 13, ..said_at(2, 1) });
    assert!(peer_table.speaks(7, 13) && !peer_table.speaks(7, 14));
}

#[test]
fn the_release_of_a_node_that_is_down_outlasts_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("neighbours.json");
    let peer_table = PeerTable::default();
    let version = "0.2.0".to_owned();
    peer_table.note_gossip(NodeInfo { highest_protocol: 14, version, ..said_at(1, 0) });
    peer_table.save(&file);

    let peer_table = PeerTable::default();
    peer_table.load(&file);
    assert!(!peer_table.speaks(7, 14), "no other node has had a chance to object");
    let other_says = |highest_protocol| {
        let report = PeerReport { id: 7, highest_protocol, ..PeerReport::default() };
        peer_table.note_gossip(NodeInfo { id: 8, reports: vec![report], ..said_at(1, 0) });
    };
    other_says(13);
    assert!(!peer_table.speaks(7, 14), "it was rolled back while this node was down");
    other_says(14);
    assert!(peer_table.speaks(7, 14) && !peer_table.speaks(7, 15));
    assert_eq!(peer_table.get(7).expect("the peer").release.version, "0.2.0");
    assert!(peer_table.accept_incarnation(7, incarnation(2, 2)));
    assert!(!peer_table.speaks(7, 14), "it may have been rolled back");
}

#[test]
fn the_file_of_version_0_1_2_has_no_releases() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("neighbours.json");
    let old = r#"{"7":{"start":{"number":1,"id":18446744073709551615},"acknowledged":5,"distrust":null}}"#;
    std::fs::write(&file, old).expect("a file");
    let peer_table = PeerTable::default();
    peer_table.load(&file);
    assert!(peer_table.note_missing(7, 1, 4) && !peer_table.speaks(7, 13));
}

#[tokio::test(start_paused = true)]
async fn a_stopped_node_is_expected_back_only_for_a_while() {
    let peer_table = PeerTable::default();
    peer_table.note_gossip(said_at(1, 1));
    assert!(!peer_table.is_expected_back(7));
    peer_table.note_gossip(NodeInfo { is_stopping: true, ..said_at(1, 2) });
    tokio::time::advance(MAX_PLANNED_ABSENCE / 2).await;
    assert!(peer_table.is_expected_back(7));
    tokio::time::advance(MAX_PLANNED_ABSENCE).await;
    assert!(!peer_table.is_expected_back(7));
    assert!(peer_table.has_announced_stop(7), "it would be logged as running again");
}
