//! Subcommands and flags that a build with only the feature `directory` lacks.

use clap::error::{ContextKind, ContextValue};

use crate::cli::reporting::failure::Failure;

/// The words that need the feature `program`. `--server` and `--http` are flags of both builds, since the environment
/// may set them.
const OF_PROGRAM: [&str; 31] = [
    "top",
    "serve",
    "dev",
    "promote",
    "users",
    "token",
    "acl",
    "certs",
    "--clients",
    "--kafka",
    "--kafka-config",
    "--final",
    "--retry-for",
    "--tls-ca",
    "--client-cert",
    "--client-key",
    "--tls-server-name",
    "--token-file",
    "--user",
    "--password-file",
    "--decode",
    "--print-defaults",
    "--debezium-types",
    "--schemas-topic",
    "--schema-registry",
    "--schema-registry-user",
    "--schema-registry-password-file",
    "--schema-registry-ca",
    "--schema",
    "--message",
    "--schema-overrides-id",
];

/// Whether other builds know this subcommand or flag, but not this one.
pub(crate) fn is_missing(word: &str) -> bool {
    !cfg!(feature = "program") && OF_PROGRAM.contains(&word)
}

/// The failure for a word that clap rejects, if only this build doesn't know it.
pub(crate) fn failure(rejection: &clap::Error) -> Option<Failure> {
    let kinds = [ContextKind::InvalidSubcommand, ContextKind::InvalidArg];
    let Some(ContextValue::String(word)) = kinds.iter().find_map(|kind| rejection.get(*kind))
    else {
        return None;
    };
    is_missing(word).then(|| Failure::usage(sentence(word)))
}

/// Says that this build lacks a subcommand or a flag, and names the command that replaces it with the whole program.
pub(crate) fn sentence(word: &str) -> String {
    let remedy = if cfg!(debug_assertions) {
        "`cargo build --locked` builds the whole program as target/debug/proglog"
    } else {
        "`cargo install --locked --path .` installs the whole program"
    };
    format!("this build of proglog has no `{word}`. In your clone of the repository, {remedy}")
}
