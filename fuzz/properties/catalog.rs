//! The catalog: whatever decodes has names that stay in the directory, and survives being written again.
//!
//! The library compiles this file as a module of its log, since the codec is private to that.

use crate::log::catalog::codec::{decode, encode};
use crate::log::format::checksum;

/// Takes `bytes` as a whole catalog, and as the message in one with a valid checksum.
///
/// # Panics
/// A property doesn't hold.
pub fn catalog(bytes: &[u8]) {
    check(bytes);
    let mut item = [&(bytes.len() as u32).to_be_bytes(), bytes].concat();
    item.resize(item.len().next_multiple_of(4), 0);
    item.extend_from_slice(&checksum::of(&item).to_le_bytes());
    check(&item);
}

fn check(bytes: &[u8]) {
    let Ok(catalog) = decode(bytes) else { return };
    for log in catalog.logs() {
        let name = log.name.as_str();
        assert!(
            !name.contains(['/', '\0']) && !matches!(name, "" | "." | ".."),
            "{name:?} escapes"
        );
    }
    let written = encode(&catalog).expect("what was read can be written");
    let Ok(again) = decode(&written) else { panic!("what was written can't be read") };
    assert_eq!(format!("{again:?}"), format!("{catalog:?}"));
    assert!(decode(&bytes[..bytes.len() - 4]).is_err(), "a truncated catalog is accepted");
}
