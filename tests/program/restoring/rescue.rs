//! Commands that read a directory which has lost records or its catalog deliver what is there, and exit with 3.

use std::fs;

use super::support::{fill, folder_of};
use crate::cli::support::Place;

fn with_topics() -> Place {
    let place = Place::new();
    place.run_with("append", b"default").success();
    for topic in ["lost", "t"] {
        place.run(&format!("topics create {topic}")).success();
        fill(&place, topic, 0..3);
    }
    place
}

/// Asserts that each command exits with 3, and that the records of `t` are delivered.
fn assert_rescued(place: &Place) {
    for words in ["read --topic t", "read --log t"] {
        let read = place.run(words);
        assert_eq!((read.exit, read.stdout.lines().count()), (Some(3), 3), "{}", read.stderr);
        assert!(read.stderr.contains("The result may lack"), "{}", read.stderr);
    }
    for words in ["read", "info", "dump-index", "logs list", "topics describe t", "backup copy"] {
        let run = place.run(words);
        assert_eq!(run.exit, Some(3), "{words}: {}", run.stderr);
    }
    assert_eq!(place.run_bare("--dir copy read --topic t").success().lines().count(), 3);
}

#[test]
fn a_node_that_has_lost_checkpointed_records_says_so() {
    let place = with_topics();
    place.run("cluster init --node-name a").success();
    place.run("read --topic lost").success();
    for file in ["0.store", "0.index"] {
        fs::write(folder_of(&place, "lost").join(file), "").expect("emptied");
    }
    assert_rescued(&place);
}

#[test]
fn a_node_with_a_damaged_checkpoint_still_delivers_its_records() {
    let place = with_topics();
    place.run("cluster init --node-name a").success();
    fs::write(place.log().join("raft/checkpoint"), "damaged").expect("written");
    assert_rescued(&place);
}

#[test]
fn a_directory_with_a_damaged_catalog_delivers_its_records_but_changes_no_backup() {
    let place = with_topics();
    place.run("--log t cursors set mailer 1").success();
    place.run("backup earlier").success();
    fs::write(place.log().join("logs/catalog"), "damaged").expect("written");
    assert_rescued(&place);
    assert_eq!(place.run_bare("--dir new restore copy").exit, Some(3));
    assert_eq!(place.run("read --log t --cursor mailer").stdout, "");
    assert_eq!(place.run("backup earlier").exit, Some(3));
    assert!(place.run_bare("--dir earlier --log t cursors list").success().contains("mailer"));
}

#[test]
fn a_directory_that_has_lost_the_folder_of_a_log_says_so() {
    let place = with_topics();
    fs::remove_dir_all(folder_of(&place, "lost")).expect("removed");
    assert_rescued(&place);
    place.run("logs delete lost --yes").success();
    place.run("read --topic t").success();
}
