//! `proglog acl`: evaluates an ACL without a server, and manages and moves stored rules.

mod broker_args;
mod change;
mod differences;
mod export;
mod import;
mod list;
mod rule_args;
mod rule_line;

use std::io::Write;
use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::cli::parsing::admin_args::AdminArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::print_result;
use crate::error::StableCode;
use crate::security::{
    AccessList, AccessListConfig, AclLimits, Action, Decision, check_subject, object_of,
};

const EXAMPLES: &str = "\
Examples:
  proglog acl add alice --producer --topic orders --kafka log-a:9092 --user root --tls-ca ca.pem
  proglog acl list --topic orders --kafka log-a:9092 --user root --tls-ca ca.pem
  proglog acl check root '*' produce --acl-policy-file policy.csv
  proglog acl check root mylog admin --acl-policy-file policy.csv --acl-model-file model.conf
  proglog acl export --kafka kafka-1:9092 > acls.jsonl";

const DETAILS: &str = "\
Evaluates the ACL as a server does: a request is allowed if a rule allows it for this log or for `*`. Use it
to test a policy before a server uses it.

Without --acl-model-file a rule is `p, SUBJECT, LOG, ACTION`, and it allows a request if all three are
equal. A consumer group needs `consume` on `group:NAME`, and a transactional producer `produce` on
`transaction:ID`.

This reads only the files. They don't apply to stored users, and stored rules may allow more: `acl list` shows those.

Exit codes: 0 allowed, 1 denied, 2 the model or the policy is invalid.

Examples:
  proglog acl check root '*' produce --acl-policy-file policy.csv
  proglog acl check root mylog admin --acl-policy-file policy.csv && echo yes";

/// Manage stored ACL rules, or check a policy file
#[derive(Args, Clone, Debug)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct AclArgs {
    #[command(subcommand)]
    command: AclCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum AclCommand {
    Add(change::AddArgs),
    Remove(change::RemoveArgs),
    List(list::ListArgs),
    Check(CheckArgs),
    Export(export::ExportArgs),
    Import(import::ImportArgs),
}

/// The ACL's files.
#[derive(Args, Clone, Debug)]
pub(crate) struct AclFileArgs {
    /// The policy: one rule per line
    #[arg(long, env = "PROGLOG_ACL_POLICY_FILE", value_name = "FILE")]
    acl_policy_file: PathBuf,

    /// The Casbin model of the policy [default: built in; subject, log and action have to be equal]
    #[arg(long, env = "PROGLOG_ACL_MODEL_FILE", value_name = "FILE")]
    acl_model_file: Option<PathBuf>,
}

/// Check whether a subject may do something, and show the rule that decides
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
struct CheckArgs {
    /// The subject: a user or a client
    #[arg(value_name = "SUB", value_parser = subject)]
    subject: String,

    /// The log, group:NAME or transaction:ID; `*` stands for all, and a partition for its topic
    #[arg(value_name = "OBJ")]
    object: String,

    /// The action: produce, consume, admin, metrics, describe
    #[arg(value_name = "ACT", value_parser = action)]
    action: Action,

    /// The server's name for the default log, @default, in the policy
    #[arg(long, env = "PROGLOG_LOG_NAME", value_name = "NAME", default_value = "log")]
    log_name: String,

    /// The server has --stored-access, so its model may have no deny rules
    #[arg(long, env = "PROGLOG_STORED_ACCESS", value_parser = BoolishValueParser::new())]
    stored_access: bool,

    #[command(flatten)]
    files: AclFileArgs,
}

impl AclArgs {
    /// `export` and `import` have no such login, so that the one for proglog never reaches the Kafka of a move.
    pub(crate) const fn login_mut(&mut self) -> Option<&mut AdminArgs> {
        match &mut self.command {
            AclCommand::Add(args) => Some(&mut args.server.login),
            AclCommand::Remove(args) => Some(&mut args.server.login),
            AclCommand::List(args) => Some(&mut args.server.login),
            AclCommand::Check(_) | AclCommand::Export(_) | AclCommand::Import(_) => None,
        }
    }
}

pub(crate) fn run(args: AclArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    match args.command {
        AclCommand::Add(args) => change::add(&args, context, out),
        AclCommand::Remove(args) => change::remove(&args, context, out),
        AclCommand::List(args) => list::run(&args, context, out),
        AclCommand::Check(args) => check(args, context, out),
        AclCommand::Export(args) => export::run(&args, context, out),
        AclCommand::Import(args) => import::run(&args, context, out),
    }
}

/// Prints the ACL's decision.
fn check(mut args: CheckArgs, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    args.object = object_of(&args.object, &args.log_name).to_owned();
    let config = AccessListConfig {
        policy_file: args.files.acl_policy_file.clone(),
        model_file: args.files.acl_model_file.clone(),
    };
    let limits = AclLimits { forbids_deny: args.stored_access };
    let list = AccessList::open_within(config, limits)
        .map_err(|error| Failure::new(StableCode::Acl, error.to_string()))?;
    let decide = |action| list.decide(&args.subject, &args.object, action);
    let mut decision = decide(args.action);
    if args.action == Action::Describe && !decision.allowed {
        // Whoever may consume may also see all that `describe` shows.
        decision = Some(decide(Action::Consume)).filter(|it| it.allowed).unwrap_or(decision);
    }

    let rule = decision.rule.as_ref().map(|rule| {
        json!({"file": rule.file.display().to_string(), "line": rule.line, "text": rule.text})
    });
    let document = json!({"allowed": decision.allowed, "rule": rule});
    print_result(out, context.output, &args.sentence(&decision), &document)?;
    Ok(if decision.allowed { Exit::Done } else { Exit::Failed })
}

impl CheckArgs {
    fn sentence(&self, decision: &Decision) -> String {
        let verb = if decision.allowed { "allowed" } else { "denied" };
        match &decision.rule {
            Some(rule) => format!("{verb} by {rule}"),
            None if decision.allowed => "allowed by the model, without a rule".into(),
            None => {
                let policy = self.files.acl_policy_file.display();
                let subject = &self.subject;
                let action = self.action.as_str();
                let object = &self.object;
                let more = if self.stored_access { ", but a stored rule may" } else { "" };
                format!(
                    "denied: no rule in {policy} allows {action} on {object} for {subject}{more}"
                )
            }
        }
    }
}

fn subject(name: &str) -> Result<String, String> {
    check_subject(name).map(|()| name.to_owned()).map_err(|error| error.to_string())
}

fn action(name: &str) -> Result<Action, String> {
    let all = Action::ALL.map(Action::as_str).join(", ");
    Action::from_name(name).ok_or_else(|| format!("`{name}` is not one of {all}"))
}
