//! `promote`: a copy takes over from its lost source. Power cuts are in `src/backup/tests/promotion.rs`.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use proglog::log::CatalogReader;
use proglog::testing::private_methods::*;
use rustix::process::Signal;
use serde_json::Value;

use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput};

const GAP: u64 = 10_000_000;

/// The file with a log's bounds, which backups of earlier versions lack.
const BOUNDS: &str = "18446744073709551615.index.new";

/// Segments of [`Sites::with_two_segments`], each with the offsets that it holds.
const SEGMENTS: [(&str, u64, &str); 4] = [
    ("@default", 0, "offsets 0 to 1"),
    ("@default", 2, "offset 2"),
    ("orders", 0, "offsets 0 to 1"),
    ("orders", 2, "offset 2"),
];

/// A source with the topics `orders` and `state`, and its backup in the folder `copy`.
struct Sites {
    place: Place,
}

impl Sites {
    fn new() -> Sites {
        let place = Place::new();
        place.run("topics create orders --segment-bytes 1KiB").success();
        place.run("topics create state --compact --partitions 2").success();
        let sites = Sites { place };
        sites.append("--topic orders", "old", 3);
        sites.append("--topic state --partition 0 --key k", "old", 2);
        sites.append("--log @default", "old", 1);
        sites.back_up("").success();
        sites
    }

    /// The default log has two segments here, as `orders` always has.
    fn with_two_segments() -> Sites {
        let sites = Sites::new();
        sites.append("--log @default --segment-bytes 1KiB", "old", 2);
        sites.back_up("").success();
        sites
    }

    /// The default log has the segments 0, 2, 4 and 6 here, and a cursor at its end. Its bounds are outdated, as after
    /// a killed backup.
    fn with_outdated_bounds() -> Sites {
        let sites = Sites::with_two_segments();
        let bounds = sites.path("copy").join(BOUNDS);
        let outdated = fs::read(&bounds).expect("the bounds");
        sites.append("--log @default --segment-bytes 1KiB", "old", 4);
        sites.place.run("--log @default cursors set level 7").success();
        sites.back_up("").success();
        fs::write(&bounds, outdated).expect("written");
        sites
    }

    /// Appends records of which two fill a segment of `orders`.
    fn append(&self, flags: &str, word: &str, n_records: usize) {
        let lines = format!("{word:400}\n").repeat(n_records);
        let words = format!("append --batch-records 1 --fsync never {flags}");
        self.place.run_with(&words, lines.as_bytes()).success();
    }

    fn back_up(&self, flags: &str) -> RunOutput {
        self.place.run(format!("backup copy {flags}").trim_end())
    }

    fn in_copy(&self, words: &str) -> RunOutput {
        self.place.run_bare(&format!("-d copy {words}"))
    }

    /// Runs a command that has to succeed, and returns its notes and warnings.
    fn notes(&self, words: &str) -> String {
        let output = self.in_copy(words);
        assert_eq!(output.exit, Some(0), "{}", output.stderr);
        output.stderr
    }

    fn path(&self, name: &str) -> PathBuf {
        self.place.log().with_file_name(name)
    }

    /// The ends of the default log, `orders`, and both partitions of `state`.
    fn ends(&self) -> Vec<u64> {
        let reader = CatalogReader::open(&self.path("copy")).expect("a directory");
        let catalog = reader.load().expect("a catalog");
        catalog.logs().map(|log| reader.read(log).expect("a log").append_offset().0).collect()
    }

    fn folder_of(&self, log: &str) -> PathBuf {
        let reader = CatalogReader::open(&self.path("copy")).expect("a directory");
        let catalog = reader.load().expect("a catalog");
        reader.path_of(catalog.logs().find(|it| it.name.to_string() == log).expect("a log"))
    }

    fn folder_of_orders(&self) -> PathBuf {
        self.folder_of("orders")
    }

    fn lose_segment(&self, log: &str, base: u64) {
        let folder = self.folder_of(log);
        for kind in ["store", "index"] {
            fs::remove_file(folder.join(format!("{base}.{kind}"))).expect("removed");
        }
    }

    /// Leaves the copy as a promotion does that is killed just before it ends. The default log gets no gap, so that
    /// its last segment has records.
    fn promote_halfway(&self) {
        self.in_copy("promote --yes --no-gap-in @default").success();
        fs::rename(self.path("copy/logs/promoted"), self.path("copy/incomplete")).expect("renamed");
    }
}

fn documents(output: RunOutput) -> Vec<Value> {
    output.success().lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

#[test]
fn a_promotion_leaves_a_gap_and_moves_only_the_cursors_at_the_end() {
    let sites = Sites::new();
    sites.place.run("--log orders cursors set behind 2").success();
    sites.place.run("--log orders cursors set level 3").success();
    sites.back_up("").success();
    let newest = || {
        let info = documents(sites.in_copy("--log orders info --output json")).remove(0);
        info["last_time"].as_str().expect("the time of the last record").to_owned()
    };
    let before = newest();

    let told = documents(sites.in_copy("promote --yes --output json"));
    let orders = told.iter().find(|line| line["log"] == "orders").expect("a line");
    assert!(orders["copied_to"] == 3 && orders["next_offset"] == 3 + GAP, "{orders}");
    assert_eq!(sites.ends(), [1 + GAP, 3 + GAP, 2 + GAP, GAP]);
    assert_eq!(newest(), before);

    let cursors = documents(sites.in_copy("--log orders cursors list --output json"));
    let offsets = Vec::from_iter(cursors.iter().map(|cursor| cursor["offset"].as_u64()));
    assert_eq!(offsets, [Some(2), Some(3 + GAP)], "CURSORS");
    assert!(!sites.path("copy/backup-id").exists());
    sites.in_copy("verify --all").success();
}

#[test]
fn flags_choose_the_topics_with_a_gap_and_its_width() {
    let sites = Sites::new();
    let of_one_log = format!("-d {} promote --yes", sites.folder_of_orders().display());
    assert_fails(sites.place.run_bare(&of_one_log), 2, "only one named log");
    for (flags, exit, words) in [
        ("--gap-in typo", 5, "no topic `typo`"),
        ("--no-gap-in typo", 5, "no topic `typo`"),
        ("--gap-in state --no-gap-in state", 2, "both name state"),
    ] {
        assert_fails(sites.in_copy(&format!("promote --yes {flags}")), exit, words);
    }
    for topic in ["_schemas", "x-changelog --partitions 2", "y-changelog"] {
        sites.place.run(&format!("topics create {topic}")).success();
    }
    sites.back_up("").success();
    let flags = "--gap-in y-changelog --no-gap-in orders,@default --skip-offsets 500";
    sites.in_copy(&format!("promote --yes {flags}")).success();
    assert_eq!(sites.ends(), [1, 0, 3, 502, 500, 0, 0, 500]);
}

#[test]
fn a_preview_changes_nothing_and_names_what_the_new_site_will_lack_or_get_back() {
    let sites = Sites::new();
    sites.place.run("topics create debug").success();
    sites.place.run("topics delete state --yes").success();
    sites.back_up("--exclude debug").success();

    let preview = sites.in_copy("promote --node-name a");
    assert!(preview.stdout.starts_with("the copy is as of 2"), "{}", preview.stdout);
    for words in
        ["excluded topic debug", "brings back topic state", "first node", "Streams", "Debezium"]
    {
        assert!(preview.stderr.contains(words), "{words}: {}", preview.stderr);
    }
    assert_fails(preview, 2, "--yes");
    assert_eq!(sites.ends(), [1, 3, 2, 0]);
    sites.back_up("").success();
}

#[test]
fn a_stalled_log_needs_consent_and_an_unfinished_copy_is_rejected() {
    let sites = Sites::new();
    sites.back_up("--exclude orders").success();
    assert_fails(sites.in_copy("promote"), 2, "needs --accept-loss");
    assert_fails(sites.in_copy("promote --yes"), 3, "log orders has stalled");

    fs::write(sites.path("copy/incomplete"), "").expect("written");
    assert_fails(sites.in_copy("promote --yes --accept-loss"), 3, "hasn't finished");
    assert_eq!(sites.ends(), [1, 3, 2, 0]);

    sites.in_copy("repair --yes --accept-loss").success();
    assert!(sites.notes("promote --yes --accept-loss").contains("log orders has stalled"));
    assert_eq!(sites.ends(), [1 + GAP, 3 + GAP, 2 + GAP, GAP]);
}

#[test]
fn a_copy_that_lacks_a_segment_needs_consent_and_reuses_none_of_its_offsets() {
    for (log, base, offsets) in SEGMENTS {
        let sites = Sites::with_two_segments();
        sites.lose_segment(log, base);
        let loss = format!("{log} has lost {offsets}");

        assert_fails(sites.in_copy("promote --yes"), 3, &loss);
        assert!(sites.notes("promote --yes --accept-loss").contains(&loss));
        sites.in_copy("promote --yes").success();
        assert_eq!(sites.ends(), [3 + GAP, 3 + GAP, 2 + GAP, GAP]);
        sites.in_copy("verify --all").success();
    }
}

#[test]
fn a_segment_that_is_lost_during_a_promotion_needs_consent_too() {
    for (log, base, offsets) in SEGMENTS {
        let sites = Sites::with_two_segments();
        sites.promote_halfway();
        sites.lose_segment(log, base);
        let loss = format!("{log} has lost {offsets}");

        assert_fails(sites.in_copy("promote --yes"), 3, &loss);
        assert_fails(sites.in_copy("promote"), 2, &format!("{loss}, so the promotion needs"));
        assert!(sites.notes("promote --yes --accept-loss").contains(&loss));
        assert_eq!(sites.ends(), [3, 3 + GAP, 2 + GAP, GAP]);
        sites.in_copy("verify --all").success();
    }
}

#[test]
fn the_stored_plan_proves_a_lost_end_if_the_bounds_are_outdated_or_missing() {
    for has_bounds in [true, false] {
        let sites = Sites::new();
        let bounds = sites.path("copy").join(BOUNDS);
        let outdated = fs::read(&bounds).expect("the bounds");
        sites.append("--log @default --segment-bytes 1KiB", "old", 2);
        sites.back_up("").success();
        sites.promote_halfway();
        sites.lose_segment("@default", 2);
        if has_bounds { fs::write(&bounds, outdated) } else { fs::remove_file(&bounds) }
            .expect("changed");

        let loss = "@default has lost offset 2";
        assert_fails(sites.in_copy("promote --yes"), 3, loss);
        assert!(sites.notes("promote --yes --accept-loss").contains(loss));
        assert_eq!(sites.ends(), [3, 3 + GAP, 2 + GAP, GAP]);
        sites.in_copy("promote --yes").success();
        sites.in_copy("verify --all").success();
    }
}

#[test]
fn an_earlier_hole_hides_neither_a_later_one_nor_a_lost_end() {
    for has_begun in [false, true] {
        for (bases, offsets) in
            [([2, 6], "offsets 2 to 3 and offset 6"), ([0, 4], "offsets 0 to 1 and offsets 4 to 5")]
        {
            let sites = Sites::with_outdated_bounds();
            if has_begun {
                sites.promote_halfway();
            }
            for base in bases {
                sites.lose_segment("@default", base);
            }

            let loss = format!("@default has lost {offsets}\n");
            assert_fails(sites.in_copy("promote --yes"), 3, &loss);
            assert!(sites.notes("promote --yes --accept-loss").contains(&loss));
            sites.in_copy("verify --all").success();
        }
    }
}

#[test]
fn a_promotion_that_fails_on_a_full_disk_still_knows_a_lost_start() {
    let sites = Sites::with_outdated_bounds();
    sites.promote_halfway();
    sites.lose_segment("@default", 0);
    sites.lose_segment("@default", 6);

    // A limit on the size of files stands for a full disk.
    let script = r#"trap '' XFSZ; ulimit -f 0; exec "$0" -d "$1" promote --yes --accept-loss"#;
    let mut shell = Command::new("sh");
    shell.args(["-c", script, env!("CARGO_BIN_EXE_proglog")]).arg(sites.path("copy"));
    let failed = RunOutput::of(shell.output().expect("sh runs"));
    assert!(failed.stderr.contains("disk full"), "{}", failed.stderr);

    assert_fails(sites.in_copy("promote --yes"), 3, "has lost offsets 0 to 1 and offset 6");
}

#[test]
fn a_lost_gap_is_noticed_in_the_last_step_of_a_promotion_even_without_bounds() {
    let sites = Sites::new();
    sites.in_copy("promote --yes --skip-offsets 7").success();
    fs::copy(sites.path("copy/logs/promoted"), sites.path("copy/incomplete")).expect("copied");
    sites.lose_segment("orders", 3);
    sites.lose_segment("orders", 10);
    fs::remove_file(sites.folder_of_orders().join(BOUNDS)).expect("removed");

    assert_fails(sites.in_copy("promote --yes"), 3, "orders has lost offsets 3 to 9");
    sites.in_copy("promote --yes --accept-loss").success();
    assert_eq!(sites.ends(), [8, 10, 9, 7]);
}

#[test]
fn a_segment_that_is_lost_after_a_promotion_fails_its_repetition_until_it_is_repaired() {
    for (log, base, offsets) in SEGMENTS {
        let sites = Sites::with_two_segments();
        sites.in_copy("promote --yes").success();
        sites.lose_segment(log, base);

        let repeated = sites.in_copy("promote --yes --accept-loss");
        assert!(repeated.stdout.contains("COPIED TO"), "{}", repeated.stdout);
        assert_fails(repeated, 3, &format!("{log} has lost {offsets}"));
        sites.in_copy(&format!("--log {log} repair --yes --accept-loss")).success();
        sites.in_copy("promote --yes").success();
    }
}

#[test]
fn damage_that_stops_a_promotion_halfway_can_be_repaired() {
    let sites = Sites::new();
    sites.promote_halfway();
    fs::remove_file(sites.folder_of_orders().join("0.store")).expect("removed");

    // Each command is the one that the last has advised.
    for (words, advice) in [
        ("promote --yes", "verify --log orders"),
        ("verify --log orders", "proglog -d copy repair"),
        ("repair", "--accept-loss"),
        ("repair --yes --accept-loss --log orders", "run the same `promote` again"),
    ] {
        assert_fails(sites.in_copy(words), 3, advice);
    }
    sites.in_copy("promote --yes").success();
    assert_eq!(sites.ends(), [1, 3 + GAP, 2 + GAP, GAP]);
    sites.in_copy("verify --all").success();
}

#[test]
fn a_default_log_whose_index_lags_is_promoted_with_all_its_records_and_only_once() {
    let sites = Sites::new();
    sites.append("--log @default", "old", 2);
    sites.back_up("").success();
    fs::write(sites.path("copy").join("0.index"), "").expect("emptied");

    sites.in_copy("promote --yes").success();
    sites.in_copy("promote --yes").success();
    assert_eq!(sites.ends()[0], 3 + GAP);
}

#[test]
fn the_gap_covers_the_lost_offsets_of_which_only_a_cursor_knows() {
    let sites = Sites::new();
    sites.place.run("--log orders cursors set level 3").success();
    sites.back_up("").success();
    sites.lose_segment("orders", 2);
    fs::remove_file(sites.folder_of_orders().join(BOUNDS)).expect("removed");

    assert_fails(sites.in_copy("promote --yes"), 3, "orders has lost offset 2");
    sites.in_copy("promote --yes --accept-loss --skip-offsets 0").success();
    assert_eq!(sites.ends(), [1, 3, 2, 0]);
}

#[test]
fn a_damaged_copy_is_rejected_while_it_can_still_be_repaired() {
    let sites = Sites::new();
    fs::remove_file(sites.folder_of_orders().join("0.store")).expect("removed");
    assert_eq!(sites.in_copy("promote --yes").exit, Some(3));
    sites.in_copy("repair --yes --accept-loss --topic orders").success();
    sites.in_copy("promote --yes").success();
}

#[test]
fn a_half_promoted_directory_accepts_only_the_rest_of_its_plan() {
    let sites = Sites::new();
    sites.promote_halfway();

    assert_fails(sites.back_up(""), 5, "promote");
    for words in ["restore log", "repair --yes --accept-loss", "append", "serve", "verify"] {
        assert_fails(sites.in_copy(words), 3, "run the same `promote` again");
    }
    let notes = sites.notes("promote --yes --skip-offsets 7");
    assert_eq!(sites.ends(), [1, 3 + GAP, 2 + GAP, GAP], "ANEW");
    assert!(notes.contains("have no effect"), "{notes}");
    sites.in_copy("verify --all").success();
}

#[test]
fn a_directory_is_promoted_once_and_its_own_copy_again() {
    let sites = Sites::new();
    sites.in_copy("promote --yes").success();
    assert!(sites.notes("promote --yes").contains("was promoted already"));
    assert_fails(sites.back_up("--prune"), 5, "was promoted");

    let mut append =
        sites.place.bare_command(["-d", "copy", "append", "--topic", "orders", "line"]);
    sites.place.write("line", "new\n", 0o600);
    RunOutput::of(append.output().expect("proglog runs")).success();
    assert_fails(sites.in_copy("promote --yes"), 5, "log orders has changed since");
    assert_eq!(sites.ends(), [1 + GAP, 4 + GAP, 2 + GAP, GAP]);

    fs::rename(sites.path("copy"), sites.path("site")).expect("renamed");
    sites.in_copy("restore site").success();
    sites.in_copy("promote --yes").success();
    assert_eq!(sites.ends(), [1 + 2 * GAP, 4 + 2 * GAP, 2 + 2 * GAP, 2 * GAP]);
}

#[test]
fn a_directory_in_use_shows_its_plan_and_a_node_or_a_missing_one_is_rejected() {
    let place = Place::new();
    assert_fails(place.run("promote --yes"), 1, "no such directory");
    assert!(!place.log().exists());

    let server = place.serve();
    assert_fails(place.run("promote"), 2, "--yes");
    assert_fails(place.run("promote --yes"), 6, "stop the `backup --follow`");
    server.stop(Signal::TERM);

    place.run("cluster init --node-name a").success();
    for words in ["promote", "promote --yes"] {
        assert_fails(place.run(words), 5, "promote a backup of the cluster");
    }
}

#[test]
fn a_node_is_made_once_and_the_copies_that_were_set_aside_are_kept() {
    let sites = Sites::new();
    let set_aside = sites.folder_of_orders();
    sites.place.run("topics delete orders --yes").success();
    sites.place.run("topics create orders").success();
    sites.back_up("").success();

    assert!(sites.notes("promote --yes --node-name a").contains("copy.quarantine/1"));
    let kept = sites.path("copy.quarantine/1").join(set_aside.file_name().expect("a name"));
    let records = sites.place.run_bare(&format!("-d {} read", kept.display())).success();
    assert_eq!(records.lines().count(), 3);

    sites.in_copy("promote --yes --node-name a").success();
    for words in ["promote --yes --node-name b", "promote --yes"] {
        assert_fails(sites.in_copy(words), 5, "has become the node a");
    }
    assert_eq!(sites.ends(), [1 + GAP, GAP, 2 + GAP, GAP]);
}

#[test]
fn an_older_backup_goes_on_after_a_truncation_up_to_the_end_of_a_gap() {
    let sites = Sites::new();
    sites.place.run("promote --yes").success();
    let truncated = sites.place.run("truncate --topic orders --before end");
    assert!(!truncated.stderr.contains("older records stay"), "{}", truncated.stderr);
    truncated.success();
    sites.append("--topic orders", "new", 1);

    sites.back_up("").success();
    assert_eq!(sites.ends()[1], 4 + GAP);
}

#[test]
fn an_older_backup_marks_a_removed_gap_without_a_tombstone_for_each_offset() {
    let sites = Sites::new();
    sites.place.run("promote --yes").success();
    sites.append("--topic orders", "new", 1);
    sites.place.run("--log orders truncate --before end").success();

    assert_fails(sites.back_up(""), 4, "--accept-loss");
    sites.back_up("--accept-loss").success();
    assert_eq!(sites.ends()[1], 4 + GAP);
    let files = sites.folder_of_orders().read_dir().expect("a folder").flatten();
    let sizes =
        BTreeMap::from_iter(files.map(|it| (it.path(), it.metadata().expect("a file").len())));
    assert!(sizes.values().sum::<u64>() < 1 << 20, "{sizes:?}");
}
