//! Checks that the members' logs agree with each other and with the responses to proposals.

use std::collections::{BTreeMap, BTreeSet};

use crate::log::node::replica::Replica;
use crate::log::node::wal::StoredPayload;
use crate::log::{Offset, Record, Verdict};
use crate::service::{Batch, NewRecord};

use super::cluster::{Cluster, MEMBERS, Response};
use super::rounds::Outcome;

/// The records that anybody could read, and the responses to those who proposed them.
#[derive(Debug, Default)]
pub(super) struct History {
    /// The records by offset. A member may have removed the first ones meanwhile.
    records: BTreeMap<u64, Record>,
    /// The offsets of acknowledged batches.
    appended: BTreeMap<String, Offset>,
    /// Batches that were rejected.
    rejected: BTreeSet<String>,
    n_unknown: usize,
}

/// A batch with its name in each record.
pub(super) fn batch(name: &str, n_records: usize, expected_offset: Option<Offset>) -> Batch {
    let record = |number| NewRecord::new(format!("{name} {number} {n_records} {:0300}", 0));
    Batch { records: (0..n_records).map(record).collect(), expected_offset }
}

impl History {
    /// Notes the response to a batch.
    pub(super) fn note_response(&mut self, name: &str, response: &Response) {
        match response {
            Response::Decided(Outcome::Appended(first)) => {
                let earlier = self.appended.insert(name.to_owned(), *first);
                assert_eq!(earlier, None, "each batch has its own name");
            }
            Response::Decided(Outcome::Mismatch(_)) | Response::Rejected => {
                self.rejected.insert(name.to_owned());
            }
            Response::Unknown => self.n_unknown += 1,
        }
    }

    /// Notes what users see of a log. No two members may show different records.
    fn see(&mut self, replica: &Replica) {
        let scan = replica.with_log(replica.default_log(), |log| log.committed().scan(Offset(0)));
        let mut scan = scan.expect("a scan");
        while let Some(record) = scan.next_record() {
            let record = record.expect("an intact record").to_record();
            let known = self.records.entry(record.offset.0).or_insert_with(|| record.clone());
            assert_eq!(*known, record, "member {}", replica.wal().identity().node);
        }
    }

    /// Whether all batches are whole and there once at most, and each response is true.
    fn check(&self) {
        let mut batches: BTreeMap<&str, u64> = BTreeMap::new();
        let mut records = self.records.iter();
        let mut next_offset = 0;
        while let Some((&first, record)) = records.next() {
            assert_eq!(first, next_offset, "no offset is missing");
            next_offset += 1;
            let text = str::from_utf8(&record.value).expect("text");
            let [name, number, n_records, _] = text.split(' ').collect::<Vec<_>>()[..] else {
                continue;
            };
            assert_eq!(number, "0", "a batch begins with its first record: {name}");
            let n_records: u64 = n_records.parse().expect("a number of records");
            for number in 1..n_records {
                let (_, record) = records.next().expect("the rest of the batch");
                let expected = format!("{name} {number} {n_records} ");
                assert!(record.value.starts_with(expected.as_bytes()), "half a batch: {name}");
                next_offset += 1;
            }
            assert_eq!(batches.insert(name, first), None, "batch {name} is there twice");
        }
        for (name, first) in &self.appended {
            assert_eq!(batches.get(&name[..]), Some(&first.0), "batch {name} was acknowledged");
        }
        for name in &self.rejected {
            assert_eq!(batches.get(&name[..]), None, "batch {name} was refused");
        }
    }

    /// Lets the cluster recover, compares all logs with each other and with the responses, and prints the numbers.
    pub(super) async fn conclude(mut self, name: &str, cluster: Cluster) {
        cluster.recover().await;
        let logs = MEMBERS.map(|member| cluster.log(member));
        for member in MEMBERS {
            self.see(&cluster.replica(member));
        }
        self.check();
        let first = logs.iter().filter_map(|log| log.boundary().last).map(|id| id.index + 1).max();
        let entries = logs.each_ref().map(|log| {
            let end = log.committed().map_or(0, |committed| committed.index + 1);
            log.entries(first.unwrap_or(0)..end, u64::MAX).expect("the entries of an intact log")
        });
        for others in &entries[1..] {
            for (entry, other) in entries[0].iter().zip(others) {
                assert_eq!(entry.id, other.id);
                if let StoredPayload::Control(_) = entry.payload {
                    assert_eq!(entry.payload, other.payload);
                }
            }
        }
        drop(logs);
        for member in MEMBERS {
            cluster.stop(member).await;
            let report = crate::log::verify(&cluster.path(member), &|_| {}).expect("a report");
            assert_eq!(report.verdict(), Verdict::Sound, "{:?}", report.findings);
        }
        println!(
            "{name}: {} records on three members, {} batches acknowledged, {} rejected, {} unknown: 0 lost, 0 wrong",
            self.records.len(),
            self.appended.len(),
            self.rejected.len(),
            self.n_unknown
        );
    }
}
