//! Logs damaged by a crash or a bad disk, and what each subcommand reports.

use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::cli::support::{Place, wait};

/// Creates a log of ten records, `rec0` to `rec9`, with a flipped bit in the fifth.
fn damaged() -> Place {
    let place = Place::new();
    let lines: String = (0..10).map(|number| format!("rec{number}\n")).collect();
    assert_eq!(place.run_with("append", lines.as_bytes()).exit, Some(0));
    let path = place.log().join("0.store");
    let mut store = std::fs::read(&path).expect("there is a store");
    let at = store.windows(4).position(|window| window == b"rec4").expect("it's in there");
    store[at] ^= 1;
    std::fs::write(&path, store).expect("written");
    place
}

/// Creates a log whose writer was killed, and writes `garbage` after its last record.
fn killed(garbage: &[u8]) -> Place {
    let place = Place::new();
    let mut child = place.start("append --print-offsets");
    child.stdin.as_mut().expect("piped").write_all(b"one\n").expect("written");
    let mut offset = String::new();
    let stdout = child.stdout.take().expect("piped");
    BufReader::new(stdout).read_line(&mut offset).expect("readable");
    assert_eq!(offset, "0\n");
    child.kill().expect("killed");
    wait(&mut child);
    let store = File::options().read(true).write(true).open(place.log().join("0.store"));
    let store = store.expect("there is a store");
    let mut length = [0; 8];
    store.read_exact_at(&mut length, 0).expect("readable");
    store.write_all_at(garbage, 8 + u64::from_be_bytes(length)).expect("written");
    place
}

#[test]
fn read_stops_at_damage_or_skips_it() {
    let place = damaged();
    let said = place.run("read");
    assert_eq!((said.exit, said.stdout.as_str()), (Some(3), "rec0\nrec1\nrec2\nrec3\n"));
    assert!(said.stderr.contains("segment 0, offset 4, position "), "{}", said.stderr);
    assert!(said.stderr.contains("hint: `proglog verify --dir "), "{}", said.stderr);
    let said = place.run("read --offset 3:7 --skip-corrupt");
    assert_eq!((said.exit, said.stdout.as_str()), (Some(3), "rec3\nrec5\nrec6\n"));
    assert!(said.stderr.starts_with("note: offset 4 was skipped: "), "{}", said.stderr);
    let said = place.run("read --offset 5:7");
    assert_eq!((said.exit, said.stdout.as_str()), (Some(0), "rec5\nrec6\n"));
    let said = place.run("read --offset 4 --output json");
    let error: serde_json::Value = serde_json::from_str(&said.stderr).expect("a document");
    assert_eq!(error["error"]["code"], "corrupt");
    assert_eq!(error["error"]["offset"], 4);
}

#[test]
fn a_skipped_record_separates_a_match_from_its_context() {
    let place = damaged();
    for (pattern, printed) in [
        ("rec2", "rec1\nrec2\nrec3\n"),
        ("rec3", "rec2\nrec3\n--\nrec5\n"),
        ("rec5", "rec3\n--\nrec5\nrec6\n"),
        ("rec6", "rec5\nrec6\nrec7\n"),
    ] {
        let said = place.run(&format!("read --grep {pattern} -C 1 --skip-corrupt"));
        assert_eq!((said.exit, said.stdout.as_str()), (Some(3), printed), "{pattern}");
    }
}

#[test]
fn verify_and_dump_index_name_the_place() {
    let place = damaged();
    let said = place.run("verify");
    assert_eq!(said.exit, Some(3));
    assert!(said.stdout.contains("offset 4: corrupt_record: checksum mismatch"), "{}", said.stdout);
    assert!(said.stdout.ends_with(": damaged, 1 finding\n"), "{}", said.stdout);
    let said = place.run("verify --output json");
    let report: serde_json::Value = serde_json::from_str(&said.stdout).expect("a document");
    assert_eq!(report["verdict"], "damaged");
    assert_eq!(report["findings"][0]["offset"], 4);
    assert_eq!(place.run("dump-index --check").exit, Some(3));
}

#[test]
fn repair_gives_records_up_only_with_consent() {
    let place = damaged();
    let before = std::fs::read(place.log().join("0.store")).expect("readable");
    for words in ["repair", "repair --accept-loss", "repair --yes"] {
        let said = place.run(words);
        assert_eq!(said.exit, Some(3), "{words}: {}", said.stderr);
        assert!(said.stdout.contains("from offset 4 up to, not including, 5"), "{}", said.stdout);
        assert!(said.stderr.contains("--accept-loss"), "{}", said.stderr);
        let after = std::fs::read(place.log().join("0.store")).expect("readable");
        assert!(before == after, "{words} changed the store");
    }
    let said = place.run("repair --yes --accept-loss");
    assert_eq!(said.exit, Some(0), "{}", said.stderr);
    let quarantine = said.stdout.lines().find_map(|line| line.split_once(" are in "));
    let quarantine = quarantine.expect("it says where").1;
    assert!(std::fs::read_dir(quarantine).expect("it's there").count() > 0);
    assert_eq!(place.run("repair").stdout, "nothing to repair\n");
    let said = place.run("read");
    assert_eq!(said.exit, Some(0));
    assert_eq!(said.stdout.lines().count(), 9);
    assert_eq!(
        said.stderr,
        "note: offset 4 was discarded by a repair or marked as lost by a backup\n"
    );
    assert_eq!(place.run("verify").exit, Some(0));
}

#[test]
fn a_torn_tail_needs_recovery_and_the_next_append_says_what_it_cut() {
    let place = killed(b"\0\0\0\0\0\0\0\x20 garbage");
    let said = place.run("verify");
    assert_eq!(said.exit, Some(7), "{}", said.stdout);
    assert!(said.stdout.contains("offset 1: torn_tail: "), "{}", said.stdout);
    assert!(place.run("info").stdout.contains("needs recovery"));
    assert_eq!(place.run("read").stdout, "one\n");
    let said = place.run_with("append", b"two\n");
    assert_eq!(said.stdout, "appended 1 record at offset 1 (fsync)\n");
    assert!(said.stderr.starts_with("note: a torn tail was cut: 16 bytes from offset 1 on"));
    assert_eq!(said.stderr.lines().count(), 1, "{}", said.stderr);
    assert_eq!(place.run("verify").exit, Some(0));
    assert_eq!(place.run("read").stdout, "one\ntwo\n");
}

#[test]
fn repair_does_what_loses_nothing_with_yes_alone() {
    let place = killed(b"\0\0\0\0\0\0\0\x20 garbage");
    let said = place.run("repair");
    assert_eq!(said.exit, Some(7), "{}", said.stdout);
    let advice = format!("`proglog repair --yes --dir {}` does it", place.log().display());
    assert!(said.stderr.contains(&advice), "{}", said.stderr);
    let said = place.run("repair --yes");
    assert_eq!(said.exit, Some(0), "{}", said.stderr);
    assert!(said.stdout.contains("done: segment 0: cut 16 bytes"), "{}", said.stdout);
    assert_eq!(place.run("verify").exit, Some(0));
    assert_eq!(place.run("read").stdout, "one\n");
}

/// `repair` rejects such a log, and nobody appends to it from the command line.
#[test]
fn verify_says_what_a_server_of_a_cluster_needs() {
    let place = Place::new();
    copy(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/member"), &place.log());
    let path = place.log().join("9.store");
    let mut store = std::fs::read(&path).expect("there is a store");
    store.extend_from_slice(b"\0\0\0\0\0\0\0\x20 garbage");
    std::fs::write(&path, &store).expect("written");
    let said = place.run("verify");
    assert_eq!(said.exit, Some(7), "{}", said.stdout);
    assert_eq!(said.stderr, "note: the node recovers it when it starts\n");
    store[20] ^= 1;
    std::fs::write(&path, &store).expect("written");
    let said = place.run("verify");
    assert_eq!(said.exit, Some(3), "{}", said.stdout);
    assert!(said.stderr.contains("proglog cluster replace"), "{}", said.stderr);
    assert!(!said.stderr.contains("proglog repair"), "{}", said.stderr);
}

pub(super) fn copy(from: &Path, to: &Path) {
    std::fs::create_dir(to).expect("a new directory");
    for entry in std::fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("a name");
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).expect("copied");
        }
    }
}
