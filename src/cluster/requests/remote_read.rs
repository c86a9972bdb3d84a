//! Reads a record from a peer, when this node's copy is damaged.

use std::time::Duration;

use tokio::time::timeout;

use crate::cluster::member::local_member::Member;
use crate::cluster::peers::channels::Lane;
use crate::log::Offset;
use crate::service::Record;
use crate::wire::peers::RecordRequest;

/// How long another server may take to read a record.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

/// The record at `offset`, as another server has it. `None` if none answers with it.
pub(crate) async fn read_elsewhere(member: &Member, offset: Offset) -> Option<Record> {
    let others = member.consensus.standing().members.into_iter();
    for other in others.filter(|other| other.id != member.id()) {
        let Ok(mut calls) = member.calls(other.id, Lane::Clients) else { continue };
        let request = RecordRequest { route: Some(member.links.route(other.id)), offset: offset.0 };
        if let Ok(Ok(record)) = timeout(ANSWER_TIMEOUT, calls.get_record(request)).await {
            return Some(Record::from(record.into_inner()));
        }
    }
    None
}
