//! Retention and truncation in a cluster: the leader chooses by its own segments, and replicates the new lowest offset.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::runtime::Handle;

use crate::cluster::member::local_member::Member;
use crate::cluster::member::outcome::{from_rejection, no_leader};
use crate::cluster::member::request::from_log;
use crate::cluster::peers::channels::Lane;
use crate::log::replica::AppliedLog;
use crate::log::{LogError, LogId, Offset, SegmentInfo};
use crate::service::{RetainedLog, Retention, RetentionEnforcer, ServiceError, timestamps};
use crate::wire::peers::TruncateRequest;

/// Asks the leader to truncate a log, and returns the new lowest offset.
pub(crate) async fn truncate_at(
    member: &Member,
    leader: u64,
    log: &AppliedLog,
    offset: Offset,
) -> Result<Offset, ServiceError> {
    if leader == member.id() {
        return member.truncate_before((log.name.clone(), log.id), offset).await;
    }
    let mut client = member.client(leader, Lane::Clients).map_err(|_| no_leader())?;
    let route = Some(member.links.route_about(log.id, leader));
    let request = TruncateRequest { route, offset: offset.0, log: from_log(&log.name, log.id) };
    let response = client.truncate(request).await.map_err(|_| no_leader())?.into_inner();
    response.rejection.map(from_rejection).map_or(Ok(Offset(response.lowest_offset)), Err)
}

/// Enforces the retention of all logs while this node is the leader.
pub(crate) struct LeaderRetention {
    member: Member,
    runtime: Handle,
    /// For logs without settings of their own.
    retention: Retention,
    enforcers: BTreeMap<LogId, RetentionEnforcer>,
}

impl LeaderRetention {
    pub(crate) fn new(member: Member, retention: Retention) -> LeaderRetention {
        LeaderRetention {
            member,
            runtime: Handle::current(),
            retention,
            enforcers: BTreeMap::new(),
        }
    }

    pub(crate) fn tick(&mut self) {
        let member = &self.member;
        let runtime = &self.runtime;
        let replica = member.consensus.replica();
        let mut enforcers = BTreeMap::new();
        for entry in replica.catalog().logs() {
            let retention = self.retention.with(&entry.settings);
            let Some(log) = replica.log(entry.id).filter(|_| !retention.keeps_all()) else {
                continue;
            };
            let mut enforcer = self.enforcers.remove(&entry.id).unwrap_or_default();
            let name = Some(entry.name.as_str()).filter(|_| !entry.name.is_default());
            let _named = name.map(|log| tracing::error_span!("retention", log).entered());
            enforcer.tick(&LeaderLog { member, runtime, log }, retention);
            enforcers.insert(entry.id, enforcer);
        }
        self.enforcers = enforcers;
    }
}

/// A log as retention sees it: it has segments to remove only while this node is the leader.
struct LeaderLog<'a> {
    member: &'a Member,
    runtime: &'a Handle,
    log: Arc<AppliedLog>,
}

impl RetainedLog for LeaderLog<'_> {
    fn segments(&self) -> Vec<SegmentInfo> {
        let is_leader = self.member.consensus.leader() == Some(self.member.id());
        if is_leader { self.log.segments() } else { Vec::new() }
    }

    fn timestamps(&self, offsets: &[Offset]) -> Result<Vec<Option<u64>>, LogError> {
        let replica = self.member.consensus.replica();
        replica.with_log(&self.log, |log| timestamps(offsets, |offset| log.read(offset)))
    }

    fn seal(&self) -> Result<(), LogError> {
        self.member.consensus.replica().seal(&self.log)
    }

    fn truncate_before(&self, offset: Offset) -> Result<Offset, LogError> {
        let log = (self.log.name.clone(), self.log.id);
        self.runtime.block_on(self.member.truncate_before(log, offset)).map_err(|error| match error
        {
            ServiceError::Failed(error) => error,
            _ => LogError::NoLeader,
        })
    }
}
