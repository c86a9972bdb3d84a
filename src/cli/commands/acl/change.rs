//! `proglog acl add` and `acl remove`: change the rules that a server has stored, or those of Apache Kafka.

use std::collections::BTreeSet;
use std::io::{self, BufRead, IsTerminal, Read, Write};

use clap::Args;

use super::broker_args::ManagedArgs;
use super::differences;
use super::rule_args::RuleArgs;
use super::rule_line::{self, RuleLine};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::streams::stderr;
use crate::client::kafka::{KafkaClient, KafkaError, KafkaErrorKind};
use crate::error::StableCode;
use crate::log::access::{AclRule, PatternType, Permission, ResourceType, WILDCARD};
use crate::text::words::{counted, named};
use crate::wire::kafka::acls::AclBinding;

const ADD_DETAILS: &str = "\
The flags stand for the same rules as those of kafka-acls.sh. The command prints the rules that are new, and can be
repeated. It needs `admin` on `*` in proglog's policy file, or a rule for `Alter` on the cluster.

Examples:
  proglog acl add alice --producer --topic orders --kafka log-a:9092 --user root --tls-ca ca.pem
  proglog acl add bob --consumer --topic orders --group mailer --kafka localhost:9092 --user root
  proglog acl add '*' --deny --operation Read --prefixed --topic pay. --kafka localhost:9092 --user root";

const REMOVE_DETAILS: &str = "\
Removes exactly the rules that `acl add` makes of the same flags. So `--topic '*'` removes only a rule for `*`, and
without --operation it removes only a rule for All. The command lists the rules, and then asks, unless --yes is given.
The exit code is 1 if none of them is stored.

Examples:
  proglog acl remove alice --producer --topic orders --kafka log-a:9092 --user root --tls-ca ca.pem
  proglog acl remove bob --operation Read --group mailer --yes --kafka localhost:9092 --user root";

/// The most that is read of the answer to a question.
const MAX_ANSWER_BYTES: u64 = 1024;

/// Add rules to a server with --stored-access, or to Apache Kafka
#[derive(Args, Clone, Debug)]
#[command(after_long_help = ADD_DETAILS)]
pub(super) struct AddArgs {
    #[command(flatten)]
    rules: RuleArgs,

    #[command(flatten)]
    pub(super) server: ManagedArgs,
}

/// Remove the rules that `acl add` makes of the same flags
#[derive(Args, Clone, Debug)]
#[command(after_long_help = REMOVE_DETAILS)]
pub(super) struct RemoveArgs {
    #[command(flatten)]
    rules: RuleArgs,

    /// Don't ask before the rules are removed
    #[arg(short, long)]
    yes: bool,

    #[command(flatten)]
    pub(super) server: ManagedArgs,
}

pub(super) fn add(args: &AddArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let rules = args.rules.rules()?;
    let admin = args.server.connect(context)?;
    let stored = match stored_rules(&admin.client) {
        // Adding needs another permission, and its own denial names that.
        Err(error) if error.kind == KafkaErrorKind::Denied => BTreeSet::new(),
        listed => listed.map_err(|error| admin.failed(error))?,
    };

    // All rules are sent, because a broker of Kafka may still list one that was just deleted.
    admin.client.add_rules(&rules).map_err(|error| admin.failed(error))?;

    let (old, new): (Vec<_>, Vec<_>) = rules.iter().partition(|rule| stored.contains(*rule));
    print(new, context, out)?;
    if !old.is_empty() {
        let n_rules = counted(old.len() as u64, "rule");
        context.note(&format!("the server already had {n_rules} of these"));
    }
    differences::of_rules(&rules);
    warn_of_impossible_topics(&rules);
    Ok(Exit::Done)
}

/// Warns of names such as `a,b` and `shop.*`, which are neither lists nor patterns. Kafka's script stores them, too.
fn warn_of_impossible_topics(rules: &[AclRule]) {
    let is_possible = |rule: &AclRule| {
        let is_valid = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
        rule.name.chars().all(is_valid)
            || rule.name == WILDCARD && rule.pattern == PatternType::Literal
    };
    let impossible =
        rules.iter().filter(|rule| rule.resource == ResourceType::Topic && !is_possible(rule));
    for name in BTreeSet::from_iter(impossible.map(|rule| &rule.name)) {
        tracing::warn!(
            "the rules for `{name}` cover no topic, because no topic's name has such characters: give each topic a \
             --topic of its own, or use --prefixed without a star"
        );
    }
}

pub(super) fn remove(
    args: &RemoveArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let rules = args.rules.rules()?;
    let admin = args.server.connect(context)?;
    let stored = stored_rules(&admin.client).map_err(|error| admin.failed(error))?;
    let (found, missing): (Vec<_>, Vec<_>) =
        rules.into_iter().partition(|rule| stored.contains(rule));
    if found.is_empty() {
        let missing = Vec::from_iter(missing.iter().map(|it| format!("`{it}`")));
        let list = named("rule", &missing).unwrap_or_default();
        let message = format!("nothing was removed: the server doesn't have the {list}");
        let hint = "`acl list` shows the stored rules; the operation, --prefixed, --host and --deny have to fit, too";
        return Err(Failure::new(StableCode::NoSuchRule, message).hint(hint).into());
    }

    print(&found, context, out)?;
    for rule in missing {
        context.note(&format!("the server doesn't have the rule `{rule}`"));
    }
    if found.iter().any(|rule| rule.permission == Permission::Deny) {
        tracing::warn!("removing a deny rule allows whatever other rules allow");
    }
    let n_rules = counted(found.len() as u64, "rule");
    if !args.yes {
        ask(&n_rules)?;
    }

    admin.client.delete_rules(&found).map_err(|error| admin.failed(error))?;
    if !context.is_json() {
        writeln!(out, "removed {n_rules}")?;
        out.flush()?;
    }
    Ok(Exit::Done)
}

/// Leaves out those of Kafka's rules that are invalid here, since no flags can stand for them.
fn stored_rules(client: &KafkaClient) -> Result<BTreeSet<AclRule>, KafkaError> {
    Ok(client.rules()?.iter().filter_map(|rule| rule.to_rule().ok()).collect())
}

fn print<'a>(
    rules: impl IntoIterator<Item = &'a AclRule>,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let rules = Vec::from_iter(rules.into_iter().map(AclBinding::from));
    Ok(rule_line::print(RuleLine::sorted(&rules)?, context, out)?)
}

/// Fails unless a person at a terminal agrees to the removal.
fn ask(n_rules: &str) -> Result<(), Failure> {
    if !io::stdin().is_terminal() {
        let message = format!("nothing was removed: this would remove {n_rules}");
        return Err(Failure::usage(message).hint("add --yes to do it"));
    }
    // If the question can't be shown or the answer can't be read, the answer is no.
    let mut answer = String::new();
    let asked = stderr().write_all(format!("Remove {n_rules}? [y/N] ").as_bytes());
    let _ = asked.and_then(|()| io::stdin().lock().take(MAX_ANSWER_BYTES).read_line(&mut answer));
    if ["y", "yes"].contains(&answer.trim().to_ascii_lowercase().as_str()) {
        return Ok(());
    }
    Err(Failure::usage("nothing was removed"))
}
