//! A node's part in a restore: it keeps the records from filling any node's disk, and from delaying other clients.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::frontend::Frontend;
use crate::cluster::member::outcome::no_leader;
use crate::cluster::member::request::Request;
use crate::cluster::peers::channels::Lane;
use crate::log::copies::restore::RestoreStep;
use crate::log::{LogError, LogName};
use crate::service::ServiceError;
use crate::wire::peers;
use crate::wire::v1::RestoreDisk;

/// The longest pause after a restored pack. It matters if the pack has waited for something else, such as an election.
const MAX_PAUSE_AFTER_PACK: Duration = Duration::from_millis(100);

/// The time in which a peer applies a chunk, measures its disk, and gossips the result.
const REPORT_TIME: Duration = Duration::from_secs(3);

impl Frontend {
    /// Submits a step of a restore. The applier syncs a pack while all other changes wait. If there are any, the
    /// response is delayed by as long as the pack has taken, so that their clients catch up before the next one.
    pub(super) async fn submit_restore_step(&self, step: RestoreStep) -> Result<(), ServiceError> {
        if let RestoreStep::Append(.., chunk) = &step {
            self.claim_room(chunk.frames().len() as u64).await?;
        }
        let is_pack = matches!(&step, RestoreStep::Append(.., chunk) if !chunk.is_plain());
        let consensus = &self.member.consensus;
        let end_if_alone = consensus.committed_end() + 1;
        let begun = Instant::now();
        self.submit_change(Request::Restore(step)).await?;
        if is_pack && (consensus.has_uncommitted() || consensus.committed_end() > end_if_alone) {
            sleep(begun.elapsed().min(MAX_PAUSE_AFTER_PACK)).await;
        }
        Ok(())
    }

    /// Fails unless every node has room for a chunk. The nodes' reports may not show the earlier chunks yet, so those
    /// count, too. Only if that sum doesn't fit, this waits for reports that show them.
    async fn claim_room(&self, n_bytes: u64) -> Result<(), LogError> {
        let check = |n_bytes| self.disks_of_nodes().iter().try_for_each(|disk| disk.check(n_bytes));
        if check(self.restored_bytes.load(Ordering::Relaxed) + n_bytes).is_err() {
            let reported_bytes = self.restored_bytes.load(Ordering::Relaxed);
            sleep(REPORT_TIME).await;
            // Another restore may have sent chunks meanwhile.
            let unreported =
                self.restored_bytes.load(Ordering::Relaxed).saturating_sub(reported_bytes);
            self.restored_bytes.store(unreported, Ordering::Relaxed);
            check(unreported + n_bytes)?;
        }
        self.restored_bytes.fetch_add(n_bytes, Ordering::Relaxed);
        Ok(())
    }

    /// See [`Backend::producers_at_leader`](crate::service::Backend::producers_at_leader).
    pub(super) async fn ask_for_producers(
        &self,
        topics: &[LogName],
    ) -> Result<Option<peers::ProducersResponse>, ServiceError> {
        let member = &self.member;
        let leader = member.consensus.leader().ok_or_else(no_leader)?;
        if leader == member.id() {
            return Ok(None);
        }
        let mut client = member.client(leader, Lane::Clients).map_err(|_| no_leader())?;
        let topics = topics.iter().map(ToString::to_string).collect();
        let request = peers::ProducersRequest { route: Some(member.links.route(leader)), topics };
        match timeout(REPORT_TIME, client.list_producers(request)).await {
            Ok(Ok(response)) => Ok(Some(response.into_inner())),
            _ => Err(no_leader()),
        }
    }

    /// The disks of this node, and of the peers that have reported theirs lately.
    pub(super) fn disks_of_nodes(&self) -> Vec<RestoreDisk> {
        let peers = &self.state.peer_table;
        let disk_of = |node: peers::Member| {
            let disk = if node.id == self.member.id() {
                self.member.restore_disk()?
            } else if peers.has_recent_gossip(node.id) {
                peers.get(node.id)?.gossip?.0.restore_disk?
            } else {
                return None;
            };
            Some(RestoreDisk { node: node.name, ..disk })
        };
        self.member.consensus.status().members.into_iter().filter_map(disk_of).collect()
    }
}
