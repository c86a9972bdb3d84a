//! `proglog acl list`: shows the rules that a server has stored, or those of Apache Kafka.

use std::io::Write;

use clap::Args;

use super::broker_args::ManagedArgs;
use super::rule_args::principal;
use super::rule_line::{self, RuleLine};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::text::words::counted;

const EVERYBODY: &str = "User:*";

const DETAILS: &str = "\
Prints a table with the deny rules first. With --output json, it prints the lines that `acl import` reads. It needs
`admin` on `*` in proglog's policy file, or a rule for `Describe` on the cluster. The rules of that file aren't listed.

Examples:
  proglog acl list --kafka log-a:9092 --user root --tls-ca ca.pem
  proglog acl list --principal alice --topic orders --kafka localhost:9092 --user root";

/// List the rules of a server with --stored-access, or those of Apache Kafka
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(super) struct ListArgs {
    /// The same as --principal
    #[arg(value_name = "PRINCIPAL", value_parser = principal, conflicts_with = "principal")]
    name: Option<String>,

    /// Only the rules for this name or principal, such as alice or User:alice
    #[arg(long, value_name = "PRINCIPAL", value_parser = principal)]
    principal: Option<String>,

    /// Only the rules that cover this topic: by its name, by a prefix, or by `*`
    #[arg(short, long, value_name = "NAME")]
    topic: Option<String>,

    #[command(flatten)]
    pub(super) server: ManagedArgs,
}

pub(super) fn run(
    args: &ListArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let admin = args.server.connect(context)?;
    let mut rules = admin.client.rules().map_err(|error| admin.failed(error))?;
    if let Some(topic) = &args.topic {
        rules.retain(|rule| rule.covers_topic(topic));
    }
    let mut n_for_everybody = 0;
    if let Some(principal) = args.name.as_ref().or(args.principal.as_ref()) {
        if principal != EVERYBODY {
            n_for_everybody = rules.iter().filter(|rule| rule.principal == EVERYBODY).count();
        }
        rules.retain(|rule| rule.principal == *principal);
        if rules.is_empty() && !principal.starts_with("User:") {
            context.note(&format!("a caller of that name is `User:{principal}`"));
        }
    }

    rule_line::print(RuleLine::sorted(&rules)?, context, out)?;
    if rules.is_empty() {
        context.note("there are no rules to list");
    }
    if n_for_everybody > 0 {
        let n_rules = counted(n_for_everybody as u64, "rule");
        context.note(&format!(
            "the list leaves out {n_rules} for everybody, which --principal '*' shows"
        ));
    }
    Ok(Exit::Done)
}
