//! Plays back the seeds and every case that the fuzzer ever found, so that no bug comes back.

use std::fs;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

/// Runs `target` on each file of `fuzz/{seeds,cases}/NAME`, and names those that fail.
pub(super) fn play_back(name: &str, target: impl Fn(&[u8])) {
    let fuzz = Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz");
    let mut n_played = 0;
    let mut failed = Vec::new();
    for kind in ["seeds", "cases"] {
        // Some targets have no cases yet.
        let Ok(entries) = fs::read_dir(fuzz.join(kind).join(name)) else { continue };
        for entry in entries {
            let path = entry.expect("a directory entry").path();
            let bytes = fs::read(&path).expect("an input");
            n_played += 1;
            if catch_unwind(AssertUnwindSafe(|| target(&bytes))).is_err() {
                failed.push(path);
            }
        }
    }
    assert!(n_played > 2, "{n_played} inputs in {}", fuzz.display());
    assert!(failed.is_empty(), "{failed:?}");
}

#[test]
fn frames() {
    play_back("frame", super::frame);
}

#[test]
fn directories_that_are_opened() {
    let scratch = tempfile::tempdir().expect("a temporary directory");
    play_back("open_dir", |bytes| super::open_dir(scratch.path(), bytes));
}

#[test]
fn directories_that_are_repaired() {
    let scratch = tempfile::tempdir().expect("a temporary directory");
    play_back("repair_dir", |bytes| super::repair_dir(scratch.path(), bytes));
    play_back("open_dir", |bytes| super::repair_dir(scratch.path(), bytes));
}

#[test]
fn catalogs() {
    play_back("catalog", super::catalog);
}

#[cfg(feature = "program")]
#[test]
fn objects_of_a_bucket() {
    play_back("bucket", super::bucket);
}

#[cfg(feature = "program")]
#[test]
fn schemas_and_their_records() {
    play_back("decoding", super::decoding::decoding);
}

#[test]
fn files_of_outcomes() {
    play_back("outcomes", super::outcomes);
}

#[cfg(feature = "directory")]
#[test]
fn times_of_copies() {
    play_back("as_of", super::as_of);
}

#[test]
fn packs() {
    play_back("pack", super::pack);
}

#[test]
fn stored_batches() {
    play_back("stored_batch", super::stored_batch);
}

#[test]
fn json_lines() {
    play_back("json_lines", super::json_lines);
}

#[test]
fn offset_expressions() {
    play_back("offset_expression", super::offset_expression);
}

#[test]
fn templates() {
    play_back("template", super::template);
}

#[test]
fn http_bodies() {
    play_back("http_body", super::http_body);
}

#[test]
#[cfg(any(feature = "program", feature = "fuzzing"))]
fn kafka_requests() {
    play_back("kafka", super::kafka);
}

#[test]
#[cfg(any(feature = "program", feature = "fuzzing"))]
fn kafka_responses() {
    play_back("kafka_response", super::kafka_response);
}

#[test]
#[cfg(any(feature = "program", feature = "fuzzing"))]
fn kafka_properties_files() {
    play_back("kafka_properties", super::kafka_properties);
}

#[test]
fn scram_messages() {
    play_back("scram", super::scram);
}

#[test]
fn users_files() {
    play_back("users_file", super::users_file);
}
