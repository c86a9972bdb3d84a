//! A catalog that has lost its last bytes after a crash never makes a start remove records.

use std::fs;
use std::path::PathBuf;

use rustix::process::Signal;

use crate::cli::support::Place;

const RECORDS: &str = "one\ntwo\nthree\n";

/// Kills a server that has just created the topic `orders`, and appended these lines. The catalog has two cursors whose
/// notes have `note_bytes`. If another process has written it last, the server has to replace it before it can append.
fn killed_after_creation(note_bytes: usize, is_own: bool, lines: &str) -> Place {
    let place = Place::new();
    let server = place.serve();
    let on_server = format!("--server {}", server.grpc);
    let note = "x".repeat(note_bytes);
    for (name, is_own) in [("a", true), ("b", is_own)] {
        let set = format!("cursors set {name} 0 --note {note}");
        place.run(&if is_own { format!("{set} {on_server}") } else { set }).success();
    }
    place.run(&format!("topics create orders --partitions 2 {on_server}")).success();
    place.run_with(&format!("append --log orders~1 {on_server}"), lines.as_bytes()).success();
    server.stop(Signal::KILL);
    place
}

fn catalog(place: &Place) -> PathBuf {
    place.log().join("logs/catalog")
}

/// The length of the catalog without its last item, unless that is the only one.
fn length_without_last_item(bytes: &[u8]) -> Option<usize> {
    let mut starts = vec![0];
    while let Some(length) = bytes[*starts.last()?..].first_chunk() {
        starts.push(starts.last()? + 8 + u32::from_be_bytes(*length).next_multiple_of(4) as usize);
    }
    (starts.len() > 2).then(|| starts[starts.len() - 2])
}

fn folders(place: &Place) -> Vec<PathBuf> {
    let entries = fs::read_dir(place.log().join("logs")).expect("a folder");
    let paths = entries.map(|entry| entry.expect("an entry").path());
    paths.filter(|path| path.to_string_lossy().contains("/orders")).collect()
}

/// Asserts that two starts report the cut catalog, and change neither that nor the records.
fn assert_reported(place: &Place, cut: &[u8]) {
    fs::write(catalog(place), cut).expect("written");
    for _ in 0..2 {
        let (_, said) = place.serve().stop(Signal::TERM);
        assert!(said.contains("is damaged"), "{said}");
        assert_eq!(fs::read(catalog(place)).expect("a catalog"), cut);
    }
    assert_eq!(place.run("verify").exit, Some(3));
    assert_eq!(place.run("topics create other").exit, Some(3));
    let read = |folder: PathBuf| place.run_bare(&format!("-d {} read", folder.display())).stdout;
    assert_eq!(String::from_iter(folders(place).into_iter().map(read)), RECORDS, "LOST");
}

#[test]
fn a_small_catalog_has_no_creation_in_its_tail() {
    let place = killed_after_creation(1, true, RECORDS);
    let bytes = fs::read(catalog(&place)).expect("a catalog");
    assert_eq!(length_without_last_item(&bytes), None);
    assert_reported(&place, &bytes[..bytes.len() - 8]);
}

#[test]
fn a_large_catalog_that_has_lost_a_creation_is_damaged() {
    let place = killed_after_creation(4096, true, RECORDS);
    let bytes = fs::read(catalog(&place)).expect("a catalog");
    assert_reported(&place, &bytes[..bytes.len() - 8]);
    assert_reported(&place, &bytes[..length_without_last_item(&bytes).expect("a tail")]);
}

#[test]
fn no_creation_is_appended_to_marks_that_look_like_those_of_a_deletion() {
    let place = killed_after_creation(4096, false, RECORDS);
    let bytes = fs::read(catalog(&place)).expect("a catalog");
    assert_reported(&place, &bytes[..bytes.len() - 8]);
}

#[test]
fn a_creation_that_a_crash_has_interrupted_is_no_damage() {
    let place = killed_after_creation(4096, true, "");
    let bytes = fs::read(catalog(&place)).expect("a catalog");
    fs::write(catalog(&place), &bytes[..bytes.len() - 8]).expect("written");
    place.serve().stop(Signal::TERM);
    assert_eq!(folders(&place), [] as [PathBuf; 0]);
    place.run("verify").success();
}
