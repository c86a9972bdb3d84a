//! Notes on why a read of the default log shows nothing: the records are in a topic.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use super::args::ReadArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;

/// How long `--follow` waits for a first record before the notes are due.
const FOLLOW_DELAY: Duration = Duration::from_secs(1);

/// What the notes need to know about a read.
pub(super) struct Hints {
    context: Context,
    server: ServerArgs,
    is_search: bool,
    has_written: Arc<AtomicBool>,
}

impl Hints {
    /// Returns the hints to give once the read has ended. `--follow` has no end, so a thread gives them while it waits.
    pub(super) fn start(
        args: &ReadArgs,
        context: &Context,
        has_written: Arc<AtomicBool>,
    ) -> Option<Hints> {
        // A command gets its records through a pipe of its own, which `has_written` doesn't see.
        if context.quiet || args.count == Some(0) || args.merges() || !args.command.is_empty() {
            return None;
        }
        let hints = Hints {
            context: context.clone(),
            server: args.server.clone(),
            is_search: args.filter.is_search(),
            has_written,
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
        if self.has_written.load(Ordering::Relaxed) {
            return;
        }
        let Ok(target) = self.server.target(&self.context.root) else { return };
        if !target.note_other_topics("read", &self.context) && self.is_search {
            target.note_left_out("--topic searches one of them", &self.context);
        }
    }
}
