//! Forwards the truncation of a log to the leader, which chooses by its own segments.

use crate::cluster::member::local_member::Member;
use crate::cluster::member::outcome::{from_rejection, no_leader};
use crate::cluster::member::request::from_log;
use crate::cluster::peers::channels::Lane;
use crate::log::Offset;
use crate::log::replica::AppliedLog;
use crate::service::ServiceError;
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
