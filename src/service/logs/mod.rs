//! The logs of a server, as its protocols see them.

pub(super) mod commit_log;
pub(super) mod handle;
pub(super) mod leader;
pub(super) mod log_set;
pub(super) mod registry;
pub(super) mod search;
pub(super) mod starting;
