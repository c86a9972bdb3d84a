//! Replaces `server_commands` in a build with only the feature `directory`: it has no subcommands.

use std::io::Write;

use clap::{ArgMatches, Command, Subcommand};

use super::parsing::log_target::LogTarget;
use super::parsing::partition_args::PartitionArgs;
use super::parsing::settings::ConfigFile;
use super::reporting::context::Context;
use super::reporting::exit::Exit;
use crate::log::LogName;

#[derive(Subcommand, Debug)]
pub(crate) enum ServerCommand {}

pub(crate) use ServerCommand as WatchCommand;

impl ServerCommand {
    pub(crate) fn choose(&mut self, _target: LogTarget) {
        match *self {}
    }

    pub(crate) const fn partition_mut(&mut self) -> (&mut Option<LogName>, &mut PartitionArgs) {
        match *self {}
    }

    pub(crate) const fn uses_segments(&self) -> bool {
        match *self {}
    }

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
