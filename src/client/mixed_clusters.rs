//! Warns if the servers that the user has listed belong to different clusters. Which log gets the records would then
//! depend on which server responds first.

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use hyper::Uri;
use tokio::time::timeout;

use super::dialer::{Candidate, Connected, Dialer, cluster_of};
use crate::net::ATTEMPT_DELAY;

/// Compares the other listed servers with the one in use. Waits only briefly, so that short-lived programs still warn;
/// slower servers are compared in the background.
pub(super) async fn warn(dialer: &Dialer, listed: &[Uri], (used, response): &Connected) {
    let others: Vec<Uri> = listed.iter().filter(|uri| **uri != used.server).cloned().collect();
    if others.is_empty() {
        return;
    }
    let first = response.as_ref().and_then(cluster_of).map(|id| (used.server.clone(), id));
    let _ = timeout(ATTEMPT_DELAY, tokio::spawn(compare(dialer.clone(), first, others))).await;
}

async fn compare(dialer: Dialer, mut first: Option<(Uri, u64)>, others: Vec<Uri>) {
    let mut responses: FuturesUnordered<_> =
        others.into_iter().map(|uri| probe(&dialer, uri)).collect();
    while let Some(response) = responses.next().await {
        let Some(other) = response else { continue };
        let first = first.get_or_insert_with(|| other.clone());
        if first.1 != other.1 {
            tracing::warn!(
                "the listed servers belong to different clusters: {}, but {}; list only the nodes of one cluster",
                describe(first),
                describe(&other)
            );
        }
    }
}

async fn probe(dialer: &Dialer, uri: Uri) -> Option<(Uri, u64)> {
    let server = Candidate { uri, is_listed: true, cluster: 0 };
    let (_, response) = dialer.connect_to(&server, false, 0).await.ok()?;
    Some((server.uri, cluster_of(&response?)?))
}

fn describe((server, cluster): &(Uri, u64)) -> String {
    let server = server.authority().map_or("", |authority| authority.as_str());
    match cluster {
        0 => format!("{server} is standalone"),
        _ => format!("{server} is in cluster {cluster:016x}"),
    }
}
