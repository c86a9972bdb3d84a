//! The library's client, over gRPC.

use std::collections::VecDeque;

use proglog::client::{Client, ClientConfig, ClientError, RecordsOptions};
use proglog::log::{CursorUpdate, LogSettings, Offset};
use proglog::service::{Batch, NewRecord};
use proglog::testing::private_methods::*;

use super::log_name;
use super::{
    Ack, Coded, Conditions, Cursor, Feature, Groups, Interface, Summary, Tail, Target, Topics,
    block_on, lacking,
};

pub(crate) struct RustClient(pub(super) Client);

pub(super) fn call<T>(work: impl Future<Output = Result<T, ClientError>>) -> Coded<T> {
    block_on(work).map_err(|error| error.code().to_owned())
}

impl RustClient {
    pub(crate) fn new(address: &str) -> RustClient {
        RustClient(call(Client::connect(address, ClientConfig::default())).expect("connected"))
    }

    fn of(&self, log: &Target) -> Coded<Client> {
        Ok(self.0.log(&log_name(&log.name)?))
    }
}

impl Interface for RustClient {
    fn lacks(&self) -> &'static [(Feature, &'static str)] {
        &[
            (Feature::Truncation, "the client has no public method for it"),
            (Feature::Paging, "the client returns all pages"),
            (Feature::ChangingSettings, "the client replaces all settings at once"),
            (Feature::LogIds, "the client chooses the id itself; see tests/program/client"),
            (Feature::AtomicCursors, "the client sets one cursor in a call"),
            (
                Feature::Producers,
                "the client chooses its producers itself; see tests/program/client",
            ),
        ]
    }

    fn groups(&self) -> &dyn Groups {
        self
    }

    fn append(&self, log: &Target, values: &[&[u8]], conditions: Conditions) -> Coded<Ack> {
        let appended = call(self.of(log)?.append(batch(values, conditions)))?;
        Ok(Ack { offsets: (appended.first_offset.0, appended.last_offset.0), is_duplicate: false })
    }

    fn read(&self, log: &Target, offset: u64) -> Coded<Vec<u8>> {
        Ok(call(self.of(log)?.read(Offset(offset)))?.value.to_vec())
    }

    fn range(&self, log: &Target, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
        let options = RecordsOptions { end: Some(Offset(to)), ..RecordsOptions::default() };
        let mut chunks = self.of(log)?.records(Offset(from), options);
        let mut records = Vec::new();
        while let Some(chunk) = call(chunks.next_chunk())? {
            records.extend(chunk.records.iter().map(|it| (it.offset.0, it.value.to_vec())));
        }
        Ok(records)
    }

    fn tail(&self, log: &Target, from: u64) -> Tail<'_> {
        let options = RecordsOptions { follow: true, ..RecordsOptions::default() };
        let mut chunks = self.of(log).expect("a name").records(Offset(from), options);
        let mut received = VecDeque::new();
        Box::new(move || {
            while received.is_empty() {
                received.extend(call(chunks.next_chunk())?.expect("no end").records);
            }
            Ok(received.pop_front().expect("a record").value.to_vec())
        })
    }

    fn bounds(&self, log: &Target) -> Coded<(u64, u64)> {
        call(self.of(log)?.info(&[])).map(|status| (status.lowest.0, status.next.0))
    }

    fn create(&self, name: &str, settings: LogSettings) -> Coded<Summary> {
        call(self.0.create_log(&log_name(name)?, settings)).map(Summary::from)
    }

    fn describe(&self, name: &str) -> Coded<Summary> {
        let found = call(self.0.list_logs())?.into_iter().find(|log| log.name.as_str() == name);
        found.map(Summary::from).ok_or_else(|| "no_such_log".to_owned())
    }

    fn list(&self) -> Vec<String> {
        call(self.0.list_logs()).expect("logs").iter().map(|log| log.name.to_string()).collect()
    }

    fn delete(&self, log: &Target) -> Coded<()> {
        call(self.0.delete_log(&log_name(&log.name)?))
    }

    fn topics(&self) -> &dyn Topics {
        self
    }

    fn cursors(&self, log: &Target, only: Option<&str>) -> Coded<Vec<Cursor>> {
        let client = self.of(log)?;
        let cursors = match only {
            Some(name) => vec![call(client.cursor(name))?.ok_or("no_such_cursor")?],
            None => call(client.cursors())?,
        };
        Ok(cursors.into_iter().map(Cursor::from).collect())
    }

    fn set_cursors(&self, updates: &[(Target, CursorUpdate)]) -> Coded<Vec<Cursor>> {
        let [(log, update)] = updates else { lacking(Feature::AtomicCursors) };
        Ok(vec![call(self.of(log)?.set_cursor(update.clone()))?.into()])
    }

    fn delete_cursor(&self, log: &Target, name: &str, expected: Option<u64>) -> Coded<()> {
        call(self.of(log)?.delete_cursor(name, expected.map(Offset)))
    }
}

impl Topics for RustClient {
    fn create_topic(&self, name: &str, n_partitions: u32, settings: LogSettings) -> Coded<()> {
        call(self.0.create_topic(&log_name(name)?, n_partitions, settings)).map(drop)
    }

    fn grow_topic(&self, name: &str, n_partitions: u32) -> Coded<()> {
        call(self.0.grow_topic(&log_name(name)?, n_partitions)).map(drop)
    }

    fn delete_topic(&self, name: &str) -> Coded<()> {
        call(self.0.delete_topic(&log_name(name)?))
    }

    fn n_partitions(&self, name: &str) -> Coded<u32> {
        Ok(call(self.0.describe_topic(&log_name(name)?))?.partitions().len() as u32)
    }

    fn topic_names(&self) -> Vec<String> {
        let topics = call(self.0.list_topics()).expect("topics");
        topics.iter().map(|topic| topic.name.to_string()).collect()
    }
}

fn batch(values: &[&[u8]], conditions: Conditions) -> Batch {
    let records = values.iter().map(|value| NewRecord::new(value.to_vec())).collect();
    Batch { records, expected_offset: conditions.expected_offset.map(Offset) }
}
