//! The subcommands, flags and help of `groups`.

use clap::{Args, Subcommand, ValueEnum};

use crate::cli::parsing::local_time;
use crate::cli::parsing::name_pattern::NamePattern;
use crate::cli::parsing::server_args::ServerArgs;
use crate::log::{GroupChange, LogName, ResetTo};
use crate::text::offset_spec::OffsetSpec;
use crate::text::reset_to::reset_to;

const DETAILS: &str = "\
A consumer group of Kafka's clients shares out the partitions of its topics, and commits an offset in
each. Its lag is the number of records that it has yet to read. Stop a group's consumers before you
reset or delete it.

Examples:
  proglog groups list --server localhost:8400
  proglog groups list 'mail*' --sort lag
  proglog groups describe mailer
  proglog groups reset mailer --topic orders --to @2h      shows what it would do
  proglog groups reset mailer --topic orders --to start --yes
  proglog groups reset mailer --topic orders --partition 2 --to +1 --yes
  proglog groups delete mailer --topic orders --yes
  proglog groups delete mailer --yes";

const TARGETS: &str = "\
Values of --to:
  start, earliest   the first record still kept
  end, latest       after the newest record
  @TIME             the first record from that time on, as for `read --offset`
  N                 offset N
  +N, -N            N offsets after or before the committed one, in each partition that has one

An offset outside a partition is replaced by its start or its end. Quote a time that has a space
together with its @, as in --to '@2026-12-28 09:00'.";

/// List, describe, reset and delete consumer groups
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct GroupsArgs {
    #[command(subcommand)]
    pub(super) command: GroupsCommand,
}

#[derive(Subcommand, Clone, Debug)]
pub(super) enum GroupsCommand {
    /// Show groups with their lag
    List {
        /// Only groups whose name contains this; with * or ?, those whose whole name matches
        #[arg(value_parser = NamePattern::parse)]
        pattern: Option<NamePattern>,

        /// The order of the groups; numbers are sorted from the largest down
        #[arg(long, value_enum, value_name = "COLUMN", default_value = "name")]
        sort: GroupOrder,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Show a group's members, and its lag in each partition
    Describe {
        /// The name of the group
        #[arg(value_parser = GroupChange::parse_name)]
        name: String,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Show how a group would move in a topic; do it with --yes
    #[command(after_long_help = TARGETS)]
    Reset(ResetArgs),
    /// Delete a group's offsets, in all topics or in one
    Delete {
        /// The name of the group
        #[arg(value_parser = GroupChange::parse_name)]
        name: String,

        /// Delete only its offsets in this topic; its members may go on consuming others
        #[arg(short, long, value_name = "NAME")]
        topic: Option<LogName>,

        /// Confirm that its offsets are removed for good
        #[arg(short, long)]
        yes: bool,

        /// Remove its members too, for consumers that are gone for good
        #[arg(long)]
        force: bool,

        #[command(flatten)]
        server: ServerArgs,
    },
}

#[derive(ValueEnum, Clone, Copy, Debug)]
pub(super) enum GroupOrder {
    Name,
    Members,
    Lag,
}

#[derive(Args, Clone, Debug)]
pub(super) struct ResetArgs {
    /// The name of the group; a new one is created
    #[arg(value_parser = GroupChange::parse_name)]
    pub(super) name: String,

    /// The topic in which it moves
    #[arg(short, long, value_name = "NAME")]
    pub(super) topic: LogName,

    /// The only partition in which it moves [default: all]
    #[arg(short, long, value_name = "N", allow_negative_numbers = true)]
    pub(super) partition: Option<u32>,

    /// Where it continues; also earliest or latest
    #[arg(long, value_name = "start|end|@TIME|N|+N|-N", allow_negative_numbers = true, value_parser = position)]
    pub(super) to: (ResetTo, Option<OffsetSpec>),

    /// Move the offsets
    #[arg(short, long)]
    pub(super) yes: bool,

    /// Remove its members too, for consumers that are gone for good
    #[arg(long)]
    pub(super) force: bool,

    #[command(flatten)]
    server: ServerArgs,
}

fn position(text: &str) -> Result<(ResetTo, Option<OffsetSpec>), String> {
    let spec = local_time::offset_spec(text);
    Ok((reset_to(&spec, text)?, spec.ok()))
}

impl GroupsArgs {
    pub(crate) const fn server_mut(&mut self) -> &mut ServerArgs {
        let (GroupsCommand::List { server, .. }
        | GroupsCommand::Describe { server, .. }
        | GroupsCommand::Reset(ResetArgs { server, .. })
        | GroupsCommand::Delete { server, .. }) = &mut self.command;
        server
    }
}
