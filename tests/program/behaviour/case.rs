//! One run of a rule: the interface under test, and a log to use.

use std::fmt::Debug;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use proglog::log::{CursorUpdate, Expected, LogSettings, Offset};

use crate::behaviour::deployments::{Deployment, Route};
use crate::behaviour::interfaces::{
    Ack, Coded, Conditions, Cursor, Feature, Http, Interface, Sender, Tail, Target,
};
use crate::kafka::Connection;
use crate::waiting::{PATIENCE, retry};

/// A value that fills a segment, so that truncation and retention remove records one by one.
pub(crate) const SEGMENT_FILLER: &[u8] = &[7; 900];

/// Returns a number that no other call gets, for names and ids.
pub(crate) fn unique() -> u64 {
    static N_GIVEN: AtomicU64 = AtomicU64::new(0);
    N_GIVEN.fetch_add(1, Ordering::Relaxed)
}

pub(crate) fn unused_name() -> String {
    format!("log-{}", unique())
}

/// The context of a rule.
pub(crate) struct Case<'a> {
    /// The interface under test.
    pub(crate) via: &'a dyn Interface,
    /// Another way to the same logs, in a cluster through another node. It has the features that `via` may lack.
    pub(crate) other: &'a dyn Interface,
    deployment: &'a Deployment,
    route: &'a Route,
    uses_default_log: bool,
}

impl<'a> Case<'a> {
    pub(crate) fn on_named_log(deployment: &'a Deployment, route: &'a Route) -> Case<'a> {
        Case { via: &*route.via, other: &*route.other, deployment, route, uses_default_log: false }
    }

    pub(crate) fn on_default_log(deployment: &'a Deployment, route: &'a Route) -> Case<'a> {
        Case { uses_default_log: true, ..Case::on_named_log(deployment, route) }
    }

    /// Returns an empty log: the default log or a new one.
    pub(crate) fn log(&self) -> Log<'a> {
        if !self.uses_default_log {
            return self.new_log(LogSettings::default());
        }
        let target = Target::default_log();
        let (lowest, next) = self.other.bounds(&target).expect("the default log");
        assert_eq!(lowest, next, "the default log is empty");
        Log { base: next, ..self.named(&target.name) }
    }

    pub(crate) fn new_log(&self, settings: LogSettings) -> Log<'a> {
        let name = unused_name();
        self.via.create(&name, settings).expect("created");
        self.named(&name)
    }

    /// Returns the log that has this name at the time of each call.
    pub(crate) fn named(&self, name: &str) -> Log<'a> {
        let evictor = self.deployment.evictor.as_ref();
        Log { via: self.via, evictor, target: Target::named(name), base: 0 }
    }

    /// Returns the same log through the other interface.
    pub(crate) fn elsewhere(&self, log: &Log<'a>) -> Log<'a> {
        Log { via: self.other, ..log.clone() }
    }

    /// Connects to the coordinator of consumer groups.
    pub(crate) fn coordinator(&self) -> Connection {
        let address = self.deployment.coordinator.as_ref();
        Connection::to(address.expect("a deployment with Kafka's protocol"))
    }

    /// Asserts a rejection by the interface under test, with this stable code.
    #[track_caller]
    pub(crate) fn rejects<T: Debug>(&self, result: Coded<T>, code: &str) {
        assert_eq!(result.expect_err(code), self.via.spelling(code), "{code}");
    }

    /// Deletes all named logs and cursors, and empties the default log.
    pub(crate) fn clean_up(&self) {
        let default = Target::default_log();
        if !self.route.lacks.iter().any(|(feature, _)| *feature == Feature::Catalog) {
            for name in self.other.list().iter().filter(|name| **name != default.name) {
                self.other.delete(&Target::named(name)).expect("deleted");
            }
            for cursor in self.other.cursors(&default, None).expect("cursors") {
                self.other.delete_cursor(&default, &cursor.name, None).expect("deleted");
            }
        }
        let (lowest, next) = self.other.bounds(&default).expect("the default log");
        if lowest < next {
            assert_eq!(self.other.truncate(&default, next), Ok(next), "the log is emptied");
        }
    }
}

/// A log through one interface. Offsets count from the start of the case, since cases share the default log.
#[derive(Clone)]
pub(crate) struct Log<'a> {
    via: &'a dyn Interface,
    evictor: Option<&'a Http>,
    pub(crate) target: Target,
    base: u64,
}

impl<'a> Log<'a> {
    pub(crate) fn name(&self) -> &str {
        &self.target.name
    }

    /// Returns the same log, with calls that demand this id.
    pub(crate) fn with_id(&self, id: &str) -> Log<'a> {
        Log { target: Target { id: Some(id.to_owned()), ..self.target.clone() }, ..self.clone() }
    }

    pub(crate) fn absolute(&self, offset: u64) -> u64 {
        offset.saturating_add(self.base)
    }

    /// Returns the first and the last offset.
    pub(crate) fn append(&self, values: &[&[u8]]) -> Coded<(u64, u64)> {
        self.append_with(values, Conditions::default()).map(|ack| ack.offsets)
    }

    pub(crate) fn append_at(&self, expected: u64, values: &[&[u8]]) -> Coded<(u64, u64)> {
        let expected_offset = Some(self.absolute(expected));
        let conditions = Conditions { expected_offset, ..Conditions::default() };
        self.append_with(values, conditions).map(|ack| ack.offsets)
    }

    pub(crate) fn append_as(&self, sender: Sender, values: &[&[u8]]) -> Coded<(u64, u64)> {
        self.append_with(values, sender.into()).map(|ack| ack.offsets)
    }

    pub(crate) fn append_with(&self, values: &[&[u8]], conditions: Conditions) -> Coded<Ack> {
        let ack = self.via.append(&self.target, values, conditions)?;
        let (first, last) = ack.offsets;
        if let Some(leader) = self.evictor {
            leader.evict(&self.target, last);
        }
        Ok(Ack { offsets: (first - self.base, last - self.base), ..ack })
    }

    /// Appends records that take a segment each.
    pub(crate) fn fill(&self, n_segments: u64) {
        for _ in 0..n_segments {
            self.append(&[SEGMENT_FILLER]).expect("appended");
        }
    }

    pub(crate) fn read(&self, offset: u64) -> Coded<Vec<u8>> {
        self.via.read(&self.target, self.absolute(offset))
    }

    pub(crate) fn range(&self, from: u64, to: u64) -> Coded<Vec<(u64, Vec<u8>)>> {
        let records = self.via.range(&self.target, self.absolute(from), self.absolute(to))?;
        Ok(records.into_iter().map(|(offset, value)| (offset - self.base, value)).collect())
    }

    pub(crate) fn wait_for(&self, offset: u64) -> Coded<Vec<u8>> {
        self.via.wait_for(&self.target, self.absolute(offset))
    }

    pub(crate) fn tail(&self, from: u64) -> Tail<'a> {
        self.via.tail(&self.target, self.absolute(from))
    }

    pub(crate) fn bounds(&self) -> Coded<(u64, u64)> {
        let (lowest, next) = self.via.bounds(&self.target)?;
        Ok((lowest - self.base, next - self.base))
    }

    /// Waits until the lowest offset is at least this one, and returns it.
    pub(crate) fn wait_for_lowest(&self, wanted: u64) -> u64 {
        retry(&format!("the log begins at {wanted}"), Duration::from_millis(50), PATIENCE, || {
            let (lowest, _) = self.bounds().expect("the log");
            if lowest >= wanted { Ok(lowest) } else { Err(format!("but at {lowest}")) }
        })
    }

    pub(crate) fn truncate(&self, before: u64) -> Coded<u64> {
        Ok(self.via.truncate(&self.target, self.absolute(before))? - self.base)
    }

    /// Returns an update for [`Interface::set_cursors`].
    pub(crate) fn update(&self, mut update: CursorUpdate) -> (Target, CursorUpdate) {
        update.offset = Offset(self.absolute(update.offset.0));
        if let Expected::At(offset) = &mut update.expected {
            *offset = Offset(self.absolute(offset.0));
        }
        (self.target.clone(), update)
    }

    pub(crate) fn update_cursor(&self, update: CursorUpdate) -> Coded<Cursor> {
        Ok(self.relative(self.via.set_cursors(&[self.update(update)])?.remove(0)))
    }

    pub(crate) fn set_cursor(&self, name: &str, offset: u64) -> Coded<Cursor> {
        self.update_cursor(CursorUpdate::new(name, Offset(offset)))
    }

    pub(crate) fn cursor(&self, name: &str) -> Coded<Cursor> {
        Ok(self.relative(self.via.cursors(&self.target, Some(name))?.remove(0)))
    }

    /// Returns the name and the offset of each cursor, as in "a=1 b=0".
    pub(crate) fn cursors(&self) -> Coded<String> {
        let cursors = self.via.cursors(&self.target, None)?.into_iter();
        let cursors =
            cursors.map(|cursor| format!("{}={}", cursor.name, cursor.offset - self.base));
        Ok(Vec::from_iter(cursors).join(" "))
    }

    pub(crate) fn delete_cursor(&self, name: &str, expected: Option<u64>) -> Coded<()> {
        self.via.delete_cursor(&self.target, name, expected.map(|offset| self.absolute(offset)))
    }

    fn relative(&self, cursor: Cursor) -> Cursor {
        Cursor { offset: cursor.offset - self.base, ..cursor }
    }
}
