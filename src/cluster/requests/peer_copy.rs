//! Reads a record from a peer, when this node's copy is damaged.

use std::time::Duration;

use tokio::time::timeout;

use crate::cluster::member::local_member::Member;
use crate::cluster::peers::channels::Lane;
use crate::log::{LogId, Offset};
use crate::service::Record;
use crate::wire::peers::RecordRequest;

/// How long a peer may take to read a record.
const RPC_TIMEOUT: Duration = Duration::from_secs(3);

/// A peer's copy of the record at `offset`. `None` if no peer returns one.
pub(crate) async fn read_from_peer(member: &Member, log: LogId, offset: Offset) -> Option<Record> {
    let others = member.consensus.status().members.into_iter();
    for other in others.filter(|other| other.id != member.id()) {
        let Ok(mut client) = member.client(other.id, Lane::Clients) else { continue };
        let route = Some(member.links.route_about(log, other.id));
        let request = RecordRequest { route, offset: offset.0, log: log.0 };
        if let Ok(Ok(record)) = timeout(RPC_TIMEOUT, client.get_record(request)).await {
            return Some(Record::from(record.into_inner()));
        }
    }
    None
}
