//! The invariants of a manifest, and the changes that keep them.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use crate::log::copies::bucket::{
    BucketCopy, Manifest, ManifestLog, PackInfo, StoredIncrement, StoredPack, Unpacked,
};
use crate::log::{Catalog, LogError, LogId, ObjectId, Offset};

const UNPACKED: Option<Unpacked> = Some(Unpacked { cycle: 2, since_us: 1 });

fn pack(offsets: Range<u64>) -> StoredPack {
    let info = PackInfo {
        count: None,
        base: Offset(offsets.start),
        end: Offset(offsets.end),
        n_bytes: 500,
        frame_bytes: 200,
        first_timestamp_us: 1,
        last_timestamp_us: 2,
    };
    StoredPack { id: ObjectId::default(), info }
}

/// Packs have the offsets up to 20, and increments those up to 25.
fn copy() -> BucketCopy {
    let packs = vec![pack(0..10), pack(10..20)];
    BucketCopy { end: Offset(25), packs, unpacked: UNPACKED, ..BucketCopy::default() }
}

fn manifest(copy: BucketCopy) -> Manifest {
    let log = ManifestLog { copy, ..ManifestLog::default() };
    Manifest { logs: BTreeMap::from([(LogId::default(), log)]), ..Manifest::default() }
}

fn reread(manifest: &Manifest) -> Result<Manifest, LogError> {
    Manifest::decode("", manifest.id, &manifest.encode().unwrap())
}

#[test]
fn a_manifest_from_before_the_first_cut_has_no_catalog() {
    assert_eq!(reread(&manifest(copy())).unwrap(), manifest(copy()));
}

#[test]
fn a_copy_that_leaves_offsets_without_an_object_is_damage() {
    let copies = [
        BucketCopy { packs: vec![pack(1..10), pack(10..20)], ..copy() },
        BucketCopy { packs: vec![pack(0..10), pack(11..20)], ..copy() },
        BucketCopy { packs: vec![pack(0..10), pack(9..20)], ..copy() },
        BucketCopy { packs: vec![pack(0..10), pack(10..10)], ..copy() },
        BucketCopy { start: Offset(10), ..copy() },
        BucketCopy { unpacked: None, ..copy() },
        BucketCopy { end: Offset(20), ..copy() },
        BucketCopy { end: Offset(19), unpacked: None, ..copy() },
    ];
    for copy in copies {
        let read = reread(&manifest(copy));
        assert!(matches!(read, Err(LogError::BucketDamaged { .. })), "{read:?}");
    }
}

#[test]
fn a_manifest_that_lacks_a_log_of_its_catalog_is_damaged() {
    let lacking = Manifest { catalog: Some(Arc::new(Catalog::default())), ..Manifest::default() };
    assert!(matches!(reread(&lacking), Err(LogError::BucketDamaged { .. })));
}

#[test]
fn only_packed_offsets_have_a_pack() {
    let base_of = |offset| copy().pack_of(Offset(offset)).map(|pack| pack.info.base.0);
    assert_eq!([0, 9, 10, 19, 20].map(base_of), [Some(0), Some(0), Some(10), Some(10), None]);
}

#[test]
fn raising_the_start_drops_whole_packs_and_leaves_a_valid_copy() {
    for (start, n_packs, end) in [(9, 2, 25), (10, 1, 25), (20, 0, 25), (25, 0, 25), (30, 0, 30)] {
        let mut copy = copy();
        copy.raise_start(Offset(start));
        copy.raise_start(Offset(1));
        assert_eq!((copy.start.0, copy.packs.len(), copy.end.0), (start, n_packs, end));
        reread(&manifest(copy)).unwrap();
    }
}

#[test]
fn a_new_pack_replaces_those_that_it_has_absorbed() {
    let mut copy = copy();
    copy.add_pack(pack(10..22));
    assert_eq!(copy.packs, [pack(0..10), pack(10..22)]);
    assert_eq!((copy.end, copy.unpacked), (Offset(25), UNPACKED));
    copy.add_pack(pack(22..30));
    assert_eq!((copy.packs.len(), copy.end, copy.unpacked), (3, Offset(30), None));
}

#[test]
fn increments_are_kept_from_the_oldest_that_a_log_needs() {
    let increment = |cycle| StoredIncrement { id: ObjectId { cycle, random: 1 }, n_bytes: 1 };
    let mut manifest = Manifest { increments: [1, 2, 3].map(increment).into(), ..manifest(copy()) };
    let newer = BucketCopy { unpacked: Some(Unpacked { cycle: 3, since_us: 1 }), ..copy() };
    manifest.logs.insert(LogId(1), ManifestLog { copy: newer, ..ManifestLog::default() });
    manifest.drop_packed_increments();
    assert_eq!(manifest.increments, [2, 3].map(increment));
    manifest.logs.values_mut().for_each(|log| log.copy.add_pack(pack(20..25)));
    manifest.drop_packed_increments();
    assert_eq!(manifest.increments, []);
}
