//! What a server says of itself, and when it costs its trust.

use super::*;

fn start(number: u64, id: u64) -> Option<peers::Start> {
    Some(peers::Start { number, id })
}

/// What server 7 says of itself in its start `number`, when its clock shows `time_us`.
fn said_at(number: u64, time_us: u64) -> Server {
    Server { id: 7, start: start(number, number), time_us, ..Server::default() }
}

#[test]
fn a_server_that_comes_back_with_an_old_disk_is_distrusted() {
    let neighbours = Neighbours::default();
    let started = |number| Server { id: 7, start: start(number, number), ..Server::default() };
    neighbours.meet(started(2));
    neighbours.meet(started(3));
    assert_eq!(neighbours.refusal(7), None);
    let again = Server { start: start(2, 99), ..started(2) };
    neighbours.meet(again);
    assert_eq!(neighbours.refusal(7), Some(Distrust::OldDisk.reason()));
}

#[test]
fn a_backup_of_the_last_start_is_an_old_disk_too() {
    let neighbours = Neighbours::default();
    neighbours.meet(Server { id: 7, start: start(3, 1), ..Server::default() });
    // It was made during the second start, and is now started for the third time.
    neighbours.meet(Server { id: 7, start: start(3, 2), ..Server::default() });
    assert_eq!(neighbours.refusal(7), Some(Distrust::OldDisk.reason()));
}

#[test]
fn a_message_of_an_earlier_start_does_not_count() {
    let neighbours = Neighbours::default();
    assert!(neighbours.recognize(7, start(2, 1)));
    assert!(neighbours.recognize(7, start(3, 2)));
    assert!(!neighbours.recognize(7, start(2, 1)));
    assert!(!neighbours.recognize(7, start(3, 1)));
    assert_eq!(neighbours.refusal(7), None);
}

#[test]
fn only_a_server_that_says_so_leads() {
    let neighbours = Neighbours::default();
    let within = Duration::from_secs(60);
    neighbours.meet(Server { id: 7, ..Server::default() });
    neighbours.hear(7);
    assert!(neighbours.takes_part(7, within) && !neighbours.has_led(7, within));
    neighbours.follow(7);
    assert!(neighbours.has_led(7, within));
}

#[test]
fn a_server_that_this_one_does_not_understand_is_shut_out_until_it_does() {
    let neighbours = Neighbours::default();
    let said = |number, lowest_protocol, highest_protocol| Server {
        id: 7,
        start: start(number, number),
        lowest_protocol,
        highest_protocol,
        ..Server::default()
    };
    neighbours.meet(said(2, 1000, 1001));
    assert_eq!(neighbours.refusal(7), Some(TOO_DIFFERENT));
    assert!(!neighbours.takes_part(7, Duration::from_secs(60)));
    assert!(!neighbours.is_distrusted(7), "its disk is as good as before");
    neighbours.meet(said(3, 1, 1001));
    assert_eq!(neighbours.refusal(7), None);
}

#[test]
fn a_late_message_from_before_a_restart_costs_no_trust() {
    let neighbours = Neighbours::default();
    neighbours.meet(said_at(3, 200));
    neighbours.meet(said_at(2, 100));
    assert_eq!(neighbours.refusal(7), None);
    neighbours.meet(said_at(2, 300));
    assert_eq!(neighbours.refusal(7), Some(Distrust::OldDisk.reason()));
}

#[test]
fn a_late_message_costs_no_trust_if_the_clock_was_set_back_meanwhile() {
    let neighbours = Neighbours::default();
    for (number, time_us) in [(1, 900), (2, 1000), (3, 200), (2, 1001), (1, 901)] {
        neighbours.meet(said_at(number, time_us));
    }
    assert_eq!(neighbours.refusal(7), None);
}

#[tokio::test(start_paused = true)]
async fn a_server_that_speaks_on_beside_its_copy_is_distrusted() {
    let neighbours = Neighbours::default();
    let said = |number| Server { id: 7, start: start(number, number), ..Server::default() };
    neighbours.meet(said(3));
    neighbours.meet(said(4));
    neighbours.meet(said(3));
    assert_eq!(neighbours.refusal(7), None, "it may have been under way");
    tokio::time::advance(MAX_MESSAGE_DELAY).await;
    neighbours.meet(said(3));
    assert_eq!(neighbours.refusal(7), Some(Distrust::OldDisk.reason()));
}

#[test]
fn a_late_message_costs_no_trust_if_the_new_start_is_known_otherwise() {
    let neighbours = Neighbours::default();
    let said = |time_us| Server { id: 7, start: start(2, 2), time_us, ..Server::default() };
    neighbours.meet(said(100));
    assert!(neighbours.recognize(7, start(3, 3)), "entries of the new start");
    neighbours.meet(said(200));
    assert_eq!(neighbours.refusal(7), None);
}

#[test]
fn two_servers_with_copies_of_one_disk_are_distrusted() {
    let neighbours = Neighbours::default();
    let started = |number, id, address: &str| {
        let peer_address = address.to_owned();
        Server { id: 7, start: start(number, id), peer_address, ..Server::default() }
    };
    neighbours.meet(started(2, 1, "a:8401"));
    // Its address may change with a restart.
    neighbours.meet(started(3, 2, "b:8401"));
    assert_eq!(neighbours.refusal(7), None);
    neighbours.meet(started(3, 3, "a:8401"));
    assert_eq!(neighbours.refusal(7), Some(Distrust::CopiedDisk.reason()));
}

#[test]
fn a_server_may_miss_only_what_it_has_not_acknowledged() {
    let neighbours = Neighbours::default();
    neighbours.acknowledge(7, 5);
    neighbours.acknowledge(7, 3);
    assert!(!neighbours.miss(7, 5));
    assert_eq!(neighbours.refusal(7), None);
    assert!(neighbours.miss(7, 4));
    assert_eq!(neighbours.refusal(7), Some(Distrust::LostEntries.reason()));
}

#[test]
fn what_can_not_be_written_is_kept_later() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("raft/neighbours.json");
    let neighbours = Neighbours::default();
    neighbours.acknowledge(7, 5);
    neighbours.save(&file);
    std::fs::create_dir(dir.path().join("raft")).expect("a directory");
    neighbours.save(&file);

    let neighbours = Neighbours::default();
    neighbours.load(&file);
    assert!(neighbours.miss(7, 4));
}

#[test]
fn what_is_known_of_others_outlasts_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("neighbours.json");
    let neighbours = Neighbours::default();
    neighbours.acknowledge(7, 5);
    neighbours.meet(Server { id: 8, start: start(3, 3), ..Server::default() });
    neighbours.save(&file);

    let neighbours = Neighbours::default();
    neighbours.load(&file);
    assert!(neighbours.miss(7, 4));
    neighbours.meet(Server { id: 8, start: start(2, 2), ..Server::default() });
    neighbours.save(&file);

    let neighbours = Neighbours::default();
    neighbours.load(&file);
    assert_eq!(neighbours.refusal(7), Some(Distrust::LostEntries.reason()));
    assert_eq!(neighbours.refusal(8), Some(Distrust::OldDisk.reason()));
}
