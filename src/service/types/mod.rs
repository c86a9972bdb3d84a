//! The data that callers pass to a log and get from it.

pub(super) mod chunk;
pub(super) mod cluster;
pub(super) mod info;
mod message;
pub(super) mod pending;
pub(super) mod progress;
pub(super) mod record;
