//! The task that repairs this node's damaged segments from its peers, one at a time.
//!
//! The task acts on the findings of the scrub and of reads. Only the scrub's check of the new file clears a finding.
//! `rewrite` repairs one segment, `obstacles` says why that has failed, and `service/vitals/repairs.rs` says which
//! segment is due.

mod confirmation;
mod obstacles;
pub(in crate::cluster) mod rewrite;

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use self::confirmation::confirm_all;
use self::rewrite::repair_segment;
use super::frontend::Frontend;
use crate::cluster::requests::peer_copy;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::node::replica::RepairError;
use crate::log::{LogError, LogId, Offset};
use crate::service::check_again;
use crate::service::vitals::{Finding, ScrubState};
use crate::wire::peers::FramesRequest;

const INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the node stops. A `confirmation` changes no file, so a node asks for those even if it repairs nothing.
pub(in crate::cluster) async fn run(frontend: Arc<Frontend>) {
    let repairing = frontend.state.vitals.scrub.clone().filter(|scrub| scrub.repairs.is_on());
    while !is_stopping(&frontend) {
        confirm_all(&frontend).await;
        let due =
            repairing.as_ref().and_then(|it| it.repairs.next_due(it.findings(), Instant::now()));
        let Some((scrub, (finding, base))) = repairing.as_ref().zip(due) else {
            sleep(INTERVAL).await;
            continue;
        };
        confirm_before_repair(&frontend, LogId(finding.log_id)).await;
        if !scrub.findings().iter().any(|it| it.is_in_same_file(&finding)) {
            continue;
        }
        match repair_and_check(&frontend, scrub, &finding, base).await {
            Ok(()) => scrub.repairs.note_success(&finding),
            Err(_) if is_stopping(&frontend) => {}
            Err(error) => {
                let pause = scrub.repairs.note_failure(&finding, &error, Instant::now());
                let log = finding.log.as_str();
                let segment = base.0;
                tracing::warn!(log, segment, %error, ?pause, "a repair failed, and will be retried");
            }
        }
    }
}

fn is_stopping(frontend: &Frontend) -> bool {
    *frontend.state.is_stopping.borrow()
}

/// Asks for the log's confirmations first. A confirmed segment may need no repair at all, or may have the only copy of
/// some records. Errors are ignored here, because the repair meets and reports them, too.
async fn confirm_before_repair(frontend: &Arc<Frontend>, id: LogId) {
    // Just after a start, no peer is reachable yet. And only opening a closed log shows which segments end too early.
    let _ = frontend.wait_for_read_index().await;
    let replica = Arc::clone(frontend.member.consensus.replica());
    let _ =
        spawn_blocking(move || replica.log(id).map(|log| replica.with_log(&log, |_| Ok(())))).await;
    confirm_all(frontend).await;
}

async fn repair_and_check(
    frontend: &Arc<Frontend>,
    scrub: &Arc<ScrubState>,
    finding: &Finding,
    base: Offset,
) -> Result<(), RepairError> {
    let repaired = repair_segment(frontend, LogId(finding.log_id), base).await;
    if let Err(RepairError::Changed) = repaired {
        // The damage may be gone, as when opening the log has replaced a lost empty segment.
        check(frontend, scrub, finding).await?;
    }
    let fetched_bytes = repaired?;
    scrub.repairs.count_repair();
    tracing::warn!(
        log = finding.log.as_str(),
        segment = base.0,
        fetched_bytes,
        "repaired a damaged segment; check this node's disk, which may be failing"
    );
    let is_other = |it: &Finding| it.log_id == finding.log_id && !it.is_in_same_file(finding);
    if !scrub.findings().iter().any(is_other) {
        restore_producers(frontend, finding).await;
    }
    check(frontend, scrub, finding).await
}

/// Gets back what a repaired log's producer table has lost with its file, or couldn't read from the damaged records.
/// This node would otherwise store a retry again once it leads.
async fn restore_producers(frontend: &Frontend, finding: &Finding) {
    let id = LogId(finding.log_id);
    for peer in peer_copy::peers(&frontend.member) {
        let request = FramesRequest { log: id.0, with_producers: true, ..FramesRequest::default() };
        let Ok(response) = peer_copy::fetch_frames(&frontend.member, peer, request).await else {
            continue;
        };
        if frontend.wait_for_read_index().await.is_err() {
            continue;
        }
        let replica = Arc::clone(frontend.member.consensus.replica());
        let adopt = move || {
            replica.log(id).map_or(Ok(()), |log| replica.adopt_producers(&log, &response.producers))
        };
        if let Ok(Err(error)) = spawn_blocking(adopt).await {
            let log = finding.log.as_str();
            tracing::warn!(log, %error, "a retry of a repaired record may not be recognized");
        }
    }
}

async fn check(
    frontend: &Frontend,
    scrub: &Arc<ScrubState>,
    finding: &Finding,
) -> Result<(), RepairError> {
    let table = Arc::clone(&frontend.table);
    let scrub = Arc::clone(scrub);
    let finding = finding.clone();
    let checked = spawn_blocking(move || check_again(&*table, &scrub, &finding)).await;
    Ok(checked.unwrap_or(Err(LogError::Panicked))?)
}
