//! Record tags. A restored log keeps its id, so only the content of a record can show that it is another log.

use crc_fast::{CrcAlgorithm, Digest};

use super::record::RecordRef;

impl RecordRef<'_> {
    /// The CRC-64 of the timestamp, key, headers and value. Clients keep tags, so it never changes.
    pub(crate) fn tag(&self) -> u64 {
        let mut digest = Digest::new(CrcAlgorithm::Crc64Nvme);
        digest.update(&self.timestamp_us.unwrap_or(0).to_be_bytes());
        let mut add = |part: Option<&[u8]>| {
            digest.update(&part.map_or(u64::MAX, |part| part.len() as u64).to_be_bytes());
            digest.update(part.unwrap_or_default());
        };
        add(self.key);
        for (name, value) in self.headers.iter() {
            add(Some(name.as_bytes()));
            add(Some(value));
        }
        add(Some(self.value));
        digest.finalize()
    }
}
