//! The backup engine: decides what a backup or a restore copies.

#[cfg(feature = "program")]
pub(crate) mod kafka;
pub(crate) mod mismatch;
pub(crate) mod outcome;
pub(crate) mod pass;
pub(crate) mod session;
pub(crate) mod source;
