//! `proglog certs`: creates a CA, and issues server and client certificates.

mod ca;
mod certificate_files;
mod init;
mod issue;
mod names;
mod period;
mod report;
#[cfg(test)]
mod tests;

use std::io::Write;

use clap::{Args, Subcommand};

use self::init::InitArgs;
use self::issue::{ClientCertArgs, ServerCertArgs};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;

const DETAILS: &str = "\
Keys are ECDSA P-256, in files that only their owner can read. The CA's key is needed only to
issue certificates: keep it away from the servers.

Examples:
  proglog certs init
  proglog certs server --name log.example.com --name 10.0.0.7
  proglog certs client --cn root
  proglog certs server --name log.example.com --force";

/// Create a certificate authority (CA) for TLS, and server and client certificates
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct CertsArgs {
    #[command(subcommand)]
    command: CertsCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum CertsCommand {
    Init(InitArgs),
    Server(ServerCertArgs),
    Client(ClientCertArgs),
}

/// Makes the requested files, and prints the command to run next.
pub(crate) fn run(
    args: CertsArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let made = match &args.command {
        CertsCommand::Init(args) => init::run(args)?,
        CertsCommand::Server(args) => issue::server(args)?,
        CertsCommand::Client(args) => issue::client(args)?,
    };
    made.print(context, out)?;
    Ok(Exit::Done)
}
