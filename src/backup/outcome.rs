//! The result of a pass, and how it is reported.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::ops::Range;
use std::path::PathBuf;

use serde_json::json;

use super::mismatch;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, named, print_json};
use crate::cli::reporting::streams::stderr;
use crate::log::{LogName, Offset};

#[derive(Default)]
pub(crate) struct Outcome {
    /// The number of logs that were to be copied.
    pub(crate) n_logs: usize,
    pub(crate) logs: Vec<Copied>,
    /// At most one failure per log. A failure's field `log` names the log.
    pub(crate) failures: Vec<Failure>,
    /// Whether a later pass may copy something, even if every log has failed in this one.
    pub(crate) may_recover: bool,
    /// The logs of the backup that the source neither lists nor has deleted, because its ACL hides them.
    pub(crate) hidden: Vec<LogName>,
    /// Why the source hasn't sent all its transactional ids, if a copied log has transactions.
    pub(crate) cause_of_missing_ids: Option<&'static str>,
}

/// What a pass has changed in the backup of one log.
#[derive(Default)]
pub(crate) struct Copied {
    pub(crate) name: LogName,
    /// The durable records in the backup; `None` if the log was deleted.
    pub(crate) offsets: Option<Range<Offset>>,
    pub(crate) n_copied: u64,
    pub(crate) n_lost: u64,
    pub(crate) n_pruned: u64,
    /// Whether the copy had records, but none that the source has, too.
    pub(crate) is_uncompared: bool,
    /// Whether the log has transactions, and the source hasn't sent all its transactional ids.
    pub(crate) may_lack_ids: bool,
    /// If the source has deleted this log and created it again: the directory in which the old log's copy was set
    /// aside.
    pub(crate) set_aside: Option<PathBuf>,
}

/// Whether the failure concerns only one log, so that the others can still be copied. An unreachable server or a full
/// disk, for example, concerns all logs.
pub(crate) fn is_of_one_log(failure: &Failure) -> bool {
    match failure.exit {
        Exit::Damaged | Exit::NotInLog => true,
        Exit::Precondition => failure.code != "upgrade_needed",
        _ => ["io", "no_such_log", "permission_denied"].contains(&&*failure.code),
    }
}

impl Outcome {
    /// Whether `--follow` has a reason to run another pass.
    pub(crate) const fn may_continue(&self) -> bool {
        self.may_recover || self.failures.len() < self.n_logs
    }

    /// Adds what an `earlier` attempt of the same pass has changed.
    pub(crate) fn add_earlier(&mut self, earlier: Vec<Copied>) {
        let positions =
            self.logs.iter().enumerate().map(|(position, log)| (log.name.clone(), position));
        let positions = BTreeMap::from_iter(positions);
        for earlier in earlier {
            let Some(log) = positions.get(&earlier.name).map(|at| &mut self.logs[*at]) else {
                self.logs.push(earlier);
                continue;
            };
            log.n_copied += earlier.n_copied;
            log.n_lost += earlier.n_lost;
            log.n_pruned += earlier.n_pruned;
            log.is_uncompared |= earlier.is_uncompared;
            log.set_aside = log.set_aside.take().or(earlier.set_aside);
        }
    }

    /// The position in `failures` of the first log whose backup doesn't match its source.
    pub(crate) fn find_mismatch(&self) -> Option<usize> {
        self.failures.iter().position(|failure| failure.code == mismatch::CODE)
    }

    /// Prints the failures, except those that the previous pass had, too.
    pub(crate) fn report_failures(&self, previous: &[Failure], context: &Context) {
        for failure in &self.failures {
            let log = failure.fields.get("log");
            if !previous.iter().any(|old| old.code == failure.code && old.fields.get("log") == log)
            {
                failure.report(context.output, &mut stderr());
            }
        }
    }

    /// Warns of the copies that couldn't be compared with the source, unless this run has `warned` of them already.
    pub(crate) fn warn_of_uncompared(&self, warned: &mut BTreeSet<LogName>) {
        let uncompared = self.logs.iter().filter(|log| log.is_uncompared).map(|log| &log.name);
        let new = Vec::from_iter(
            uncompared.filter(|name| warned.insert(LogName::clone(name))).map(LogName::as_str),
        );
        if let Some(logs) = named("log", &new) {
            tracing::warn!(
                "{logs}: the backup can't be compared with the source, because no common record was found. If the \
                 source was replaced or restored, start another backup in a new directory"
            );
        }
        let new = Vec::from_iter(
            self.hidden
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

    /// Warns of missing transactional ids, unless the `previous` pass has lacked them for the same reason.
    pub(crate) fn warn_of_missing_ids(&self, previous: &Outcome) {
        let Some(cause) = self.cause_of_missing_ids else { return };
        if previous.cause_of_missing_ids != Some(cause) {
            tracing::warn!(
                "the backup may lack transactional ids, which Flink needs after a restore: {cause}"
            );
        }
    }

    /// Whether the pass has removed records or logs from the backup.
    pub(crate) fn has_pruned(&self) -> bool {
        self.logs
            .iter()
            .any(|log| log.n_pruned > 0 || (log.offsets.is_none() && log.set_aside.is_none()))
    }

    /// Takes the failure with the highest exit code.
    pub(crate) fn take_worst(&mut self) -> Option<Failure> {
        let worst =
            (0..self.failures.len()).max_by_key(|number| self.failures[*number].exit.code());
        worst.map(|number| self.failures.remove(number))
    }
}

impl Copied {
    pub(crate) const fn has_changed(&self) -> bool {
        self.offsets.is_none()
            || self.set_aside.is_some()
            || self.n_copied + self.n_lost + self.n_pruned > 0
    }

    pub(crate) fn print(&self, context: &Context, out: &mut impl Write) -> io::Result<()> {
        let Copied { name, offsets, n_copied, n_lost, n_pruned, set_aside, .. } = self;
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
            if self.is_uncompared {
                document["uncompared"] = true.into();
            }
            if self.may_lack_ids {
                document["may_lack_transactional_ids"] = true.into();
            }
            return print_json(out, &document);
        }
        let Some(offsets) = offsets else {
            let fate = if set_aside.is_some() {
                "set aside, because its topic was deleted and created again"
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
}
