//! The context of one request: who has sent it, what that caller may do, and which logs its partitions stand for.

use std::fmt::{self, Display};
use std::net::SocketAddr;
use std::sync::Arc;

use futures_util::future::join_all;
use tokio::sync::OnceCell;

use super::broker::{Broker, Endpoint, Opened, PROTOCOL};
use super::client_codecs::ClientCodecs;
use crate::log::{Catalog, GroupChange, LogEntry, LogName};
use crate::security::AccessError;
use crate::security::tls::CertificateSubject;
use crate::server::admission::Need;
use crate::server::caller::Caller;
use crate::service::audit::{Actor, Event};
use crate::service::{LogHandle, Logs, ServiceError};
use crate::wire::kafka::error_code::{self as code, ErrorCode, Failure};
use crate::wire::kafka::reader::Topics;

/// How many partitions of a request are looked up at a time. With more than 30 futures, `join_all` allocates memory for
/// each one.
const CONCURRENT_LOOKUPS: usize = 30;

/// The client of a connection: its address, endpoint and certificate.
#[derive(Debug)]
pub(in crate::server) struct KafkaClientInfo {
    pub(in crate::server) address: SocketAddr,
    pub(in crate::server) endpoint: Endpoint,
    pub(in crate::server) certificate: Option<CertificateSubject>,
}

/// The context of one request, for its handler.
pub(super) struct Call<'a> {
    pub(super) broker: &'a Broker,
    pub(super) set: &'a Logs,
    pub(super) client: &'a KafkaClientInfo,
    pub(super) connection: Opened,
    pub(super) caller: &'a Caller,
    pub(super) client_id: &'a str,
    pub(super) codecs: ClientCodecs,
    /// Whether the client has named that library in ApiVersions. This is set only for Produce.
    pub(super) is_kafka_python: bool,
    /// Whether the client's library forgets the brokers that Metadata doesn't list. This isn't set for Produce.
    pub(super) forgets_brokers: bool,
    /// The catalog as of this request. It is read when [`Call::catalog`] is first called.
    pub(super) confirmed: OnceCell<Result<Arc<Catalog>, Box<ServiceError>>>,
}

impl Call<'_> {
    /// Returns a catalog that has every change which was acknowledged before this request, but not the request's own
    /// changes. In a cluster this takes a round trip to a quorum, so it is read only once for each request.
    pub(super) async fn catalog(&self) -> Result<Arc<Catalog>, ServiceError> {
        let read = async || self.set.backend.read_barrier().await.map_err(Box::new);
        self.confirmed.get_or_init(read).await.clone().map_err(|error| *error)
    }

    /// Whether this node may leave a listing of groups or transactions to the leader, and return an empty one.
    ///
    /// Clients ask every node that they know, and merge the lists. So there has to be a leader, and the client has to
    /// know it. After a change of the leader it may not, until a closed connection makes it ask for metadata.
    pub(super) fn may_leave_listing_to_leader(&self) -> bool {
        let term = self.set.backend.following_term();
        term.is_some() && term == self.connection.following_term
    }

    /// The client, for the trace of its changes.
    pub(super) fn actor(&self) -> Actor {
        self.caller.actor(PROTOCOL, Some(self.client.address))
    }

    /// Leaves a trace of a frequent change, which has concerned `count` records or offsets.
    pub(super) fn summarize(&self, event: Event, count: u64) {
        self.broker.logs.summary.add(&self.actor(), event, count);
    }

    /// Parses a topic's name, which is also the name of its first partition's log.
    pub(super) fn topic_name(&self, topic: &str) -> Result<LogName, Failure> {
        match self.broker.admission.log_name(topic) {
            Ok(name) if name.topic() == topic => Ok(name),
            Ok(_) => Err(code::INVALID_TOPIC_EXCEPTION
                .because("only A-Z a-z 0-9 . _ - are allowed in a topic's name")),
            Err(error) => Err(code::INVALID_TOPIC_EXCEPTION.because(error.to_string())),
        }
    }

    /// Like [`Call::topic_name`], but fails unless the caller has the permission for `need` on the topic.
    pub(super) fn topic(&self, topic: &str, need: Need) -> Result<LogName, Failure> {
        let name = self.topic_name(topic)?;
        self.caller.require(&name, need).map_err(refused(code::TOPIC_AUTHORIZATION_FAILED))?;
        Ok(name)
    }

    /// Like [`Call::topic`], for a request that needs an existing topic. As in Kafka, an invalid name is reported as an
    /// unknown topic.
    pub(super) fn existing_topic(&self, topic: &str, need: Need) -> Result<LogName, Failure> {
        self.topic(topic, need).map_err(|failure| {
            failure.replacing(code::INVALID_TOPIC_EXCEPTION, code::UNKNOWN_TOPIC_OR_PARTITION)
        })
    }

    /// Like [`Call::existing_topic`], but fails unless this server is the leader.
    pub(super) fn led_topic(&self, topic: &str, need: Need) -> Result<LogName, Failure> {
        let name = self.existing_topic(topic, need)?;
        self.set.backend.leading_term().ok_or(code::NOT_LEADER_OR_FOLLOWER)?;
        Ok(name)
    }

    /// Looks up the log of a partition. A quorum is asked only if this server's cached catalog doesn't have the log.
    pub(super) async fn partition(
        &self,
        topic: &Result<LogName, Failure>,
        index: i32,
    ) -> Result<LogHandle, Failure> {
        let name = topic.as_ref().map_err(Failure::clone)?.partition(index);
        let name = name.ok_or(code::UNKNOWN_TOPIC_OR_PARTITION)?;
        let mut id =
            self.set.backend.cached_catalog().and_then(|catalog| Some(catalog.get(&name).ok()?.id));
        if id.is_none() && self.set.backend.is_replicated() && !name.is_default() {
            // Boxing this rarely used future keeps the future of every append small.
            let catalog = Box::pin(self.catalog()).await?;
            id = Some(catalog.get(&name).map_err(ServiceError::from)?.id);
        }
        Ok(self.set.get(&name, id).await?)
    }

    /// Looks up the logs of all partitions that a consumer names, in the order of the request. After a crash, the first
    /// lookup of a log recovers it. Several lookups therefore run at a time, so that their syncs overlap.
    pub(super) async fn consumed_partitions<T>(
        &self,
        topics: &Topics<T>,
        need: Need,
        index_of: impl Fn(&T) -> i32,
    ) -> Vec<Result<LogHandle, Failure>> {
        let names = Vec::from_iter(topics.iter().map(|(name, _)| self.led_topic(name, need)));
        let mut wanted = Vec::new();
        for (topic, (_, partitions)) in names.iter().zip(topics) {
            wanted.extend(partitions.iter().map(|partition| (topic, index_of(partition))));
        }
        let mut logs = Vec::with_capacity(wanted.len());
        for some in wanted.chunks(CONCURRENT_LOOKUPS) {
            let lookups = some.iter().map(|&(topic, index)| self.partition(topic, index));
            logs.extend(join_all(lookups).await);
        }
        logs
    }

    /// Checks that the group's name is valid, and that the caller may do this with it. The name also serves as the name
    /// of the group's cursors.
    pub(super) fn check_group(&self, group: &str, need: Need) -> Result<(), Failure> {
        GroupChange::check_name(group)
            .map_err(|error| code::INVALID_GROUP_ID.because(error.to_string()))?;
        self.caller.require_group(group, need).map_err(refused(code::GROUP_AUTHORIZATION_FAILED))
    }

    /// Checks that the group's offset in this log isn't a plain cursor that the caller may not change.
    pub(super) fn check_cursor(&self, group: &str, log: &LogEntry) -> Result<(), Failure> {
        self.caller.require_cursor(group, log).map_err(refused(code::TOPIC_AUTHORIZATION_FAILED))
    }

    /// Checks that deleting this topic cancels no restore that the caller may not cancel.
    pub(super) fn check_deletion(&self, topic: &LogName) -> Result<(), Failure> {
        let permitted = self.caller.require_topic_deletion(self.set, topic);
        permitted.map_err(refused(code::TOPIC_AUTHORIZATION_FAILED))
    }

    /// Checks a permission on a transactional id.
    pub(super) fn check_transactional_id(&self, id: &str, need: Need) -> Result<(), Failure> {
        let permitted = self.caller.require_transaction(id, need);
        permitted.map_err(refused(code::TRANSACTIONAL_ID_AUTHORIZATION_FAILED))
    }

    /// Checks a permission on the cluster.
    pub(super) fn check_cluster(&self, need: Need) -> Result<(), Failure> {
        self.caller.require_for_all(need).map_err(refused(code::CLUSTER_AUTHORIZATION_FAILED))
    }
}

/// Converts a rejection to a failure with this code. A lack of trust gets one that clients retry instead.
fn refused(denied: ErrorCode) -> impl Fn(AccessError) -> Failure {
    move |error| match error {
        AccessError::Untrusted => code::NETWORK_EXCEPTION.because(error.to_string()),
        _ => denied.because(error.to_string()),
    }
}

/// What a failure is about, as the server's log names it.
#[derive(Clone, Copy)]
pub(super) enum FailedResource<'a> {
    Topic(&'a str),
    Partition(&'a str, i32),
    Group(&'a str),
    TransactionalId(&'a str),
}

impl Display for FailedResource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            FailedResource::Topic(name) => write!(f, "topic {name}"),
            FailedResource::Partition(topic, index) => {
                write!(f, "topic {topic}, partition {index}")
            }
            FailedResource::Group(name) => write!(f, "group {name}"),
            FailedResource::TransactionalId(id) => write!(f, "transactional id {id}"),
        }
    }
}

pub(super) fn partition_entry<'a>(
    catalog: &'a Catalog,
    topic: &LogName,
    index: i32,
) -> Option<&'a LogEntry> {
    catalog.get(&topic.partition(index)?).ok()
}

/// Returns the logs of a topic's partitions in order, up to the first partition that is missing.
pub(super) fn partitions<'a>(catalog: &'a Catalog, topic: &LogName) -> Vec<&'a LogEntry> {
    (0..).map_while(|index| partition_entry(catalog, topic, index)).collect()
}

/// Returns the names of all topics. The default log isn't listed, because its name isn't a valid topic name in Kafka.
pub(super) fn topics(catalog: &Catalog) -> impl Iterator<Item = &LogName> {
    let names = catalog.logs().map(|log| &log.name);
    names.filter(|name| !name.is_default() && name.topic() == name.as_str())
}
