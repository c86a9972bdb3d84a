//! Prints what a pass has done: a line for each log, its warnings, and its failures.

use std::collections::BTreeSet;
use std::io::{self, Write};

use serde_json::json;

use crate::backup::{Copied, Outcome};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, named, print_json};
use crate::log::LogName;

pub(super) fn print_log(log: &Copied, context: &Context, out: &mut impl Write) -> io::Result<()> {
    let Copied { name, offsets, n_copied, n_lost, n_pruned, set_aside, .. } = log;
    if context.is_json() {
        let mut document = json!({
            "log": name.as_str(),
            "lowest_offset": offsets.as_ref().map(|offsets| offsets.start.0),
            "next_offset": offsets.as_ref().map(|offsets| offsets.end.0),
            "copied": n_copied,
            "lost": n_lost,
            "pruned": n_pruned,
            "deleted": offsets.is_none(),
            "set_aside": set_aside.as_ref().map(|dir| dir.display().to_string()),
        });
        if log.is_uncompared {
            document["uncompared"] = true.into();
        }
        if log.may_lack_deletes {
            document["may_lack_deletes"] = true.into();
        }
        if log.may_lack_ids {
            document["may_lack_transactional_ids"] = true.into();
        }
        return print_json(out, &document);
    }

    let Some(offsets) = offsets else {
        let fate = if set_aside.is_some() {
            "set aside, because the source has replaced its topic"
        } else {
            "deleted, because the source has deleted it"
        };
        return writeln!(out, "{name}: {fate}").and_then(|()| out.flush());
    };

    write!(out, "{name}: {} copied", counted(*n_copied, "record"))?;
    for (n_records, what) in [(n_lost, "marked as lost"), (n_pruned, "pruned")] {
        if *n_records > 0 {
            write!(out, ", {n_records} {what}")?;
        }
    }
    if set_aside.is_some() {
        write!(out, ", an older log of this name set aside")?;
    }
    writeln!(out, "; lowest offset {}, next offset {}", offsets.start, offsets.end)?;
    out.flush()
}

/// Warns of the copies that couldn't be compared with the source, unless this run has `warned` of them already.
pub(super) fn warn_of_uncompared(outcome: &Outcome, warned: &mut BTreeSet<LogName>) {
    let uncompared = outcome.logs.iter().filter(|log| log.is_uncompared).map(|log| &log.name);
    let new = Vec::from_iter(
        uncompared.filter(|name| warned.insert(LogName::clone(name))).map(LogName::as_str),
    );
    if let Some(logs) = named("log", &new) {
        tracing::warn!(
            "{logs}: the backup can't be compared with the source, because the records for that are removed or \
             lost. If the source was replaced or restored, start another backup in a new directory"
        );
    }
    let new = Vec::from_iter(
        outcome
            .hidden
            .iter()
            .filter(|name| warned.insert(LogName::clone(name)))
            .map(LogName::as_str),
    );
    if let Some(logs) = named("log", &new) {
        tracing::warn!(
            "{logs}: not listed by the source, so the backup may be out of date. Check the permission `consume`"
        );
    }
}

/// Warns of the copies that may have keys which the source has deleted.
pub(super) fn warn_of_lost_deletes(outcome: &Outcome) {
    let logs = outcome.logs.iter().filter(|log| log.may_lack_deletes);
    if let Some(logs) = named("log", &Vec::from_iter(logs.map(|log| log.name.as_str()))) {
        tracing::warn!(
            "{logs}: a repair of the source has discarded records that the backup lacks, so a restore may bring back \
             deleted keys and outdated values. To avoid that, start another backup in a new directory"
        );
    }
}

/// Warns of missing transactional ids, unless the `previous` pass has lacked them, too.
pub(super) fn warn_of_missing_ids(outcome: &Outcome, previous: &Outcome) {
    let may_lack_ids = |outcome: &Outcome| outcome.logs.iter().any(|log| log.may_lack_ids);
    if may_lack_ids(outcome) && !may_lack_ids(previous) {
        tracing::warn!(
            "the backup may lack transactional ids, which Flink needs after a restore: the ACL hides them, so ask for \
             `consume` on `transaction:ID` or on `*`"
        );
    }
}

/// Prints the failures of a pass, except those that the `previous` pass had, too.
pub(super) fn print_failures(failures: &[Failure], previous: &[Failure], context: &Context) {
    for failure in failures {
        let log = failure.fields.get("log");
        if !previous.iter().any(|old| old.code == failure.code && old.fields.get("log") == log) {
            context.report(failure.clone());
        }
    }
}
