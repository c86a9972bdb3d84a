//! Flags, configuration and help.
//!
//! - Shared flags: `log_args`, `server_args`, `log_target` (directory or server), `local_time`,
//!   `log_alias`, `name_pattern`, `partition_args`. `typed_flags` finds those that have no effect or need another
//!   flag, and `place_flags` those that hints repeat. `admin_args` is the login for stored users and rules.
//! - `settings` merges the command line, the environment and the configuration file.
//! - Usage errors: `usage_error`, `guesses` (suggestions), `partition_hints` (wrong names of partitions), `missing`
//!   (features that this build lacks). `server_hints` leads from a directory to its server.
//! - Help layout: `help_text`, `short_help`, `retry_help`.

pub(super) mod guesses;
pub(super) mod help_text;
pub(super) mod local_time;
pub(super) mod log_alias;
pub(super) mod log_args;
pub(super) mod log_target;
pub(super) mod missing;
pub(super) mod name_pattern;
pub(super) mod partition_args;
pub(super) mod partition_hints;
pub(super) mod place_flags;
pub(super) mod retry_help;
pub(super) mod settings;
pub(super) mod settings_args;
pub(super) mod short_help;
pub(super) mod typed_flags;
pub(super) mod usage_error;

#[cfg(feature = "program")]
pub(super) mod admin_args;
#[cfg(feature = "program")]
pub(super) mod gap_args;
#[cfg(feature = "program")]
pub(super) mod server_args;
#[cfg(feature = "program")]
pub(super) mod server_hints;

#[cfg(not(feature = "program"))]
pub(super) mod no_server_args;
#[cfg(not(feature = "program"))]
pub(super) use no_server_args as server_args;
#[cfg(feature = "program")]
pub(super) mod bucket_args;
