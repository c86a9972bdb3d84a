//! The subcommands that need more than a directory: a server, its client, or the keys and rules of either.

use std::io::Write;

use clap::parser::ValueSource;
use clap::{ArgMatches, Command, Subcommand};

use super::commands::acl::{self, AclArgs};
use super::commands::bucket::{self, BucketArgs};
use super::commands::certs::{self, CertsArgs};
use super::commands::cluster::{self, ClusterArgs};
use super::commands::dev::{self, DevArgs};
use super::commands::promote::{self, PromoteArgs};
use super::commands::serve::{self, ServeArgs};
use super::commands::token::{self, TokenArgs};
use super::commands::users::{self, UsersArgs};
use super::parsing::settings::{ConfigFile, Settings};
use super::parsing::typed_flags::TypedFlags;
use super::reporting::context::Context;
use super::reporting::exit::Exit;
use super::reporting::streams::IgnoringClosedPipe;

/// The subcommands that the manual page lists after those for a directory.
#[derive(Subcommand, Debug)]
pub(crate) enum ServerCommand {
    Serve(Box<ServeArgs>),
    Dev(DevArgs),
    Cluster(ClusterArgs),
    Promote(PromoteArgs),
    Bucket(BucketArgs),
    Users(UsersArgs),
    Token(TokenArgs),
    Acl(AclArgs),
    Certs(CertsArgs),
}

impl ServerCommand {
    pub(crate) const fn is_dev(&self) -> bool {
        matches!(self, ServerCommand::Dev(_))
    }

    /// Records where the values of flags come from, if the command prints that or depends on it.
    pub(crate) fn note_settings(
        &mut self,
        command: fn() -> Command,
        matches: &ArgMatches,
        file: Option<&ConfigFile>,
    ) {
        if let ServerCommand::Serve(args) = self {
            args.typed = TypedFlags::of(matches);
            if args.check_config {
                args.settings = Settings::of(&command(), matches, file);
            }
        }
        if let ServerCommand::Users(args) = self {
            args.login_mut().typed = TypedFlags::of(matches);
        }
        if let ServerCommand::Acl(args) = self
            && let Some(login) = args.login_mut()
        {
            login.typed = TypedFlags::of(matches);
        }
        if let ServerCommand::Dev(args) = self {
            args.has_dir = matches.value_source("dir") == Some(ValueSource::CommandLine);
        }
    }

    pub(crate) fn run(self, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
        // A command whose exit code is a verdict runs to its end even if its output is closed.
        let for_verdict = &mut IgnoringClosedPipe::new(&mut *out);
        match self {
            ServerCommand::Serve(args) => serve::run(*args, None, context, out),
            ServerCommand::Dev(args) => dev::run(args, context, out),
            ServerCommand::Cluster(args) => cluster::run(args, context, for_verdict),
            ServerCommand::Promote(args) => promote::run(&args, context, for_verdict),
            ServerCommand::Bucket(args) => bucket::run(args, context, for_verdict),
            ServerCommand::Users(args) => users::run(args, context, out),
            ServerCommand::Token(args) => token::run(args, context, for_verdict),
            ServerCommand::Acl(args) => acl::run(args, context, for_verdict),
            ServerCommand::Certs(args) => certs::run(args, context, out),
        }
    }
}
