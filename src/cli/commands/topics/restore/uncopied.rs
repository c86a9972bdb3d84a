//! A dry run's check that deleting a live topic would lose none of its records.

use super::RestoreArgs;
use super::directory::SourceDir;
use super::newer::Newer;
use super::plan::Plan;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::blocking_client::BlockingClient;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{FrameForm, LogError, LogName, LogSummary, Offset};
use crate::text::words::{counted, named};

/// Warns if a live topic has records that none of the named directories has. With the flags of the last dry run before
/// a deletion, it fails instead.
pub(super) fn check(
    plan: &Plan<'_>,
    args: &RestoreArgs,
    (backup, sources): (&SourceDir, &[SourceLog]),
    newer: Option<&Newer>,
) -> Result<(), Failure> {
    let mut copies = Vec::from_iter(sources.iter().map(|log| (backup, log)));
    if let Some(Newer { dir, topics }) = newer {
        copies.extend(topics.iter().flat_map(|topic| &topic.logs).map(|log| (dir, log)));
    }
    let server = plan.server;
    let mut logs = Vec::new();
    let mut n_offsets = 0;
    for topic in plan.existing_topics() {
        let topic = LogName::new(topic).map_err(LogError::from)?;
        for live in server.call(server.client.describe_topic(&topic))?.logs {
            let own = copies.iter().filter(|(_, copy)| copy.entry.name == live.name);
            let copied_to = own.map(|(dir, copy)| copied_to(server, &live, dir, copy)).max();
            let n_uncopied =
                live.append_offset.since(live.lowest.max(copied_to.unwrap_or_default()));
            if n_uncopied > 0 {
                n_offsets += n_uncopied;
                logs.push(live.name.to_string());
            }
        }
    }

    let Some(logs) = named("log", &logs) else { return Ok(()) };
    let message = format!(
        "{logs}: the live topic has up to {} that no named copy has, so deleting it would lose them",
        counted(n_offsets, "record")
    );
    if args.append_from.is_none() && !args.include_deleted {
        tracing::warn!("{message}; --replace keeps them");
        return Ok(());
    }
    Err(Failure::new(Exit::Precondition, "uncopied_records", message).hint(
        "restore with --replace, which keeps them and needs no deletion; or stop all producers, and back the topic up again",
    ))
}

/// The offset up to which a restore of this copy has the live log's records; 0 if it is the copy of another log.
fn copied_to(
    server: &BlockingClient,
    live: &LogSummary,
    dir: &SourceDir,
    copy: &SourceLog,
) -> Offset {
    // A transaction that is open in the copy counts as aborted, although it may have committed since.
    let end = copy.entry.numbers.stable_limit().map_or(copy.end, |open| open.min(copy.end));
    if copy.entry.id == live.id {
        return end;
    }
    // A topic that was restored from this copy has another id, but the same records.
    let client = server.client.log_with_id(&live.name, live.id);
    let tags = [
        server.call(client.frames(end..end, FrameForm::Expanded)),
        dir.read(|dir| dir.read(&copy.entry)?.frames(end..end)),
    ];
    match tags.map(|frames| frames.ok().and_then(|frames| frames.previous_tag)) {
        [Some(of_live), Some(of_copy)] if of_live == of_copy => end,
        _ => Offset(0),
    }
}
