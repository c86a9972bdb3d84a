//! `proglog verify`: reads whole logs and lists what is wrong; changes nothing.

mod advice;
mod checked;
mod directory;

use std::io::{self, Write};
use std::path::Path;

use clap::Args;
use serde::Serialize;

use self::advice::Advice;
use self::checked::Checked;
use crate::cli::parsing::partition_args::PartitionArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::copy_time;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{binary_bytes, counted, is_zero, print_result};
use crate::cli::reporting::progress;
use crate::cli::reporting::suggestions::Scope;
use crate::cli::system::readable_records::ReadableRecords;
use crate::cli::system::{log_dir, named_log};
use crate::log::{
    CatalogError, CatalogReader, Finding, LogEntry, LogError, LogName, Report, Verdict,
};
use crate::text::printable::printable;

const DETAILS: &str = "\
Checks every frame, checksum, offset and timestamp, and that each index agrees with its store, and
that the outcomes of the log's transactions are known. Safe while a writer runs; records that it has
not made visible yet aren't checked.

Without --log or --topic, it checks every log of the directory. `--log @default` checks only the default
log. The last line is the verdict on all that was checked. If there are named logs, JSON's `verdict`,
`findings` and `readable_records` are about all logs, and `logs` has the report of each. Its other fields
are about the default log. `readable_records` counts the intact records that a repair would discard.

Exit codes: 0 intact (`sound`), 7 intact but needs recovery (the next writer does it), 3 damaged.

Examples:
  proglog verify
  proglog verify --log @default
  proglog verify --topic orders
  proglog verify --topic orders --partition 2
  proglog --dir backup verify --output json | jq .findings";

/// Check every log and list what is wrong; changes nothing
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct VerifyArgs {
    /// Check all logs even if --log names one; with --output json, print one document for each
    #[arg(long)]
    pub(crate) all: bool,

    /// Check all partitions of this topic
    #[arg(short, long, value_name = "NAME", value_parser = LogName::parse_topic, conflicts_with = "all")]
    pub(crate) topic: Option<LogName>,

    #[command(flatten)]
    pub(crate) partition: PartitionArgs,
}

/// Prints the findings and the advice. The last line is the verdict.
pub(crate) fn run(
    args: &VerifyArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    copy_time::note(context);
    if args.all || args.topic.is_some() {
        return directory::verify(args, context, out);
    }
    let n_others = named_log::n_others(context);
    if context.scope == Scope::Unnamed && matches!(n_others, Ok(1..)) {
        return directory::verify(args, context, out);
    }

    let (reader, entry) = named_log::entry(context)?;
    let checked = check(&reader, &entry, context)?;
    checked.report_missing(context);
    if !context.is_json() {
        print_findings(&checked, "", context, out)?;
        let mut advice = Advice::default();
        advice.add(&checked, context, context);
        advice.print(context);
    }
    // A damaged catalog fails only from here on, so that the default log is still checked.
    if let Err(error) = n_others {
        return Ok(end_without_catalog(&checked, error.into(), context, out)?);
    }
    named_log::note_others("verify", context);
    if context.scope == Scope::Unnamed {
        named_log::note_unlisted(&reader, context)?;
    }
    let document = VerifyDocument::new(&checked);
    print_result(out, context.output, &sentence(&checked.report), &document)?;
    Ok(exit_of(&checked.report))
}

/// Prints the default log's result so that it can't pass for that of the directory, whose other logs are unknown.
fn end_without_catalog(
    checked: &Checked,
    failure: Failure,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<Exit> {
    let exit = Exit::worst([exit_of(&checked.report), context.report(failure)]);
    let mut document = VerifyDocument::new(checked);
    if context.scope == Scope::Unnamed {
        document.verdict = json_word(exit);
    }
    let default = sentence(&checked.report);
    let text =
        format!("{}: {default}\nthe catalog and its named logs: {}", context.log, word(exit));
    print_result(out, context.output, &text, &document)?;
    Ok(exit)
}

/// Checks one log, whose segments the context points at.
fn check(reader: &CatalogReader, entry: &LogEntry, context: &Context) -> Result<Checked, Failure> {
    let (report, steps) = match with_progress(context, |progress| reader.verify(entry, progress)) {
        Err(
            error @ (LogError::Catalog(CatalogError::LogMissing { .. })
            | LogError::NodeDamaged { .. }),
        ) => return Ok(Checked::of_missing(&error, &context.dir)),
        verified => verified?,
    };
    if report.segments == 0 && !report.live_writer && report.verdict() != Verdict::Damaged {
        return Err(log_dir::failure(&context.dir));
    }
    // `repair` rejects a node's log.
    let is_repairable = !steps.is_empty() && log_dir::node_of(&context.dir).is_none();
    let readable = if is_repairable { ReadableRecords::find(&steps, reader, entry) } else { None };
    Ok(Checked { report, readable, missing: None })
}

fn exit_of(report: &Report) -> Exit {
    match report.verdict() {
        Verdict::Sound => Exit::Done,
        Verdict::NeedsRecovery => Exit::NeedsRecovery,
        Verdict::Damaged => Exit::Damaged,
    }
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
    let stores = dir.read_dir().ok()?.flatten().filter(|entry| is_store(&entry.path()));
    Some(stores.filter_map(|entry| Some(entry.metadata().ok()?.len())).sum())
}

/// The verdict that an exit code stands for, as text shows it.
const fn word(exit: Exit) -> &'static str {
    match exit {
        Exit::Done => "sound",
        Exit::NeedsRecovery => "needs recovery",
        Exit::Damaged => "damaged",
        _ => "unchecked",
    }
}

/// The same verdict in JSON.
const fn json_word(exit: Exit) -> &'static str {
    match exit {
        Exit::NeedsRecovery => "needs_recovery",
        _ => word(exit),
    }
}

fn print_findings(
    checked: &Checked,
    prefix: &str,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    for Finding { segment, position, offset, kind, message } in &checked.report.findings {
        let place = format!("segment {segment}, position {position}, offset {offset}");
        writeln!(out, "{prefix}{place}: {}: {}", kind.as_str(), printable(message))?;
    }
    if let Some(readable) = &checked.readable {
        writeln!(out, "{prefix}{}", context.complete(&readable.warning()))?;
    }
    out.flush()
}

fn sentence(report: &Report) -> String {
    let mut sentence = format!(
        "{}, {}, {}: {}",
        counted(report.segments, "segment"),
        counted(report.records, "record"),
        binary_bytes(report.store_bytes),
        word(exit_of(report))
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
    #[serde(skip_serializing_if = "is_zero")]
    readable_records: u64,
    live_writer: bool,
    findings: Vec<FindingDocument<'a>>,
    findings_not_shown: u64,
}

#[derive(Serialize)]
struct FindingDocument<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    log: Option<&'a str>,
    kind: &'static str,
    damage: bool,
    segment: u64,
    position: u64,
    offset: u64,
    message: &'a str,
}

impl<'a> VerifyDocument<'a> {
    fn new(Checked { report, readable, .. }: &'a Checked) -> VerifyDocument<'a> {
        VerifyDocument {
            log: None,
            verdict: json_word(exit_of(report)),
            segments: report.segments,
            records: report.records,
            bytes: report.store_bytes,
            lowest_offset: report.lowest_offset.0,
            next_offset: report.next_offset.0,
            unchecksummed: report.unchecksummed,
            lost: report.lost,
            readable_records: readable.as_ref().map_or(0, |readable| readable.count),
            live_writer: report.live_writer,
            findings: report.findings.iter().map(FindingDocument::new).collect(),
            findings_not_shown: report.untold,
        }
    }
}

impl<'a> FindingDocument<'a> {
    fn new(finding: &'a Finding) -> FindingDocument<'a> {
        FindingDocument {
            log: None,
            kind: finding.kind.as_str(),
            damage: finding.kind.is_damage(),
            segment: finding.segment.0,
            position: finding.position.0,
            offset: finding.offset.0,
            message: &finding.message,
        }
    }
}
