//! `proglog acl export`: prints the rules of Apache Kafka, or those that proglog has stored.

use std::io::Write;

use clap::Args;

use super::broker_args::{BrokerArgs, failed};
use super::differences;
use super::rule_line::RuleLine;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::print_json;
use crate::client::kafka::KafkaClient;
use crate::error::StableCode;
use crate::security::check_stored_name;
use crate::text::words::named_up_to;
use crate::wire::kafka::acls::AclBinding;

const DETAILS: &str = "\
Prints one line of JSON for each rule, with the deny rules first. It needs `Describe` on the cluster, or `admin`
on `*` in proglog's policy file. The rules of that file aren't printed.

No API reveals a password, so a note names the users who will need one. Warnings name the rules and the settings of
Kafka that won't have their old effect; the settings need `DescribeConfigs` on the cluster. The exit code is 5 if
there are no rules.

Examples:
  proglog acl export --kafka kafka-1:9092 --kafka-config admin.properties > new && mv new acls.jsonl";

/// Print the ACL rules of Apache Kafka, or those that a server has stored
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(super) struct ExportArgs {
    #[command(flatten)]
    broker: BrokerArgs,
}

pub(super) fn run(
    args: &ExportArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let client = args.broker.client(context)?;
    let rules = client.rules().map_err(failed)?;
    let lines = RuleLine::sorted(&rules)?;

    let mut valid = Vec::new();
    for rule in &rules {
        match rule.to_rule() {
            Ok(rule) => valid.push(rule),
            Err(reason) => {
                let AclBinding { principal, name, .. } = rule;
                tracing::warn!("an import will reject a rule for {principal} on {name}: {reason}");
            }
        }
    }
    differences::of_rules(&valid);
    differences::of_brokers(&client, &rules, context);
    note_users(&client, context);

    // After a restore a server has no rules, and a regular export must not replace the saved ones then.
    if lines.is_empty() {
        let failure = Failure::new(StableCode::Acl, "the server has no rules to export");
        let hint = "if it was restored, import the rules that you have saved";
        return Err(failure.exit(Exit::Precondition).hint(hint).into());
    }

    lines.iter().try_for_each(|line| print_json(out, line))?;
    Ok(Exit::Done)
}

/// Names the users who will need a password, and those who will need another name.
fn note_users(client: &KafkaClient, context: &Context) {
    let mut names = match client.users() {
        Ok(names) => names,
        Err(error) => {
            return context.note(&format!("the users with passwords can't be listed: {error}"));
        }
    };
    names.sort();
    if let Some(users) = named_up_to("user", &names, usize::MAX) {
        context.note(&format!("passwords can't be exported: set them anew for the {users}"));
    }
    for name in &names {
        if let Err(reason) = check_stored_name(name) {
            context.note(&format!("the user {name} needs another name: {reason}"));
        }
    }
}
