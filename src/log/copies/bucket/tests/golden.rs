//! The bytes of a bucket's objects, compared with golden files, and what damage and newer versions make of them.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::log::copies::bucket::testing::{TIME_US, frames, golden, pack, pack_of_frames};
use crate::log::copies::bucket::{
    BucketCopy, Committed, Increment, Manifest, ManifestLog, ObjectKey, Root, StoredIncrement,
    StoredPack, Unpacked,
};
use crate::log::format::item;
use crate::log::format::message::MessageWriter;
use crate::log::format::protobuf::Fields;
use crate::log::fuzzing::catalog::as_item;
use crate::log::transactions::{Numbers, Outcomes};
use crate::log::{Catalog, Frames, LogError, LogId, LogName, LogSettings, ObjectId, Offset};

const URL: &str = "s3://backups/prod";
const ID: ObjectId = ObjectId { cycle: 7, random: 0xabc };
const ORDERS: LogId = LogId(0xA1);
const KEYS: [ObjectKey; 3] = [ObjectKey::Root, ObjectKey::Manifest(ID), ObjectKey::Increment(ID)];

fn root() -> Root {
    let committed = |cycle, random, cut_us, saved_us| Committed {
        id: ObjectId { cycle, random },
        cut_us,
        saved_us,
    };
    Root {
        current: committed(7, 0xabc, TIME_US + 7, 0),
        saved: vec![
            committed(1, 0x111, 0, TIME_US + 2),
            committed(5, 0x555, TIME_US + 5, TIME_US + 6),
        ],
    }
}

fn increment() -> Increment {
    let (info, bytes) = pack(2, &[b"third"]);
    Increment { packs: vec![(ORDERS, info, bytes)] }
}

/// The pack of the copy, and that of its replacement.
fn packs() -> [(StoredPack, Vec<u8>); 2] {
    let compacted = Frames { compacted_to: Offset(3), ..frames(1, &[b"second"], TIME_US) };
    [(5, 0xdef, pack(0, &[b"first", b"second"])), (7, 0x123, pack_of_frames(1, &compacted))].map(
        |(cycle, random, (info, bytes))| {
            (StoredPack { id: ObjectId { cycle, random }, info }, bytes)
        },
    )
}

fn orders(numbers: &Numbers) -> ManifestLog {
    let [(old, _), (new, _)] = packs();
    let copy = BucketCopy {
        end: Offset(3),
        packs: vec![old],
        unpacked: Some(Unpacked { cycle: 7, since_us: TIME_US + 8 }),
        last_tag: Some(0x1234),
        ..BucketCopy::at(Offset(1))
    };
    let replacement = BucketCopy {
        end: Offset(2),
        packs: vec![new],
        compacted_to: Offset(3),
        clean_to: Some(Offset(3)),
        ..BucketCopy::at(Offset(1))
    };
    let outcomes = Outcomes::default().following(numbers).folded(Offset(0)..Offset(5));
    ManifestLog { copy, replacement: Some(replacement), outcomes: Some(outcomes), is_behind: false }
}

fn manifest() -> Manifest {
    let name = LogName::new("orders").unwrap();
    let numbers = Numbers::new(4, [(3, Offset(4))], [2], 1);
    let mut catalog = Catalog::default();
    catalog.put_log(name.clone(), ORDERS, LogSettings::default());
    catalog.put_numbers(&name, numbers.clone());
    let behind =
        ManifestLog { copy: BucketCopy::at(Offset(9)), is_behind: true, ..ManifestLog::default() };
    let n_bytes = golden(ObjectKey::Increment(ID)).len() as u64;
    Manifest {
        id: ID,
        catalog: Some(Arc::new(catalog)),
        cut_us: TIME_US + 7,
        increments: vec![StoredIncrement { id: ID, n_bytes }],
        logs: BTreeMap::from([(LogId::default(), behind), (ORDERS, orders(&numbers))]),
    }
}

fn decode(key: ObjectKey, bytes: &[u8]) -> Result<(), LogError> {
    match key {
        ObjectKey::Root => Root::decode(URL, bytes).map(drop),
        ObjectKey::Manifest(id) => Manifest::decode(URL, id, bytes).map(drop),
        ObjectKey::Increment(id) => Increment::decode(URL, id, bytes).map(drop),
        ObjectKey::Pack { .. } => unreachable!("a pack has no items"),
    }
}

fn is_damaged(key: ObjectKey, bytes: &[u8]) -> bool {
    matches!(decode(key, bytes), Err(LogError::BucketDamaged { path, .. }) if path == key.path(URL))
}

/// The messages of an object's items, and the bytes after them.
fn items(mut bytes: &[u8]) -> (Vec<&[u8]>, &[u8]) {
    let mut messages = Vec::new();
    while let Some((message, rest)) = item::split(bytes) {
        messages.push(message);
        bytes = rest;
    }
    (messages, bytes)
}

/// Gives a message the unknown field 31. With a `path` of field numbers, a message within it gets the field instead.
fn with_unknown_field(message: &[u8], path: &[u8]) -> Vec<u8> {
    let Some((wanted, deeper)) = path.split_first() else {
        return [message, b"\xF8\x01\x01"].concat();
    };
    let mut fields = Fields { rest: message };
    loop {
        let before = &message[..message.len() - fields.rest.len()];
        let tag = *fields.rest.split_off_first().expect("the field is there");
        match tag & 7 {
            0 => _ = fields.varint().unwrap(),
            1 => _ = fields.fixed::<8>().unwrap(),
            _ if tag >> 3 != *wanted => _ = fields.bytes().unwrap(),
            _ => {
                let mut field = MessageWriter::default();
                field.bytes(*wanted, &with_unknown_field(fields.bytes().unwrap(), deeper));
                return [before, &field.into_bytes(), fields.rest].concat();
            }
        }
    }
}

#[test]
fn a_root_is_written_and_read_as_ever() {
    assert_eq!(root().encode().unwrap(), golden(ObjectKey::Root));
    assert_eq!(Root::decode(URL, &golden(ObjectKey::Root)).unwrap(), root());
}

#[test]
fn a_manifest_is_written_and_read_as_ever() {
    let bytes = golden(ObjectKey::Manifest(ID));
    assert_eq!(manifest().encode().unwrap(), bytes);
    assert_eq!(Manifest::decode(URL, ID, &bytes).unwrap(), manifest());
}

#[test]
fn an_increment_is_written_and_read_as_ever() {
    let bytes = golden(ObjectKey::Increment(ID));
    assert_eq!(increment().encode(ID).unwrap(), bytes);
    assert_eq!(Increment::decode(URL, ID, &bytes).unwrap(), increment());
}

#[test]
fn packs_are_written_and_named_as_ever() {
    for (stored, bytes) in packs() {
        assert_eq!(bytes, golden(stored.key(ORDERS)));
    }
}

#[test]
fn a_manifest_lists_each_object_that_it_needs_with_its_size() {
    let [(old, _), (new, _)] = packs();
    let needed = [old.key(ORDERS), new.key(ORDERS), ObjectKey::Increment(ID)];
    let needed = needed.map(|key| (key, golden(key).len() as u64));
    assert_eq!(Vec::from_iter(manifest().objects()), needed);
}

#[test]
fn each_flipped_bit_in_an_item_is_damage() {
    for key in KEYS {
        let mut bytes = golden(key);
        let n_item_bytes = bytes.len() - items(&bytes).1.len();
        for bit in 0..8 * n_item_bytes {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(is_damaged(key, &bytes), "bit {bit} of {key} is missed");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }
}

#[test]
fn an_object_that_is_cut_short_or_continued_is_damaged() {
    for key in KEYS {
        let bytes = golden(key);
        for n_bytes in 0..bytes.len() {
            assert!(is_damaged(key, &bytes[..n_bytes]), "{n_bytes} bytes of {key} pass");
        }
        assert!(is_damaged(key, &[&bytes[..], &[0]].concat()), "{key}");
        assert!(is_damaged(key, &bytes.repeat(2)), "{key}");
    }
}

#[test]
fn an_object_under_another_name_is_damaged() {
    let others = [ObjectId { cycle: 8, ..ID }, ObjectId { random: 1, ..ID }];
    let names = [
        KEYS.to_vec(),
        others.map(ObjectKey::Manifest).into(),
        others.map(ObjectKey::Increment).into(),
    ];
    for key in KEYS {
        for name in names.concat() {
            assert_eq!(is_damaged(name, &golden(key)), name != key, "{key} as {name}");
        }
    }
}

#[test]
fn an_unknown_field_in_any_message_means_newer() {
    let [root, manifest, increment] = KEYS;
    // Each row has an object, one of its items, and the paths to messages in that item.
    let places: [(ObjectKey, usize, &[&[u8]]); 5] = [
        (root, 0, &[&[], &[3], &[4]]),
        (manifest, 0, &[&[], &[3], &[6]]),
        (manifest, 1, &[&[]]),
        (manifest, 3, &[&[], &[4], &[4, 3], &[4, 4], &[5]]),
        (increment, 0, &[&[], &[3], &[4]]),
    ];
    for (key, number, paths) in places {
        let bytes = golden(key);
        let (messages, rest) = items(&bytes);
        for path in paths {
            let mut items = Vec::from_iter(messages.iter().map(|message| as_item(message)));
            items[number] = as_item(&with_unknown_field(messages[number], path));
            let decoded = decode(key, &[&items.concat()[..], rest].concat());
            let is_newer = matches!(decoded, Err(LogError::NewerFormat { .. }));
            assert!(is_newer, "{key}, item {number}, {path:?}: {decoded:?}");
        }
    }
}

#[test]
fn an_unknown_field_in_the_outcomes_of_a_manifest_means_newer() {
    let bytes = golden(ObjectKey::Manifest(ID));
    let (messages, _) = items(&bytes);
    let outcomes = manifest().logs[&ORDERS].outcomes.as_ref().unwrap().encode().unwrap();
    let mut newer = MessageWriter::default();
    newer.bytes(6, &as_item(&with_unknown_field(items(&outcomes).0[0], &[])));
    // The outcomes are the last field of the last item, and their length takes one byte.
    let before = &messages[3][..messages[3].len() - outcomes.len() - 2];
    let last = [before, &newer.into_bytes()].concat();
    let bytes = [messages[0], messages[1], messages[2], &last].map(as_item).concat();
    let decoded = decode(ObjectKey::Manifest(ID), &bytes);
    assert!(matches!(decoded, Err(LogError::NewerFormat { .. })), "{decoded:?}");
}

#[test]
fn a_later_format_version_means_newer() {
    for key in KEYS {
        let decoded = decode(key, &as_item(b"\x08\x02"));
        assert!(matches!(decoded, Err(LogError::NewerFormat { path }) if path == key.path(URL)));
    }
}
