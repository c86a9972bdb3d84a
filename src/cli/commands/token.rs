//! `proglog token`: issues bearer tokens for clients of a server, and shows what is in them.

mod inspect;
mod issue;

use std::io::Write;

use clap::{Args, Subcommand};

use self::inspect::InspectArgs;
use self::issue::IssueArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::security::KeyError;

const DETAILS: &str = "\
Examples:
  openssl genpkey -algorithm ed25519 -out token.key      a key that signs tokens
  openssl pkey -in token.key -pubout -out token.pub      its public half, which verifies them
  proglog token issue --sub root --ttl 1h --key token.key > root.token
  proglog token inspect root.token
  proglog token inspect root.token --key token.pub";

/// Issue and inspect bearer tokens (JWT)
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct TokenArgs {
    #[command(subcommand)]
    command: TokenCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum TokenCommand {
    Issue(IssueArgs),
    Inspect(InspectArgs),
}

/// Issues a token, or shows what is in one.
pub(crate) fn run(
    args: TokenArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    match args.command {
        TokenCommand::Issue(args) => issue::run(args, context, out),
        TokenCommand::Inspect(args) => inspect::run(&args, context, out),
    }
}

/// A key that can't be used is a usage error, which has another exit code than an invalid token.
impl From<KeyError> for Failure {
    fn from(error: KeyError) -> Failure {
        Failure::new(StableCode::Key, error.to_string())
    }
}
