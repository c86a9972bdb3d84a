//! Replaces `server_commands` in a build with only the feature `directory`: it has no subcommands.

use std::io::Write;

use clap::{ArgMatches, Command, Subcommand};

use super::parsing::settings::ConfigFile;
use super::reporting::context::Context;
use super::reporting::exit::Exit;

#[derive(Subcommand, Debug)]
pub(crate) enum ServerCommand {}

impl ServerCommand {
    pub(crate) const fn is_dev(&self) -> bool {
        match *self {}
    }

    pub(crate) fn note_settings(
        &mut self,
        _: fn() -> Command,
        _: &ArgMatches,
        _: Option<&ConfigFile>,
    ) {
        match *self {}
    }

    pub(crate) fn run(self, _: &Context, _: &mut impl Write) -> anyhow::Result<Exit> {
        match self {}
    }
}
