//! The command that `dev` runs, with an environment that leads it to the test server and never to real data.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Child;

use crate::cli::commands::serve::ReadyAddresses;
use crate::cli::reporting::failure::Failure;
use crate::platform::file_limit::unraised_command;

/// The variables that could lead a `proglog` in the command to a real directory, server, bucket or cluster, or to a
/// real server's users or certificates.
const REMOVED_VARIABLES: [&str; 9] = [
    "PROGLOG_CONFIG",
    "PROGLOG_HTTP",
    "PROGLOG_BUCKET",
    "PROGLOG_JOIN",
    "PROGLOG_INITIAL_NODES",
    "PROGLOG_KAFKA_CONFIG",
    "PROGLOG_KAFKA_TOKEN_COMMAND",
    "PROGLOG_USERS_FILE",
    "PROGLOG_OUT",
];

pub(super) struct WrappedCommand {
    pub(super) program: OsString,
    pub(super) arguments: Vec<OsString>,
    /// An empty directory for `PROGLOG_DIR`. Without that variable, the command would find `./proglog-data`.
    pub(super) dir: PathBuf,
}

impl WrappedCommand {
    pub(super) fn start(&self, addresses: &ReadyAddresses) -> Result<Child, Failure> {
        let mut command = unraised_command(&self.program);
        for name in REMOVED_VARIABLES {
            command.env_remove(name);
        }
        command
            .args(&self.arguments)
            .env("KAFKA_BOOTSTRAP_SERVERS", &addresses.kafka)
            .env("PROGLOG_SERVER", &addresses.grpc)
            .envs(addresses.registry.iter().map(|url| ("SCHEMA_REGISTRY_URL", url)))
            .env("PROGLOG_DIR", &self.dir);
        command.spawn().map_err(|error| {
            Failure::io("run", Path::new(&self.program), &error).hint(
                "name a program and its arguments; for a line of the shell, use -- sh -c 'LINE'",
            )
        })
    }
}
