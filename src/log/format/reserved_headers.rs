//! Reserved headers: what a record of Kafka has beyond the fields of a frame. `docs/internals/format-records.md`
//! specifies them.
//!
//! Reserved headers are ordinary headers at the end of a record, so every version and every interface keeps them.
//!
//! Invariant: only the exact bytes that [`Reserved::append_to`] writes have a meaning. Others stay ordinary headers.

use super::headers::{Header, encoded_len};
use super::protobuf::bytes_field_len;
use super::record::{NewRecord, RecordRef};

const NULL_HEADERS: &str = "proglog-null-headers";
const NULL_VALUE: &str = "proglog-null-value";
pub(super) const CREATED_MS: &str = "proglog-created-ms";

/// The most bytes that the header with the producer's timestamp takes in a frame: its name, 20 characters, and three
/// tags with their lengths.
pub(crate) const MAX_CREATED_BYTES: u64 = CREATED_MS.len() as u64 + 20 + 6;

/// The decoded reserved headers of a record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reserved {
    /// The positions of the headers whose value is null, ascending from 0.
    pub(crate) null_headers: Vec<usize>,
    pub(crate) is_value_null: bool,
    /// The producer's own timestamp in Unix milliseconds, or -1 for none.
    pub(crate) created_ms: Option<i64>,
}

impl Reserved {
    pub(crate) fn is_reserved(name: &str) -> bool {
        [NULL_HEADERS, NULL_VALUE, CREATED_MS].contains(&name)
    }

    /// Whether the log may leave a header out, so that it doesn't tell one batch from another.
    pub(crate) fn may_be_dropped(name: &str) -> bool {
        name == CREATED_MS
    }

    /// Removes the producer's own timestamp from the headers of a record.
    pub(crate) fn remove_created(headers: &mut Vec<Header>) {
        while Reserved::has_created_ms(headers) {
            headers.pop();
        }
    }

    /// Whether the last header is the producer's timestamp.
    pub(crate) fn has_created_ms(headers: &[Header]) -> bool {
        let is_number = |value| str::from_utf8(value).ok().and_then(number::<i64>).is_some();
        headers.last().is_some_and(|last| last.name == CREATED_MS && is_number(&last.value))
    }

    /// Removes the reserved headers from `headers` and decodes them. `value` is the record's value.
    pub(crate) fn take(value: &[u8], headers: &mut Vec<(&str, &[u8])>) -> Reserved {
        let created_ms = take_last(headers, CREATED_MS, |text, _| number(text));
        let is_null = |text: &str| (text.is_empty() && value.is_empty()).then_some(());
        let is_value_null = take_last(headers, NULL_VALUE, |text, _| is_null(text)).is_some();
        let null_headers = take_last(headers, NULL_HEADERS, |text, plain| {
            let positions: Vec<usize> = text.split(',').map(number).collect::<Option<_>>()?;
            let is_empty = |at: &usize| plain.get(*at).is_some_and(|(_, value)| value.is_empty());
            let is_valid = positions.is_sorted_by(|a, b| a < b) && positions.iter().all(is_empty);
            is_valid.then_some(positions)
        });
        Reserved { null_headers: null_headers.unwrap_or_default(), is_value_null, created_ms }
    }

    pub(crate) fn is_header_null(&self, position: usize) -> bool {
        self.null_headers.binary_search(&position).is_ok()
    }

    /// Adds the reserved headers after the ordinary ones.
    pub(crate) fn append_to(&self, headers: &mut Vec<Header>) {
        let mut add = |name: &str, text: String| {
            headers.reserve_exact(1);
            headers.push(Header { name: name.to_owned(), value: text.into_bytes() });
        };
        if !self.null_headers.is_empty() {
            add(
                NULL_HEADERS,
                Vec::from_iter(self.null_headers.iter().map(usize::to_string)).join(","),
            );
        }
        if self.is_value_null {
            add(NULL_VALUE, String::new());
        }
        if let Some(created_ms) = self.created_ms {
            add(CREATED_MS, created_ms.to_string());
        }
    }
}

impl RecordRef<'_> {
    /// The record's own time in Unix microseconds, by which a search finds it. That is the producer's timestamp, unless
    /// that is negative or later than the stored time. So it is never later than the stored time.
    #[inline(always)]
    pub(crate) fn own_time_us(&self) -> Option<u64> {
        let stored_us = self.timestamp_us?;
        if self.headers.is_empty() {
            return Some(stored_us);
        }
        Some(self.created_us().map_or(stored_us, |created_us| created_us.min(stored_us)))
    }

    #[inline(never)]
    fn created_us(&self) -> Option<u64> {
        let (name, value) = self.headers.iter().last()?;
        created_us(name, value)
    }

    /// Whether the record deletes its key: it has one, and a null value.
    pub(crate) fn is_delete_marker(&self) -> bool {
        self.value.is_empty()
            && self.key.is_some()
            && Reserved::take(self.value, &mut self.headers.iter().collect()).is_value_null
    }
}

/// Removes the last header if it has this name, and `parse` accepts its text after the other headers.
fn take_last<T>(
    headers: &mut Vec<(&str, &[u8])>,
    name: &str,
    parse: impl FnOnce(&str, &[(&str, &[u8])]) -> Option<T>,
) -> Option<T> {
    let ((_, value), others) = headers.split_last().filter(|(last, _)| last.0 == name)?;
    let parsed = parse(str::from_utf8(value).ok()?, others)?;
    headers.pop();
    Some(parsed)
}

/// Parses a number in its shortest spelling.
fn number<T: std::str::FromStr>(text: &str) -> Option<T> {
    let is_shortest = text == "0" || !(text.starts_with(['0', '+']) || text.starts_with("-0"));
    if is_shortest { text.parse().ok() } else { None }
}

impl<'a> NewRecord<'a> {
    /// The producer's timestamp in the record's headers, in microseconds.
    #[inline(always)]
    pub(in crate::log) fn created_us(&self) -> Option<u64> {
        let last = self.headers.last()?;
        created_us(&last.name, &last.value)
    }

    /// The record as it is stored with this timestamp: without a creation time that says the same.
    #[inline(always)]
    pub(in crate::log) fn stored_at(&self, timestamp_us: u64) -> NewRecord<'a> {
        match self.headers.split_last() {
            Some((_, headers)) if self.created_us() == Some(timestamp_us) => {
                NewRecord { headers, ..*self }
            }
            _ => *self,
        }
    }

    /// The record's own time in milliseconds, if storing the record with this timestamp would lose it.
    #[inline(always)]
    pub(in crate::log) fn displaced_ms(&self, timestamp_us: u64) -> Option<u64> {
        let own_us = self.timestamp_us.filter(|own_us| *own_us != timestamp_us)?;
        let has_header = self.headers.last().is_some_and(|last| last.name == CREATED_MS);
        (!has_header).then_some(own_us / 1000)
    }

    /// Like [`NewRecord::displaced_ms`], but `None` if the header with that time would make the record exceed
    /// `max_record_bytes`. A copy of the record would be rejected then.
    #[inline(always)]
    pub(in crate::log) fn displaced_ms_within(
        &self,
        timestamp_us: u64,
        max_record_bytes: u64,
    ) -> Option<u64> {
        let own_ms = self.displaced_ms(timestamp_us)?;
        let digits = &[0; 20][..=own_ms.checked_ilog10().unwrap_or(0) as usize];
        let header_bytes = bytes_field_len(encoded_len(CREATED_MS, digits)) as u64;
        (self.content_bytes() + header_bytes <= max_record_bytes).then_some(own_ms)
    }
}

/// The producer's timestamp in microseconds, if this last header has one that isn't negative.
#[inline]
fn created_us(name: &str, value: &[u8]) -> Option<u64> {
    if name != CREATED_MS {
        return None;
    }
    number::<u64>(str::from_utf8(value).ok()?)?.checked_mul(1000)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::format::frame::{self, Stamp};

    #[test]
    fn reserved_headers_have_these_bytes() {
        let reserved =
            Reserved { null_headers: vec![0, 1], is_value_null: true, created_ms: Some(-1) };
        let mut headers = vec![Header::default(); 2];
        reserved.append_to(&mut headers);
        let mut pairs =
            Vec::from_iter(headers.iter().map(|header| (&*header.name, &*header.value)));
        let expected: [(&str, &[u8]); 3] = [
            ("proglog-null-headers", b"0,1"),
            ("proglog-null-value", b""),
            ("proglog-created-ms", b"-1"),
        ];
        assert_eq!(pairs[2..], expected);
        assert_eq!((Reserved::take(b"", &mut pairs), pairs.len()), (reserved, 2));
    }

    #[test]
    fn a_time_that_is_kept_as_a_number_gives_the_same_frame_as_its_header() {
        let plain = vec![Header { name: "a".to_owned(), value: b"b".to_vec() }];
        let frame_of = |record: &NewRecord<'_>, stored_us| {
            let created_ms = record.displaced_ms(stored_us);
            let stamp = Stamp { timestamp_us: Some(stored_us), created_ms, ..Stamp::default() };
            let mut bytes = Vec::new();
            frame::encode(&mut bytes, &record.stored_at(stored_us), &stamp);
            bytes
        };
        for own_ms in [0, 9, 10, 1_800_000_000_000, u64::MAX / 1000] {
            let timestamp_us = Some(own_ms * 1000);
            let mut headers = plain.clone();
            let created_ms = Some(own_ms.cast_signed());
            Reserved { created_ms, ..Reserved::default() }.append_to(&mut headers);
            let bare = NewRecord { headers: &plain, timestamp_us, ..NewRecord::new(b"v") };
            let spelled_out = NewRecord { headers: &headers, ..bare };
            assert!(spelled_out.content_bytes() <= bare.content_bytes() + MAX_CREATED_BYTES);
            for stored_us in [own_ms * 1000, own_ms * 1000 + 1] {
                assert_eq!(frame_of(&bare, stored_us), frame_of(&spelled_out, stored_us));
            }
        }
    }

    #[test]
    fn a_header_that_would_hide_bytes_stays_plain() {
        for (name, text) in [
            (NULL_VALUE, ""),
            (NULL_HEADERS, "0"),
            (NULL_HEADERS, "1"),
            (CREATED_MS, "07"),
            (CREATED_MS, "x"),
        ] {
            let mut headers = vec![("a", &b"1"[..]), (name, text.as_bytes())];
            assert_eq!(
                (Reserved::take(b"value", &mut headers), headers.len()),
                (Reserved::default(), 2)
            );
        }
    }
}
