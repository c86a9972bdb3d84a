//! `proglog groups`: lists, describes, resets and deletes consumer groups, in a directory or on a server.

use std::cmp::Reverse;
use std::io::{self, Write};

use clap::{Args, Subcommand, ValueEnum};
use serde_json::json;

use crate::cli::parsing::local_time;
use crate::cli::parsing::name_pattern::NamePattern;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, print_json, print_table};
use crate::cli::reporting::place::Placed;
use crate::cli::reporting::suggestions::fill_name;
use crate::cli::target::Target;
use crate::log::{
    GroupChange, GroupMember, GroupPartition, GroupReset, GroupStatus, GroupSummary, LogName,
    Offset, PartitionReset, ResetOptions, ResetTo,
};
use crate::text::group_json::{GroupDocument, ListedGroup, ResetDocument};
use crate::text::offset_spec::OffsetSpec;
use crate::text::reset_to::reset_to;

/// Does what the subcommand says, and prints the groups that it is about.
pub(crate) fn run(
    mut args: GroupsArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    check(&args.command)?;
    let target = args.server_mut().target(&context.root)?;

    match args.command {
        GroupsCommand::List { pattern, sort, .. } => {
            let mut groups = target.groups()?;
            groups.retain(|group| pattern.as_ref().is_none_or(|it| it.matches(&group.name)));
            match sort {
                GroupOrder::Name => {}
                GroupOrder::Members => groups.sort_by_key(|group| Reverse(group.n_members)),
                GroupOrder::Lag => groups.sort_by_cached_key(|group| Reverse(group.lag())),
            }
            list(groups, context, out)?;
        }
        GroupsCommand::Describe { name, .. } => describe(target.group(&name)?, context, out)?,
        GroupsCommand::Reset(args) => reset(&target, &args, context, out)?,
        GroupsCommand::Delete { name, topic: Some(topic), force, .. } => {
            let deleted = target.delete_group_offsets(&name, &topic, force);
            deleted.map_err(|failure| advise(failure, &name))?;
            let sentence = format!("deleted the offsets of group {name} in topic {topic}");
            let document = json!({"name": name, "topic": topic.as_str(), "deleted": true});
            target.place().print_result(out, context.output, &sentence, &document)?;
        }
        GroupsCommand::Delete { name, force, .. } => {
            target.delete_group(&name, force).map_err(|failure| advise(failure, &name))?;
            let document = json!({"name": name, "deleted": true});
            let sentence = format!("deleted group {name}");
            target.place().print_result(out, context.output, &sentence, &document)?;
        }
    }
    Ok(Exit::Done)
}

/// Rejects a deletion without consent.
fn check(command: &GroupsCommand) -> Result<(), Failure> {
    let GroupsCommand::Delete { name, topic, yes: false, .. } = command else { return Ok(()) };
    let message = match topic {
        Some(topic) => {
            format!("this removes the offsets of group {name:?} in topic `{topic}` for good")
        }
        None => format!("deleting group {name:?} removes its offsets for good"),
    };
    Err(Failure::usage(message).hint("add --yes to do it"))
}

fn reset(
    target: &Target,
    args: &ResetArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let ResetArgs { name, topic, partition, to: (to, spec), yes, force, .. } = args;
    local_time::note(context, spec.iter().flat_map(|spec| spec.time_points()));
    let options = ResetOptions { to: *to, partition: *partition, dry_run: !yes, force: *force };
    let reset = target.reset_group(name, topic, options);
    let reset = reset.map_err(|failure| advise(warn_of_shift(failure, options), name))?;

    let place = &target.place();
    if context.is_json() {
        let document = ResetDocument::of(name, topic.as_str(), options.dry_run, &reset);
        print_json(out, &Placed { document, place })?;
    } else {
        print_reset(&reset, out)?;
    }

    note_limits(&reset, *to, context);
    if options.dry_run && reset.n_members > 0 && !force {
        let members = counted(reset.n_members, "member");
        context.note(&format!(
            "nothing was changed; stop the group's {members}, then add --yes to do it"
        ));
    } else if options.dry_run {
        context.note("nothing was changed; add --yes to do it");
    } else if !context.is_json() {
        context.note(&format!("the group was reset ({place})"));
    }
    Ok(())
}

/// Says so if a partition doesn't have the offset that was asked for.
fn note_limits(reset: &GroupReset, to: ResetTo, context: &Context) {
    let is_limited = |moved: &&PartitionReset| match (to, moved.previous) {
        (ResetTo::Offset(offset), _) => moved.offset != offset,
        (ResetTo::Shift(n_offsets), Some(previous)) => {
            previous.0.checked_add_signed(n_offsets) != Some(moved.offset.0)
        }
        _ => false,
    };
    let mut limited = reset.partitions.iter().filter(is_limited);
    let Some(first) = limited.next() else { return };
    let others = match limited.count() {
        0 => String::new(),
        n_others => format!(" and {n_others} more"),
    };
    context.note(&format!(
        "the requested offset lies outside partition {}{others}, so the start or the end is used there",
        first.partition
    ));
}

/// A shift whose response was lost may have happened, so repeating the command could shift the group twice.
fn warn_of_shift(failure: Failure, options: ResetOptions) -> Failure {
    if options.dry_run || !matches!(options.to, ResetTo::Shift(_)) {
        return failure;
    }
    failure.warn_if_unknown(
        "the group may have moved: check `proglog groups describe NAME` before you shift it again",
    )
}

/// Completes the command that a hint suggests for looking at the group.
fn advise(failure: Failure, group: &str) -> Failure {
    let hint = failure.hint.as_ref().map(|hint| fill_name(hint, group));
    Failure { hint, ..failure }
}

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
    command: GroupsCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum GroupsCommand {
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
enum GroupOrder {
    Name,
    Members,
    Lag,
}

#[derive(Args, Clone, Debug)]
struct ResetArgs {
    /// The name of the group; a new one is created
    #[arg(value_parser = GroupChange::parse_name)]
    name: String,

    /// The topic in which it moves
    #[arg(short, long, value_name = "NAME")]
    topic: LogName,

    /// The only partition in which it moves [default: all]
    #[arg(short, long, value_name = "N", allow_negative_numbers = true)]
    partition: Option<u32>,

    /// Where it continues; also earliest or latest
    #[arg(long, value_name = "start|end|@TIME|N|+N|-N", allow_negative_numbers = true, value_parser = position)]
    to: (ResetTo, Option<OffsetSpec>),

    /// Move the offsets
    #[arg(short, long)]
    yes: bool,

    /// Remove its members too, for consumers that are gone for good
    #[arg(long)]
    force: bool,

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

// Prints consumer groups as tables, or as the JSON objects of HTTP.

/// Stands in a table for a value that is missing.
const NONE: &str = "-";

fn list(groups: Vec<GroupSummary>, context: &Context, out: &mut impl Write) -> io::Result<()> {
    if context.is_json() {
        return groups.into_iter().try_for_each(|group| print_json(out, &ListedGroup::from(group)));
    }
    let row = |group: &GroupSummary| {
        let topics = Vec::from_iter(group.topics.iter().map(|topic| &*topic.topic));
        [
            group.name.clone(),
            group.state().to_owned(),
            group.n_members.to_string(),
            group.lag().to_string(),
            topics.join(","),
            problem(group.problem.as_deref(), group.is_behind_retention()),
        ]
    };
    let headings = ["NAME", "STATE", " MEMBERS", " LAG", "TOPICS", "PROBLEM"];
    print_table(out, headings, groups.iter().map(row))
}

fn describe(group: GroupStatus, context: &Context, out: &mut impl Write) -> io::Result<()> {
    if context.is_json() {
        return print_json(out, &GroupDocument::from(group));
    }
    list(vec![group.summary], context, out)?;
    if !group.members.is_empty() {
        writeln!(out)?;
        let headings = ["MEMBER", "INSTANCE", "CLIENT", "HOST", "ASSIGNMENT", "PROTOCOL"];
        print_table(out, headings, group.members.into_iter().map(member_row))?;
    }
    writeln!(out)?;
    let headings =
        ["TOPIC", " PARTITION", " OFFSET", " LOWEST", " NEXT", " LAG", "MEMBER", "PROBLEM"];
    print_table(out, headings, group.partitions.iter().map(partition_row))
}

fn print_reset(reset: &GroupReset, out: &mut impl Write) -> io::Result<()> {
    let rows = reset.partitions.iter().map(|moved| {
        let partition = moved.partition.to_string();
        [partition, offset(moved.previous), moved.offset.to_string(), moved.lag.to_string()]
    });
    print_table(out, [" PARTITION", " FROM", " TO", " LAG"], rows)
}

fn member_row(member: GroupMember) -> [String; 6] {
    let assigned = member.assignment.iter().map(|(topic, numbers)| {
        format!("{topic}:{}", Vec::from_iter(numbers.iter().map(u32::to_string)).join(","))
    });
    let assignment = Vec::from_iter(assigned).join(" ");
    let instance = member.instance.unwrap_or_else(|| NONE.to_owned());
    let protocol = member.protocol.name().to_owned();
    [member.id, instance, member.client_id, member.host, assignment, protocol]
}

fn partition_row(partition: &GroupPartition) -> [String; 8] {
    let if_known = |number: u64| offset(partition.problem.is_none().then_some(Offset(number)));
    [
        partition.topic.clone(),
        partition.partition.to_string(),
        offset(partition.offset),
        if_known(partition.lowest.0),
        if_known(partition.next.0),
        if_known(partition.lag()),
        partition.member.clone().unwrap_or_else(|| NONE.to_owned()),
        problem(partition.problem.as_deref(), partition.is_behind_retention()),
    ]
}

fn offset(offset: Option<Offset>) -> String {
    offset.map_or(NONE.to_owned(), |offset| offset.to_string())
}

fn problem(unreadable: Option<&str>, is_behind_retention: bool) -> String {
    let removed = is_behind_retention.then_some("records were removed unread");
    Vec::from_iter(unreadable.into_iter().chain(removed)).join("; ")
}

#[cfg(test)]
mod tests {
    #[test]
    fn one_problem_does_not_hide_the_other() {
        assert_eq!(super::problem(Some("a hole"), true), "a hole; records were removed unread");
    }
}
