//! `proglog acl import`: adds the rules of a file that `acl export` has printed.

use std::collections::BTreeMap;
use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use serde_json::json;

use super::broker_args::{BrokerArgs, failed};
use super::differences;
use super::rule_line::RuleLine;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::print_result;
use crate::cli::reporting::streams::stdin;
use crate::error::StableCode;
use crate::log::access::{AccessChange, AclRule, Operation, Permission};
use crate::text::words::counted;
use crate::text_file::decode;

const DETAILS: &str = "\
Checks the whole file first, and stores the deny rules before any allow rule. It deletes nothing, and can be
repeated. It needs `Alter` on the cluster, or `admin` on `*` in proglog's policy file.

proglog gets no rule if a deny rule for reading or writing would cover nobody there, as one for `Group:NAME` does.

Examples:
  proglog acl import acls.jsonl --kafka localhost:9092 --kafka-config root.properties";

const OTHER_KIND: &str =
    "this isn't a file of `acl export`, which has one rule as a JSON object on each line";

/// Add the rules that `acl export` has printed to a server with --stored-access, or to Apache Kafka
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(super) struct ImportArgs {
    /// The rules, one on each line; `-` reads standard input
    #[arg(value_name = "FILE")]
    file: PathBuf,

    #[command(flatten)]
    broker: BrokerArgs,
}

pub(super) fn run(
    args: &ImportArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let rules = read_rules(&args.file)?;
    let n_rules = rules.len() as u64;
    let client = args.broker.client(context)?;
    if let Some(failure) = void_deny(&args.file, &rules)
        && client.is_proglog().map_err(failed)?
    {
        return Err(failure.into());
    }

    let (denies, allows): (Vec<_>, Vec<_>) =
        rules.into_keys().partition(|rule| rule.permission == Permission::Deny);
    if !denies.is_empty() {
        client.add_rules(&denies).map_err(failed)?;
    }
    if !allows.is_empty() {
        client.add_rules(&allows).map_err(|error| {
            let mut failure = failed(error);
            if !denies.is_empty() {
                let stored = "the deny rules are stored, but adding the others failed: ";
                failure.message.insert_str(0, stored);
            }
            failure
        })?;
    }

    differences::of_rules(denies.iter().chain(&allows));
    let sentence = format!("imported {}", counted(n_rules, "rule"));
    print_result(out, context.output, &sentence, &json!({"rules": n_rules}))?;
    Ok(Exit::Done)
}

/// The failure for the first deny rule that would keep nobody from reading or writing in proglog. The allow rules would
/// then let in callers whom Kafka has kept out.
fn void_deny(path: &Path, rules: &BTreeMap<AclRule, u64>) -> Option<Failure> {
    let denies = rules.iter().filter(|(rule, _)| {
        rule.permission == Permission::Deny
            && matches!(rule.operation, Operation::Read | Operation::Write | Operation::All)
    });
    let void =
        denies.filter_map(|(rule, line)| Some((*line, rule, differences::covers_nobody(rule)?)));
    let (line, rule, reason) = void.min()?;
    let message = format!(
        "{}: line {line}: in proglog, the deny rule `{rule}` wouldn't deny what it does in Kafka: {reason}",
        path.display()
    );
    let hint = "nothing was imported: replace that line with a rule for each `User:NAME` that it has to keep out, or \
                delete it, and run the command again";
    Some(Failure::new(StableCode::Acl, message).hint(hint))
}

/// Reads and validates all rules, and returns each once, with the number of its first line.
fn read_rules(path: &Path) -> Result<BTreeMap<AclRule, u64>, Failure> {
    let mut bytes = Vec::new();
    let read = match path == Path::new("-") {
        true => stdin().read_to_end(&mut bytes),
        false => fs::File::open(path).and_then(|mut file| file.read_to_end(&mut bytes)),
    };
    read.map_err(|error| Failure::io("read", path, &error))?;

    let invalid = |reason: String| {
        Failure::new(StableCode::Acl, format!("{}: {reason}", path.display()))
            .hint("nothing was imported: correct the file, and run the command again")
    };
    let text = decode(&bytes).map_err(|reason| invalid(format!("{reason}; {OTHER_KIND}")))?;
    let mut rules = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let rule = RuleLine::parse(line);
        if let Err(reason) = &rule
            && rules.is_empty()
            && let Some(kind) = other_kind(line)
        {
            let hint = "nothing was imported: name a file that `proglog acl export` has printed";
            return Err(invalid(format!("line {number}: {reason}; {kind}")).hint(hint));
        }
        let rule = rule.map_err(|reason| invalid(format!("line {number}: {reason}")))?;
        rules.entry(rule).or_insert(number);
    }
    // A failed export leaves an empty file, which must not pass for a success.
    if rules.is_empty() {
        return Err(invalid("it has no rules".to_owned()));
    }
    AccessChange::AddRules(rules.keys().cloned().collect()).check_size().map_err(invalid)?;
    Ok(rules)
}

/// Says what a file is, if its first line isn't even a faulty rule.
fn other_kind(line: &str) -> Option<&'static str> {
    let line = line.trim();
    if line.starts_with("p,") || line.starts_with("g,") {
        return Some("this is a policy file, which the server reads with --acl-policy-file");
    }
    let is_rule = line.starts_with("{\"") && line.contains("\"resource_type\"");
    (!is_rule).then_some(OTHER_KIND)
}
