//! `proglog groups`: lists, describes, resets and deletes consumer groups, in a directory or on a server.

mod report;

use std::io::Write;

use clap::{Args, Subcommand};
use serde_json::json;

use crate::cli::parsing::local_time;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, print_json, print_result};
use crate::cli::target::Target;
use crate::log::{CatalogError, GroupChange, LogName, ResetOptions, ResetTo};
use crate::text::group_json::ResetDocument;
use crate::text::offset_spec::OffsetSpec;
use crate::text::reset_to::reset_to;

const DETAILS: &str = "\
A consumer group of Kafka's clients shares out the partitions of its topics, and commits an offset in
each. Its lag is the number of records that it has yet to read. Stop a group's consumers before you
reset or delete it.

Examples:
  proglog groups list --server localhost:8400
  proglog groups describe mailer
  proglog groups reset mailer --topic orders --to @2h      shows what it would do
  proglog groups reset mailer --topic orders --to start --yes
  proglog groups delete mailer --yes";

/// List, describe, reset and delete consumer groups
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct GroupsArgs {
    #[command(subcommand)]
    command: GroupsCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum GroupsCommand {
    /// Show all groups with their lag
    List {
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Show a group's members, and its lag in each partition
    Describe {
        /// The name of the group
        #[arg(value_parser = group_name)]
        name: String,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Show how a group would move in all partitions of a topic; do it with --yes
    Reset(ResetArgs),
    /// Delete a group's offsets
    Delete {
        /// The name of the group
        #[arg(value_parser = group_name)]
        name: String,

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

#[derive(Args, Clone, Debug)]
struct ResetArgs {
    /// The name of the group; a new one is created
    #[arg(value_parser = group_name)]
    name: String,

    /// The topic in which it moves
    #[arg(long, value_name = "NAME")]
    topic: LogName,

    /// Where it continues
    #[arg(long, value_name = "start|end|@TIME", allow_negative_numbers = true, value_parser = position)]
    to: (ResetTo, OffsetSpec),

    /// Move the offsets
    #[arg(short, long)]
    yes: bool,

    /// Remove its members too, for consumers that are gone for good
    #[arg(long)]
    force: bool,

    #[command(flatten)]
    server: ServerArgs,
}

fn group_name(name: &str) -> Result<String, CatalogError> {
    GroupChange::check_name(name).map(|()| name.to_owned())
}

fn position(text: &str) -> Result<(ResetTo, OffsetSpec), String> {
    let spec = local_time::offset_spec(text);
    Ok((reset_to(&spec, text)?, spec?))
}

impl GroupsArgs {
    pub(crate) const fn server_mut(&mut self) -> &mut ServerArgs {
        let (GroupsCommand::List { server }
        | GroupsCommand::Describe { server, .. }
        | GroupsCommand::Reset(ResetArgs { server, .. })
        | GroupsCommand::Delete { server, .. }) = &mut self.command;
        server
    }
}

/// Does what the subcommand says, and prints the groups that it is about.
pub(crate) fn run(
    mut args: GroupsArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    if let GroupsCommand::Delete { name, yes: false, .. } = &args.command {
        let message = format!("deleting group {name:?} removes its offsets for good");
        return Err(Failure::usage(message).hint("add --yes to do it").into());
    }
    let target = args.server_mut().target(&context.root)?;
    match args.command {
        GroupsCommand::List { .. } => report::list(target.groups()?, context, out)?,
        GroupsCommand::Describe { name, .. } => {
            report::describe(target.group(&name)?, context, out)?
        }
        GroupsCommand::Reset(args) => reset(&target, &args, context, out)?,
        GroupsCommand::Delete { name, force, .. } => {
            target.delete_group(&name, force)?;
            let document = json!({"name": name, "deleted": true});
            print_result(out, context.output, &format!("deleted group {name}"), &document)?;
        }
    }
    Ok(Exit::Done)
}

fn reset(
    target: &Target,
    args: &ResetArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let ResetArgs { name, topic, to: (to, spec), yes, force, .. } = args;
    local_time::note(context, spec.time_points());
    let options = ResetOptions { to: *to, dry_run: !yes, force: *force };
    let reset = target.reset_group(name, topic, options)?;
    if context.is_json() {
        print_json(out, &ResetDocument::of(name, topic.as_str(), options.dry_run, &reset))?;
    } else {
        report::reset(&reset, out)?;
    }
    if options.dry_run && reset.n_members > 0 && !force {
        let members = counted(reset.n_members, "member");
        context.note(&format!(
            "nothing was changed; stop the group's {members}, then add --yes to do it"
        ));
    } else if options.dry_run {
        context.note("nothing was changed; add --yes to do it");
    }
    Ok(())
}
