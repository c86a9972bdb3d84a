//! The steps of a restore: what passes the checks can be carried out, and read again. A step that only the applier
//! rejected would stop every node.
//!
//! The library compiles this file as a module of its log, since the codecs are private to that.

use std::collections::BTreeMap;
use std::fs;
use std::mem;
use std::path::Path;

use super::catalog::as_item;
use super::frame::sealed;
use super::journal::pieces;
use crate::log::catalog::codec::encode;
use crate::log::catalog::tail::replay;
use crate::log::catalog::{Change, Extent, LogEntry, LogSettings};
use crate::log::copies::backup::promotion_plan::PromotionPlan;
use crate::log::copies::restore::{ChunkHead, RestoredLog, VerifiedChunk};
use crate::log::format::frame;
use crate::log::format::message::MessageReader;
use crate::log::format::pack::split_frame;
use crate::log::segment::pack::writer::PackLayout;
use crate::log::{Log, LogConfig, LogId, Offset, SyncPolicy};

/// A catalog with the log `orders`, cursors and groups.
const CATALOG: &[u8] = include_bytes!("../../seeds/catalog/with-tail");

const MAX_RECORD_BYTES: u64 = 100;

/// Takes `bytes` as pieces, whose first byte says what each is: `E` the entry of a log, `F` the fields of a frame, `C`
/// the head of a chunk with the frames before it, and `P` the plan of a promotion. The chunks go to a log in `scratch`.
/// Returns whether an entry, a chunk or a plan was accepted.
///
/// # Panics
/// A property doesn't hold.
pub fn restore(scratch: &Path, bytes: &[u8]) -> bool {
    let mut is_accepted = false;
    let mut frames: Vec<u8> = Vec::new();
    let mut chunks = Vec::new();
    for piece in pieces(bytes).0 {
        match piece {
            [b'E', entry @ ..] => is_accepted |= publish(entry).is_some(),
            [b'P', message @ ..] => is_accepted |= read_plan(message).is_some(),
            [b'F', fields @ ..] => frames.extend(sealed(fields)),
            [b'C', head @ ..] => {
                let head = MessageReader::new(head).read_all(ChunkHead::read).unwrap_or_default();
                chunks.extend(VerifiedChunk::new(head, mem::take(&mut frames)).ok());
            }
            raw => frames.extend_from_slice(raw),
        }
    }
    if !chunks.is_empty() {
        is_accepted |= append(&scratch.join("log"), chunks);
    }
    is_accepted
}

/// Stages and publishes a topic whose last partition has this entry. Returns `None` if that is rejected.
fn publish(entry: &[u8]) -> Option<()> {
    let mut last = RestoredLog::decode_entry(entry).ok()?;
    last.id = LogId(100);
    let mut entries = Vec::new();
    for number in 0..last.name.partition_number().min(3) {
        let name = last.name.partition(number.cast_signed())?;
        entries.push(LogEntry::new(name, LogId(101 + u64::from(number)), LogSettings::default()));
    }
    entries.push(last);
    let restored =
        |entry| RestoredLog { entry, offsets: Offset(0)..Offset(1000), ..RestoredLog::default() };
    let logs = Vec::from_iter(entries.into_iter().map(restored));
    RestoredLog::validate_all(&logs).ok()?;

    let Ok(mut stored) = replay(CATALOG) else { panic!("the seed is no catalog") };
    let catalog = &mut stored.catalog;
    let plan = catalog.plan_staging(&RestoredLog::entries(&logs), 100).ok()?;
    for change in [Change::All(plan), RestoredLog::change_to_publish(&logs)] {
        for edit in catalog.edits_of(&change).ok()? {
            catalog.put(edit);
        }
        let written = encode(catalog).expect("what was accepted can be written");
        let Ok(read) = replay(&written) else { panic!("the catalog CAN'T BE READ any more") };
        assert!(read.catalog.stored_logs().eq(catalog.stored_logs()), "a log reads back changed");
    }
    assert!(catalog.has_published(&RestoredLog::entries(&logs)));
    Some(())
}

/// Appends the chunks that a leader would accept, and reads their records after a restart. Returns whether it took any.
fn append(dir: &Path, chunks: Vec<VerifiedChunk>) -> bool {
    if dir.exists() {
        fs::remove_dir_all(dir).expect("removed");
    }
    let config =
        || LogConfig { sync: SyncPolicy::Never, segment_bytes: 1024, ..LogConfig::default() };
    let log = Log::open(dir, config()).expect("a new log");
    let layout = PackLayout::default();
    let mut extent = Extent::default();
    let mut values = BTreeMap::new();
    for chunk in chunks {
        let Ok(after) = chunk.follow(extent, MAX_RECORD_BYTES) else { continue };
        extent = after;
        let mut rest = chunk.frames();
        while let Ok((bytes, others)) = split_frame(rest) {
            let record = frame::decode(bytes).expect("a verified frame");
            values.insert(record.offset, record.value.to_vec());
            rest = others;
        }
        chunk.append_to(&log, layout, MAX_RECORD_BYTES).expect("a verified chunk is REJECTED");
    }
    log.close().expect("closed");
    drop(log);
    let log = Log::open(dir, config()).expect("the restored log");
    assert!(log.recovery().damage.is_empty(), "a verified chunk has DAMAGED its log");
    assert_eq!(log.next_offset(), extent.append_offset);
    for (offset, value) in values {
        assert_eq!(log.read(offset).expect("a restored record").value, value);
    }
    extent.append_offset > Offset(0)
}

/// A plan that can be read moves no log back, and survives being written again.
fn read_plan(message: &[u8]) -> Option<()> {
    let plan = PromotionPlan::decode(&as_item(message)).ok()?;
    assert!(plan.logs.iter().all(|log| log.copied_to <= log.next_offset), "a log moves back");
    let written = plan.encode().expect("what was read can be written");
    assert_eq!(PromotionPlan::decode(&written), Ok(plan));
    Some(())
}
