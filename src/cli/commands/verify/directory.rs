//! `verify` without `--log` or `--topic`, in a directory with named logs: checks all, and gives one verdict.

use std::collections::BTreeMap;
use std::io::{self, Write};

use serde::Serialize;

use super::all::{self, LogExit};
use super::{FindingDocument, VerifyDocument, exit_of, json_word, show, word};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::output::{counted, named, print_json};
use crate::log::{LogName, Report};

/// Prints each log's report and a last line about all, or one document.
pub(super) fn verify(context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let mut reports = BTreeMap::new();
    let exits = all::verify(None, context, |report, context| {
        if !context.is_json() {
            return show(&report, context, true, out);
        }
        let exit = exit_of(&report);
        reports.insert(context.log.clone(), report);
        Ok(exit)
    })?;
    let printed = if context.is_json() {
        print_json(out, &DirectoryDocument::new(&exits, &reports))
    } else {
        writeln!(out, "{}", sentence(&exits)).and_then(|()| out.flush())
    };
    match printed {
        // A closed pipe would turn the exit code into 0.
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
        _ => Ok(all::worst(&exits)),
    }
}

/// The worst verdict, and the logs that have it, since their lines may be among thousands.
fn sentence(exits: &[LogExit]) -> String {
    let worst = all::worst(exits);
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
    fn new(exits: &'a [LogExit], reports: &'a BTreeMap<LogName, Report>) -> DirectoryDocument<'a> {
        let findings = reports.iter().flat_map(|(log, report)| {
            let findings = report.findings.iter().map(FindingDocument::new);
            findings.map(|finding| FindingDocument { log: Some(log.as_str()), ..finding })
        });
        let of_default = reports.get(&LogName::default()).map(|report| VerifyDocument {
            findings: findings.collect(),
            findings_not_shown: reports.values().map(|report| report.untold).sum(),
            ..VerifyDocument::new(report)
        });
        let logs = exits.iter().map(|LogExit { log, exit }| {
            Entry::new(Some(log.as_str()), *exit, reports.get(log).map(VerifyDocument::new))
        });
        let directory = Entry::new(None, all::worst(exits), of_default);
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
