//! `verify` for a topic, or for a directory with named logs: checks each log, and gives one verdict.

use std::collections::BTreeMap;
use std::io::Write;

use serde::Serialize;

use super::advice::Advice;
use super::all::{self, LogExit};
use super::{
    Checked, FindingDocument, VerifyArgs, VerifyDocument, json_word, print_findings, word,
};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::output::{counted, named, print_json};
use crate::log::LogName;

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
    let exits = all::verify(args.topic.as_ref(), context, |checked, context| {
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
    directory: Entry<'a>,
    logs: Vec<Entry<'a>>,
}

/// The result for a log. If its check has failed, there is only a verdict, and standard error has the reason.
#[derive(Serialize)]
#[serde(untagged)]
enum Entry<'a> {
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
            Entry::new(Some(log.as_str()), *exit, reports.get(log).map(VerifyDocument::new))
        });
        let directory = Entry::new(None, worst(exits), of_default);
        DirectoryDocument { directory, logs: logs.collect() }
    }
}

impl<'a> Entry<'a> {
    fn new(log: Option<&'a str>, exit: Exit, report: Option<VerifyDocument<'a>>) -> Entry<'a> {
        let verdict = json_word(exit);
        match report {
            Some(report) => Entry::Checked(VerifyDocument { log, verdict, ..report }),
            None => Entry::Failed { log, verdict },
        }
    }
}
