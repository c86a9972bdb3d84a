//! Sequences of mishaps after which a backup must neither remove records nor pass for whole.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;

use rustix::process::Signal;

use crate::cli::backup::{Source, from_both};
use crate::cli::backup_losses::{
    append, copy_tree, dir_of, offsets_in, path, remove, remove_matching, to,
};
use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput, promote, signal, wait};
use crate::servers::Servers;

const BOUNDS_FILE: &str = "18446744073709551615.index.new";
const LOGS: [&str; 2] = ["@default", "t"];

/// Appends records of which two fill a segment.
fn grow(place: &Place, log: &str, n_records: usize) {
    append(place, log, n_records, " --segment-bytes 1KiB");
}

/// A directory in which each of the logs has the segments 0, 2 and 4.
fn filled() -> Place {
    let place = Place::new();
    place.run("topics create t").success();
    LOGS.iter().for_each(|log| grow(&place, log, 6));
    place
}

/// The same directory, and its backup `copy`.
fn backed_up() -> Place {
    let place = filled();
    place.run("backup copy").success();
    place
}

fn folder(place: &Place, dir: &str, log: &str) -> PathBuf {
    dir_of(&path(place, dir), log)
}

fn names_in(place: &Place, dir: &str) -> Vec<String> {
    offsets_in(&path(place, dir)).into_keys().collect()
}

fn verdict(place: &Place, dir: &str) -> Option<i32> {
    place.run_bare(&format!("-d {dir} verify --all")).exit
}

/// The offsets that a restore of `copy` gives a log. It has to need `--accept-loss`, and to change nothing without it.
fn restored_with_loss(place: &Place, log: &str) -> Vec<u64> {
    assert_fails(place.run_bare("-d restored restore copy"), 3, "--accept-loss");
    assert!(!path(place, "restored").exists(), "the restore has BEGUN");
    let output = place.run_bare("-d restored restore copy --accept-loss");
    assert!(output.stderr.contains("the backup lacks"), "{}", output.stderr);
    output.success();
    offsets_in(&path(place, "restored")).remove(log).expect("the log")
}

/// Runs the first command that a message suggests.
fn follow_advice(place: &Place, output: &RunOutput) {
    let advice = output.stderr.split('`').find_map(|text| text.strip_prefix("proglog "));
    place.run(advice.expect(&output.stderr)).success();
}

/// Replaces the directory by a restore of a backup.
fn restore(place: &Place, backup: &str) {
    remove(&place.log());
    place.run(&format!("restore {backup}")).success();
    promote(place.log());
}

#[test]
fn pruning_keeps_the_logs_that_are_absent_without_a_deletion() {
    let older_catalog = |place: &Place| {
        fs::copy(path(place, "snapshot/logs/catalog"), place.log().join("logs/catalog"))
            .expect("copied");
    };
    let one_topic = |place: &Place| {
        remove(&place.log());
        place.run_bare("-d copy backup log --log t").success();
        promote(place.log());
    };
    let older_backup = |place: &Place| restore(place, "older");
    let mishaps: [&dyn Fn(&Place); 3] = [&older_catalog, &one_topic, &older_backup];
    for mishap in mishaps {
        from_both(|source| {
            let place = &source.place;
            source.run("topics create t");
            source.run("backup older");
            copy_tree(&place.log(), &path(place, "snapshot"));
            source.run("topics create newer --partitions 2");
            grow(place, "newer~1", 1);
            source.back_up("").success();

            mishap(place);
            let output = source.back_up(" --prune");
            assert_eq!(output.stderr.matches("isn't pruned").count(), 1, "{}", output.stderr);
            assert!(output.stderr.contains("topics delete newer --yes"), "{}", output.stderr);
            output.success();
            assert_eq!(offsets_in(&source.copy())["newer~1"], [0], "PRUNED");
        });
    }
}

#[test]
fn a_partition_that_is_kept_can_be_deleted_without_the_others() {
    let place = backed_up();
    place.run("backup older").success();
    place.run("topics set t --partitions 2").success();
    place.run("backup copy").success();
    restore(&place, "older");

    let output = place.run("backup copy --prune");
    let advice = output.stderr.split('`').find_map(|text| text.strip_prefix("proglog "));
    assert_eq!(advice, Some("-d copy logs delete t~1 --yes"), "{}", output.stderr);
    place.run_bare("-d copy logs delete t~1 --yes").success();
    assert_eq!(place.run("backup copy --prune").stderr, "");
    assert_eq!(names_in(&place, "copy"), LOGS);
}

#[test]
fn pruning_repeats_the_deletions_of_users_with_and_without_a_server() {
    let place = filled();
    for topic in ["a", "b", "c", "d"] {
        place.run(&format!("topics create {topic}")).success();
    }
    place.run("backup copy").success();
    place.run("backup of-server").success();
    place.run("topics delete a --yes").success();
    place.run("logs delete b --yes").success();
    let server = place.serve();
    place.run(&format!("topics delete c --yes{}", to(&server))).success();
    place.run(&format!("logs delete d --yes{}", to(&server))).success();

    place.run(&format!("backup of-server --prune{}", to(&server))).success();
    server.stop(Signal::KILL);
    place.run("backup copy --prune").success();
    assert_eq!([names_in(&place, "copy"), names_in(&place, "of-server")], [LOGS, LOGS]);
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn each_node_of_a_cluster_tells_a_backup_of_a_deletion() {
    let servers = Servers::start().await;
    let place = Place::new();
    let back_up = |number: usize| {
        place.run(&format!("backup {number} --prune --server {}", servers.grpc[number])).success();
        names_in(&place, &number.to_string())
    };
    for command in ["topics create t", "topics create gone --partitions 2"] {
        servers.run(0, command).await.expect(command);
    }
    (0..3).for_each(|number| assert_eq!(back_up(number).len(), 4));
    servers.run(0, "topics delete gone --yes").await.expect("deleted");
    (0..3).for_each(|number| assert_eq!(back_up(number), LOGS));
}

#[test]
fn a_backup_hands_on_only_the_deletions_that_it_has_pruned_and_not_copied_again() {
    let place = filled();
    for topic in ["by-hand", "pruned", "returned"] {
        place.run(&format!("topics create {topic}")).success();
    }
    place.run("backup copy").success();
    place.run_bare("-d copy backup second").success();
    for topic in ["pruned", "returned"] {
        place.run(&format!("topics delete {topic} --yes")).success();
    }
    place.run("backup copy --prune").success();

    restore(&place, "second");
    place.run("backup copy --exclude pruned").success();
    for topic in ["by-hand", "returned"] {
        place.run_bare(&format!("-d copy topics delete {topic} --yes")).success();
    }
    place.run_bare("-d copy backup second --prune").success();
    assert_eq!(names_in(&place, "second"), ["@default", "by-hand", "returned", "t"]);
}

#[test]
fn a_damaged_log_is_not_pruned() {
    let place = backed_up();
    // Without its bounds, only the index that is left shows that the log hasn't been truncated.
    remove_matching(&folder(&place, "log", "t"), &format!("0. 2.store {BOUNDS_FILE}"));
    assert_eq!(place.run("backup copy --prune").exit, Some(3));
    place.run("backup copy --prune --accept-loss").success();
    assert_eq!(offsets_in(&path(&place, "copy"))["t"], [0, 1, 2, 3, 4, 5], "PRUNED");
}

#[test]
fn a_lost_end_of_a_backup_is_reported_and_copied_again() {
    let losses = [("4.", 4), ("4.store", 4), ("0. 2. 4.", 0), (".store", 0)];
    for (log, (files, left)) in LOGS.into_iter().flat_map(|log| losses.map(|loss| (log, loss))) {
        let place = backed_up();
        remove_matching(&folder(&place, "copy", log), files);
        assert_eq!(verdict(&place, "copy"), Some(3), "UNNOTICED: {log} {files}");
        let advice = place.run_bare("-d copy verify --all").stderr;
        assert!(advice.contains("the next `backup` copies them again"), "{advice}");
        assert_eq!(restored_with_loss(&place, log), Vec::from_iter(0..left));

        let output = place.run("backup copy");
        assert!(output.stderr.contains("the backup has lost offsets"), "{}", output.stderr);
        output.success();
        assert_eq!(verdict(&place, "copy"), Some(0));
        assert_eq!(offsets_in(&path(&place, "copy")), offsets_in(&place.log()));
    }
}

#[test]
fn a_backup_without_any_file_of_its_default_log_is_damaged() {
    let place = backed_up();
    remove_matching(&path(&place, "copy"), &format!(".store .index {BOUNDS_FILE}"));
    assert_fails(place.run_bare("-d restored restore copy"), 3, "lacks all segments of @default");
    assert_eq!(verdict(&place, "copy"), Some(3));
}

#[test]
fn a_lost_index_beside_a_server_is_no_lost_record() {
    for (log, index) in [("@default", "0.index"), ("@default", "2.index"), ("t", "2.index")] {
        let place = filled();
        let server = place.serve();
        place.run(&format!("info --log {log}{}", to(&server))).success();
        remove(&folder(&place, "log", log).join(index));

        let output = place.run(&format!("verify --log {log}"));
        assert_eq!(output.exit, Some(7), "{log} {index}: {}", output.stdout);
        assert!(output.stdout.contains("3 segments, 6 records"), "{}", output.stdout);
        assert_eq!(place.run(&format!("dump-index --check --log {log}")).exit, Some(7));
    }
}

#[test]
fn a_lost_end_that_the_source_lacks_stays_reported_until_it_is_accepted() {
    let truncate = |place: &Place| drop(place.run("truncate --log t --before end").success());
    let go_back = |place: &Place| restore(place, "older");
    for (cause, exit) in [(&truncate as &dyn Fn(&Place), 4), (&go_back, 3)] {
        let place = filled();
        place.run("backup older").success();
        grow(&place, "t", 2);
        place.run("backup copy").success();
        remove_matching(&folder(&place, "copy", "t"), "6.");
        cause(&place);

        assert_fails(place.run("backup copy --prune"), exit, "--accept-loss");
        assert_eq!(verdict(&place, "copy"), Some(3), "the EVIDENCE is gone");
        place.run("backup copy --accept-loss").success();
        assert_eq!(verdict(&place, "copy"), Some(0));
        assert_eq!(offsets_in(&path(&place, "copy"))["t"].len(), 6, "PRUNED");
    }
}

#[test]
fn a_backup_without_its_first_or_a_middle_segment_fails_and_still_gets_new_records() {
    for log in LOGS {
        for (files, left) in [("0.", [2, 3]), ("2.", [0, 1]), ("2.store", [0, 1])] {
            let place = backed_up();
            remove_matching(&folder(&place, "copy", log), files);
            // Only a repair can give up a middle segment.
            let consent = if files == "0." { "" } else { " --accept-loss" };
            for flags in [String::new(), format!(" --prune --compress{consent}")] {
                grow(&place, log, 1);
                assert_fails(place.run(&format!("backup copy{flags}")), 3, "begin a new backup");
            }
            assert_eq!(verdict(&place, "copy"), Some(3));
            assert_eq!(restored_with_loss(&place, log), [&left[..], &[4, 5, 6, 7]].concat());
            // Only a lost start has no tombstones, so the restored log keeps it in its bounds.
            assert_eq!(verdict(&place, "restored"), Some(if files == "0." { 3 } else { 0 }));
        }
    }
}

#[test]
fn lost_segments_that_the_source_has_removed_can_be_pruned_or_accepted() {
    for (files, remedy, first) in
        [("0.", "--prune", 4), ("0.", "--accept-loss", 2), ("2.", "--prune", 4), ("2.", "", 0)]
    {
        let place = backed_up();
        remove_matching(&folder(&place, "copy", "t"), files);
        place.run("truncate --log t --before 4").success();
        let output = place.run("backup copy");
        assert_eq!((output.exit, verdict(&place, "copy")), (Some(3), Some(3)), "{}", output.stderr);

        if remedy.is_empty() {
            let advice = output.stderr.split('`').find_map(|text| text.strip_prefix("proglog "));
            place.run_bare(advice.expect(&output.stderr)).success();
        } else {
            place.run(&format!("backup copy {remedy}")).success();
        }
        place.run("backup copy").success();
        assert_eq!(verdict(&place, "copy"), Some(0), "{files} {remedy}");
        assert_eq!(offsets_in(&path(&place, "copy"))["t"][0], first);
    }
}

#[test]
fn a_backup_that_was_pruned_or_begun_later_than_a_restored_source_fails() {
    for log in LOGS {
        let place = backed_up();
        place.run("backup older").success();
        place.run(&format!("truncate --log {log} --before 4")).success();
        place.run("backup copy --prune").success();
        place.run("backup later").success();
        restore(&place, "older");
        grow(&place, log, 1);

        for backup in ["copy", "later", "copy", "later --prune"] {
            let output = place.run(&format!("backup {backup} --output json"));
            assert!(output.stdout.contains(r#""next_offset":7"#), "{}", output.stdout);
            assert_fails(output, 3, "backup_lacks_records");
        }
    }
}

/// Checks that each command sees whether `copy` lacks records of `log`.
#[track_caller]
fn assert_lack(place: &Place, log: &str, is_lacking: bool) {
    let exit = Some(if is_lacking { 3 } else { 0 });
    assert_eq!(place.run("backup copy").exit, exit);
    assert_eq!(verdict(place, "copy"), exit);
    let info = place.run_bare("-d copy info").stdout;
    assert_eq!(info.contains(&format!("{log} has stalled")), is_lacking, "{info}");

    copy_tree(&path(place, "copy"), &path(place, "site"));
    for command in ["-d site promote --yes", "-d new restore copy", "-d copy backup second"] {
        let output = place.run_bare(command);
        assert_eq!(output.exit, exit, "{command}: {}", output.stderr);
    }
    let made = ["site", "new", "second"].map(|dir| path(place, dir));
    made.iter().filter(|dir| dir.exists()).for_each(|dir| remove(dir));
}

#[test]
fn every_command_sees_a_late_start_until_it_is_accepted_or_the_source_has_removed_it() {
    for (log, is_accepted) in [("@default", true), ("t", true), ("t", false)] {
        let place = backed_up();
        place.run("backup older").success();
        place.run(&format!("truncate --log {log} --before end")).success();
        place.run("backup copy --prune").success();
        restore(&place, "older");
        assert_lack(&place, log, true);

        if is_accepted {
            place.run("backup copy --accept-loss").success();
        } else {
            place.run("truncate --log t --before 4").success();
            assert_lack(&place, log, true);
            place.run("truncate --log t --before end").success();
        }
        assert_lack(&place, log, false);
    }
}

#[test]
fn the_truncation_that_verify_names_ends_a_late_start() {
    for log in LOGS {
        let place = filled();
        place.run("backup older").success();
        place.run(&format!("truncate --log {log} --before 4")).success();
        place.run("backup copy").success();
        restore(&place, "older");
        assert_lack(&place, log, true);

        let notes = place.run_bare("-d copy verify --all").stderr;
        let hint = notes.split('`').find(|it| it.starts_with("proglog truncate")).expect("a hint");
        place.run_bare(hint.trim_start_matches("proglog ")).success();
        (0..2).for_each(|_| assert_lack(&place, log, false));
    }
}

#[test]
fn a_backup_without_its_first_segment_and_its_bounds_lacks_records() {
    for log in LOGS {
        let place = backed_up();
        remove_matching(&folder(&place, "copy", log), &format!("0. {BOUNDS_FILE}"));
        (0..2).for_each(|_| assert_lack(&place, log, true));
        place.run("backup copy --accept-loss").success();
        assert_lack(&place, log, false);
    }
}

#[test]
fn a_source_is_recognized_by_the_topic_that_it_has_deleted_or_replaced() {
    for is_replaced_first in [false, true] {
        from_both(|source| {
            let place = &source.place;
            source.run("topics create t");
            grow(place, "t", 1);
            source.back_up("").success();
            if is_replaced_first {
                let server = place.serve();
                source.run(&format!("truncate --topic t --before end{}", to(&server)));
                source.run(&format!("topics restore t --from copy --replace{}", to(&server)));
                server.stop(Signal::TERM);
            }
            source.run("topics delete t --yes");
            source.run("topics create t");
            place.run_with("append --topic t", b"new").success();

            assert!(source.back_up(" --prune").success().contains("set aside"));
            assert_eq!(source.in_copy("read --topic t"), "new\n");
        });
    }
}

#[test]
fn a_backup_that_a_user_has_truncated_only_warns() {
    let place = backed_up();
    place.run_bare("-d copy truncate --log t --before 4").success();
    for _ in 0..2 {
        let output = place.run("backup copy");
        assert!(output.stderr.contains("the backup lacks offsets 0 to 3"), "{}", output.stderr);
        output.success();
    }
    assert_eq!(verdict(&place, "copy"), Some(0));
}

#[test]
fn a_new_backup_keeps_the_lost_start_of_its_source_until_that_is_accepted() {
    for log in LOGS {
        let place = filled();
        place.serve().stop(Signal::TERM);
        remove_matching(&folder(&place, "log", log), "0.");
        place.run("backup copy --accept-loss").success();
        remove(&path(&place, "copy"));
        assert_fails(place.run("backup copy"), 3, "the source has lost offsets 0 to 1");
        assert_eq!(restored_with_loss(&place, log), [2, 3, 4, 5]);

        let output = place.run("backup copy --prune");
        assert_eq!(output.exit, Some(3), "{}", output.stderr);
        follow_advice(&place, &output);
        assert_eq!(verdict(&place, "copy"), Some(3));
        assert_eq!(place.run("backup copy").stderr, "");
        assert_eq!(verdict(&place, "copy"), Some(0));
    }
}

#[test]
fn a_lost_start_stays_in_an_unfinished_copy() {
    let place = backed_up();
    remove_matching(&folder(&place, "copy", "t"), "0.");
    fs::write(path(&place, "copy/incomplete"), "").expect("written");
    place.run_bare("-d copy truncate --log t --before 0").success();
    assert_fails(place.run("backup copy"), 3, "has lost its oldest segments");
}

#[test]
fn a_backup_without_the_folder_of_a_log_can_be_restored_without_that_log() {
    let place = backed_up();
    remove(&folder(&place, "copy", "t"));
    assert_eq!(restored_with_loss(&place, "t"), [0; 0]);
    assert_eq!(offsets_in(&path(&place, "restored"))["@default"].len(), 6);
}

#[test]
fn a_backup_that_lacks_a_segment_before_its_packs_is_not_taken_for_a_node() {
    let place = backed_up();
    remove_matching(&folder(&place, "copy", "t"), "2.");
    grow(&place, "t", 4);
    assert_eq!(place.run("backup copy --compress").exit, Some(3));
    let said = place.run_bare("-d copy verify --log t").stdout;
    assert!(said.contains("missing_records") && !said.contains("cluster"), "{said}");
}

#[test]
fn a_standby_goes_on_although_its_only_log_lacks_its_start() {
    let place = Place::new();
    grow(&place, "@default", 4);
    place.run("backup copy").success();
    remove_matching(&path(&place, "copy"), "0.");

    let mut standby = place.start("backup copy --follow");
    let mut said = BufReader::new(standby.stdout.take().expect("a pipe")).lines();
    for end in ["next offset 4", "next offset 5"] {
        assert!(said.any(|line| line.expect("text").ends_with(end)), "STOPPED");
        grow(&place, "@default", 1);
    }
    signal(&standby, Signal::TERM);
    assert_eq!(wait(&mut standby).code(), Some(3));
}

#[test]
fn an_older_backup_gets_bounds_without_new_records_and_so_does_a_restore() {
    let place = backed_up();
    let bounds = |dir: &str| LOGS.map(|log| folder(&place, dir, log).join(BOUNDS_FILE));
    bounds("copy").iter().for_each(|file| remove(file));
    assert_eq!(place.run("backup copy").stderr, "");
    assert!(bounds("copy").iter().all(|file| file.exists()));
    place.run_bare("-d restored restore copy").success();
    assert!(bounds("restored").iter().all(|file| file.exists()));
}

#[test]
fn tombstones_do_not_count_as_copied_records() {
    from_both(|source: &Source| {
        grow(&source.place, "@default", 6);
        remove_matching(&source.place.log(), "2.");
        source.run("repair --yes --accept-loss");
        let summary = "4 records copied, 2 marked as lost";
        assert!(source.back_up("").success().contains(summary));
        assert!(source.place.run_bare("-d restored restore copy").success().contains(summary));
    });
}

#[test]
fn a_backup_after_an_undo_names_that_as_a_cause() {
    let place = backed_up();
    let server = place.serve();
    for words in ["truncate --topic t --before end", "topics restore t --from copy --replace"] {
        place.run(&format!("{words}{}", to(&server))).success();
    }
    let said = place.run(&format!("backup copy{}", to(&server))).stderr;
    assert!(said.contains("t was replaced in the source, by an undo"), "{said}");
}
