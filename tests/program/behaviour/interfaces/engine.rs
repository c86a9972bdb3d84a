//! `Log`: the library without a server, and without async code.

use std::sync::Arc;

use proglog::log::{Append, Log, LogError, NewRecord, Offset};

use super::{Ack, Coded, Conditions, Feature, Interface, Tail, Target};
use crate::waiting::PATIENCE;

pub(crate) struct Engine(pub(crate) Arc<Log>);

fn code(error: LogError) -> String {
    error.code().to_owned()
}

impl Interface for Engine {
    fn lacks(&self) -> &'static [(Feature, &'static str)] {
        &[(Feature::Producers, "the service above a Log recognizes retries")]
    }

    fn append(&self, _: &Target, values: &[&[u8]], conditions: Conditions) -> Coded<Ack> {
        let records: Vec<_> = values.iter().map(|value| NewRecord::new(value)).collect();
        let expected_offset = conditions.expected_offset.map(Offset);
        let batch = Append { expected_offset, ..Append::new(&records) };
        let appended = self.0.append(&batch).map_err(code)?;
        Ok(Ack { offsets: (appended.first_offset.0, appended.last_offset.0), is_duplicate: false })
    }

    fn read(&self, _: &Target, offset: u64) -> Coded<Vec<u8>> {
        self.0.read(Offset(offset)).map(|record| record.value).map_err(code)
    }

    fn range(&self, _: &Target, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
        let mut scan = self.0.scan(Offset(from)).map_err(code)?;
        let mut records = Vec::new();
        while scan.position() < Offset(to) {
            let Some(record) = scan.next_record() else { break };
            let record = record.map_err(code)?;
            records.push((record.offset.0, record.value.to_vec()));
        }
        Ok(records)
    }

    fn tail(&self, log: &Target, from: u64) -> Tail<'_> {
        let log = log.clone();
        let mut next = from;
        Box::new(move || {
            assert!(self.0.wait_for(Offset(next), PATIENCE), "the record never came");
            next += 1;
            self.read(&log, next - 1)
        })
    }

    fn bounds(&self, _: &Target) -> Coded<(u64, u64)> {
        Ok((self.0.lowest_offset().0, self.0.next_offset().0))
    }

    /// A `Log` never removes its active segment, so emptying it takes two calls.
    fn truncate(&self, _: &Target, before: u64) -> Coded<u64> {
        if Offset(before) == self.0.next_offset() {
            self.0.seal().map_err(code)?;
        }
        self.0.truncate_before(Offset(before)).map(|lowest| lowest.0).map_err(code)
    }
}
