//! The catalog's fields for a bucket: their bytes in the file and its tail, and the rules that change them.

use std::sync::Arc;

use super::*;
use crate::log::catalog::{Catalog, Change, LogSettings, SettingsChange, codec, tail};
use crate::log::types::{CatalogError, ConfigError, LogName};

const GOLDEN: &[u8] = include_bytes!("../../../../tests/data/catalog-with-bucket");
const ORDERS: LogId = LogId(0xA1);
const USERS: LogId = LogId(0xB2);
const TIME_US: u64 = 1_800_000_000_000_000;

const fn id(cycle: u64, random: u64) -> ObjectId {
    ObjectId { cycle, random }
}

fn name(text: &str) -> LogName {
    LogName::new(text).unwrap()
}

/// A server that has tried twice to commit its sixth cycle.
fn state() -> BucketState {
    BucketState {
        former: None,
        url: "s3://backups/prod".to_owned(),
        confirmed: Some(id(5, 0x555)),
        attempts: vec![id(6, 0x666), id(6, 0x667)],
        evicts: true,
    }
}

fn evict(log: &str, id: LogId, offsets: Range<u64>) -> Change {
    let eviction =
        Eviction::default().extended(Offset(offsets.start)..Offset(offsets.end), TIME_US);
    Change::SetEviction(name(log), id, eviction)
}

fn set_compact(log: &str, id: LogId, compact: bool) -> Change {
    let change = SettingsChange::to(LogSettings { compact, ..LogSettings::default() });
    Change::Configure { name: name(log), id, change }
}

/// A catalog without a bucket, in which `users` is compacted.
fn without_bucket() -> Catalog {
    let mut catalog = Catalog::default();
    catalog.put_log(name("orders"), ORDERS, LogSettings::default());
    catalog.put_log(name("users"), USERS, LogSettings { compact: true, ..LogSettings::default() });
    catalog
}

/// Applies the changes that lead to the first item of the golden file, and returns them as an item of the tail.
fn add_bucket(catalog: &mut Catalog) -> Vec<u8> {
    let bucket = Change::SetBucket(Arc::new(state()));
    append(catalog, &[bucket, evict("orders", ORDERS, 1..2), set_compact("users", USERS, false)])
}

fn append(catalog: &mut Catalog, changes: &[Change]) -> Vec<u8> {
    let mut edits = Vec::new();
    for change in changes {
        edits.extend(catalog.apply(change).unwrap());
    }
    tail::encode(&edits).unwrap()
}

#[test]
fn a_catalog_with_a_bucket_is_written_and_read_as_ever() {
    let mut catalog = without_bucket();
    add_bucket(&mut catalog);
    let mut written = codec::encode(&catalog).unwrap();
    assert_eq!(tail::replay(&written).unwrap().catalog, catalog);
    let confirmed = Change::SetBucket(Arc::new(state().confirming(id(6, 0x667))));
    written.extend(append(&mut catalog, &[confirmed, evict("orders", ORDERS, 2..300)]));
    assert_eq!(written, GOLDEN);
    assert_eq!(tail::replay(GOLDEN).unwrap().catalog, catalog);
    assert_eq!(catalog.eviction(&name("orders")).end, Offset(300));
}

#[test]
fn the_tail_alone_brings_back_the_bucket_the_eviction_and_the_mark_of_compaction() {
    let mut catalog = without_bucket();
    let file = [codec::encode(&catalog).unwrap(), add_bucket(&mut catalog)].concat();
    let replayed = tail::replay(&file).unwrap().catalog;
    assert_eq!(replayed, catalog);
    assert_eq!(replayed.bucket.as_deref(), Some(&state()));
    assert!(replayed.eviction(&name("orders")).has_records());
    assert!(replayed.eviction(&name("users")).was_compacted);
}

#[test]
fn an_eviction_in_the_tail_needs_its_log() {
    let eviction = append(&mut without_bucket(), &[evict("orders", ORDERS, 1..2)]);
    let file = [codec::encode(&Catalog::default()).unwrap(), eviction].concat();
    assert!(matches!(tail::replay(&file), Err(DecodeError::Damage(_))));
}

#[test]
fn without_a_bucket_the_end_of_compaction_adds_no_field() {
    let mut catalog = without_bucket();
    catalog.apply(&set_compact("users", USERS, false)).unwrap();
    assert_eq!(catalog.get(&name("users")).unwrap().eviction, Eviction::default());
}

#[test]
fn no_log_is_both_compacted_and_evicted() {
    let mut changed = without_bucket();
    add_bucket(&mut changed);
    let cases = [
        (without_bucket(), evict("users", USERS, 0..1)),
        (changed.clone(), evict("users", USERS, 0..1)),
        (changed, set_compact("orders", ORDERS, true)),
    ];
    for (mut catalog, change) in cases {
        let applied = catalog.apply(&change);
        let is_rejected =
            matches!(applied, Err(CatalogError::BadLogSettings(ConfigError::CompactedAndEvicted)));
        assert!(is_rejected, "{change:?}: {applied:?}");
    }
}

#[test]
fn the_catalog_of_a_backup_has_none_of_the_fields() {
    let mut catalog = without_bucket();
    add_bucket(&mut catalog);
    let backup = catalog.for_backup();
    assert_eq!((backup.n_named(), &backup.bucket), (2, &None));
    assert!(backup.logs().all(|log| log.eviction == Eviction::default()));
}

#[test]
fn earlier_attempts_stay_own_manifests_until_one_is_confirmed() {
    let manifests = [id(5, 0x555), id(6, 0x666), id(6, 0x667), id(6, 0x668), id(6, 0x669)];
    let attempting = state().attempting(Some(manifests[0]), manifests[3]);
    assert_eq!(manifests.map(|it| attempting.names(it)), [true, true, true, true, false]);
    let confirmed = attempting.confirming(manifests[3]);
    assert_eq!(manifests.map(|it| confirmed.names(it)), [false, false, false, true, false]);
}

#[test]
fn an_attempt_that_turns_out_to_be_committed_replaces_the_others() {
    let expected =
        BucketState { confirmed: Some(id(6, 0x666)), attempts: vec![id(7, 1)], ..state() };
    assert_eq!(state().attempting(Some(id(6, 0x666)), id(7, 1)), expected);
}

#[test]
fn only_the_newest_64_attempts_are_kept() {
    let attempt = |state: BucketState, random| state.attempting(None, id(1, random));
    let state = (0..100).fold(BucketState::default(), attempt);
    assert_eq!(state.attempts, Vec::from_iter((36..100).map(|random| id(1, random))));
}

#[test]
fn evicting_more_records_keeps_the_log_start_offset() {
    let first = Eviction::default().extended(Offset(5)..Offset(10), 200);
    let second = first.extended(Offset(10)..Offset(20), 100);
    assert_eq!((second.first_retained(Offset(20)), second.last_timestamp_us), (Offset(5), 200));
    let truncated = Eviction { start: Offset(20), ..second };
    assert_eq!(truncated.first_retained(Offset(30)), Offset(30));
}

#[test]
fn a_former_bucket_is_stored_as_a_part_of_the_url() {
    let encode = |state: BucketState| {
        let mut catalog = Catalog::default();
        catalog.bucket = Some(Arc::new(state));
        codec::encode(&catalog).unwrap()
    };
    let old =
        BucketState { url: "s3://b/old".to_owned(), confirmed: Some(id(5, 0xabc)), ..state() };
    let changed = encode(old.at("s3://b/new"));
    let url = "s3://b/new s3://b/old 5-0000000000000abc".to_owned();
    assert_eq!(changed, encode(BucketState { url, ..old }));
}
