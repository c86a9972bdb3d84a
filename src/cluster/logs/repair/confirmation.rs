//! Asks the peers whether a segment that ends too early belongs to its log, by the tag of its last intact record.
//!
//! One peer that serves that record decides. If the same segment is missing on all nodes, though, each of them
//! withholds the segment before it. Their withheld copies then confirm each other, once all members have answered and
//! none differs.

use std::sync::Arc;

use crate::cluster::logs::frontend::Frontend;
use crate::cluster::member::local_member::Member;
use crate::cluster::requests::peer_copy;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::node::replica::{Claim, Confirmation};
use crate::log::{Frames, LogError};
use crate::service::check_again;
use crate::wire::peers::FramesRequest;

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
pub(super) async fn confirm_all(frontend: &Arc<Frontend>) {
    for claim in frontend.member.consensus.replica().pending_claims() {
        let Some(confirmation) = ask_peers(&frontend.member, claim).await else { continue };
        let frontend = Arc::clone(frontend);
        if let Ok(Err(error)) = spawn_blocking(move || settle(&frontend, claim, confirmation)).await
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
    let request = FramesRequest {
        log: claim.log.0,
        start: claim.offset.0,
        end: claim.offset.next().0,
        wants_confirmation: true,
        ..FramesRequest::default()
    };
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
fn settle(frontend: &Frontend, claim: Claim, confirmation: Confirmation) -> Result<(), LogError> {
    let replica = frontend.member.consensus.replica();
    let Some(log) = replica.log(claim.log) else { return Ok(()) };
    let outcome = match confirmation {
        Confirmation::Given => "a peer has confirmed it",
        Confirmation::Impossible => "no peer can confirm it, so it stays withheld",
        Confirmation::Denied => "a peer has other records there, so it stays withheld",
    };
    let segment = claim.segment.0;
    tracing::warn!(log = log.name.as_str(), segment, "a segment ends too early; {outcome}");
    replica.settle_claim(claim, confirmation)?;

    let Some(scrub) = &frontend.state.vitals.scrub else { return Ok(()) };
    let findings = scrub.findings();
    match findings.iter().find(|it| it.log_id == claim.log.0 && it.segment == Some(segment)) {
        Some(finding) if confirmation == Confirmation::Given => {
            check_again(&*frontend.table, scrub, finding)
        }
        _ => Ok(()),
    }
}
