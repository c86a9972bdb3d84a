//! `proglog groups`: lists, describes, resets and deletes consumer groups, in a directory or on a server.

mod args;
mod report;

use std::cmp::Reverse;
use std::io::Write;

use serde_json::json;

pub(crate) use self::args::GroupsArgs;
use self::args::{GroupOrder, GroupsCommand, ResetArgs};
use crate::cli::parsing::local_time;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, print_json};
use crate::cli::reporting::place::Placed;
use crate::cli::reporting::suggestions::fill_name;
use crate::cli::target::Target;
use crate::log::{GroupReset, PartitionReset, ResetOptions, ResetTo};
use crate::text::group_json::ResetDocument;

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
            report::list(groups, context, out)?;
        }
        GroupsCommand::Describe { name, .. } => {
            report::describe(target.group(&name)?, context, out)?
        }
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
        report::reset(&reset, out)?;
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
