//! Looks for damage that no read of a client reports: lost directories, and damage that has stopped the applier.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::member::local_member::Member;
use crate::cluster::runtime::machine::spawn_blocking;

/// A look lists all logs, so it is rarer than the other checks.
const INTERVAL: Duration = Duration::from_secs(5);

/// Runs forever.
pub(crate) async fn watch(member: Member) {
    loop {
        sleep(INTERVAL).await;
        let replica = Arc::clone(member.consensus.replica());
        if let Ok(Some(damage)) = spawn_blocking(move || replica.find_damage()).await {
            member.links.damage.note(&damage);
        }
    }
}
