//! Forwards the truncation of a log to the leader, which chooses by its own segments.

use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::member::outcome::{from_rejection, no_leader};
use crate::cluster::member::request::from_log;
use crate::cluster::peers::channels::ChannelKind;
use crate::log::node::replica::AppliedLog;
use crate::log::{Offset, RemovalKind};
use crate::service::{LogRef, ServiceError};
use crate::wire::peers::TruncateRequest;

/// Truncates a log at an operator's request, for which the bucket saves its last state.
pub(crate) async fn truncate_as_leader(
    state: &NodeState,
    member: &Member,
    log: LogRef,
    offset: Offset,
) -> Result<Offset, ServiceError> {
    let note_truncation = || {
        if let Some(served) = &state.bucket {
            served.note_truncation();
        }
    };
    // A cycle may see the new start before the truncation returns, or only later.
    note_truncation();
    let truncated = member.truncate_before(log, RemovalKind::Truncation, offset).await;
    // A truncation that has timed out may have taken effect, too.
    note_truncation();
    truncated
}

/// Asks the leader to truncate a log, and returns the new lowest offset.
pub(crate) async fn truncate_at(
    state: &NodeState,
    member: &Member,
    leader: u64,
    log: &AppliedLog,
    offset: Offset,
) -> Result<Offset, ServiceError> {
    if leader == member.id() {
        return truncate_as_leader(state, member, (log.name.clone(), log.id), offset).await;
    }
    let mut client = member.client(leader, ChannelKind::Clients).map_err(|_| no_leader())?;
    let route = Some(member.links.route(leader));
    let request = TruncateRequest { route, offset: offset.0, log: from_log(&log.name, log.id) };
    let response = client.truncate(request).await.map_err(|_| no_leader())?.into_inner();
    response.rejection.map(from_rejection).map_or(Ok(Offset(response.lowest_offset)), Err)
}
