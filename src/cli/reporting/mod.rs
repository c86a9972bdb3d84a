//! The program's output, error messages and exit codes.
//!
//! - Results: `output` (text and JSON), `place`, `streams` (standard streams), `context` (the global flags).
//! - Errors: `failure` and `exit` (exit codes); `log_failure` and `client_failure` add hints to library errors.
//! - Diagnostics: `logging`, `traces` (OpenTelemetry), `progress`, `recovery_notes`, `retention_notes`, `held_back`.

pub(crate) mod context;
pub(crate) mod exit;
pub(crate) mod failure;
pub(super) mod held_back;
pub(super) mod log_failure;
pub(super) mod log_rows;
pub(super) mod logging;
pub(crate) mod output;
pub(crate) mod place;
pub(crate) mod progress;
pub(super) mod recovery_notes;
pub(super) mod retention_notes;
pub(crate) mod streams;
pub(super) mod topic_notes;

#[cfg(feature = "program")]
pub(super) mod client_failure;
#[cfg(feature = "program")]
pub(super) mod traces;

#[cfg(not(feature = "program"))]
pub(super) mod no_traces;
#[cfg(not(feature = "program"))]
pub(super) use no_traces as traces;
