//! The bytes of a catalog with a tail, compared with a golden file, and what is left of them after a crash or damage.

use super::*;
use crate::log::catalog::LogSettings;
use crate::log::types::{LogId, Offset};

fn golden() -> Vec<u8> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/catalog-with-tail");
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
    assert_eq!([first, second, third].concat(), golden());
    assert_eq!(replay(&golden()).expect("a catalog").catalog, last, "TAIL");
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
    let mut bytes = golden();
    for bit in 0..8 * bytes.len() {
        bytes[bit / 8] ^= 1 << (bit % 8);
        assert!(matches!(replay(&bytes), Err(DecodeError::Damage(_))), "bit {bit} is missed");
        bytes[bit / 8] ^= 1 << (bit % 8);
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
