//! `proglog verify`: reads the whole log and lists what is wrong; changes nothing.

mod all;

use std::io::Write;
use std::path::Path;

use clap::Args;
use serde::Serialize;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::log_failure::replace_node;
use crate::cli::reporting::output::{binary_bytes, counted, print_json};
use crate::cli::reporting::progress;
use crate::cli::system::{log_dir, named_log};
use crate::log::{self, Finding, FindingKind, LogName, Report, Verdict};

const DETAILS: &str = "\
Checks every frame, checksum, offset and timestamp, and that each index agrees with its store, and
that the outcomes of the log's transactions are known. Safe while a writer runs; records that it has
not made visible yet aren't checked.

Exit codes: 0 intact (`sound`), 7 intact but needs recovery (the next writer does it), 3 damaged.

Examples:
  proglog verify
  proglog verify --all
  proglog verify --topic orders
  proglog --dir backup verify --output json | jq .findings";

/// Check the whole log and list what is wrong; changes nothing
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct VerifyArgs {
    /// Check the default log and all named logs
    #[arg(long)]
    pub(crate) all: bool,

    /// Check all partitions of this topic
    #[arg(long, value_name = "NAME", value_parser = LogName::parse_topic, conflicts_with = "all")]
    pub(crate) topic: Option<LogName>,
}

/// Prints the findings, then a summary in one line.
pub(crate) fn run(
    args: VerifyArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    if args.all || args.topic.is_some() {
        // --all wins over a topic from the configuration file.
        let topic = if args.all { None } else { args.topic.as_ref() };
        return all::verify(topic, context, out, |context, verify, out| {
            show(&with_progress(context, verify)?, context, true, out)
        });
    }
    let report = with_progress(context, |progress| log::verify(&context.dir, progress))?;
    let exit = show(&report, context, false, out)?;
    // A damaged catalog fails here.
    if let Some(others) = named_log::mention(named_log::n_others(context)?) {
        context.note(&format!(
            "only the default log was checked, and `proglog verify --all` checks all: {others}"
        ));
    }
    Ok(exit)
}

/// Prints the report of one log. `is_named` makes the output say which.
fn show(
    report: &Report,
    context: &Context,
    is_named: bool,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    if report.segments == 0 && !report.live_writer && report.verdict() != Verdict::Damaged {
        return Err(log_dir::failure(&context.dir).into());
    }
    let log = is_named.then(|| context.log.as_str());
    if context.is_json() {
        print_json(out, &VerifyDocument { log, ..VerifyDocument::new(report) })?;
    } else {
        print_text(report, &log.map(|log| format!("{log}: ")).unwrap_or_default(), out)?;
        advise(report, context);
    }
    Ok(match report.verdict() {
        Verdict::Sound => Exit::Done,
        Verdict::NeedsRecovery => Exit::NeedsRecovery,
        Verdict::Damaged => Exit::Damaged,
    })
}

/// Shows a progress bar while `verify` reads the whole log.
pub(crate) fn with_progress<T>(
    context: &Context,
    verify: impl FnOnce(&(dyn Fn(u64) + Sync)) -> T,
) -> T {
    let bar = progress::of_bytes(context, "verifying", store_bytes(&context.dir));
    let verified = verify(&|bytes| bar.inc(bytes));
    bar.finish_and_clear();
    verified
}

/// The size of all stores, for the progress bar. Errors are ignored, because nothing else depends on it.
fn store_bytes(dir: &Path) -> Option<u64> {
    let is_store = |path: &Path| path.extension().is_some_and(|extension| extension == "store");
    let entries = dir.read_dir().ok()?.flatten();
    Some(
        entries
            .filter(|entry| is_store(&entry.path()))
            .filter_map(|entry| entry.metadata().ok())
            .map(|metadata| metadata.len())
            .sum(),
    )
}

const fn word(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Sound => "sound",
        Verdict::NeedsRecovery => "needs recovery",
        Verdict::Damaged => "damaged",
    }
}

fn print_text(report: &Report, prefix: &str, out: &mut impl Write) -> std::io::Result<()> {
    for finding in &report.findings {
        writeln!(
            out,
            "{prefix}segment {}, position {}, offset {}: {}: {}",
            finding.segment,
            finding.position,
            finding.offset,
            finding.kind.as_str(),
            crate::text::printable::printable(&finding.message)
        )?;
    }
    writeln!(out, "{prefix}{}", sentence(report))?;
    out.flush()
}

fn sentence(report: &Report) -> String {
    let mut sentence = format!(
        "{}, {}, {}: {}",
        counted(report.segments, "segment"),
        counted(report.records, "record"),
        binary_bytes(report.store_bytes),
        word(report.verdict())
    );
    if !report.findings.is_empty() {
        let n_findings = report.findings.len() as u64 + report.untold;
        sentence += &format!(", {}", counted(n_findings, "finding"));
    }
    if report.untold > 0 {
        sentence += &format!(", {} of them not shown", report.untold);
    }
    if report.unchecksummed > 0 {
        sentence += &format!("; {} without a checksum", report.unchecksummed);
    }
    if report.lost > 0 {
        sentence += &format!(
            "; {} discarded by a repair or marked as lost by a backup",
            counted(report.lost, "record")
        );
    }
    if report.live_writer {
        sentence += "; a writer is at work";
    }
    sentence
}

/// Says what can be done. `repair` rejects a node's log.
fn advise(report: &Report, context: &Context) {
    if report.findings.iter().any(|finding| finding.kind == FindingKind::IncompleteCopy) {
        return context.note(&log_dir::finish_copy(&context.root));
    }
    let node = log_dir::node_of(&context.dir);
    let is_of_cluster = node.is_some()
        || report.findings.iter().any(|finding| finding.kind == FindingKind::MemberFile);
    context.note(match report.verdict() {
        Verdict::Sound if report.findings.is_empty() => return,
        Verdict::Sound => "move files that aren't the log's out of its directory",
        Verdict::NeedsRecovery if is_of_cluster => "the node recovers it when it starts",
        Verdict::NeedsRecovery => "the next append recovers it, and so does `proglog repair --yes`",
        Verdict::Damaged if is_of_cluster => {
            return context.note(&replace_node(node.unwrap_or(&context.dir)));
        }
        Verdict::Damaged => "intact records stay readable; `proglog repair` shows what can be done",
    });
}

/// The report as JSON.
#[derive(Serialize)]
struct VerifyDocument<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<&'a str>,
    verdict: &'static str,
    segments: u64,
    records: u64,
    bytes: u64,
    lowest_offset: u64,
    next_offset: u64,
    unchecksummed: u64,
    lost: u64,
    live_writer: bool,
    findings: Vec<FindingDocument<'a>>,
    findings_not_shown: u64,
}

#[derive(Serialize)]
struct FindingDocument<'a> {
    kind: &'static str,
    damage: bool,
    segment: u64,
    position: u64,
    offset: u64,
    message: &'a str,
}

impl<'a> VerifyDocument<'a> {
    fn new(report: &'a Report) -> VerifyDocument<'a> {
        VerifyDocument {
            log: None,
            verdict: match report.verdict() {
                Verdict::NeedsRecovery => "needs_recovery",
                verdict => word(verdict),
            },
            segments: report.segments,
            records: report.records,
            bytes: report.store_bytes,
            lowest_offset: report.lowest_offset.0,
            next_offset: report.next_offset.0,
            unchecksummed: report.unchecksummed,
            lost: report.lost,
            live_writer: report.live_writer,
            findings: report.findings.iter().map(FindingDocument::new).collect(),
            findings_not_shown: report.untold,
        }
    }
}

impl<'a> FindingDocument<'a> {
    fn new(finding: &'a Finding) -> FindingDocument<'a> {
        FindingDocument {
            kind: finding.kind.as_str(),
            damage: finding.kind.is_damage(),
            segment: finding.segment.0,
            position: finding.position.0,
            offset: finding.offset.0,
            message: &finding.message,
        }
    }
}
