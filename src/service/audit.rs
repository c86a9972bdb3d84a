//! The trace of removals in the server's log: what was deleted, truncated, reconfigured, reset or aborted, and by whom.
//!
//! The server that gets a request writes its line, because only that one knows the client. `event` has the texts,
//! `actor` writes them, and `summary` limits the lines for what happens all the time.

mod actor;
mod event;
mod summary;

pub(crate) use self::actor::{AUDIT, Actor};
pub(crate) use self::event::Event;
pub(crate) use self::summary::Summary;
