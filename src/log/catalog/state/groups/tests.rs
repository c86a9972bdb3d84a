//! A catalog with a group, compared with a golden file, and the changes that only a coordinator makes.

use super::*;
use crate::log::catalog::Change;
use crate::log::catalog::codec::encode;
use crate::log::catalog::tail::replay;
use crate::log::types::Offset;

const GROUP: &str = "mailer";

/// When the cursors of the golden file were set.
const UPDATED_US: u64 = 1_800_000_000_000_000;

fn golden() -> Vec<u8> {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/catalog-with-group");
    std::fs::read(path).expect("the golden file")
}

fn catalog() -> Catalog {
    replay(&golden()).expect("a catalog").catalog
}

fn marks(catalog: &Catalog) -> Vec<bool> {
    catalog.offsets_of_group(GROUP).map(|(_, cursor)| cursor.is_group).collect()
}

#[test]
fn a_catalog_with_a_group_is_read_and_written_as_ever() {
    let catalog = catalog();
    assert_eq!(encode(&catalog).expect("bytes"), golden());
    assert_eq!(Vec::from_iter(catalog.group_names("")), [GROUP]);
    assert_eq!(marks(&catalog), [true]);
    let group = catalog.members(GROUP);
    let [member] = &group.members[..] else { panic!("{group:?}") };
    assert_eq!((member.id, member.instance, member.host), ("m-1", Some("worker-1"), "/10.0.0.7"));
    assert_eq!(group.assignment(member), [("orders", vec![0, 1])]);
}

#[test]
fn a_commit_that_a_forced_reset_has_overtaken_moves_nothing() {
    let second = LogName::new("orders~1").expect("a name");
    let offsets = vec![(second.clone(), LogId(0xA2), Offset(0))];
    let updates = vec![(second, LogId(0xA2), Some(CursorUpdate::new(GROUP, Offset(7))))];
    let commit = |needs_members| GroupChange::Commit { updates: updates.clone(), needs_members };
    let mut catalog = catalog();
    catalog
        .apply(&Change::Group(GROUP.to_owned(), GroupChange::Reset { offsets, force: true }))
        .expect("reset");
    let reset = catalog.clone();
    let rejected = catalog.apply(&Change::Group(GROUP.to_owned(), commit(true))).err();
    assert_eq!(rejected, Some(CatalogError::NoSuchGroup { name: GROUP.to_owned() }));
    assert_eq!(catalog, reset);
    catalog
        .apply(&Change::Group(GROUP.to_owned(), commit(false)))
        .expect("a client outside the group commits");
}

#[test]
fn an_expiry_that_members_or_a_commit_have_overtaken_deletes_nothing() {
    let expire = |catalog: &mut Catalog, before_us| {
        catalog
            .apply(&Change::Group(GROUP.to_owned(), GroupChange::Expire { before_us }))
            .expect("applied");
        catalog.find_group(GROUP).is_err()
    };
    let mut catalog = catalog();
    assert!(!expire(&mut catalog, u64::MAX));
    catalog.put_group(GROUP, None);
    assert!(!expire(&mut catalog, UPDATED_US));
    assert!(expire(&mut catalog, UPDATED_US + 1));
    assert_eq!(Vec::from_iter(catalog.logs_with_cursor("plain")).len(), 1);
}

#[test]
fn a_foreign_cursor_is_read_and_written_as_ever_and_is_remembered_when_it_is_gone() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/catalog-with-foreign-cursor");
    let golden = std::fs::read(path).expect("the golden file");
    let mut catalog = replay(&golden).expect("a catalog").catalog;
    assert_eq!(encode(&catalog).expect("bytes"), golden);
    assert_eq!(catalog.logs_with_cursor(GROUP).count(), 1);
    assert_eq!(catalog.offsets_of_group(GROUP).count(), 0);
    catalog.remove_cursor(&LogName::new("orders").expect("a name"), GROUP);
    let rewritten = replay(&encode(&catalog).expect("bytes")).expect("a catalog").catalog;
    assert!(rewritten.uses(crate::log::StoredFeature::ForeignCursors));
}

#[test]
fn a_foreign_update_that_a_commit_has_overtaken_is_rejected() {
    let mut catalog = catalog();
    catalog.put_group(GROUP, None);
    let update = CursorUpdate { is_foreign: true, ..CursorUpdate::new(GROUP, Offset(3)) };
    let orders = LogName::new("orders").expect("a name");
    let set = catalog.apply(&Change::SetCursors(vec![(orders, LogId(0xa1), update)]));
    assert!(matches!(set, Err(CatalogError::BadCursor { .. })), "{set:?}");
}
