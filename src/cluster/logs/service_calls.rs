//! How a node answers the calls of the service `Logs`: it implements `Backend`, and commits through Raft. The Raft
//! leader also leads all of Kafka's partitions and groups.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::sync::oneshot;

use super::cluster_backend::ClusterBackend;
use super::cluster_log::ClusterLog;
use crate::cluster::health::{rejection, status};
use crate::cluster::member::config::NodeLimits;
use crate::cluster::member::outcome::Outcome;
use crate::cluster::member::request::LeaderRequest;
use crate::cluster::peers::peer_table::GOSSIP_MAX_AGE;
use crate::cluster::requests::router::{self, Submission};
use crate::cluster::requests::{bucket, change_router};
use crate::log::access::{AccessChange, AccessOutcome};
use crate::log::copies::restore::RestoreStep;
use crate::log::{
    Catalog, Change, CursorStatus, LogId, LogName, Offset, ProducerEpoch, RemovalKind, TopicChange,
    TransactionChange,
};
use crate::service::{
    Backend, BrokerInfo, BrokerWatch, BucketAction, BucketStatus, ClusterChange, ClusterInfo,
    KafkaAddresses, Limits, LogCopy, LogRef, LogTable, Reply, Retention, ServiceError,
    TransactionCoordinator,
};
use crate::wire::peers::{self, ProducersResponse};
use crate::wire::v1::{RestoreDisk, ServerHealth};

impl ClusterBackend {
    /// Routes a change to the leader, and returns the cursors that it has set.
    pub(super) async fn submit_change(
        &self,
        request: LeaderRequest,
    ) -> Result<Vec<CursorStatus>, ServiceError> {
        let request = Arc::new(request);
        match self.route(Arc::clone(&request)).await? {
            Outcome::Changed(cursors) => {
                log_change(&request);
                Ok(cursors)
            }
            other => Err(other.into_error()),
        }
    }

    async fn route(&self, request: Arc<LeaderRequest>) -> Result<Outcome, ServiceError> {
        let rejection = self.health.borrow().rejection.clone();
        rejection.filter(rejection::is_final).map_or(Ok(()), Err)?;
        let (reply, outcome) = oneshot::channel();
        let deadline = Submission::deadline();
        let reply = router::Reply::Change(reply);
        let wait = self.state.health_state.waits.begin_request();
        self.queue.send(Submission { request, deadline, reply, wait })?;
        Ok(outcome.await.unwrap_or(Outcome::Unknown))
    }
}

impl Backend for ClusterBackend {
    fn table(&self) -> Arc<dyn LogTable> {
        Arc::clone(&self.table) as _
    }

    fn coordinator(&self) -> &Arc<TransactionCoordinator> {
        &self.coordinator
    }

    fn limits(&self) -> Limits {
        let NodeLimits { max_logs, hold_bytes, .. } = self.state.limits;
        Limits { max_record_bytes: self.state.config.log.max_record_bytes, max_logs, hold_bytes }
    }

    fn default_retain_deletes(&self) -> Option<Duration> {
        self.packing.get()?.retain_deletes
    }

    fn default_retention(&self) -> Retention {
        let own = self.state.retention.get().copied().unwrap_or_default();
        Retention { max_age: own.max_age_ms.map(Duration::from_millis), max_bytes: own.max_bytes }
    }

    fn is_replicated(&self) -> bool {
        true
    }

    fn cached_catalog(&self) -> Option<Arc<Catalog>> {
        Some(self.member.consensus.replica().catalog())
    }

    fn read_barrier(&self) -> Reply<'_, Arc<Catalog>> {
        Box::pin(async {
            self.wait_for_read_index().await?;
            Ok(self.member.consensus.replica().whole_catalog())
        })
    }

    fn log(self: Arc<Self>, name: &LogName, id: LogId) -> Reply<'_, Arc<dyn LogCopy>> {
        Box::pin(async move { Ok(Arc::new(ClusterLog::new(self, name, id)?) as _) })
    }

    fn unready(&self) -> Option<ServiceError> {
        self.health.borrow().unready.clone()
    }

    fn wait_for_readiness(&self, is_ready: bool) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let mut health = self.health.subscribe();
            // This fails only if the sender is dropped, which `self` keeps.
            let _ = health.wait_for(|health| health.unready.is_none() == is_ready).await;
        })
    }

    fn cluster(&self) -> Option<ClusterInfo> {
        Some(status::describe(&self.state))
    }

    fn change_cluster(&self, change: ClusterChange) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let rejection = self.health.borrow().rejection.clone();
            if let Some(rejection) = rejection.filter(rejection::is_final) {
                return Err(rejection.to_string());
            }
            change_router::route(&self.state, &self.member, change.into()).await
        })
    }

    fn commit(&self, change: Change) -> Reply<'_, Vec<CursorStatus>> {
        Box::pin(self.submit_change(LeaderRequest::Change(change)))
    }

    fn commit_access(&self, change: AccessChange) -> Reply<'_, Vec<AccessOutcome>> {
        Box::pin(async {
            let n_entries = change.n_entries();
            match self.route(Arc::new(LeaderRequest::Access(change))).await? {
                Outcome::Access(outcomes) if outcomes.len() == n_entries => Ok(outcomes),
                other => Err(other.into_error()),
            }
        })
    }

    fn restore(&self, step: RestoreStep) -> Reply<'_, ()> {
        Box::pin(self.submit_restore_step(step))
    }

    fn restore_disks(&self) -> Reply<'_, Vec<RestoreDisk>> {
        Box::pin(async { Ok(self.disks_of_nodes()) })
    }

    fn change_topic(&self, change: TopicChange) -> Reply<'_, ()> {
        Box::pin(async { self.submit_change(LeaderRequest::Topic(change)).await.map(drop) })
    }

    fn commit_as_leader(&self, term: u64, change: Change) -> Reply<'_, ()> {
        Box::pin(self.member.commit_as_leader(term, change))
    }

    fn change_transaction(
        &self,
        term: Option<u64>,
        id: String,
        change: TransactionChange,
    ) -> Reply<'_, Option<ProducerEpoch>> {
        Box::pin(async move {
            let request = LeaderRequest::Transaction { term, id, change };
            let outcome = match term {
                Some(_) => self.member.decide_here(request).await,
                None => self.route(Arc::new(request)).await?,
            };
            let Outcome::Producer(producer) = outcome else { return Err(outcome.into_error()) };
            if term.is_none() {
                // Another node may have decided it, and this node's readers have to see it, too.
                self.wait_for_read_index().await?;
            }
            Ok(producer)
        })
    }

    /// In a cluster, all records that can be read are durable.
    fn sync_before<'a>(&'a self, _: &'a LogName, _: LogId, _: Offset) -> Reply<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    fn delete_records<'a>(&'a self, log: &'a LogRef, before: Offset) -> Reply<'a, Offset> {
        Box::pin(async move {
            let applied = self.table.applied(&log.0, log.1)?;
            let segments = self.member.on_replica(move |it| it.segments_for_removal(&applied));
            let segments = segments.await.map_err(ServiceError::internal)??;
            let kind = RemovalKind::Deletion { needs_space: false };
            let removal = LeaderRequest::Remove { log: log.clone(), kind, before, segments };
            self.member.trim(removal).await
        })
    }

    fn evict<'a>(&'a self, term: u64, log: &'a LogRef, before: Offset) -> Reply<'a, ()> {
        Box::pin(async move {
            let applied = self.table.applied(&log.0, log.1)?;
            let segments = ClusterBackend::blocking(move || Ok(applied.segments())).await?;
            let eviction = LeaderRequest::Evict { term, log: log.clone(), before, segments };
            match self.member.decide_here(eviction).await {
                Outcome::Trimmed(_) => Ok(()),
                other => Err(other.into_error()),
            }
        })
    }

    fn disk_percent(&self) -> Option<u8> {
        let peers = &self.state.peer_table;
        let gossiped = |id| {
            // A node that is down doesn't fill its disk any further.
            if !peers.has_recent_gossip(id) {
                return None;
            }
            u8::try_from(peers.gossip(id)?.disk_used_percent?).ok()
        };
        let voters =
            self.member.consensus.status().members.into_iter().filter(|member| member.is_voter);
        voters.map(|voter| gossiped(voter.id)).fold(self.member.disk.used_percent(), Option::max)
    }

    fn rejects_appends(&self) -> bool {
        self.member.disk.rejection_as_leader().is_some()
    }

    fn producers_at_leader<'a>(
        &'a self,
        topics: &'a [LogName],
    ) -> Reply<'a, Option<ProducersResponse>> {
        Box::pin(self.ask_for_producers(topics))
    }

    fn ask_bucket(&self, action: BucketAction) -> Reply<'_, BucketStatus> {
        Box::pin(bucket::ask_leader(&self.state, &self.member, action))
    }

    fn run_blocking(&self, work: Box<dyn FnOnce() + Send>) -> Reply<'_, ()> {
        Box::pin(ClusterBackend::blocking(move || {
            work();
            Ok(())
        }))
    }

    fn leading_term(&self) -> Option<u64> {
        self.member.consensus.leading_term()
    }

    fn following_term(&self) -> Option<u64> {
        self.member.consensus.following_term()
    }

    fn watch_state(&self) -> BrokerWatch {
        BrokerWatch::new(&self.broker_state)
    }

    fn health_of_nodes(&self) -> Vec<ServerHealth> {
        let ClusterBackend { state, member, .. } = self;
        let report = |node: peers::Member| {
            if node.id == member.id() {
                return state.health(node.id);
            }
            state.peer_table.gossip(node.id)?.health
        };
        member.consensus.status().members.into_iter().filter_map(report).collect()
    }

    fn brokers(&self) -> Option<(u64, Vec<BrokerInfo>)> {
        let ClusterBackend { state, member, .. } = self;
        let status = member.consensus.status();
        let gossiped = |id| {
            let info = state.peer_table.gossip(id)?;
            let [internal, external] = [info.kafka_address, info.external_kafka_address]
                .map(|address| (!address.is_empty()).then_some(address));
            Some(KafkaAddresses { internal, external })
        };
        let broker = |peers::Member { id, name, is_voter, .. }| {
            let is_own = id == member.id();
            let is_leader = status.leader == Some(id);
            let addresses = if is_own { Some(state.kafka.clone()) } else { gossiped(id) };
            let addresses = addresses.unwrap_or_default();
            let is_available =
                is_own || is_leader || state.peer_table.is_available(id, GOSSIP_MAX_AGE);
            BrokerInfo { name, addresses, is_leader, is_voter, is_available }
        };
        Some((member.links.cluster, status.members.iter().cloned().map(broker).collect()))
    }
}

fn log_change(request: &LeaderRequest) {
    match request {
        LeaderRequest::Change(Change::Create { name, id, .. }) => {
            tracing::info!(log = name.as_str(), %id, "a log was created");
        }
        LeaderRequest::Change(Change::Delete { name, id }) => {
            tracing::info!(log = name.as_str(), %id, "a log was deleted");
        }
        _ => {}
    }
}
