//! A file `outcomes` that is missing, outdated or damaged, or doesn't fit the catalog.

use std::fs;

use super::scene::{COMMIT, Scene, drawing};
use crate::log::checking::verify::verify;
use crate::log::format::record::NewRecord;
use crate::log::types::{CorruptReason, Corruption, LogError, Offset};
use crate::log::{FindingKind, PackOptions, Scan};

/// The drawing with nothing open, and with its abort only in the file.
fn saved() -> Scene {
    let scene = drawing();
    scene.end("third", COMMIT);
    scene.save();
    scene
}

fn findings(scene: &Scene) -> Vec<(FindingKind, u64)> {
    let findings = verify(scene.log.path(), &|_| ()).unwrap().findings;
    Vec::from_iter(findings.iter().map(|finding| (finding.kind, finding.offset.0)))
}

fn is_unknown(error: &LogError) -> bool {
    matches!(error, LogError::Corrupt(Corruption { reason: CorruptReason::UnknownOutcome, .. }))
}

/// The offsets that a scan returns if its caller skips each corrupt record.
fn intact(mut scan: Scan) -> Vec<u64> {
    let mut offsets = Vec::new();
    while let Some(result) = scan.next_record() {
        match result {
            Ok(record) => offsets.push(record.offset.0),
            Err(error) => {
                assert!(is_unknown(&error), "{error}");
                assert!(!scan.skip_corrupt().unwrap().is_empty());
            }
        }
    }
    offsets
}

fn assert_damaged(scene: &Scene) {
    let reader = scene.reader();
    assert_eq!(intact(scene.log.scan(Offset(0)).unwrap()), [0, 5]);
    assert_eq!(intact(reader.scan(Offset(0)).unwrap()), [0, 5]);
    assert!(is_unknown(&reader.read(Offset(2)).unwrap_err()) && reader.read(Offset(5)).is_ok());
    let appended = scene.append_records(&[NewRecord::new(b"plain")], 0).map(drop);
    let saved = scene.log.save_outcomes(None).map(drop);
    for result in [appended, saved, scene.log.export_outcomes(None).map(drop)] {
        assert!(matches!(result, Err(LogError::OutcomesDamaged { .. })), "{result:?}");
    }
    assert_eq!(findings(scene), [(FindingKind::UnknownOutcomes, 0)]);
}

#[test]
fn a_missing_file_does_not_pass_for_an_empty_one() {
    let scene = saved();
    let path = scene.outcomes_path();
    assert_damaged(&scene.reopen(|| fs::remove_file(path).unwrap()));
}

#[test]
fn an_outdated_file_is_damage() {
    let scene = drawing();
    let path = scene.outcomes_path();
    let old = fs::read(&path).unwrap();
    scene.end("third", COMMIT);
    scene.save();
    assert_damaged(&scene.reopen(|| fs::write(path, old).unwrap()));
}

#[test]
fn a_flipped_bit_in_the_file_costs_no_plain_record_of_a_pack() {
    let scene = saved();
    scene.log.seal().unwrap();
    scene.log.pack(&PackOptions { compress: true, ..PackOptions::default() }).unwrap();
    let path = scene.outcomes_path();
    let mut bytes = fs::read(&path).unwrap();
    bytes[10] ^= 1;
    assert_damaged(&scene.reopen(|| fs::write(path, bytes).unwrap()));
}

/// A scene in which the catalog is put back to what it was before all transactions.
fn with_old_catalog(is_file_kept: bool) -> Scene {
    let scene = Scene::new();
    let catalog = scene.catalog_path();
    let old = fs::read(&catalog).unwrap();
    scene.append(0);
    let number = scene.join("worker");
    (0..4).for_each(|_| scene.append(number));
    scene.end("worker", COMMIT);
    scene.append(0);
    let outcomes = scene.outcomes_path();
    scene.reopen(|| {
        fs::write(catalog, old).unwrap();
        if !is_file_kept {
            fs::remove_file(outcomes).unwrap();
        }
    })
}

#[test]
fn a_file_that_is_newer_than_a_standalone_catalog_is_damage() {
    assert_damaged(&with_old_catalog(true));
}

#[test]
fn verify_finds_a_number_that_neither_the_catalog_nor_the_file_knows() {
    assert_eq!(findings(&with_old_catalog(false)), [(FindingKind::UnknownOutcomes, 1)]);
}

#[test]
fn an_unfinished_file_is_no_finding_and_is_removed() {
    let scene = saved();
    let path = scene.log.path().join("outcomes.new");
    fs::write(&path, b"torn").unwrap();
    assert_eq!(findings(&scene), []);
    let _scene = scene.reopen(|| ());
    assert!(!path.exists());
}

#[test]
fn an_abort_by_an_old_catalog_does_not_hide_that_it_is_old() {
    let scene = Scene::new();
    scene.append(0);
    let number = scene.join("worker");
    (0..4).for_each(|_| scene.append(number));
    scene.append(0);
    let catalog = scene.catalog_path();
    let old = fs::read(&catalog).unwrap();
    scene.end("worker", COMMIT);
    scene.save();
    let scene = scene.reopen(|| fs::write(catalog, old).unwrap());
    scene.end("worker", crate::log::TransactionOutcome::Abort);
    assert_damaged(&scene.reopen(|| ()));
}

#[test]
fn verify_finds_an_open_transaction_that_no_id_can_end() {
    let scene = Scene::new();
    scene.append(0);
    let number = scene.join("worker");
    scene.append(number);
    assert_eq!(findings(&scene), []);
    let root = scene.log.dir().root();
    let file = crate::log::CatalogFile::new(crate::log::catalog::LogsFolder::of(&root));
    file.update(|catalog| catalog.put(crate::log::Edit::SetTransaction("worker".to_owned(), None)))
        .unwrap();
    assert_eq!(findings(&scene), [(FindingKind::UnknownOutcomes, 1)]);
}
