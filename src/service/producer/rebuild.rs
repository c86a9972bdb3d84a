//! Rebuilds a producer table from the frames before its start.

use super::Content;
use super::table::ProducerTable;
use crate::log::{Log, LogError, Offset};

/// Adds the batches in the `max_bytes` of frames before the table's start.
pub(crate) fn rebuild(
    table: &mut ProducerTable,
    log: &Log,
    max_bytes: u64,
) -> Result<(), LogError> {
    let end = table.start();
    loop {
        let lowest = log.lowest_offset();
        match read(log, end, max_bytes) {
            // Retention has removed some of the frames meanwhile.
            Err(_) if log.lowest_offset() > lowest => {}
            older => return older.map(|older| table.prepend(older)),
        }
    }
}

fn read(log: &Log, end: Offset, max_bytes: u64) -> Result<ProducerTable, LogError> {
    let mut expected = log.offset_before(end, max_bytes)?;
    let mut table = ProducerTable::new(expected);
    if expected == end {
        return Ok(table);
    }
    let mut scan = log.scan(expected)?;
    let mut batch = None;
    while expected < end {
        let record = match scan.next_record() {
            Some(Ok(record)) if record.offset < end => record,
            Some(Ok(_)) | None => break,
            Some(Err(LogError::Corrupt(_))) => match scan.skip_corrupt()?.is_empty() {
                true => break,
                false => continue,
            },
            Some(Err(error)) => return Err(error),
        };
        if record.offset != expected {
            table.lose_before(record.offset);
            batch = None;
        }
        expected = record.offset.next();
        batch = record.producer().map(|stamp| (stamp, Content::default(), record.offset)).or(batch);
        if let Some((stamp, content, first_offset)) = &mut batch {
            content.add(record.value, record.key, record.record_type, record.headers.iter());
            if !record.has_more() {
                table.note(*stamp, *content, *first_offset);
                batch = None;
            }
        }
    }
    if expected < end {
        table.lose_before(end);
    }
    Ok(table)
}
