//! `read --latest` while the log is compacted. The passes run when the scan has read its first record.

use std::path::Path;
use std::sync::{Arc, Once};
use std::time::Duration;

use clap::Parser;

use super::super::args::ReadArgs;
use super::*;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::system::stop::Stop;
use crate::cli::target::Target;
use crate::log::{
    Append, Header, Log, LogConfig, LogSet, LogSettings, NewRecord, PackOptions, PackStatus,
};

#[derive(Parser)]
struct Read {
    #[command(flatten)]
    args: ReadArgs,
}

/// Appends a segment with a record for each key. Capitals delete their key.
fn append_segment(log: &Log, keys: &str) {
    let null = [Header { name: "proglog-null-value".to_owned(), value: Vec::new() }];
    for key in keys.bytes() {
        let headers: &[Header] = if key.is_ascii_uppercase() { &null } else { &[] };
        let key = [key.to_ascii_lowercase()];
        let record = NewRecord { key: Some(&key), headers, ..NewRecord::new(b"") };
        log.append(&Append::new(&[record])).unwrap();
    }
    log.seal().unwrap();
}

/// Compacts without merging, so that no file changes its name.
fn compact(log: &Log, retain_deletes: Option<Duration>) {
    let options =
        PackOptions { compact: true, retain_deletes, merge_bytes: 0, ..PackOptions::default() };
    while log.pack(&options).unwrap().n_segments > 0 {}
}

fn live_keys(root: &Path, log: &LogName, meanwhile: &dyn Fn()) -> Result<String, Failure> {
    let context = Context {
        dir: root.to_owned(),
        root: root.to_owned(),
        log: log.clone(),
        quiet: true,
        ..Context::default()
    };
    let first = Once::new();
    let render = |record: &RecordRef<'_>, text: &mut Vec<u8>| {
        first.call_once(meanwhile);
        text.extend(record.key.unwrap());
        Ok(FilterVerdict::MATCH)
    };
    let args = Read::parse_from(["read", "--latest"]).args;
    let source =
        ReadSource::new(&args, &context, Target::directory(root), Stop::default(), Vec::new());
    let mut latest = Latest::new(&source);
    latest.scan(&source.target.logs(Some(log))?[0], &render)?;
    let mut out = Vec::new();
    latest.print(&mut out).unwrap();
    Ok(String::from_utf8(out).unwrap())
}

fn with_compacted_log(test: impl FnOnce(&Log, &dyn Fn(&dyn Fn()) -> Result<String, Failure>)) {
    let dir = tempfile::tempdir().unwrap();
    let default = Arc::new(Log::open(dir.path(), LogConfig::default()).unwrap());
    let logs = LogSet::beside(&default).unwrap();
    let name = LogName::new("kv").unwrap();
    logs.create(&name, LogSettings { compact: true, ..LogSettings::default() }).unwrap();
    test(&logs.get(&name).unwrap(), &|meanwhile| live_keys(dir.path(), &name, meanwhile));
}

#[test]
fn a_read_fails_if_the_marker_of_a_value_that_it_has_read_is_purged() {
    with_compacted_log(|log, read| {
        append_segment(log, "ab");
        append_segment(log, "Ac");
        let failure = read(&|| compact(log, Some(Duration::ZERO))).unwrap_err();
        assert_eq!((failure.exit, failure.code.name()), (Exit::NotInLog, "compacted"));
        assert_eq!(read(&|| ()).unwrap(), "bc");
    });
}

#[test]
fn markers_that_were_compacted_before_a_read_may_be_purged_during_it() {
    with_compacted_log(|log, read| {
        append_segment(log, "ab");
        append_segment(log, "Ac");
        compact(log, None);
        assert_eq!(read(&|| compact(log, Some(Duration::ZERO))).unwrap(), "bc");
        assert_eq!(log.pack_status().purged_to, Offset(3));
    });
}

#[test]
fn a_read_goes_on_to_the_successor_of_a_record_that_is_removed_ahead_of_it() {
    with_compacted_log(|log, read| {
        append_segment(log, "a");
        append_segment(log, "bc");
        let update = || {
            append_segment(log, "b");
            compact(log, None);
        };
        assert_eq!(read(&update).unwrap(), "acb");
    });
}

#[test]
fn after_compaction_is_turned_off_only_a_purge_fails_a_read() {
    let before = LogSummary { clean_to: Offset(2), ..LogSummary::default() };
    let plain = |purged_to| {
        LogSummary::default().with_packs(&PackStatus { purged_to, ..PackStatus::default() })
    };
    assert!(!is_stale(&before, &plain(Offset(0))));
    assert!(!is_stale(&before, &plain(Offset(2))));
    assert!(is_stale(&before, &plain(Offset(3))));
}
