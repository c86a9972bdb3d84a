//! Reloads the peer certificate, and checks that peers would accept it.
//!
//! Open connections outlive a bad renewal. Without this check, it would show only at the next restart or network fault,
//! and then end the quorum. The certificate is used all the same, since the peers may trust more CAs than this node.

use std::sync::Arc;
use std::time::Duration;

use crate::cluster::member::config::PeerTls;
use crate::cluster::member::node_state::NodeState;
use crate::net::strip_brackets;
use crate::security::reload_every;
use crate::service::health::HealthState;

/// How often certificate files are checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_secs(10);

/// Checks the certificate at once, and returns the task that keeps doing so.
pub(crate) fn watch(state: &NodeState, tls: PeerTls) -> impl Future<Output = ()> + use<> {
    let health_state = Arc::clone(&state.health_state);
    health_state.peer_tls.get_or_init(|| Arc::clone(&tls.server));
    let address = state.config.peer_address.clone();
    check(&tls, &address, &health_state);
    reload_every(RELOAD_INTERVAL, move || {
        tls.server.reload_if_changed();
        tls.client.reload_if_changed();
        check(&tls, &address, &health_state);
    })
}

fn check(tls: &PeerTls, address: &str, health_state: &HealthState) {
    let host = strip_brackets(address.rsplit_once(':').map_or(address, |(host, _)| host));
    let problem = tls.client.verify_own(&tls.server, host).err().map(|error| {
        format!(
            "its own --peer-tls-ca rejects its peer certificate ({error}), so new connections between nodes may fail: \
             before any node restarts, give it a valid certificate for {host}, or add the certificate's CA on all nodes"
        )
    });
    let mut known = health_state.certificate_problem.lock();
    match (&*known, &problem) {
        (None, Some(problem)) => tracing::warn!("this node has a problem: {problem}"),
        (Some(_), None) => tracing::info!("the peer certificate is valid again"),
        _ => {}
    }
    *known = problem;
}
