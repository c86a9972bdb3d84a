//! What `promote` prints: the copy's time, the plan, and what the operator has to know or do.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::sync::Arc;

use serde_json::json;

use crate::cli::parsing::gap_args::{advise_on_gaps, advise_on_streams};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::copy_time;
use crate::cli::reporting::output::{print_json, print_table};
use crate::log::copies::backup::as_of::{AsOf, HiddenLogs};
use crate::log::copies::backup::promotion_plan::{PlannedLog, PromotionPlan};
use crate::log::copies::gap_rule::Gaps;
use crate::log::copies::promotion::LogLoss;
use crate::log::{Catalog, LogName, Offset};
use crate::text::time::{display_time, format_rfc3339, now_us};
use crate::text::words::{counted, named_up_to, offset_range};

/// How many topics or logs a sentence names.
const MAX_NAMED: usize = 20;

/// The age up to which the default gap is meant to cover the lost records.
const HOUR_US: u64 = 3_600_000_000;

/// Why a plan is printed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Occasion {
    /// The plan can still be changed.
    Preview,
    /// This run has made the plan, and carried it out.
    Promotion,
    /// An earlier run has stored the plan.
    Repetition,
}

pub(super) struct Report<'a> {
    pub(super) occasion: Occasion,
    pub(super) plan: &'a PromotionPlan,
    pub(super) catalog: Arc<Catalog>,
    pub(super) as_of: Option<AsOf>,
    /// What the flags of this run ask for. A stored plan may differ.
    pub(super) gaps: Gaps,
    pub(super) context: &'a Context,
}

/// `topic a`, or `topics a and b`. `None` without logs.
fn topics_of<'a>(logs: impl IntoIterator<Item = &'a LogName>) -> Option<String> {
    let topics = BTreeSet::from_iter(logs.into_iter().map(LogName::topic));
    named_up_to("topic", &Vec::from_iter(topics), MAX_NAMED)
}

pub(super) fn describe_loss(LogLoss { log, offsets }: &LogLoss) -> String {
    let ranges = Vec::from_iter(offsets.iter().map(offset_range));
    format!("the copy of {} has lost {}", log.name, ranges.join(" and "))
}

/// One sentence for each of the first logs, and one for the rest.
pub(super) fn describe_losses(lost: &[LogLoss]) -> Vec<String> {
    let mut sentences = Vec::from_iter(lost.iter().take(MAX_NAMED).map(describe_loss));
    if lost.len() > MAX_NAMED {
        sentences.push(format!("{} more logs have lost records", lost.len() - MAX_NAMED));
    }
    sentences
}

impl Report<'_> {
    pub(super) fn print(&self, out: &mut impl Write) -> io::Result<()> {
        let as_of = self.as_of.clone().unwrap_or_default();
        if self.context.is_json() {
            let names =
                |logs: &BTreeSet<LogName>| Vec::from_iter(logs.iter().map(LogName::to_string));
            let document = json!({
                "as_of": as_of.time_us.and_then(format_rfc3339),
                "stalled": names(&as_of.stalled),
                "excluded": names(&as_of.excluded),
                "deleted": names(&as_of.deleted),
            });
            print_json(out, &document)?;
        } else if self.knows_copy() {
            writeln!(out, "the copy is {}", copy_time::describe(&as_of, now_us()))?;
        }
        self.print_logs(out)?;

        self.note_content(&as_of);
        self.note_gaps(&as_of);
        advise_on_streams(self.context);
        if as_of.has_stored_access {
            self.context.warn(
                "the source's stored users and ACL rules aren't in the copy: once the server runs, restore the rules \
                 with `proglog acl import`, and set the passwords again"
            );
        }
        Ok(())
    }

    pub(super) fn print_logs(&self, out: &mut impl Write) -> io::Result<()> {
        if self.context.is_json() {
            return self.plan.logs.iter().try_for_each(|log| {
                let document = json!({
                    "log": log.name.as_str(),
                    "copied_to": log.copied_to.0,
                    "next_offset": log.next_offset.0,
                });
                print_json(out, &document)
            });
        }
        let is_unused = |log: &PlannedLog| log.name.is_default() && log.next_offset == Offset(0);
        let rows = self.plan.logs.iter().filter(|log| !is_unused(log)).map(|log| {
            [log.name.to_string(), log.copied_to.to_string(), log.next_offset.to_string()]
        });
        print_table(out, ["LOG", " COPIED TO", " NEXT OFFSET"], rows)
    }

    /// Whether the directory still states its time, if it ever has. It loses that when it is served or becomes a node.
    fn knows_copy(&self) -> bool {
        self.as_of.is_some() || self.occasion != Occasion::Repetition
    }

    /// Says how the new site differs from the old one.
    fn note_content(&self, as_of: &AsOf) {
        self.context.note(
            "a promotion ends the backup: it aborts open transactions, and no `backup` can continue this directory",
        );
        if let Some(only) = &as_of.only {
            self.context.warn(&format!(
                "the backup was made with --log {only}, so it lacks the source's other topics"
            ));
        }
        if as_of.hidden == HiddenLogs::Unwanted {
            self.context.warn("the backup was made with --visible-only, so it lacks hidden topics");
        }
        if let Some(topics) = topics_of(&as_of.excluded) {
            self.context.warn(&format!("the backup has excluded {topics}"));
        }
        let returning = as_of.deleted.iter().filter(|log| self.catalog.get(log).is_ok());
        if let Some(topics) = topics_of(returning) {
            self.context.warn(&format!(
                "the promotion brings back {topics}, which the source no longer had, so this may be the only copy. \
                 If a topic was deleted on purpose, `proglog topics delete` removes it again"
            ));
        }
    }

    /// Says where new records may get the offsets of lost ones, and what a gap can break.
    fn note_gaps(&self, as_of: &AsOf) {
        let differs = |log: &PlannedLog| log.n_skipped() != self.gaps.n_offsets_after(&log.name);
        if self.occasion == Occasion::Repetition && self.plan.logs.iter().any(differs) {
            self.context.warn("the flags ask for other gaps than the stored plan has, and have no effect. For other gaps, `restore` \
                 this directory into a new one, and promote that");
        }

        let Some(n_skipped @ 1..) = self.plan.logs.iter().map(PlannedLog::n_skipped).max() else {
            return self.context.note(
                "no log gets a gap, so if the copy lacks records, new ones reuse their offsets",
            );
        };
        let doubt = match as_of.time_us {
            None => self.knows_copy().then_some("the copy's time is unknown"),
            Some(time_us) if now_us().saturating_sub(time_us) > HOUR_US => {
                Some("the copy is over an hour old")
            }
            Some(_) => None,
        };
        if let Some(doubt) = doubt {
            self.context.warn(&format!(
                "{doubt}: --skip-offsets has to exceed what any partition has lost, and covers {}",
                counted(n_skipped, "record")
            ));
        }

        let spared = self.plan.logs.iter().filter(|log| log.n_skipped() == 0);
        if let Some(topics) = topics_of(spared.map(|log| &log.name)) {
            self.context.note(&format!(
                "there is no gap in {topics}, so new records may reuse lost offsets there"
            ));
        }
        advise_on_gaps(self.context, self.occasion == Occasion::Preview);
    }

    /// The reasons for which the promotion needs `--accept-loss`.
    pub(super) fn losses(&self, lost: &[LogLoss]) -> Vec<String> {
        let mut losses = Vec::new();
        if let Some(as_of) = &self.as_of {
            let stalled = Vec::from_iter(as_of.stalled.iter().map(LogName::as_str));
            let time =
                |time_us: Option<u64>| time_us.map_or("an unknown time".into(), display_time);
            losses.extend(named_up_to("log", &stalled, MAX_NAMED).map(|logs| {
                format!(
                    "the copy of {logs} has stalled, and may lack all records since {} (the other logs are as of {})",
                    time(as_of.time_us),
                    time(as_of.last_pass_us)
                )
            }));
            if as_of.hidden == HiddenLogs::Missing {
                losses.push(copy_time::LACKS_HIDDEN.to_owned());
            }
        }
        losses.extend(describe_losses(lost));
        losses
    }

    pub(super) fn warn_of(&self, losses: &[String], is_accepted: bool) {
        let advice = if is_accepted { "" } else { ", so the promotion needs --accept-loss" };
        for loss in losses {
            self.context.warn(&format!("{loss}{advice}"));
        }
    }
}
