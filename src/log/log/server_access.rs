//! The log's methods for a server: appending groups that it decides batch by batch, and finding the newest producers.

use std::mem;
use std::sync::Arc;

use crate::log::log::{CommittedLog, Log};
use crate::log::types::{LogError, Offset};
use crate::log::writing::group::Group;
use crate::log::writing::writer::{Appended, WriteBuffer};

impl Log {
    /// All records, committed or not. A standalone server has no consensus layer that would commit them.
    pub(crate) fn appended(&self) -> CommittedLog {
        CommittedLog::new(Arc::clone(&self.view), Arc::clone(&self.tailing_readers))
    }

    /// Like [`Log::append_group`], for the batches that `fill` adds. They are encoded in `buffer`, so that a thousand
    /// open logs don't keep one each.
    pub(crate) fn append_with(
        &self,
        buffer: &mut WriteBuffer,
        fill: impl FnOnce(&mut Group<'_>),
    ) -> Vec<Result<Appended, LogError>> {
        let mut writer = self.writer();
        mem::swap(writer.buffer_mut(), buffer);
        let mut group = Group::new(&mut writer);
        fill(&mut group);
        let results = group.finish();
        mem::swap(writer.buffer_mut(), buffer);
        drop(writer);
        self.tailing_readers.wake_all();
        results
    }

    /// The lowest offset from which the frames up to `end` take at most `n_bytes`.
    pub(crate) fn offset_before(&self, end: Offset, mut n_bytes: u64) -> Result<Offset, LogError> {
        let segments = self.view.segments();
        let lowest = self.view.lowest();
        let older = segments.iter().filter(|segment| (lowest..end).contains(&segment.base));
        let mut start = end;
        for segment in Vec::from_iter(older).into_iter().rev() {
            let end_position = segment.position_of(start)?;
            if end_position <= n_bytes {
                start = segment.base;
                n_bytes -= end_position;
                continue;
            }
            let mut too_far = segment.base;
            while too_far.next() < start {
                let middle = too_far.plus(start.since(too_far) / 2);
                match segment.position_of(middle)? >= end_position - n_bytes {
                    true => start = middle,
                    false => too_far = middle,
                }
            }
            break;
        }
        Ok(start)
    }
}
