//! `LocalLogSet` and `ClusterLogSet`: the library's logs for async callers.

use std::sync::Arc;

use proglog::cluster::ClusterLogSet;
use proglog::log::{CursorUpdate, Expected, LogError, LogId, LogName, LogSettings, Offset};
use proglog::service::{
    Batch, CommitLog, LocalLogSet, NewRecord, Producer, ScanLimits, ServiceError,
};

use super::{
    Ack, Coded, Conditions, Cursor, Feature, Interface, Sender, Summary, Tail, Target, block_on,
};
use crate::nodes::all_records;

pub(crate) struct Library<Set>(pub(crate) Arc<Set>);

fn code(error: impl Into<ServiceError>) -> String {
    error.into().code().to_owned()
}

fn call<T>(work: impl Future<Output = Result<T, ServiceError>>) -> Coded<T> {
    block_on(work).map_err(code)
}

pub(super) fn log_name(name: &str) -> Coded<LogName> {
    LogName::new(name).map_err(|error| code(LogError::from(error)))
}

fn log_id(log: &Target) -> Option<LogId> {
    log.id.as_deref().map(|id| LogId::parse(id).expect("an id"))
}

pub(super) fn batch(values: &[&[u8]], conditions: Conditions) -> Batch {
    let records = values.iter().map(|value| NewRecord::new(value.to_vec())).collect();
    Batch { records, expected_offset: conditions.expected_offset.map(Offset) }
}

fn producer(sender: Sender) -> Coded<Producer> {
    let producer = match sender {
        Sender::Producer { id, epoch, sequence } => {
            Producer::new("", &id.to_be_bytes(), epoch.into(), sequence.into())
        }
        Sender::Key(key) => Producer::key("", &key.to_be_bytes()),
    };
    producer.map_err(|error| code(LogError::from(error)))
}

fn append(log: &impl CommitLog, values: &[&[u8]], conditions: Conditions) -> Coded<Ack> {
    let batch = batch(values, conditions);
    let not_before = conditions.not_before.map(Offset);
    let pending = match conditions.sender {
        Some(sender) => call(log.submit_as(batch, producer(sender)?.not_before(not_before)))?,
        None => call(log.submit(batch))?,
    };
    let receipt = call(pending.receipt())?;
    let offsets = (receipt.appended.first_offset.0, receipt.appended.last_offset.0);
    Ok(Ack { offsets, is_duplicate: receipt.is_duplicate })
}

fn range(log: &impl CommitLog, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
    let limits = ScanLimits { end: Some(Offset(to)), ..all_records() };
    let mut records = Vec::new();
    let mut position = Offset(from);
    while position < Offset(to) {
        let chunk = call(log.scan(position, limits))?;
        if chunk.records.is_empty() {
            break;
        }
        records.extend(chunk.records.iter().map(|record| (record.offset.0, record.value.to_vec())));
        position = chunk.next;
    }
    Ok(records)
}

fn tail<'a>(log: impl CommitLog, from: u64) -> Tail<'a> {
    let mut next = Offset(from);
    Box::new(move || {
        call(log.wait_for(next))?;
        let record = call(log.read(next))?;
        next = next.next();
        Ok(record.value.to_vec())
    })
}

/// The two types have the same methods, but no common trait.
macro_rules! interface {
    ($set:ty) => {
        impl Library<$set> {
            fn get(&self, log: &Target) -> Coded<impl CommitLog + use<>> {
                call(self.0.get(&log_name(&log.name)?, log_id(log)))
            }
        }

        impl Interface for Library<$set> {
            fn lacks(&self) -> &'static [(Feature, &'static str)] {
                &[
                    (Feature::ChangingSettings, "the log sets have no public method for it"),
                    (Feature::StartingCompaction, "only the program serves Kafka's protocol"),
                    (Feature::Topics, "the log sets have only methods for single logs"),
                    (Feature::Groups, "only the program has a coordinator"),
                ]
            }

            fn append(&self, log: &Target, values: &[&[u8]], with: Conditions) -> Coded<Ack> {
                append(&self.get(log)?, values, with)
            }

            fn read(&self, log: &Target, offset: u64) -> Coded<Vec<u8>> {
                Ok(call(self.get(log)?.read(Offset(offset)))?.value.to_vec())
            }

            fn range(&self, log: &Target, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
                range(&self.get(log)?, from, to)
            }

            fn tail(&self, log: &Target, from: u64) -> Tail<'_> {
                tail(self.get(log).expect("the log"), from)
            }

            fn bounds(&self, log: &Target) -> Coded<(u64, u64)> {
                call(self.get(log)?.latest_info()).map(|info| (info.lowest.0, info.next.0))
            }

            fn truncate(&self, log: &Target, before: u64) -> Coded<u64> {
                Ok(call(self.get(log)?.truncate_before(Offset(before)))?.0)
            }

            fn create(&self, name: &str, settings: LogSettings) -> Coded<Summary> {
                call(self.0.create(&log_name(name)?, settings)).map(Summary::from)
            }

            fn describe(&self, name: &str) -> Coded<Summary> {
                let name = log_name(name)?;
                let found = call(self.0.list(None, 1, move |listed| *listed == name))?.pop();
                found.map(Summary::from).ok_or_else(|| "no_such_log".to_owned())
            }

            /// The library doesn't say whether a page follows, so this asks for one.
            fn page(&self, after: Option<&str>, limit: u32) -> (Vec<String>, Option<String>) {
                let list = |after, limit| call(self.0.list(after, limit, |_| true)).expect("logs");
                let logs = list(after.map(|name| log_name(name).expect("a name")), limit as usize);
                let last = logs.last().map(|log| log.name.clone());
                let next_after = last.filter(|last| !list(Some(last.clone()), 1).is_empty());
                let names = logs.iter().map(|log| log.name.to_string()).collect();
                (names, next_after.map(|name| name.to_string()))
            }

            fn delete(&self, log: &Target) -> Coded<()> {
                call(self.0.delete(&log_name(&log.name)?, log_id(log)))
            }

            fn cursors(&self, log: &Target, only: Option<&str>) -> Coded<Vec<Cursor>> {
                let only = only.map(str::to_owned);
                let cursors = call(self.0.cursors(&log_name(&log.name)?, log_id(log), only))?;
                Ok(cursors.into_iter().map(Cursor::from).collect())
            }

            fn set_cursors(&self, updates: &[(Target, CursorUpdate)]) -> Coded<Vec<Cursor>> {
                let updates = updates
                    .iter()
                    .map(|(log, update)| Ok((log_name(&log.name)?, log_id(log), update.clone())));
                let cursors = call(self.0.set_cursors(updates.collect::<Coded<_>>()?))?;
                Ok(cursors.into_iter().map(Cursor::from).collect())
            }

            fn delete_cursor(&self, log: &Target, name: &str, at: Option<u64>) -> Coded<()> {
                let expected = at.map_or(Expected::Any, |offset| Expected::At(Offset(offset)));
                let log_name = log_name(&log.name)?;
                call(self.0.delete_cursor(&log_name, log_id(log), name.to_owned(), expected))
            }
        }
    };
}

interface!(LocalLogSet);
interface!(ClusterLogSet);
