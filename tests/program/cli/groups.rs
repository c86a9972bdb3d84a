//! Resets, deletions and lists of consumer groups, in a directory and on a server. `tests/program/behaviour` has
//! their rules.

use serde_json::Value;

use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::support::Place;
use crate::cli::topics::{assert_notes, fill, first_column};

/// The offsets of the group `g` in all partitions of its topics, as JSON.
pub(crate) fn offsets(place: &Place, to: &str) -> String {
    let group = place.run(&format!("groups describe g --output json{to}")).success();
    let group: Value = serde_json::from_str(&group).expect("JSON");
    let partitions = group["partitions"].as_array().expect("a list");
    Value::from_iter(partitions.iter().map(|partition| partition["offset"].clone())).to_string()
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_group_is_moved_to_a_word_an_offset_or_by_a_number() {
    in_both_modes(|place, to| {
        let reset = |words: &str| place.run(&format!("groups reset g --topic t {words}{to}"));
        fill(place, to);
        for (words, moved) in [
            ("--partition 2 --to 1 --yes", "[null,null,1]"),
            ("--to +1 --yes", "[null,null,2]"),
            ("--to -1", "[null,null,2]"),
            ("--to latest --yes", "[1,1,3]"),
            ("--partition 0 --to earliest --yes", "[0,1,3]"),
            ("--partition 2 --to -2 --yes", "[0,1,1]"),
        ] {
            let output = reset(words);
            assert!(!output.stderr.contains("outside"), "{words}: {}", output.stderr);
            output.success();
            assert_eq!(offsets(place, to), moved, "{words}");
        }
        assert_notes(reset("--to -1"), "outside partition 0, so");
        assert_notes(reset("--to 2 --yes"), "outside partition 0 and 1 more");
        assert_fails(reset("--partition 3 --to 0 --yes"), 5, "has no partition 3");
        assert_fails(reset("--to 1:2 --yes"), 2, "+N or -N");
        assert_eq!(offsets(place, to), "[1,1,2]");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_group_loses_only_the_topic_that_is_named() {
    in_both_modes(|place, to| {
        let run = |words: &str| place.run(&format!("{words}{to}"));
        fill(place, to);
        run("topics create u").success();
        for topic in ["t", "u"] {
            run(&format!("groups reset g --topic {topic} --to end --yes")).success();
        }
        assert_fails(run("groups delete g --topic t"), 2, "in topic `t` for good");
        run("groups delete g --topic t --yes").success();
        assert_fails(run("groups delete g --topic t --yes"), 5, "`proglog groups describe g -");
        assert_eq!(offsets(place, to), "[0]");
    });
}

#[test]
fn a_list_of_groups_is_filtered_and_sorted() {
    let place = Place::new();
    fill(&place, "");
    for (group, to) in [("audit", "end"), ("mail-a", "1"), ("mail-b", "start")] {
        place.run(&format!("groups reset {group} --topic t --to {to} --yes")).success();
    }
    let list = |words: &str| first_column(place.run(&format!("groups list {words}")));
    assert_eq!(list("--sort lag"), "mail-b mail-a audit");
    assert_eq!(list("ail"), "mail-a mail-b");
    assert_eq!(list("a*"), "audit");
}
