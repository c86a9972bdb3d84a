//! Templates of `read --format`: each prints or is refused, and any text can be printed by one.

use crate::log::fuzzing::frame::{headers, lend};
use crate::log::{NewRecord, Offset};
use crate::text::format::RecordFormat;
use crate::text::template::Template;

/// Uses `bytes` as the value of `read --format`, and prints a record with it.
///
/// # Panics
/// The check failed.
pub fn template(bytes: &[u8]) {
    let Ok(text) = std::str::from_utf8(bytes) else { return };
    if let Ok(format) = RecordFormat::parse(text) {
        // The most bytes that a part of a template prints of the record below.
        const LONGEST_PART: usize = 100;
        let printed = printed(|record, out| format.write(record, b'\n', out));
        assert!(printed.len() <= LONGEST_PART * (text.len() + 1), "more than there is");
    }
    let escaped = text.replace('%', "%%").replace('\\', "\\\\") + "\\c";
    let Ok(template) = Template::parse(&escaped) else { panic!("{escaped:?} is a template") };
    let printed = printed(|record, out| template.write(record, b'\n', out));
    assert_eq!(printed, bytes, "a text prints as it is");
}

fn printed(
    write: impl FnOnce(&crate::log::RecordRef<'_>, &mut Vec<u8>) -> std::io::Result<()>,
) -> Vec<u8> {
    let headers = headers("colour", b"\xFFblue");
    let record = NewRecord {
        key: Some(b"key"),
        headers: &headers,
        timestamp_us: Some(u64::MAX),
        ..NewRecord::new(b"a value\n\0\xFE")
    };
    let mut out = Vec::new();
    let written = lend(&record, Offset(u64::MAX), |lent| write(&lent, &mut out));
    assert!(written.is_some_and(|written| written.is_ok()), "a Vec takes all");
    out
}
