//! The task that repairs this node's damaged segments from its peers, one at a time.
//!
//! The task acts on the findings of the scrub and of reads. Only the scrub's check of the new file clears a finding.
//! `rewrite` repairs one segment, or says why that has failed, and `service/health/repairs.rs` says which segment is
//! due.

pub(in crate::cluster) mod rewrite;

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use self::rewrite::repair_segment;
use super::cluster_backend::ClusterBackend;
use crate::cluster::member::local_member::Member;
use crate::cluster::member::snapshot_copy::frames_request;
use crate::cluster::requests::peer_copy;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::node::replica::{Claim, Confirmation, RepairError, Replica};
use crate::log::{Frames, LogError, LogId, Offset};
use crate::service::check_again;
use crate::service::health::{Finding, ScrubState};
use crate::wire::peers::FramesRequest;

const INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the node stops. A `confirmation` changes no file, so a node asks for those even if it repairs nothing.
pub(in crate::cluster) async fn run(backend: Arc<ClusterBackend>) {
    let repairing = backend.state.health_state.scrub.clone().filter(|scrub| scrub.repairs.is_on());
    while !is_stopping(&backend) {
        confirm_all(&backend).await;
        let due =
            repairing.as_ref().and_then(|it| it.repairs.next_due(it.findings(), Instant::now()));
        let Some((scrub, (finding, base))) = repairing.as_ref().zip(due) else {
            sleep(INTERVAL).await;
            continue;
        };
        confirm_before_repair(&backend, LogId(finding.log_id)).await;
        if !scrub.findings().iter().any(|it| it.is_in_same_file(&finding)) {
            continue;
        }
        match repair_and_check(&backend, scrub, &finding, base).await {
            Ok(()) => scrub.repairs.note_success(&finding),
            Err(_) if is_stopping(&backend) => {}
            Err(error) => {
                let pause = scrub.repairs.note_failure(&finding, &error, Instant::now());
                let log = finding.log.as_str();
                let segment = base.0;
                tracing::warn!(log, segment, %error, ?pause, "a repair failed, and will be retried");
            }
        }
    }
}

fn is_stopping(backend: &ClusterBackend) -> bool {
    *backend.state.is_stopping.borrow()
}

/// Asks for the log's confirmations first. A confirmed segment may need no repair at all, or may have the only copy of
/// some records. Errors are ignored here, because the repair meets and reports them, too.
async fn confirm_before_repair(backend: &Arc<ClusterBackend>, id: LogId) {
    // Just after a start, no peer is reachable yet. And only opening a closed log shows which segments end too early.
    let _ = backend.wait_for_read_index().await;
    let open = move |it: &Replica| it.log(id).map(|log| it.with_log(&log, |_| Ok(())));
    let _ = backend.member.on_replica(open).await;
    confirm_all(backend).await;
}

async fn repair_and_check(
    backend: &Arc<ClusterBackend>,
    scrub: &Arc<ScrubState>,
    finding: &Finding,
    base: Offset,
) -> Result<(), RepairError> {
    let repaired = repair_segment(backend, LogId(finding.log_id), base).await;
    if let Err(RepairError::Changed) = repaired {
        // The damage may be gone, as when opening the log has replaced a lost empty segment.
        check(backend, scrub, finding).await?;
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
        restore_producers(backend, finding).await;
    }
    check(backend, scrub, finding).await
}

/// Gets back what a repaired log's producer table has lost with its file, or couldn't read from the damaged records.
/// This node would otherwise store a retry again once it leads.
async fn restore_producers(backend: &ClusterBackend, finding: &Finding) {
    let id = LogId(finding.log_id);
    for peer in peer_copy::peers(&backend.member) {
        let request = FramesRequest { log: id.0, with_producers: true, ..FramesRequest::default() };
        let Ok(response) = peer_copy::fetch_frames(&backend.member, peer, request).await else {
            continue;
        };
        if backend.wait_for_read_index().await.is_err() {
            continue;
        }
        let adopt = move |replica: &Replica| {
            replica.log(id).map_or(Ok(()), |log| replica.adopt_producers(&log, &response.producers))
        };
        if let Ok(Err(error)) = backend.member.on_replica(adopt).await {
            let log = finding.log.as_str();
            tracing::warn!(log, %error, "a retry of a repaired record may not be recognized");
        }
    }
}

async fn check(
    backend: &ClusterBackend,
    scrub: &Arc<ScrubState>,
    finding: &Finding,
) -> Result<(), RepairError> {
    let table = Arc::clone(&backend.table);
    let scrub = Arc::clone(scrub);
    let finding = finding.clone();
    let checked = spawn_blocking(move || check_again(&*table, &scrub, &finding)).await;
    Ok(checked.unwrap_or(Err(LogError::Panicked))?)
}

// Asks the peers whether a segment that ends too early belongs to its log, by the tag of its last intact record.
//
// One peer that serves that record decides. If the same segment is missing on all nodes, though, each of them
// withholds the segment before it. Their withheld copies then confirm each other, once all members have answered and
// none differs.

/// What a peer has at the offset of a claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Answer {
    /// The peer serves a record with this tag.
    Served(u64),
    /// The peer has a record with this tag in a segment that it withholds.
    Withheld(u64),
    /// The peer's compaction has removed the record.
    Removed,
    Lost,
    /// The peer doesn't respond, or lags.
    Unknown,
}

/// Settles all claims that the peers can answer now.
async fn confirm_all(backend: &Arc<ClusterBackend>) {
    for claim in backend.member.consensus.replica().pending_claims() {
        let Some(confirmation) = ask_peers(&backend.member, claim).await else { continue };
        let backend = Arc::clone(backend);
        if let Ok(Err(error)) = spawn_blocking(move || settle(&backend, claim, confirmation)).await
        {
            tracing::warn!(%error, "a segment that a peer has confirmed can't be checked");
        }
    }
}

/// `None` if that takes the answer of a peer that has given none.
async fn ask_peers(member: &Member, claim: Claim) -> Option<Confirmation> {
    let mut answers = Vec::new();
    for peer in peer_copy::peers(member) {
        match ask(member, peer, claim).await {
            Answer::Served(tag) if tag == claim.tag => return Some(Confirmation::Given),
            Answer::Served(_) => return Some(Confirmation::Denied),
            other => answers.push(other),
        }
    }
    if answers.contains(&Answer::Unknown) {
        return None;
    }
    answers.retain(|answer| *answer != Answer::Lost);
    let all_agree =
        !answers.is_empty() && answers.iter().all(|it| *it == Answer::Withheld(claim.tag));
    Some(if all_agree { Confirmation::Given } else { Confirmation::Impossible })
}

async fn ask(member: &Member, peer: u64, claim: Claim) -> Answer {
    let mut request = frames_request(claim.log, claim.offset..claim.offset.next());
    request.wants_confirmation = true;
    let response = match peer_copy::fetch_frames(member, peer, request).await {
        Ok(response) => response,
        Err(failure) if peer_copy::lacks_record(member, peer, &failure) => return Answer::Lost,
        Err(_) => return Answer::Unknown,
    };
    if let Some(tag) = response.unconfirmed_tag {
        return Answer::Withheld(tag);
    }
    let frames = Frames::from(response);
    let record = frames.records().next().flatten();
    record.map_or(Answer::Removed, |record| Answer::Served(record.tag()))
}

/// Stores the answer, and narrows the finding of a confirmed segment down to its own damage, if it has any. Blocks.
fn settle(
    backend: &ClusterBackend,
    claim: Claim,
    confirmation: Confirmation,
) -> Result<(), LogError> {
    let replica = backend.member.consensus.replica();
    let Some(log) = replica.log(claim.log) else { return Ok(()) };
    let outcome = match confirmation {
        Confirmation::Given => "a peer has confirmed it",
        Confirmation::Impossible => "no peer can confirm it, so it stays withheld",
        Confirmation::Denied => "a peer has other records there, so it stays withheld",
    };
    let segment = claim.segment.0;
    tracing::warn!(log = log.name.as_str(), segment, "a segment ends too early; {outcome}");
    replica.settle_claim(claim, confirmation)?;

    let Some(scrub) = &backend.state.health_state.scrub else { return Ok(()) };
    let findings = scrub.findings();
    match findings.iter().find(|it| it.log_id == claim.log.0 && it.segment == Some(segment)) {
        Some(finding) if confirmation == Confirmation::Given => {
            check_again(&*backend.table, scrub, finding)
        }
        _ => Ok(()),
    }
}
