//! Backups of a source whose files were removed by hand, and of one that is faster than its first backup.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use proglog::log::CatalogReader;
use proglog::testing::private_methods::*;
use rustix::process::Signal;

use crate::cli::http::try_call;
use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput, alone};
use crate::kafka::Transactional;
use crate::serving::Serving;

const FLAGS: &str = "--segment-bytes 1KiB --fsync never";

pub(super) fn path(place: &Place, name: &str) -> PathBuf {
    place.log().with_file_name(name)
}

pub(crate) fn dir_of(root: &Path, log: &str) -> PathBuf {
    let reader = CatalogReader::open(root).expect("a directory");
    let catalog = reader.load().expect("a catalog");
    reader.path_of(catalog.logs().find(|entry| entry.name.as_str() == log).expect("a log"))
}

pub(super) fn to(server: &Serving) -> String {
    format!(" --server {}", server.grpc)
}

/// Appends records of which two fill a segment.
pub(super) fn append(place: &Place, log: &str, n_records: usize, flags: &str) {
    let lines = format!("{:400}\n", "x").repeat(n_records);
    let words = format!("append --log {} --batch-records 1{flags}", alone(log));
    place.run_with(&words, lines.as_bytes()).success();
}

/// The offsets of the records that each log of a directory has.
pub(super) fn offsets_in(dir: &Path) -> BTreeMap<String, Vec<u64>> {
    let reader = CatalogReader::open(dir).expect("a directory");
    let catalog = reader.load().expect("a catalog");
    let logs = catalog.logs().map(|entry| {
        let log = reader.read(entry).expect("a log");
        let mut scan = log.scan(log.lowest_offset()).expect("a scan");
        let mut offsets = Vec::new();
        while let Some(record) = scan.next_record() {
            offsets.push(record.expect("a record").offset.0);
        }
        (entry.name.to_string(), offsets)
    });
    logs.collect()
}

fn restored(place: &Place, backup: &str) -> BTreeMap<String, Vec<u64>> {
    let dir = path(place, "restored");
    place.run_bare(&format!("-d restored restore {backup}")).success();
    place.run_bare("-d restored verify --all").success();
    let offsets = offsets_in(&dir);
    remove(&dir);
    offsets
}

pub(super) fn remove(path: &Path) {
    if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }.expect("removed");
}

/// Removes the files of a directory whose names begin or end with one of these words.
pub(crate) fn remove_matching(dir: &Path, words: &str) {
    for file in dir.read_dir().expect("a directory").flatten().filter(|it| it.path().is_file()) {
        let name = file.file_name().to_string_lossy().into_owned();
        if words.split(' ').any(|word| name.starts_with(word) || name.ends_with(word)) {
            remove(&file.path());
        }
    }
}

pub(super) fn copy_tree(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-aT").args([from, to]).status().expect("cp runs").success());
}

/// All files and folders in a directory, relative to it. The files of the ballast are all alike, and are left out.
fn entries(root: &Path, folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in root.join(folder).read_dir().expect("a directory").flatten() {
        let name = folder.join(entry.file_name());
        if entry.path().is_dir() && !name.ends_with("ballast") {
            found.extend(entries(root, &name));
        }
        found.push(name);
    }
    found.sort();
    found
}

/// A stopped server's directory `log`, and its backup `copy`. It has plain segments, a pack, and transactions.
fn backed_up() -> Place {
    let place = Place::new();
    place.run("logs create packed").success();
    append(&place, "packed", 3, " --segment-bytes 1KiB");
    place.run("pack --log packed --compress").success();

    let server = place.serve_with(&format!("{FLAGS} --kafka-addr 127.0.0.1:0"));
    place.run(&format!("topics create orders{}", to(&server))).success();
    for log in ["@default", "orders"] {
        append(&place, log, 5, &to(&server));
    }
    let mut producer = Transactional::start(&server.kafka.expect("Kafka").to_string(), "app");
    producer.send("orders", 0, &["no"]).and_then(|_| producer.abort()).expect("aborted");
    producer.send("orders", 0, &["yes"]).and_then(|_| producer.commit()).expect("committed");
    server.stop(Signal::TERM);
    place.run("backup copy").success();
    place
}

fn fork(original: &Place) -> Place {
    let place = Place::new();
    copy_tree(&path(original, "."), &path(&place, "."));
    place
}

/// Starts a server, and makes it open its named logs.
fn serve_open(place: &Place) -> Serving {
    let server = place.serve_with(FLAGS);
    for log in ["orders", "packed"] {
        place.run(&format!("info --log {log}{}", to(&server))).success();
    }
    server
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn no_removed_file_or_folder_takes_a_record_out_of_a_pruned_backup() {
    let original = backed_up();
    let expected = offsets_in(&path(&original, "copy"));
    assert_eq!(expected["orders"], [0, 1, 2, 3, 4, 6]);

    for is_running in [true, false] {
        let probe = fork(&original);
        let server = is_running.then(|| serve_open(&probe));
        let removed = entries(&probe.log(), Path::new(""));
        assert!(removed.len() > 20, "{removed:?}");
        drop(server);

        for name in removed {
            let place = fork(&original);
            let prune = |flags: &str| {
                let said = place.run(&format!("backup copy --prune{flags}")).stderr;
                let left = offsets_in(&path(&place, "copy"));
                assert_eq!(left, expected, "LOST: {name:?}, {is_running},{flags}: {said}");
            };
            let server = is_running.then(|| serve_open(&place));
            remove(&place.log().join(&name));
            prune("");
            let server = server.unwrap_or_else(|| place.serve_with(FLAGS));
            prune(&format!(" --accept-loss{}", to(&server)));
        }
    }
}

#[test]
fn pruning_tells_a_deleted_oldest_segment_from_a_truncated_one_beside_a_server_and_after_a_kill() {
    let place = Place::new();
    let server = place.serve_with(FLAGS);
    place.run(&format!("topics create t{}", to(&server))).success();
    let pruned = || {
        place.run("backup copy --prune").success();
        let offsets = offsets_in(&path(&place, "copy"));
        [offsets["@default"][0], offsets["t"][0]]
    };
    for log in ["@default", "t"] {
        append(&place, log, 7, &to(&server));
    }
    assert_eq!(pruned(), [0, 0]);

    place.run(&format!("truncate --log t --before 2{}", to(&server))).success();
    assert_eq!(pruned(), [0, 2]);
    remove_matching(&place.log(), "0.");
    remove_matching(&dir_of(&place.log(), "t"), "2.");
    assert_eq!(pruned(), [0, 2], "PRUNED");

    server.stop(Signal::KILL);
    assert_eq!(pruned(), [0, 2], "PRUNED");
    place.serve_with(FLAGS).stop(Signal::TERM);
    assert_eq!(pruned(), [0, 2], "PRUNED");
    place.run("truncate --log t --before 4").success();
    assert_eq!(pruned(), [0, 4]);
}

#[test]
fn pruning_keeps_a_deleted_oldest_segment_of_a_log_that_its_server_has_never_opened() {
    let place = Place::new();
    place.run("logs create t --segment-bytes 1KiB").success();
    append(&place, "t", 7, "");
    place.run("backup copy").success();

    let _server = place.serve_with(FLAGS);
    remove_matching(&dir_of(&place.log(), "t"), "0.");
    place.run("backup copy --prune").success();
    assert_eq!(offsets_in(&path(&place, "copy"))["t"][0], 0, "PRUNED");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_gets_all_that_a_server_can_read_whichever_files_are_gone() {
    // Each log has the segments 0, 2 and 4. A server keeps the last one open, unless it has closed the log.
    let table: [(&str, bool, &str, &[u64]); 11] = [
        ("@default", true, "0.store", &[2, 3, 4]),
        ("@default", true, ".store .index", &[4]),
        ("t", true, "0.", &[2, 3, 4]),
        ("t", true, "2.", &[0, 1, 4]),
        ("t", true, "2.store 4.store", &[0, 1, 4]),
        ("t", true, "", &[4]),
        ("t", false, "0.store", &[2, 3, 4]),
        ("t", false, "2.", &[0, 1, 4]),
        ("t", false, "4.", &[0, 1, 2, 3]),
        ("t", false, ".store", &[]),
        ("t", false, "", &[]),
    ];
    let original = Place::new();
    let server = original.serve_with(FLAGS);
    original.run(&format!("topics create t --partitions 2{}", to(&server))).success();
    for log in ["@default", "t", "t~1"] {
        append(&original, log, 5, &to(&server));
    }
    server.stop(Signal::TERM);

    for (log, is_open, files, readable) in table {
        let place = fork(&original);
        let server = place.serve_with(FLAGS);
        let back_up = |flags: &str| place.run(&format!("backup copy{flags}{}", to(&server)));
        place.run(&format!("logs list{}", to(&server))).success();
        if is_open {
            // The command `read` would open the oldest segment, too.
            let read = try_call(server.http, &format!("GET /v1/logs/{log}/records/4"), &[], "");
            assert_eq!(read.map(|(status, _)| status), Some(200));
        }
        let dir = dir_of(&place.log(), log);
        if files.is_empty() {
            remove(&dir)
        } else {
            remove_matching(&dir, files)
        }

        println!("{log}, {is_open}, {files}");
        assert_fails(back_up(""), 3, "--accept-loss");
        for _ in 0..2 {
            back_up(" --accept-loss").success();
        }
        let offsets = restored(&place, "copy");
        assert_eq!(offsets[log], readable);
        assert_eq!(offsets["t~1"].len(), 5);
    }
}

#[test]
fn a_backup_that_has_the_records_of_missing_files_goes_on_without_a_loss() {
    let place = Place::new();
    place.run("logs create t").success();
    append(&place, "t", 4, " --segment-bytes 1KiB");
    place.run("backup copy").success();
    let server = place.serve_with(FLAGS);
    append(&place, "t", 1, &to(&server));
    remove(&dir_of(&place.log(), "t"));
    place.run(&format!("backup copy --prune{}", to(&server))).success();
    assert_eq!(restored(&place, "copy")["t"], [0, 1, 2, 3, 4]);
}

#[test]
fn accepting_a_loss_passes_neither_other_damage_nor_the_missing_files_of_a_node() {
    let original = Place::new();
    append(&original, "@default", 7, " --segment-bytes 1KiB");
    let copied_after = |harm: &dyn Fn(&Place), exit: i32| {
        let place = fork(&original);
        harm(&place);
        let output = place.run("backup copy --accept-loss");
        assert_eq!(output.exit, Some(exit), "{}", output.stderr);
        offsets_in(&path(&place, "copy")).remove("@default").expect("the default log")
    };
    let lose = |place: &Place| remove_matching(&place.log(), "2.");
    let cut = |place: &Place, base: u64, len: u64| {
        let store = fs::File::options().write(true).open(place.log().join(format!("{base}.store")));
        store.and_then(|store| store.set_len(len)).expect("truncated");
    };

    assert_eq!(copied_after(&lose, 0), [0, 1, 4, 5, 6]);
    assert_eq!(copied_after(&|place| cut(place, 2, 0), 3), [0, 1]);
    assert_eq!(copied_after(&|place| cut(place, 2, 600), 3), [0, 1, 2]);
    let lose_and_cut = |place: &Place| {
        lose(place);
        cut(place, 4, 600);
    };
    assert_eq!(copied_after(&lose_and_cut, 3), [0, 1, 4]);
    let lose_on_node = |place: &Place| {
        place.run("cluster init --node-name a").success();
        lose(place);
    };
    assert_eq!(copied_after(&lose_on_node, 3), [0, 1]);
}

#[test]
fn the_missing_file_of_a_compacted_log_stays_noted_as_a_gap() {
    let place = Place::new();
    place.run("logs create kv --compact --segment-bytes 1KiB").success();
    for key in ["a", "b", "c", "d", "e"] {
        append(&place, "kv", 1, &format!(" --key {key}"));
    }
    remove_matching(&dir_of(&place.log(), "kv"), "2.");
    for _ in 0..2 {
        place.run("backup copy --accept-loss").success();
    }
    assert_eq!(restored(&place, "copy")["kv"], [0, 1, 4]);

    let other = Place::new();
    let server = other.serve();
    let restore = format!("topics restore kv --from copy --output json{}", to(&server));
    assert_fails(place.run(&restore), 5, "deleted_keys");
}

#[test]
fn a_server_reports_the_loss_of_its_folder_logs_and_still_delivers_its_open_files() {
    let place = Place::new();
    let server = place.serve_with(FLAGS);
    let on_server = |words: &str| place.run(&format!("{words}{}", to(&server)));
    on_server("topics create t --retain-age 30d").success();
    append(&place, "@default", 1, &to(&server));
    append(&place, "t", 1, &to(&server));
    on_server("backup copy").success();
    append(&place, "t", 1, &to(&server));

    remove(&place.log().join("logs"));
    for words in ["logs list", "topics create new", "cursors set mailer 0"] {
        assert_fails(on_server(words), 3, "it is missing");
    }
    assert!(!place.log().join("logs/catalog").exists(), "a NEW catalog");
    // Another process knows nothing of the old catalog.
    place.run("cursors set mailer 0").success();
    assert_fails(on_server("logs list"), 3, "another catalog has taken its place");

    for backup in ["copy", "fresh"] {
        assert_fails(on_server(&format!("backup {backup} --prune")), 3, "in its memory");
        assert_eq!(restored(&place, backup)["t"], [0, 1]);
        let list = place.run_bare(&format!("-d {backup} logs list")).success();
        assert!(list.contains("30d"), "{list}");
    }
}

#[test]
fn a_topic_is_pruned_only_if_the_catalog_that_had_it_has_deleted_it() {
    for first_run in ["backup copy --prune", "backup copy", "backup copy --log new"] {
        let place = Place::new();
        place.run("topics create lost").success();
        for log in ["@default", "lost"] {
            append(&place, log, 1, "");
        }
        place.run("backup copy").success();
        remove(&place.log().join("logs"));
        for topic in ["new", "deleted"] {
            place.run(&format!("topics create {topic}")).success();
        }
        place.run(first_run).success();

        // The backup now has logs in common with the new catalog.
        place.run("backup copy").success();
        place.run("topics delete deleted --yes").success();
        let output = place.run("backup copy --prune");
        let advice = output.stderr.split('`').find_map(|text| text.strip_prefix("proglog "));
        let advice = advice.expect(&output.stderr).to_owned();
        output.success();
        let names = || Vec::from_iter(offsets_in(&path(&place, "copy")).into_keys());
        assert_eq!(names(), ["@default", "lost", "new"]);

        place.run_bare(&advice).success();
        assert_eq!(place.run("backup copy --prune").stderr, "");
        assert_eq!(names(), ["@default", "new"]);
    }
}

/// A source with the offsets 0 to 8 in both logs, and a first backup that was killed after offset 1.
fn with_first_copy() -> Place {
    let place = Place::new();
    place.run("logs create t").success();
    let append_to_both = |n_records| {
        ["@default", "t"].map(|log| append(&place, log, n_records, " --segment-bytes 1KiB"))
    };
    append_to_both(2);
    place.run("backup copy").success();
    append_to_both(7);

    let copy = path(&place, "copy");
    remove(&copy.join("backup-id"));
    for dir in [dir_of(&copy, "t"), copy] {
        fs::write(dir.join("incomplete"), "").expect("written");
    }
    place
}

fn truncate(place: &Place, before: u64) {
    for log in ["@default", "t"] {
        place.run(&format!("truncate --log {log} --before {before}")).success();
    }
}

#[test]
fn only_a_copy_that_no_run_has_finished_passes_the_gap_of_retention() {
    let place = with_first_copy();
    truncate(&place, 4);
    let output = place.run("backup copy");
    assert_eq!(output.stderr.matches("has removed offsets 2 to 3").count(), 2, "{}", output.stderr);
    output.success();
    for offsets in restored(&place, "copy").into_values() {
        assert_eq!(offsets, [0, 1, 4, 5, 6, 7, 8]);
    }

    for log in ["@default", "t"] {
        append(&place, log, 4, " --segment-bytes 1KiB");
    }
    truncate(&place, 12);
    // A run that is killed within a compacted log marks a finished backup, too.
    fs::write(path(&place, "copy/incomplete"), "").expect("written");
    for _ in 0..2 {
        let RunOutput { exit, stderr, .. } = place.run("backup copy");
        assert_eq!(
            (exit, stderr.matches("which the backup lacks").count()),
            (Some(4), 2),
            "{stderr}"
        );
    }
}

#[test]
fn a_first_copy_does_not_pass_records_that_the_source_has_lost() {
    let place = with_first_copy();
    place.serve().stop(Signal::TERM);
    remove_matching(&dir_of(&place.log(), "t"), "0. 2.");
    assert_fails(place.run("backup copy"), 4, "--accept-loss");
}

#[test]
fn a_first_copy_without_a_segment_begins_again() {
    let place = with_first_copy();
    truncate(&place, 4);
    let copy = path(&place, "copy");
    for dir in [dir_of(&copy, "t"), copy] {
        remove_matching(&dir, ".store .index");
    }
    let output = place.run("backup copy");
    assert_eq!(output.stderr, "");
    assert!(!output.success().contains("lost"));
    for offsets in restored(&place, "copy").into_values() {
        assert_eq!(offsets, [4, 5, 6, 7, 8]);
    }
}

#[test]
fn the_weekly_script_removes_only_backups_that_two_finished_ones_have_followed() {
    let page = include_str!("../../../docs/backup.md");
    let section = page.split("\n## ").find(|it| it.starts_with("Keep the backup from growing"));
    let lines = section.expect("the section").lines().filter_map(|line| line.strip_prefix("    "));
    let script = Vec::from_iter(lines).join("\n");

    let place = Place::new();
    let server = place.serve();
    place.run_with(&format!("append{}", to(&server)), &[b'x'; 100_000]).success();
    let weekly = path(&place, "weekly backups");
    let script = script
        .replace("/backup/weekly", &format!("'{}'", weekly.display()))
        .replace("log-a:8400", &server.grpc.to_string());
    let program = env!("CARGO_BIN_EXE_proglog");
    // A limit on the size of files stands for a full disk.
    let run = |week: u32, max_blocks: &str| {
        let setup = format!(
            "ulimit -f {max_blocks}; date() {{ echo 2026-W{week}; }}; proglog() {{ '{program}' \"$@\"; }}"
        );
        let ended = Command::new("sh").arg("-c").arg(format!("{setup}\n{script}")).output();
        let is_success = ended.expect("sh runs").status.success();
        let folders =
            weekly.read_dir().expect("a folder").flatten().filter(|it| it.path().is_dir());
        let mut names =
            Vec::from_iter(folders.map(|it| it.file_name().to_string_lossy().into_owned()));
        names.sort();
        (is_success, names.join(" ").replace("2026-W", ""))
    };

    assert_eq!(run(10, "unlimited"), (true, "10".to_owned()));
    for other in ["2026-W01/photos", "0-notes", "lost+found"] {
        fs::create_dir_all(weekly.join(other)).expect("created");
    }
    for (week, max_blocks, is_success, left) in [
        (11, "64", false, "10 11"),
        (12, "unlimited", true, "10 11 12"),
        (13, "64", false, "10 11 12 13"),
        (13, "unlimited", true, "12 13"),
    ] {
        assert_eq!(run(week, max_blocks), (is_success, format!("0-notes 01 {left} lost+found")));
    }
}
