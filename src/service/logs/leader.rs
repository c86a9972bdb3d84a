//! What a Kafka broker needs of a set of logs beyond its calls: who leads, the catalog, and fenced changes.

use std::sync::Arc;

use crate::log::{Catalog, Change, LogId, LogName, Offset};
use crate::service::ServiceError;

pub(crate) type SetReply<'a, T> = futures_util::future::BoxFuture<'a, Result<T, ServiceError>>;

/// A standalone server leads in term 0.
pub(crate) trait Leadership: Send + Sync {
    /// The term in which this server leads, as far as it knows. Never waits.
    fn leading_term(&self) -> Option<u64>;

    /// The catalog in memory, which may be stale. Never waits.
    fn cached_catalog(&self) -> Option<Arc<Catalog>>;

    /// The catalog, linearizable. Afterwards, so are the offsets of all logs.
    fn latest_catalog(&self) -> SetReply<'_, Arc<Catalog>>;

    /// Makes the records before `offset` durable, so that no power cut leaves a cursor there beyond the end of its log.
    /// In a cluster, all records that can be read are durable.
    fn sync_before<'a>(
        &'a self,
        _name: &'a LogName,
        _id: LogId,
        _offset: Offset,
    ) -> SetReply<'a, ()> {
        Box::pin(std::future::ready(Ok(())))
    }

    /// Stores a group, or cursors, which may point beyond their logs. It fails with `no_leader` unless this server
    /// still leads in `term`, so a deposed coordinator never overwrites what its successor has stored.
    fn change_as_leader(&self, term: u64, change: Change) -> SetReply<'_, ()>;

    /// The id and the nodes of the cluster; `None` for a standalone server.
    fn brokers(&self) -> Option<(u64, Vec<BrokerInfo>)>;
}

/// Where Kafka's clients reach a server, as `HOST:PORT`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct KafkaAddresses {
    pub(crate) internal: Option<String>,
    pub(crate) external: Option<String>,
}

/// A node of a cluster.
#[derive(Clone, Debug)]
pub(crate) struct BrokerInfo {
    pub(crate) name: String,
    pub(crate) addresses: KafkaAddresses,
    pub(crate) is_leader: bool,
    pub(crate) is_voter: bool,
    /// Whether it has responded lately.
    pub(crate) is_available: bool,
}
