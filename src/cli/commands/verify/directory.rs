//! `verify` for a topic, or for a directory with named logs: checks each log, and gives one verdict.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::Serialize;

use super::advice::Advice;
use super::{
    Checked, FindingDocument, VerifyArgs, VerifyDocument, check, exit_of, json_word,
    print_findings, word,
};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::output::{counted, named, print_json};
use crate::cli::reporting::topic_notes::note_holes;
use crate::cli::system::named_log;
use crate::log::{CatalogReader, LogEntry, LogError, LogName, Verdict};

/// Prints each log's report, the advice, and a last line about all. JSON is one document, or with `--all` or `--topic`
/// one for each log.
pub(super) fn verify(
    args: &VerifyArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let is_one_document = !args.all && args.topic.is_none();
    let of_all = context.of_all_logs();
    let of_checked = if args.all { &of_all } else { context };
    let mut reports = BTreeMap::new();
    let mut advice = Advice::default();
    let exits = verify_all(args.topic.as_ref(), context, |checked, context| {
        let log = &context.log;
        if !context.is_json() {
            advice.add(&checked, context, of_checked);
            print_findings(&checked, &format!("{log}: "), context, out)?;
            writeln!(out, "{log}: {}", super::sentence(&checked.report))?;
            out.flush()
        } else if is_one_document {
            reports.insert(log.clone(), checked);
            Ok(())
        } else {
            let document = VerifyDocument::new(&checked);
            print_json(out, &VerifyDocument { log: Some(log.as_str()), ..document })
        }
    })?;

    advice.print(&of_all);
    if !context.is_json() {
        writeln!(out, "{}", sentence(&exits))?;
        out.flush()?;
    } else if is_one_document {
        print_json(out, &DirectoryDocument::new(&exits, &reports))?;
    }
    Ok(worst(&exits))
}

fn worst(exits: &[LogExit]) -> Exit {
    Exit::worst(exits.iter().map(|checked| checked.exit))
}

/// The worst verdict, and the logs that have it, since their lines may be among thousands.
fn sentence(exits: &[LogExit]) -> String {
    let worst = worst(exits);
    let sentence = format!("{}: {}", counted(exits.len() as u64, "log"), word(worst));
    let culprits = exits.iter().filter(|checked| checked.exit == worst && worst != Exit::Done);
    match named("log", &Vec::from_iter(culprits.map(|checked| checked.log.as_str()))) {
        Some(logs) => format!("{sentence}; see {logs}"),
        None => sentence,
    }
}

/// The document of the default log, which released programs read, with the verdict and the findings of all logs.
#[derive(Serialize)]
struct DirectoryDocument<'a> {
    #[serde(flatten)]
    directory: VerifiedLog<'a>,
    logs: Vec<VerifiedLog<'a>>,
}

/// The result for a log. If its check has failed, there is only a verdict, and standard error has the reason.
#[derive(Serialize)]
#[serde(untagged)]
enum VerifiedLog<'a> {
    Checked(VerifyDocument<'a>),
    Failed {
        #[serde(skip_serializing_if = "Option::is_none")]
        log: Option<&'a str>,
        verdict: &'static str,
    },
}

impl<'a> DirectoryDocument<'a> {
    fn new(exits: &'a [LogExit], reports: &'a BTreeMap<LogName, Checked>) -> DirectoryDocument<'a> {
        let findings = reports.iter().flat_map(|(log, checked)| {
            let findings = checked.report.findings.iter().map(FindingDocument::new);
            findings.map(|finding| FindingDocument { log: Some(log.as_str()), ..finding })
        });
        let readable = reports.values().filter_map(|checked| checked.readable.as_ref());
        let of_default = reports.get(&LogName::default()).map(|checked| VerifyDocument {
            findings: findings.collect(),
            findings_not_shown: reports.values().map(|checked| checked.report.untold).sum(),
            readable_records: readable.map(|readable| readable.count).sum(),
            ..VerifyDocument::new(checked)
        });
        let logs = exits.iter().map(|LogExit { log, exit }| {
            VerifiedLog::new(Some(log.as_str()), *exit, reports.get(log).map(VerifyDocument::new))
        });
        let directory = VerifiedLog::new(None, worst(exits), of_default);
        DirectoryDocument { directory, logs: logs.collect() }
    }
}

impl<'a> VerifiedLog<'a> {
    fn new(
        log: Option<&'a str>,
        exit: Exit,
        report: Option<VerifyDocument<'a>>,
    ) -> VerifiedLog<'a> {
        let verdict = json_word(exit);
        match report {
            Some(report) => VerifiedLog::Checked(VerifyDocument { log, verdict, ..report }),
            None => VerifiedLog::Failed { log, verdict },
        }
    }
}

/// The result of one log's check.
struct LogExit {
    log: LogName,
    exit: Exit,
}

/// Checks each log, or each one of a topic, even after one has failed. `take` gets each result with the context of its
/// log.
fn verify_all(
    topic: Option<&LogName>,
    context: &Context,
    mut take: impl FnMut(Checked, &Context) -> io::Result<()>,
) -> anyhow::Result<Vec<LogExit>> {
    let reader = CatalogReader::open(&context.root)?;
    let catalog = reader.load()?;
    let logs = match topic {
        Some(topic) => catalog.topic(topic).map_err(LogError::from)?,
        None => catalog.logs().collect(),
    };

    let mut exits = Vec::new();
    for &entry in &logs {
        let context = Context { dir: reader.path_of(entry), ..context.of_log(&entry.name) };
        let checked = check(&reader, entry, &context);
        let is_sound = checked.as_ref().is_ok_and(|it| it.report.verdict() == Verdict::Sound);
        if !is_sound && is_deleted(&reader, entry) {
            context.note(&format!("log {} was deleted during the check", entry.name));
            continue;
        }

        let exit = match checked {
            Ok(checked) if checked.missing.is_some() => {
                checked.report_missing(&context);
                take(checked, &context)?;
                Exit::Damaged
            }
            Ok(checked) => {
                let exit = exit_of(&checked.report);
                take(checked, &context)?;
                match note_cursors(&reader, entry, &context) {
                    Ok(()) => exit,
                    Err(error) => Exit::worst([exit, context.report(error.into())]),
                }
            }
            Err(failure) => context.report(failure),
        };
        exits.push(LogExit { log: context.log, exit });
    }

    if topic.is_none() {
        named_log::note_unlisted(&reader, context)?;
    }
    note_holes(logs.iter().map(|log| &log.name), context);
    Ok(exits)
}

/// Whether the catalog no longer has a log. A server may delete one at any time, and its missing files are no damage.
fn is_deleted(reader: &CatalogReader, entry: &LogEntry) -> bool {
    reader.load().is_ok_and(|catalog| catalog.find(&entry.name, Some(entry.id)).is_err())
}

/// Reports cursors beyond the end of their log, as after segments were restored from an older backup.
fn note_cursors(
    reader: &CatalogReader,
    entry: &LogEntry,
    context: &Context,
) -> Result<(), LogError> {
    if entry.cursors().next().is_none() {
        return Ok(());
    }
    let next = reader.read(entry)?.append_offset();
    for cursor in entry.cursors().filter(|cursor| cursor.offset > next) {
        let name = &cursor.name;
        let log = &entry.name;
        let offset = cursor.offset;
        context.note(&format!(
            "cursor {name:?} of log {log} is at {offset}, but the log ends before {next}"
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::cli::args::Cli;
    use crate::log::{LogConfig, LogSet, LogSettings};

    #[test]
    fn a_log_that_is_deleted_during_the_check_is_no_damage() {
        let dir = tempfile::tempdir().expect("a directory");
        let set = LogSet::open(dir.path(), LogConfig::default()).expect("opened");
        let [first, second] = ["a", "b"].map(|name| LogName::new(name).expect("a name"));
        for name in [&first, &second] {
            set.create(name, LogSettings::default()).expect("created");
        }
        let words = ["proglog", "-q", "verify", "-d", dir.path().to_str().expect("text")];
        let exits = verify_all(None, &Cli::parse_from(words).global.context(), |_, context| {
            if context.log == first {
                set.delete(&second).expect("deleted");
            }
            Ok(())
        });
        let exits = exits.expect("checked");
        assert!(exits.iter().all(|checked| checked.exit == Exit::Done));
        assert_eq!(exits.last().map(|checked| &checked.log), Some(&first));
    }
}
