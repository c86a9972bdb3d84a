//! The command line: words in, exit codes out.
//!
//! Data goes to standard output and everything else to standard error. Each subcommand is one file with its `Args` and
//! a `run` that prints to a writer and returns an `Exit`. Errors travel as `anyhow::Error` and become one report in
//! `failure.rs`.
//!
//! Invariants
//! - `read`, `dump-index`, `info`, `top` and `verify` never write to a log and hold no lock. To find out whether a
//!   writer has the log open, they try its lock for a moment; a writer that starts at that moment waits for them.
//! - A bare `io::Error` always comes from standard output. Any other is wrapped in a `Failure` where it happens.
//! - A flag's value comes from the command line, else the environment, else the configuration file, else its default.

mod args;
mod entry;

mod append;
mod bench;
mod completions;
mod dump_index;
mod info;
mod man;
mod read;
mod repair;
mod truncate;
mod verify;

mod context;
mod exit;
mod failure;
mod file_limit;
mod flag_requirements;
mod guesses;
mod help_text;
mod local_time;
mod log_args;
mod log_dir;
mod log_failure;
mod log_files;
mod log_target;
mod logging;
mod missing;
mod output;
mod progress;
mod recovery_notes;
mod settings;
mod short_help;
mod signals;
mod streams;
mod usage_error;

#[cfg(feature = "program")]
mod acl;
#[cfg(feature = "program")]
mod blocking_client;
#[cfg(feature = "program")]
mod certs;
#[cfg(feature = "program")]
mod client_failure;
#[cfg(feature = "program")]
mod cluster;
#[cfg(feature = "program")]
mod serve;
#[cfg(feature = "program")]
mod server_args;
#[cfg(feature = "program")]
mod server_commands;
#[cfg(feature = "program")]
mod token;
#[cfg(feature = "program")]
mod top;
#[cfg(feature = "program")]
mod traces;

#[cfg(not(feature = "program"))]
mod no_server;
#[cfg(not(feature = "program"))]
use no_server::{server_args, server_commands, traces};

pub use entry::main;
