//! The program's output, error messages and exit codes.
//!
//! - Results: `output` (text and JSON), `place`, `streams` (standard streams), `context` (the global flags).
//! - Errors: `failure` and `exit` (exit codes); `log_failure`, `client_failure` and `backup_failure` add hints.
//!   `suggestions` completes the commands in hints and notes, and `node_advice` says what a damaged node needs.
//! - Diagnostics: `logging`, `log_queue`, `traces` (OpenTelemetry), `progress`, `recovery_notes`,
//!   `retention_notes`, `held_back`.

mod backup_failure;
pub(super) mod context;
pub(super) mod copy_time;
pub(super) mod exit;
pub(super) mod failure;
pub(super) mod held_back;
pub(super) mod log_failure;
mod log_queue;
pub(super) mod log_rows;
pub(super) mod logging;
pub(super) mod node_advice;
pub(super) mod output;
pub(super) mod place;
pub(super) mod progress;
pub(super) mod recovery_notes;
pub(super) mod retention_notes;
pub(super) mod streams;
pub(super) mod suggestions;
pub(super) mod topic_notes;

#[cfg(feature = "program")]
pub(super) mod client_failure;
#[cfg(feature = "program")]
pub(super) mod traces;

#[cfg(not(feature = "program"))]
pub(super) mod no_traces;
#[cfg(not(feature = "program"))]
pub(super) use no_traces as traces;
