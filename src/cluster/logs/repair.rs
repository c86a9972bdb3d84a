//! The task that repairs this node's damaged segments from its peers, one at a time.
//!
//! The task acts on the findings of the scrub and of reads. Only the scrub's check of the new file clears a finding.
//! `rewrite` repairs one segment, `obstacles` says why that has failed, and `service/vitals/repairs.rs` says which
//! segment is due.

mod obstacles;
pub(in crate::cluster) mod rewrite;

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::sleep;

use self::rewrite::repair_segment;
use super::frontend::Frontend;
use crate::cluster::runtime::machine::spawn_blocking;
use crate::log::node::replica::RepairError;
use crate::log::{LogError, LogId, Offset};
use crate::service::check_again;
use crate::service::vitals::{Finding, ScrubState};

const INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the node stops.
pub(in crate::cluster) async fn run(frontend: Arc<Frontend>, scrub: Arc<ScrubState>) {
    while !is_stopping(&frontend) {
        let Some((finding, base)) = scrub.repairs.next_due(scrub.findings(), Instant::now()) else {
            sleep(INTERVAL).await;
            continue;
        };
        match repair_and_check(&frontend, &scrub, &finding, base).await {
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

async fn repair_and_check(
    frontend: &Arc<Frontend>,
    scrub: &Arc<ScrubState>,
    finding: &Finding,
    base: Offset,
) -> Result<(), RepairError> {
    let fetched_bytes = repair_segment(frontend, LogId(finding.log_id), base).await?;
    scrub.repairs.count_repair();
    tracing::warn!(
        log = finding.log.as_str(),
        segment = base.0,
        fetched_bytes,
        "repaired a damaged segment; check this node's disk, which may be failing"
    );
    let table = Arc::clone(&frontend.table);
    let scrub = Arc::clone(scrub);
    let finding = finding.clone();
    let checked = spawn_blocking(move || check_again(&*table, &scrub, &finding)).await;
    Ok(checked.unwrap_or(Err(LogError::Panicked))?)
}
