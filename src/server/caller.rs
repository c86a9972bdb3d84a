//! What the caller of an admitted request may do, for all protocols alike.
//!
//! A request that lasts gets a [`Lease`], which ends it when its permission is revoked.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;

use super::lease::{Lease, LeasedBody, RECHECK_INTERVAL, RejectionTrailers};
use crate::log::{Catalog, LogEntry, LogName};
use crate::security::{
    ANONYMOUS, AccessError, Action, Guard, Identity, Need, Resource, Session, Subject,
};
use crate::service::audit::Actor;
use crate::service::{GroupAccess, Logs};

/// The permissions on a log that clients are shown, each with the needs that it stands for.
const PERMISSIONS: [(Action, &[Need]); 3] = [
    (Action::Produce, &[Need::Append]),
    (Action::Consume, &[Need::Read]),
    (Action::Admin, &[Need::Configure, Need::Grow, Need::Truncate]),
];

/// The caller of an admitted request, and the log that it names.
#[derive(Clone, Debug, Default)]
pub(super) struct Caller {
    /// `None` if the request needs no credentials.
    pub(super) identity: Option<(Arc<Guard>, Arc<Identity>)>,
    /// `None` unless it has logged in as a user, or with a token that a key file verifies.
    pub(super) session: Option<Session>,
    pub(super) log: LogName,
    /// `None` if the request needs no permission.
    pub(super) need: Option<Need>,
}

impl Caller {
    /// Whether it has no credentials and names no log.
    pub(super) fn is_plain(&self) -> bool {
        self.identity.is_none() && self.log.is_default()
    }

    /// The caller's subject; empty on a server without authentication.
    pub(super) fn name(&self) -> &str {
        self.identity.as_ref().and_then(|(_, identity)| identity.subject.name()).unwrap_or_default()
    }

    /// The caller, for the trace of its changes.
    pub(super) fn actor(&self, protocol: &'static str, address: Option<SocketAddr>) -> Actor {
        let is_stored = self.session.as_ref().is_some_and(Session::is_stored);
        Actor::new(protocol, address, self.name(), is_stored)
    }

    /// The name that the ids of its producers belong to. An anonymous producer has the same one as on a server without
    /// authentication, so that its retries are still recognized after a restart that adds logins to other ports.
    pub(super) fn producer_owner(&self) -> &str {
        match self.name() {
            ANONYMOUS => "",
            name => name,
        }
    }

    fn require_on(&self, resource: Resource<'_>, need: Need) -> Result<(), AccessError> {
        let Some((guard, identity)) = &self.identity else { return Ok(()) };
        guard.require_allowed(identity, resource, need)
    }

    fn may_on(&self, resource: Resource<'_>, need: Need) -> bool {
        let Some((guard, identity)) = &self.identity else { return true };
        guard.allows(identity, resource, need)
    }

    /// Checks a permission on any log.
    pub(super) fn require(&self, log: &LogName, need: Need) -> Result<(), AccessError> {
        self.require_on(Resource::Log(log), need)
    }

    /// Whether the caller has a permission on a log. A denial is neither counted nor logged.
    pub(super) fn may(&self, log: &LogName, need: Need) -> bool {
        self.may_on(Resource::Log(log), need)
    }

    /// Like [`Caller::may`], for an extra that a response does without while the stored rules aren't trusted.
    pub(super) fn surely_may(&self, log: &LogName, need: Need) -> bool {
        self.may_by_file(log, need) || self.may_by_stored_rules(Resource::Log(log), need)
    }

    /// Like [`Caller::surely_may`], on a consumer group.
    pub(super) fn surely_may_in_group(&self, group: &str, need: Need) -> bool {
        let Some((guard, identity)) = &self.identity else { return true };
        let on = Resource::Group(group);
        guard.file_allows(identity, on, need) || self.may_by_stored_rules(on, need)
    }

    pub(super) fn may_by_file(&self, log: &LogName, need: Need) -> bool {
        let Some((guard, identity)) = &self.identity else { return true };
        guard.file_allows(identity, Resource::Log(log), need)
    }

    fn may_by_stored_rules(&self, resource: Resource<'_>, need: Need) -> bool {
        let Some((guard, identity)) = &self.identity else { return false };
        guard.stored_allows(identity, resource, need) == Some(true)
    }

    /// Whether a check has failed only because the stored rules aren't trusted. The response must then be replaced by
    /// one that clients retry, because they give up after a denial, and believe a list that has gaps.
    pub(super) fn lacked_trust(&self) -> bool {
        self.identity.as_ref().is_some_and(|(_, identity)| identity.lacked_trust())
    }

    /// Checks that a response may be sent, which has taken this long. A read may have waited for records until after
    /// its permission was revoked.
    pub(super) fn confirm_response(&self, took: Duration) -> Result<(), AccessError> {
        if self.lacked_trust() {
            return Err(AccessError::Untrusted);
        }
        if self.need == Some(Need::Read) && took >= RECHECK_INTERVAL {
            return self.require(&self.log, Need::Read);
        }
        Ok(())
    }

    /// Whether the caller may know of a log.
    pub(super) fn may_see(&self, log: &LogName) -> bool {
        self.may(log, Need::SeeTopic)
    }

    /// Checks what deleting a topic needs, beyond [`Need::DeleteTopic`]. During a restore, it would cancel that.
    pub(super) fn require_topic_deletion(
        &self,
        logs: &Logs,
        topic: &LogName,
    ) -> Result<(), AccessError> {
        let is_plain = logs.backend.cached_catalog().is_none_or(|it| !it.is_restoring(topic));
        if is_plain { Ok(()) } else { self.require(topic, Need::InFile(Action::Admin)) }
    }

    /// Checks that a change of a group's offset in this log moves or deletes no plain cursor of the same name, unless
    /// the caller may use cursors.
    pub(super) fn require_cursor(&self, group: &str, log: &LogEntry) -> Result<(), AccessError> {
        if log.cursor(group).is_none_or(|cursor| cursor.is_group) {
            return Ok(());
        }
        // The request may not have named the log.
        self.require(&log.name, Need::InFile(Action::Consume)).map_err(|_| {
            let needed = "the permission `consume` in the policy file, since a plain cursor has the group's name";
            AccessError::Denied { needed: needed.to_owned() }
        })
    }

    /// Like [`Caller::require_cursor`], for all logs that `is_changed` accepts.
    pub(super) fn require_cursors(
        &self,
        catalog: &Catalog,
        group: &str,
        is_changed: impl Fn(&LogName) -> bool,
    ) -> Result<(), AccessError> {
        let mut changed = catalog.logs_with_cursor(group).filter(|log| is_changed(&log.name));
        changed.try_for_each(|log| self.require_cursor(group, log))
    }

    /// Checks a permission on the cluster, which is `*` in the policy file.
    pub(super) fn require_for_all(&self, need: Need) -> Result<(), AccessError> {
        self.require_on(Resource::Cluster, need)
    }

    /// Like [`Caller::require_for_all`], but a denial is neither counted nor logged.
    pub(super) fn may_for_all(&self, need: Need) -> bool {
        self.may_on(Resource::Cluster, need)
    }

    /// Checks a permission on a consumer group.
    pub(super) fn require_group(&self, group: &str, need: Need) -> Result<(), AccessError> {
        self.require_on(Resource::Group(group), need)
    }

    /// Like [`Caller::require_group`], but a denial is neither counted nor logged.
    pub(super) fn may_in_group(&self, group: &str, need: Need) -> bool {
        self.may_on(Resource::Group(group), need)
    }

    /// Whether the caller may delete a group's offset in a log, as part of deleting the group. The policy file asks for
    /// a permission on the log, but Kafka only for the one on the group.
    pub(super) fn may_delete_with_group(&self, group: &str, log: &LogName) -> bool {
        self.surely_may_delete_with_group(group, log) || self.may(log, Need::Read)
    }

    /// Like [`Caller::may_delete_with_group`], for an extra as in [`Caller::surely_may`].
    pub(super) fn surely_may_delete_with_group(&self, group: &str, log: &LogName) -> bool {
        (!log.is_default() && self.may_by_stored_rules(Resource::Group(group), Need::DeleteGroup))
            || self.surely_may(log, Need::Read)
    }

    /// Like [`Caller::may_delete_with_group`], but a denial is counted and logged. The request hasn't named the log, so
    /// the error does so only if the caller may know of it.
    pub(super) fn require_log_of_group(
        &self,
        group: &str,
        log: &LogName,
    ) -> Result<(), AccessError> {
        if self.may_delete_with_group(group, log) {
            return Ok(());
        }
        match self.require(log, Need::Read) {
            Err(AccessError::Denied { .. }) if !self.may_see(log) => {
                let needed = "the permission `consume` on all topics of the group".to_owned();
                Err(AccessError::Denied { needed })
            }
            checked => checked,
        }
    }

    /// Checks a permission on a transactional id.
    pub(super) fn require_transaction(&self, id: &str, need: Need) -> Result<(), AccessError> {
        self.require_on(Resource::TransactionalId(id), need)
    }

    /// Whether the caller may know of a transactional id. A denial is neither counted nor logged.
    pub(super) fn may_see_transaction(&self, id: &str) -> bool {
        self.may_on(Resource::TransactionalId(id), Need::SeeTransaction)
    }

    /// Whether a backup by the caller gets a transactional id. `consume` is enough, as for all else in a backup.
    pub(super) fn may_back_up_transaction(&self, id: &str) -> bool {
        let mut actions = [Action::Consume, Action::Produce, Action::Admin].into_iter();
        actions.any(|action| self.may_on(Resource::TransactionalId(id), Need::InFile(action)))
    }

    /// When its credentials expire, in Unix seconds.
    pub(super) fn expires_at_s(&self) -> Option<u64> {
        match self.identity.as_ref()?.1.subject {
            Subject::Named { expires_at_s, .. } => expires_at_s,
            Subject::Anonymous => None,
        }
    }

    /// The names of the actions that the caller is allowed on a log.
    pub(super) fn permissions(&self, log: &LogName) -> Vec<String> {
        let has = |needs: &[Need]| needs.iter().all(|need| self.surely_may(log, *need));
        let allowed = PERMISSIONS.into_iter().filter(|(_, needs)| has(needs));
        allowed.map(|(action, _)| action.to_string()).collect()
    }

    /// Whether the caller may create a topic of some name. A custom model's patterns can be anything, so the names of
    /// `known` topics are tried, too.
    pub(super) fn may_create_topics<'a>(
        &self,
        mut known: impl Iterator<Item = &'a LogName>,
    ) -> bool {
        let Some((guard, _)) = &self.identity else { return true };
        let may_create = |name: &LogName| self.surely_may(name, Need::CreateTopic);
        known.any(may_create) || guard.sample_topics().iter().any(may_create)
    }

    /// Whether the caller may read a log but not use its cursors, which no stored rule can allow.
    pub(super) fn lacks_cursors(&self, log: &LogName) -> bool {
        self.surely_may(log, Need::Read) && !self.may_by_file(log, Need::InFile(Action::Consume))
    }

    /// The permission to renew while the caller sends.
    pub(super) fn lease(&self) -> Option<Lease> {
        let permission = self.need.map(|need| (self.log.clone(), need));
        let identity =
            self.identity.as_ref().filter(|_| permission.is_some() || self.session.is_some())?;
        Some(Lease::new(identity.clone(), self.session.clone(), permission))
    }

    /// Attaches the caller's name to the response. While records are being streamed, checks the permission again each
    /// second, and ends the body with `end(rejection)` when it is revoked. Responses to appends and to admin requests
    /// are never aborted: their callers must learn the outcome.
    pub(super) fn guard_response(self, mut response: Response, end: RejectionTrailers) -> Response {
        let is_read = !matches!(self.need.map(Need::action), Some(Action::Produce | Action::Admin));
        let lease = is_read.then(|| self.lease()).flatten();
        if let Some((_, identity)) = self.identity {
            response.extensions_mut().insert(identity);
        }
        let Some(lease) = lease else { return response };
        response.map(|body| Body::new(LeasedBody::new(body, lease, end)))
    }
}

impl GroupAccess for Caller {
    fn may_use_group(&self, group: &str) -> bool {
        self.may_in_group(group, Need::InFile(Action::Consume))
    }

    fn may_list_group(&self, group: &str) -> bool {
        self.may_in_group(group, Need::ListGroup)
    }

    fn may_see_group(&self, group: &str) -> bool {
        self.may_in_group(group, Need::SeeGroup)
    }

    fn may_see_offsets(&self, topic: &LogName) -> bool {
        self.may(topic, Need::SeeOffsets)
    }

    fn may_release_holds(&self, log: &LogName) -> bool {
        self.may(log, Need::InFile(Action::Admin))
    }
}

/// The name of the caller that a response is for, if its request needed credentials.
pub(super) fn subject_of(response: &Response) -> Option<&str> {
    response.extensions().get::<Arc<Identity>>()?.subject.name()
}
