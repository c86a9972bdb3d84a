//! The bytes of a catalog with a tail, compared with a golden file, and what is left of them after a crash or damage.

use super::*;
use crate::log::catalog::definition::DefinitionChange;
use crate::log::catalog::{Change, Cursor, Definition, LogSettings, SettingsChange};
use crate::log::format::batch_codec::BatchCodec;
use crate::log::types::{LogId, Offset};

const OF_CURSORS: &str = "catalog-with-tail";
const OF_LOGS: &str = "catalog-with-tail-of-logs";
const OF_DEFINITION: &str = "catalog-with-definition";
const OF_CODEC: &str = "catalog-with-codec";

fn golden(name: &str) -> Vec<u8> {
    let path = format!("{}/tests/data/{name}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read(path).expect("the golden file")
}

fn orders() -> LogName {
    LogName::new("orders").expect("a name")
}

fn cursor(name: &str, offset: u64, hold: bool) -> Cursor {
    Cursor {
        name: name.to_owned(),
        offset: Offset(offset),
        note: "note".to_owned(),
        updated_us: 1_800_000_000_000_000,
        hold,
        is_group: false,
        is_foreign: false,
    }
}

/// The items of the golden file, each with the catalog that it leads to.
fn items() -> [(Vec<u8>, Catalog); 3] {
    let mut first = Catalog::default();
    first.put_log(orders(), LogId(0xA1), LogSettings::default());
    first.put_cursor(&LogName::default(), cursor("old", 1, false));
    first.put_cursor(&orders(), cursor("mailer", 2, false));
    first.put_group("gone", Some(b"state"[..].into()));

    let mut second = first.clone();
    second.put_cursor(&orders(), cursor("mailer", 300, true));
    let moved = [Edit::SetCursor(orders(), cursor("mailer", 300, true))];

    let mut third = second.clone();
    third.remove_cursor(&LogName::default(), "old");
    third.put_group("mailer", Some(b"members"[..].into()));
    third.put_group("gone", None);
    let others = [
        Edit::DeleteCursor(LogName::default(), "old".to_owned()),
        Edit::SetGroup("mailer".to_owned(), Some(b"members"[..].into())),
        Edit::SetGroup("gone".to_owned(), None),
    ];
    [
        (codec::encode(&first).expect("bytes"), first),
        (encode(&moved).expect("bytes"), second),
        (encode(&others).expect("bytes"), third),
    ]
}

#[test]
fn a_catalog_with_a_tail_is_written_and_read_as_ever() {
    let [(first, _), (second, _), (third, last)] = items();
    assert_eq!([first, second, third].concat(), golden(OF_CURSORS));
    assert_eq!(replay(&golden(OF_CURSORS)).expect("a catalog").catalog, last, "TAIL");
}

#[test]
fn an_item_that_is_cut_short_or_zeroed_is_ignored() {
    let [(first, before), (second, _), _] = items();
    let cut = (1..second.len()).map(|n_bytes| second[..n_bytes].to_vec());
    for torn in cut.chain([vec![0; second.len()]]) {
        let read = replay(&[&first[..], &torn].concat()).expect("a catalog");
        assert!(read.is_torn && read.catalog == before, "{torn:?}");
    }
}

#[test]
fn each_flipped_bit_is_damage() {
    for mut bytes in [OF_CURSORS, OF_LOGS, OF_DEFINITION].map(golden) {
        for bit in 0..8 * bytes.len() {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(matches!(replay(&bytes), Err(DecodeError::Damage(_))), "bit {bit} is missed");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }
}

#[test]
fn a_tail_needs_its_catalog_and_its_logs() {
    let [_, (second, _), _] = items();
    let empty = codec::encode(&Catalog::default()).expect("bytes");
    for bytes in [[&empty[..], &second].concat(), second] {
        assert!(matches!(replay(&bytes), Err(DecodeError::Damage(_))));
    }
}

fn name(text: &str) -> LogName {
    LogName::new(text).expect("a name")
}

/// A server creates the topic `new`, configures it, and deletes `orders` with its cursor.
fn changes_of_logs() -> [Change; 5] {
    let retaining = |n_bytes| LogSettings { retain_bytes: Some(n_bytes), ..LogSettings::default() };
    let id = LogId(0xB2);
    let create = Change::Create { name: name("new"), id, settings: retaining(1000), max_logs: 9 };
    let change = SettingsChange::to(LogSettings { compress: Some(true), ..retaining(2000) });
    [
        Change::All(vec![create.clone(), Change::Delete { name: name("new"), id }]),
        Change::All(vec![create]),
        Change::Configure { name: name("new"), id, change },
        Change::Delete { name: orders(), id: LogId(0xA1) },
        Change::Forget(LogId(0xA1)),
    ]
}

#[test]
fn changes_of_logs_are_written_as_ever_and_replayed_to_the_same_catalog() {
    let [(mut bytes, mut catalog), ..] = items();
    for change in changes_of_logs() {
        let edits = catalog.apply(&change).expect("applied");
        bytes.extend(encode(&edits).expect("bytes"));
        assert_eq!(replay(&bytes).expect("a catalog").catalog, catalog, "TAIL {change:?}");
    }
    assert_eq!(bytes, golden(OF_LOGS));
}

#[test]
fn a_definition_and_an_id_are_written_and_read_as_ever() {
    let id = LogId(0xA1);
    let compressed = |compress| LogSettings { compress: Some(compress), ..LogSettings::default() };
    let mut catalog = Catalog::default();
    catalog.cluster_id = Some(0xC1D);
    catalog.put_log(orders(), id, compressed(true));
    let lz4 = ("compression.type".to_owned(), "lz4".to_owned());
    catalog.put_definition(&orders(), Definition::new(Some(2), [lz4]));
    let mut bytes = codec::encode(&catalog).expect("bytes");
    let texts = [("message.timestamp.type".to_owned(), Some("LogAppendTime".to_owned()))].into();
    let change = DefinitionChange { n_replicas: Some(3), texts, ..DefinitionChange::default() };
    // The second change outdates the text `lz4`.
    for change in [
        Change::Define { name: orders(), id, change },
        Change::Configure { name: orders(), id, change: SettingsChange::to(compressed(false)) },
    ] {
        let edits = catalog.apply(&change).expect("applied");
        bytes.extend(encode(&edits).expect("bytes"));
        assert_eq!(replay(&bytes).expect("a catalog").catalog, catalog);
    }
    assert_eq!(bytes, golden(OF_DEFINITION));
}

#[test]
fn the_codec_of_the_producers_is_written_and_read_as_ever() {
    let id = LogId(0xA1);
    let mut catalog = Catalog::default();
    catalog.put_log(orders(), id, LogSettings::default());
    let mut definition = Definition::default();
    definition.producer_codec = Some(BatchCodec::Zstd);
    catalog.put_definition(&orders(), definition);
    let mut bytes = codec::encode(&catalog).expect("bytes");
    assert_eq!(replay(&bytes).expect("a catalog").catalog, catalog);
    for codec in BatchCodec::ALL {
        let change = DefinitionChange { producer_codec: Some(codec), ..Default::default() };
        let edits = catalog.apply(&Change::Define { name: orders(), id, change }).expect("applied");
        bytes.extend(encode(&edits).expect("bytes"));
        assert_eq!(replay(&bytes).expect("a catalog").catalog.codec(&orders()), Some(codec));
    }
    assert_eq!(bytes, golden(OF_CODEC));
}

#[test]
fn a_change_that_is_rejected_in_part_leaves_nothing() {
    let [(_, before), ..] = items();
    let [_, create, ..] = changes_of_logs();
    let mut catalog = before.clone();
    catalog.apply(&Change::All(vec![create.clone(), create])).expect_err("twice");
    assert_eq!(catalog, before);
}

#[test]
fn a_change_of_logs_that_no_server_makes_is_damage() {
    let [(first, _), ..] = items();
    let settings = LogSettings::default();
    for edit in [
        Edit::Create(orders(), LogId(0xB2), settings),
        Edit::Create(name("new"), LogId(0xA1), settings),
        Edit::Create(name("new"), LogId::default(), settings),
        Edit::Configure(name("absent"), settings, None),
        Edit::Configure(LogName::default(), settings, None),
        Edit::Define(name("absent"), Definition::default()),
        Edit::Define(LogName::default(), Definition::default()),
        Edit::Delete(name("absent")),
        Edit::Delete(LogName::default()),
    ] {
        let item = encode(std::slice::from_ref(&edit)).expect("bytes");
        let read = replay(&[&first[..], &item].concat());
        assert!(matches!(read, Err(DecodeError::Damage(_))), "{edit:?}");
    }
}
