//! Forwards an operator's request about the bucket to the leader, which is its writer.

use std::sync::Weak;

use crate::cluster::member::local_member::Member;
use crate::cluster::member::node_state::NodeState;
use crate::cluster::member::outcome::{from_rejection, no_leader, to_rejection};
use crate::cluster::peers::channels::ChannelKind;
use crate::service::{BucketAction, BucketStatus, ServiceError, serve_bucket_request};
use crate::wire::peers::{BucketRequest, BucketResponse};

pub(crate) async fn ask_leader(
    state: &NodeState,
    member: &Member,
    action: BucketAction,
) -> Result<BucketStatus, ServiceError> {
    let leader = member.consensus.leader().ok_or_else(no_leader)?;
    if leader == member.id() {
        return serve_here(state, action).await;
    }
    let mut client = member.client(leader, ChannelKind::Clients).map_err(|_| no_leader())?;
    let route = Some(member.links.route(leader));
    let request = BucketRequest {
        route,
        flush: action == BucketAction::Flush,
        take_over: action == BucketAction::TakeOver,
        confirm: action == BucketAction::Confirm,
    };
    // Each of these requests can safely be repeated.
    match client.ask_bucket(request).await.map(tonic::Response::into_inner) {
        Ok(BucketResponse { rejection: Some(rejection), .. }) => Err(from_rejection(rejection)),
        Ok(BucketResponse { status, .. }) => Ok(status.unwrap_or_default().into()),
        Err(_) => Err(no_leader()),
    }
}

/// Serves a request that another node has forwarded.
pub(crate) async fn respond(state: &NodeState, request: &BucketRequest) -> BucketResponse {
    let action = match request {
        BucketRequest { take_over: true, .. } => BucketAction::TakeOver,
        BucketRequest { flush: true, .. } => BucketAction::Flush,
        BucketRequest { confirm: true, .. } => BucketAction::Confirm,
        _ => BucketAction::Status,
    };
    match serve_here(state, action).await {
        Ok(status) => BucketResponse { status: Some(status.into()), rejection: None },
        Err(error) => BucketResponse { status: None, rejection: Some(to_rejection(&error)) },
    }
}

async fn serve_here(state: &NodeState, action: BucketAction) -> Result<BucketStatus, ServiceError> {
    let backend = state.backend.get().and_then(Weak::upgrade).ok_or_else(no_leader)?;
    serve_bucket_request(&*backend, action).await
}
