//! Notes on why a read shows nothing, or too little: the records are in a topic, or a search needs `--decode`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::args::ReadArgs;
use super::decoding;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::log::LogName;
use crate::records::filter::RecordFilter;

/// How long `--follow` waits for a first record before the notes are due.
const FOLLOW_DELAY: Duration = Duration::from_secs(1);

/// What the notes need to know about a read.
pub(super) struct Hints {
    context: Context,
    server: ServerArgs,
    topic: Option<LogName>,
    /// The filter, if it sees the stored bytes.
    undecoded_filter: Option<RecordFilter>,
    is_search: bool,
    has_written: Arc<AtomicBool>,
    /// A command gets its records through a pipe of its own, which `has_written` doesn't see.
    has_command: bool,
}

impl Hints {
    /// Returns the hints to give once the read has ended. `--follow` has no end, so a thread gives them while it waits.
    pub(super) fn start(
        args: &ReadArgs,
        context: &Context,
        has_written: Arc<AtomicBool>,
    ) -> Option<Hints> {
        if context.quiet || args.count == Some(0) {
            return None;
        }
        let hints = Hints {
            context: context.clone(),
            server: args.server.clone(),
            topic: args.topic.clone(),
            undecoded_filter: if args.decoder.is_none() { args.filter.to_filter() } else { None },
            is_search: args.filter.to_filter().is_some() || args.filters_decoded(),
            has_written,
            has_command: !args.command.is_empty(),
        };
        if !args.follow {
            return Some(hints);
        }
        // The read doesn't depend on this thread.
        let _ = thread::Builder::new().name("proglog-hints".to_owned()).spawn(move || {
            thread::sleep(FOLLOW_DELAY);
            hints.give();
        });
        None
    }

    pub(super) fn give(self) {
        let is_empty = !self.has_command && !self.has_written.load(Ordering::Relaxed);
        if !is_empty && self.undecoded_filter.is_none() {
            return;
        }
        let Ok(target) = self.server.target(&self.context.root) else { return };
        if is_empty && self.topic.is_none() {
            let has_noted = target.note_other_topics("read", &self.context);
            if self.is_search && !has_noted {
                target.note_left_out("--topic searches one of them", &self.context);
            }
        }
        // Matches prove nothing: the stored bytes may have the text in only some of the records that have it as JSON.
        if let Some(filter) = &self.undecoded_filter {
            decoding::suggest(&target, self.topic.as_ref(), filter, &self.context);
        }
    }
}
