//! Reads a log to its end through a node.

use std::ops::Range;

use proglog::testing::service::{LogHandle, Offset, ScanLimits, ServiceError};

use crate::history::Records;
use crate::transactions::{Output, Reading};

/// What a reader has got from a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Content {
    /// The offsets that the reader has passed.
    pub(crate) offsets: Range<u64>,
    pub(crate) records: Records,
}

impl Content {
    /// The content of an output, for the checker of transactions.
    pub(crate) fn to_reading(&self, reader: String, output: Output, since: u64) -> Reading {
        let text = |(offset, value): (&u64, &Vec<u8>)| {
            (*offset, String::from_utf8_lossy(value).into_owned())
        };
        let values = self.records.iter().map(text).collect();
        Reading { reader, output, since, offsets: self.offsets.clone(), values }
    }
}

/// Reads at least up to the end that the node knows at its first scan. Each pack in a bucket takes a scan of its own.
pub(crate) async fn read_from(log: &LogHandle, start: Offset) -> Result<Content, ServiceError> {
    let limits =
        ScanLimits { end: None, max_records: 1 << 20, max_bytes: 1 << 30, skips_corrupt: false };
    let mut content = Content { offsets: start.0..start.0, records: Records::new() };
    let mut end = None;
    while end.is_none_or(|end| content.offsets.end < end) {
        let chunk = log.scan(Offset(content.offsets.end), limits).await?;
        end.get_or_insert_with(|| log.info().next.0);
        content.records.extend(chunk.records.iter().map(|it| (it.offset.0, it.value.to_vec())));
        content.offsets.end = chunk.next.0;
    }
    Ok(content)
}
