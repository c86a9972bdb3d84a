//! The command-line interface.
//!
//! Data goes to standard output and everything else to standard error. Errors propagate as `anyhow::Error`, and
//! `reporting/failure.rs` turns them into one report.
//!
//! `command_line` parses the `args`, `intended_log` checks that they leave no doubt about the log, and `entry` runs the
//! command. Each folder imports only those listed after it: `commands` (the subcommands), `parsing` (flags,
//! configuration, help), `target` (a directory or a server), `system` (signals, files), `reporting` (output, errors).
//!
//! Invariants
//! - `read`, `dump-index`, `info`, `top` and `verify` never write to a log and hold no lock, apart from the catalog
//!   when `read` moves a cursor. To find out whether a writer has the log open, they try its lock for a moment; a
//!   writer that starts at that moment waits for them.
//! - A bare `io::Error` always comes from standard output. Any other is wrapped in a `Failure` where it happens.
//! - A flag's value comes from the command line, else the environment, else the configuration file, else its default.

mod args;
mod command_line;
mod commands;
mod entry;
mod intended_log;
mod parsing;
mod reporting;
#[cfg(feature = "simulation")]
pub(crate) mod simulation;
mod system;
mod target;

#[cfg(feature = "program")]
mod server_commands;

#[cfg(not(feature = "program"))]
mod no_server;
#[cfg(not(feature = "program"))]
use no_server as server_commands;

pub use entry::main;
