//! The fingerprint by which a producer table knows a batch. Saved tables and stored batches have it, so it never changes.

use super::checksum;
use super::record::NewRecord;
use super::reserved_headers::Reserved;

/// A batch's fingerprint, which tells a retry from another batch with the same sequence. Timestamps are left out, since
/// the log may set them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BatchContent {
    pub(in crate::log) n_records: u32,
    pub(in crate::log) checksum: u32,
}

impl BatchContent {
    pub(crate) fn of<'a>(records: impl Iterator<Item = NewRecord<'a>>) -> BatchContent {
        let mut content = BatchContent::default();
        records.for_each(|record| content.add_new(&record));
        content
    }

    #[inline]
    pub(super) fn add_new(&mut self, record: &NewRecord<'_>) {
        let headers = record.headers.iter().map(|header| (&*header.name, &*header.value));
        self.add(record.value, record.key, record.record_type, headers);
    }

    pub(in crate::log) fn add<'a>(
        &mut self,
        value: &[u8],
        key: Option<&[u8]>,
        record_type: u32,
        headers: impl Iterator<Item = (&'a str, &'a [u8])>,
    ) {
        self.n_records += 1;
        self.add_part(0, value);
        key.inspect(|key| self.add_part(1, key));
        if record_type != 0 {
            self.add_part(2, &record_type.to_le_bytes());
        }
        for (name, value) in headers.filter(|(name, _)| !Reserved::may_be_dropped(name)) {
            self.add_part(3, name.as_bytes());
            self.add_part(3, value);
        }
    }

    /// Mixes in the kind and the length, so that bytes which move to another part change the checksum.
    fn add_part(&mut self, kind: u32, bytes: &[u8]) {
        let boundary = (bytes.len() as u32) << 2 | kind;
        self.checksum = checksum::extend(self.checksum.rotate_left(1) ^ boundary, bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_bytes_in_other_parts_are_other_content() {
        let keyed = |value, key| NewRecord { key: Some(key), ..NewRecord::new(value) };
        let contents = [
            [NewRecord::new(b"ab"), NewRecord::new(b"c")],
            [NewRecord::new(b"a"), NewRecord::new(b"bc")],
            [keyed(b"a", b"b"), NewRecord::new(b"c")],
            [keyed(b"ab", b""), NewRecord::new(b"c")],
            [NewRecord { record_type: 1, ..NewRecord::new(b"ab") }, NewRecord::new(b"c")],
        ]
        .map(|records| BatchContent::of(records.into_iter()));
        for (number, content) in contents.iter().enumerate() {
            assert!(!contents[..number].contains(content), "{number}");
        }
    }
}
