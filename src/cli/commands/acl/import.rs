//! `proglog acl import`: adds the rules of a file that `acl export` has printed.

use std::collections::BTreeSet;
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
use crate::log::access::{AccessChange, AclRule, Permission};
use crate::text::words::counted;
use crate::text_file::decode;

const DETAILS: &str = "\
Checks the whole file first, and stores the deny rules before any allow rule. It deletes nothing, and can be
repeated. It needs `Alter` on the cluster, or `admin` on `*` in proglog's policy file.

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
    let (denies, allows): (Vec<_>, Vec<_>) =
        rules.into_iter().partition(|rule| rule.permission == Permission::Deny);

    let client = args.broker.client(context)?;
    if !denies.is_empty() {
        client.add_rules(&denies).map_err(failed)?;
    }
    if !allows.is_empty() {
        let mut added = client.add_rules(&allows).map_err(failed);
        if let Err(failure) = &mut added
            && !denies.is_empty()
        {
            failure
                .message
                .insert_str(0, "the deny rules are stored, but adding the others failed: ");
        }
        added?;
    }

    differences::of_rules(denies.iter().chain(&allows));
    let sentence = format!("imported {}", counted(n_rules, "rule"));
    print_result(out, context.output, &sentence, &json!({"rules": n_rules}))?;
    Ok(Exit::Done)
}

/// Reads and validates all rules, and returns each once.
fn read_rules(path: &Path) -> Result<BTreeSet<AclRule>, Failure> {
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
    let mut rules = BTreeSet::new();
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let rule = RuleLine::parse(line);
        if let Err(reason) = &rule
            && rules.is_empty()
            && let Some(kind) = other_kind(line)
        {
            let hint = "nothing was imported: name a file that `proglog acl export` has printed";
            return Err(invalid(format!("line {number}: {reason}; {kind}")).hint(hint));
        }
        rules.insert(rule.map_err(|reason| invalid(format!("line {number}: {reason}")))?);
    }
    // A failed export leaves an empty file, which must not pass for a success.
    if rules.is_empty() {
        return Err(invalid("it has no rules".to_owned()));
    }
    AccessChange::AddRules(rules.iter().cloned().collect()).check_size().map_err(invalid)?;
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
