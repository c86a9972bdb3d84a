//! Finds the records that deleting a live topic would lose.

use super::directory::SourceDir;
use super::error::RestoreError;
use super::server::Server;
use crate::log::copies::restore::source::SourceLog;
use crate::log::{LogEntry, LogName, LogSummary, Offset};

/// The live records that no copy has.
#[derive(Default)]
pub(crate) struct Uncopied {
    pub(crate) logs: Vec<String>,
    pub(crate) n_offsets: u64,
}

impl Uncopied {
    pub(super) fn find(
        server: &dyn Server,
        topics: &[String],
        copies: &[(SourceDir<'_>, &SourceLog)],
    ) -> Result<Uncopied, RestoreError> {
        let mut uncopied = Uncopied::default();
        for topic in topics {
            for live in server.describe_topic(&LogName::new(topic)?)?.logs {
                let own = copies.iter().filter(|(_, copy)| copy.entry.name == live.name);
                let copied_to = own.map(|(dir, copy)| copied_to(server, &live, *dir, copy)).max();
                let start = live.lowest.max(copied_to.unwrap_or_default());
                let n_offsets = live.gaps.n_records(start..live.append_offset);
                if n_offsets > 0 {
                    uncopied.n_offsets += n_offsets;
                    uncopied.logs.push(live.name.to_string());
                }
            }
        }
        Ok(uncopied)
    }
}

/// The offset up to which a restore of this copy has the live log's records; 0 if it is the copy of another log.
fn copied_to(
    server: &dyn Server,
    live: &LogSummary,
    dir: SourceDir<'_>,
    copy: &SourceLog,
) -> Offset {
    // A transaction that is open in the copy counts as aborted, although it may have committed since.
    let end = copy.entry.numbers.stable_limit().map_or(copy.end, |open| open.min(copy.end));
    if copy.entry.id == live.id {
        return end;
    }
    // A topic that was restored from this copy has another id, but the same records.
    let frames = [
        server.frames(&LogEntry::new(live.name.clone(), live.id, live.settings), end..end).ok(),
        dir.read(|dir| dir.read(&copy.entry)?.frames(end..end)).ok(),
    ];
    match frames.map(|frames| frames?.previous_tag) {
        [Some(of_live), Some(of_copy)] if of_live == of_copy => end,
        _ => Offset(0),
    }
}
