//! Who makes a change, and the line that this leaves in the server's log.

use std::net::SocketAddr;

use super::event::Event;
use crate::error::StableCode;
use crate::log::access::{AccessChange, AccessOutcome};
use crate::log::{GroupReset, LogName, Offset, ResetOptions};
use crate::service::error::ServiceError;

/// The target of these lines. The program prints them without `--verbose`.
pub(crate) const AUDIT: &str = "proglog::audit";

/// The line of a reset has the offsets of at most this many partitions.
const MAX_LISTED_PARTITIONS: usize = 100;

/// The client that makes a change. The default is the server itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Actor {
    protocol: Option<&'static str>,
    pub(super) address: Option<SocketAddr>,
    /// The subject is empty if the client has no credentials.
    subject: String,
    /// A stored user may have the name of a token or a certificate, so the line tells them apart.
    is_stored_user: bool,
}

/// A change that has been requested. If this is dropped with its event, the outcome isn't known.
struct PendingChange<'a> {
    actor: &'a Actor,
    event: Option<Event>,
}

impl Drop for PendingChange<'_> {
    fn drop(&mut self) {
        if let Some(event) = &self.event {
            self.actor.write("it is unknown whether ", event);
        }
    }
}

impl Actor {
    pub(crate) fn new(
        protocol: &'static str,
        address: Option<SocketAddr>,
        subject: &str,
        is_stored_user: bool,
    ) -> Actor {
        Actor { protocol: Some(protocol), address, subject: subject.to_owned(), is_stored_user }
    }

    /// Logs a change that has been made.
    pub(crate) fn log(&self, event: &Event) {
        self.write("", event);
    }

    /// Makes a change, and logs its event, if it has one, unless the change is rejected.
    pub(crate) async fn record<T>(
        &self,
        event: impl Into<Option<Event>>,
        change: impl Future<Output = Result<T, ServiceError>>,
    ) -> Result<T, ServiceError> {
        self.record_with(event.into(), change, |_, _| {}).await
    }

    /// Like [`Actor::record`], for a truncation, which returns the new log start offset.
    pub(crate) async fn record_truncation(
        &self,
        log: &LogName,
        truncation: impl Future<Output = Result<Offset, ServiceError>>,
    ) -> Result<Offset, ServiceError> {
        let add_start = |event: &mut Event, lowest: &Offset| {
            event.detail = Some(format!("it starts at offset {lowest}"));
        };
        self.record_with(Some(Event::log_truncated(log)), truncation, add_start).await
    }

    /// Like [`Actor::record`], for the reset of a group. The line has the previous offsets, so that it can be undone.
    pub(crate) async fn record_reset(
        &self,
        group: &str,
        topic: &LogName,
        options: ResetOptions,
        reset: impl Future<Output = Result<GroupReset, ServiceError>>,
    ) -> Result<GroupReset, ServiceError> {
        if options.dry_run {
            return reset.await;
        }
        let add_moves = |event: &mut Event, reset: &GroupReset| event.detail = Some(moves(reset));
        self.record_with(Some(Event::group_reset(group, topic)), reset, add_moves).await
    }

    /// Like [`Actor::record`], for a change of rules or users. Each one that has changed gets a line.
    pub(crate) async fn record_access(
        &self,
        change: &AccessChange,
        commit: impl Future<Output = Result<Vec<AccessOutcome>, ServiceError>>,
    ) -> Result<Vec<AccessOutcome>, ServiceError> {
        let mut pending =
            PendingChange { actor: self, event: Some(Event::access_requested(change)) };
        let result = commit.await;
        if !result.as_ref().is_err_and(may_have_changed) {
            pending.event = None;
        }
        let outcomes = result?;
        Event::of_access_change(change, &outcomes).iter().for_each(|event| self.log(event));
        Ok(outcomes)
    }

    /// A change goes on if its request is dropped, as at a deadline or a disconnect, so that leaves a line, too.
    async fn record_with<T>(
        &self,
        event: Option<Event>,
        change: impl Future<Output = Result<T, ServiceError>>,
        add_result: impl FnOnce(&mut Event, &T),
    ) -> Result<T, ServiceError> {
        let mut pending = PendingChange { actor: self, event };
        let result = change.await;
        if !result.as_ref().is_err_and(may_have_changed)
            && let Some(mut event) = pending.event.take()
            && let Ok(value) = &result
        {
            add_result(&mut event, value);
            self.log(&event);
        }
        result
    }

    fn write(&self, prefix: &str, event: &Event) {
        // Fields that are strings are printed in quotes, with their control characters escaped.
        tracing::info!(
            target: AUDIT,
            topic = event.topic.as_deref(),
            log = event.log.as_deref(),
            group = event.group.as_deref(),
            cursor = event.cursor.as_deref(),
            transactional_id = event.transactional_id.as_deref(),
            detail = event.detail.as_deref(),
            count = event.count,
            protocol = self.protocol.map(tracing::field::display),
            client = self.address.map(tracing::field::display),
            subject = (!self.subject.is_empty()).then_some(self.subject.as_str()),
            stored_user = self.is_stored_user.then_some(true),
            "{prefix}{}",
            event.message
        );
    }
}

fn may_have_changed(error: &ServiceError) -> bool {
    error.code == StableCode::AnswerLost || error.code == StableCode::Io
}

fn moves(reset: &GroupReset) -> String {
    let mut moves = Vec::new();
    for moved in reset.partitions.iter().take(MAX_LISTED_PARTITIONS) {
        let from = moved.previous.map(|offset| format!(" from {offset}")).unwrap_or_default();
        moves.push(format!("partition {}{from} to {}", moved.partition, moved.offset));
    }
    if reset.partitions.len() > MAX_LISTED_PARTITIONS {
        moves.push(format!("and {} more", reset.partitions.len() - MAX_LISTED_PARTITIONS));
    }
    moves.join(", ")
}
