//! Prints consumer groups as tables, or as the JSON objects of HTTP.

use std::io::{self, Write};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::{print_json, print_table};
use crate::log::{GroupMember, GroupPartition, GroupReset, GroupStatus, GroupSummary, Offset};
use crate::text::group_json::{GroupDocument, ListedGroup};

/// Stands in a table for a value that is missing.
const NONE: &str = "-";

pub(super) fn list(
    groups: Vec<GroupSummary>,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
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

pub(super) fn describe(
    group: GroupStatus,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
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

pub(super) fn reset(reset: &GroupReset, out: &mut impl Write) -> io::Result<()> {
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
    [
        member.id,
        instance,
        member.client_id,
        member.host,
        assignment,
        member.protocol.name().to_owned(),
    ]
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
