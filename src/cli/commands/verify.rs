//! `proglog verify`: reads whole logs and lists what is wrong; changes nothing.

mod all;
mod directory;

use std::io::Write;
use std::path::Path;

use clap::Args;
use serde::Serialize;

use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::log_failure::replace_node;
use crate::cli::reporting::output::{binary_bytes, counted, print_json};
use crate::cli::reporting::progress;
use crate::cli::system::{log_dir, named_log};
use crate::log::{self, CatalogReader, Finding, FindingKind, LogName, Report, Verdict};
use crate::text::remedy::RESTORE_FIRST;

const DETAILS: &str = "\
Checks every frame, checksum, offset and timestamp, and that each index agrees with its store, and
that the outcomes of the log's transactions are known. Safe while a writer runs; records that it has
not made visible yet aren't checked.

Without --log or --topic, it checks every log of the directory. `--log @default` checks only the default
log. If there are named logs, the last line and JSON's `verdict` and `findings` are about all logs, and
JSON has the report of each in `logs`. Its other fields are about the default log.

Exit codes: 0 intact (`sound`), 7 intact but needs recovery (the next writer does it), 3 damaged.

Examples:
  proglog verify
  proglog verify --log @default
  proglog verify --topic orders
  proglog --dir backup verify --output json | jq .findings";

/// Check every log and list what is wrong; changes nothing
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct VerifyArgs {
    /// Check all logs even if --log names one; with --output json, print one document for each
    #[arg(long)]
    pub(crate) all: bool,

    /// Check all partitions of this topic
    #[arg(long, value_name = "NAME", value_parser = LogName::parse_topic, conflicts_with = "all")]
    pub(crate) topic: Option<LogName>,

    /// Whether `--log` is set, even if to the default log.
    #[arg(skip)]
    pub(crate) has_log: bool,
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
        let exits =
            all::verify(topic, context, |report, context| show(&report, context, true, out))?;
        return Ok(all::worst(&exits));
    }
    let n_others = named_log::n_others(context);
    if !args.has_log && matches!(n_others, Ok(1..)) {
        return directory::verify(context, out);
    }
    let report = with_progress(context, |progress| log::verify(&context.dir, progress))?;
    check_exists(&report, context)?;
    // A damaged catalog fails only from here on, so that the default log is still checked.
    if !args.has_log
        && let Err(error) = &n_others
    {
        let failure = Failure::from(error);
        show_without_catalog(&report, failure.exit, context, out)?;
        return Err(failure.into());
    }
    let exit = show(&report, context, false, out)?;
    if let Some(others) = named_log::mention(n_others?) {
        context.note(&format!("without --log, `verify` also checks {others}"));
    }
    if !args.has_log {
        all::note_unlisted(&CatalogReader::open(&context.root)?, context)?;
    }
    Ok(exit)
}

/// Prints the default log's report so that it can't pass for that of the directory, whose other logs are unknown.
fn show_without_catalog(
    report: &Report,
    catalog_exit: Exit,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    if !context.is_json() {
        return show(report, context, true, out).map(drop);
    }
    let exit = if report.verdict() == Verdict::Damaged { Exit::Damaged } else { catalog_exit };
    let document = VerifyDocument { verdict: json_word(exit), ..VerifyDocument::new(report) };
    Ok(print_json(out, &document)?)
}

/// Fails if a report is that of a directory without a log.
fn check_exists(report: &Report, context: &Context) -> Result<(), Failure> {
    if report.segments == 0 && !report.live_writer && report.verdict() != Verdict::Damaged {
        return Err(log_dir::failure(&context.dir));
    }
    Ok(())
}

/// Prints the report of one log. `is_named` makes the output say which.
fn show(
    report: &Report,
    context: &Context,
    is_named: bool,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let log = is_named.then(|| context.log.as_str());
    if context.is_json() {
        print_json(out, &VerifyDocument { log, ..VerifyDocument::new(report) })?;
    } else {
        print_text(report, &log.map(|log| format!("{log}: ")).unwrap_or_default(), out)?;
        advise(report, context);
    }
    Ok(exit_of(report))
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
    let entries = dir.read_dir().ok()?.flatten();
    Some(
        entries
            .filter(|entry| is_store(&entry.path()))
            .filter_map(|entry| entry.metadata().ok())
            .map(|metadata| metadata.len())
            .sum(),
    )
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

/// Says what can be done. `repair` rejects a node's log.
fn advise(report: &Report, context: &Context) {
    if report.findings.iter().any(|finding| finding.kind == FindingKind::IncompleteCopy) {
        return context.note(&log_dir::finish_copy(&context.root));
    }
    let node = log_dir::node_of(&context.dir);
    let is_of_cluster = node.is_some()
        || report.findings.iter().any(|finding| finding.kind == FindingKind::MemberFile);
    context.note_for_directory(match report.verdict() {
        Verdict::Sound if report.findings.is_empty() => return,
        Verdict::Sound => "move files that aren't the log's out of its directory",
        Verdict::NeedsRecovery if is_of_cluster => "the node recovers it when it starts",
        Verdict::NeedsRecovery => "the next append recovers it, and so does `proglog repair --yes`",
        Verdict::Damaged if is_of_cluster => {
            let has = |kind| report.findings.iter().any(|finding| finding.kind == kind);
            if has(FindingKind::CorruptRecord) && !has(FindingKind::MemberFile) {
                context.note(
                    "a running node mends damaged records from its peers, once a read or its scrub has found them; \
                     the next note applies only if the node doesn't start, or if `proglog cluster status` says so",
                );
            }
            return context.note(&replace_node(node.unwrap_or(&context.dir)));
        }
        Verdict::Damaged => return advise_on_damage(report, context),
    });
}

/// Names the remedies for damage in a standalone log, the exact one first.
fn advise_on_damage(report: &Report, context: &Context) {
    let damage = || report.findings.iter().filter(|finding| finding.kind.is_damage());
    let is_revival = |finding: &Finding| finding.kind == FindingKind::RevivedKeys;
    if !damage().all(is_revival) {
        context.note(RESTORE_FIRST);
        context.note_for_directory(
            "intact records stay readable; `proglog repair` shows what else can be done",
        );
    }
    let oldest = report.lowest_offset;
    if damage()
        .any(|finding| finding.kind == FindingKind::MissingRecords && finding.offset < oldest)
    {
        context.note_for_directory(&format!(
            "if the oldest segments were removed on purpose, `proglog truncate --before {oldest}` for this log accepts \
             that. Until then, backups keep those records"
        ));
    }
    if damage().any(is_revival) {
        context.note(
            "restore the whole log from a backup, or delete those keys again. The next compaction ends this finding, \
             but keeps the keys",
        );
    }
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
    fn new(report: &'a Report) -> VerifyDocument<'a> {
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
