//! The bytes of deleted records in the catalog and in its tail.

use super::{encode, replay};
use crate::log::catalog::{Catalog, Change, codec};
use crate::log::types::{LogId, LogName, Offset};

const GOLDEN: &[u8] = include_bytes!("../../../../tests/data/catalog-with-deletion");

#[test]
fn a_catalog_with_a_deletion_is_written_and_read_as_ever() {
    let delete =
        |before| Change::DeleteRecords(LogName::default(), LogId::default(), Offset(before));
    let mut catalog = Catalog::default();
    catalog.apply(&delete(3)).unwrap();
    let first = codec::encode(&catalog).unwrap();
    assert_eq!(replay(&first).unwrap().catalog, catalog);
    let edits = catalog.apply(&delete(5)).unwrap();
    assert_eq!([first, encode(&edits).unwrap()].concat(), GOLDEN);
    assert_eq!(replay(GOLDEN).unwrap().catalog, catalog);
}
