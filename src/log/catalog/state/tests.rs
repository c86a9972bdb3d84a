//! The rules for changes, and the indexes that they keep.

use super::*;
use crate::log::catalog::codec::encode;
use crate::log::catalog::tail::replay;
use crate::log::catalog::{Change, CursorUpdate, Expected};
use crate::log::types::Offset;

fn set(updates: impl IntoIterator<Item = CursorUpdate>) -> Change {
    let of_default = |update| (LogName::default(), LogId::default(), update);
    Change::SetCursors(updates.into_iter().map(of_default).collect())
}

#[test]
fn cursors_are_set_all_or_none() {
    let mut catalog = Catalog::default();
    let a = CursorUpdate::new("a", Offset(1));
    let b = CursorUpdate::new("b", Offset(2));
    for bad in [b.clone().expecting(Expected::At(Offset(0))), a.clone()] {
        catalog.apply(&set([a.clone(), bad])).expect_err("the second one fails");
        assert_eq!(catalog, Catalog::default());
    }
    assert_eq!(catalog.apply(&set([a, b.expecting(Expected::Absent)])).expect("both").len(), 2);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_catalog_reserves_its_end_for_known_names_and_fits_its_limit() {
    let mut catalog = Catalog::default();
    let long = |n: u64| CursorUpdate {
        note: Some("x".repeat(4096)),
        hold: Some(true),
        ..CursorUpdate::new(format!("{n:0255}"), Offset(u64::MAX))
    };
    let full = (0..).find_map(|n| catalog.apply(&set([long(n)])).err());
    assert_eq!(full, Some(CatalogError::Full { max: MAX_BYTES_FOR_NEW_NAMES }));
    let members = |name: &str| Change::SetGroup(name.to_owned(), Some([0; 9000].into()));
    catalog.apply(&members("new")).expect_err("a new group takes the reserve");
    catalog.apply(&members(&long(0).name)).expect("a group with a cursor has members");
    catalog.apply(&Change::SetGroup(long(0).name, None)).expect("no members");
    catalog.apply(&Change::UpdateGroup(long(0).name, [0].into())).expect_err("they stay removed");
    let name = LogName::new("new").expect("a name");
    let settings = LogSettings::default();
    let create = Change::Create { name: name.clone(), id: LogId(1), settings, max_logs: 1 };
    catalog.apply(&create).expect("a log");
    let known = |n| Change::SetCursors(vec![(name.clone(), LogId(1), long(n))]);
    let full = (0..).find_map(|n| catalog.apply(&known(n)).err());
    assert_eq!(full, Some(CatalogError::Full { max: MAX_BYTES }));
    catalog.apply(&set([long(0)])).expect("the same size");
    let bytes = encode(&catalog).expect("bytes");
    assert!((MAX_BYTES - 16384..=MAX_BYTES).contains(&(bytes.len() as u64)), "{}", bytes.len());
    assert!(replay(&bytes).is_ok_and(|read| read.catalog == catalog));
}

#[test]
#[cfg(feature = "program")]
fn the_indexes_agree_with_the_cursors_after_any_change() {
    let logs = ["a", "a-b", "a~1", "a~10", "a~2", "ab"];
    let logs = logs.map(|name| LogName::new(name).expect("a name"));
    let mut random = fastrand::Rng::with_seed(1);
    let mut catalog = Catalog::default();
    for _ in 0..2000 {
        let number = random.usize(..logs.len());
        let log = &logs[number];
        let name = ["x", "y", "z"][random.usize(..3)];
        let before = catalog.clone();
        let bytes_before = encode(&before).expect("bytes");
        match random.u8(..10) {
            0 => catalog.remove_log(log),
            1 => catalog.put_log(log.clone(), LogId(number as u64 + 1), LogSettings::default()),
            2 | 3 => catalog.remove_cursor(log, name),
            _ => {
                let offset = Offset(random.u64(..4));
                let hold = random.bool();
                let is_group = random.u8(..4) == 0;
                let cursor =
                    Cursor { name: name.to_owned(), offset, hold, is_group, ..Cursor::default() };
                catalog.put_cursor(log, cursor);
            }
        }
        assert_eq!(encode(&before).expect("bytes"), bytes_before, "a copy has changed");
        assert_eq!(replay(&encode(&catalog).expect("bytes")).expect("read").catalog, catalog);
        let with_cursor = catalog.logs().filter(|log| log.cursor(name).is_some());
        assert!(catalog.logs_with_cursor(name).eq(with_cursor));
        let is_marked = |log: &LogEntry, name: &str| log.cursor(name).is_some_and(|it| it.is_group);
        let groups = ["x", "y", "z"].into_iter();
        let groups = groups.filter(|name| catalog.logs().any(|log| is_marked(log, name)));
        assert!(catalog.group_names("").eq(groups));
        let marked = catalog.logs_of_topic(&logs[0]).any(|log| is_marked(log, name));
        assert_eq!(catalog.is_group_offset(&logs[2], name), marked);
        let of_topic = catalog.logs().filter(|log| log.name.topic() == "a");
        assert!(catalog.logs_of_topic(&logs[0]).eq(of_topic));
        for log in catalog.logs() {
            let holding = log.cursors().filter(|cursor| cursor.hold);
            assert_eq!(log.hold(), holding.map(|cursor| cursor.offset).min());
        }
    }
}
