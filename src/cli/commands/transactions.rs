//! `proglog transactions`: lists and aborts the transactions of Kafka's producers, in a directory or on a server.

use std::io::{self, Write};

use clap::builder::NonEmptyStringValueParser;
use clap::{Args, Subcommand};
use serde_json::{Value, json};

use crate::cli::parsing::name_pattern::NamePattern;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{print_json, print_table, quoted};
use crate::error::StableCode;
use crate::text::settings::age_text;
use crate::text::time::{display_time, now_us};
use crate::text::transaction_summary::TransactionSummary;

const DETAILS: &str = "\
A producer of Kafka's clients names itself by a transactional id. While its transaction is open, the
readers of its logs wait where it begins. It ends when the producer commits or aborts it, when the
producer is started again, or at its timeout. Abort it yourself only if its producer is gone for good.

Examples:
  proglog transactions list --server localhost:8400
  proglog transactions list 'billing-*' --all
  proglog transactions abort billing-1 --server localhost:8400";

const ABORT_DETAILS: &str = "\
No reader will see the transaction's records, and its groups keep their offsets. Its producer is
fenced, as after a timeout, and has to be started again. An application that commits later, as Flink
does after a checkpoint, loses these records.

In a directory this works only while no server runs there.";

/// An abort whose response was lost may have happened, so repeating it could hit the producer's next transaction.
const MAY_BE_ABORTED: &str =
    "it may be aborted: check `proglog transactions list` before you try again";

/// List and abort the transactions of Kafka's producers
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct TransactionsArgs {
    #[command(subcommand)]
    command: TransactionsCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum TransactionsCommand {
    /// Show open transactions, and where they hold back each log
    List {
        /// Only ids that contain this; with * or ?, those that match as a whole
        #[arg(value_parser = NamePattern::parse)]
        pattern: Option<NamePattern>,

        /// Also show the ids that have no open transaction
        #[arg(long)]
        all: bool,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Abort an open transaction, and fence its producer
    #[command(after_long_help = ABORT_DETAILS)]
    Abort {
        /// The transactional id
        #[arg(value_parser = NonEmptyStringValueParser::new())]
        id: String,

        #[command(flatten)]
        server: ServerArgs,
    },
}

impl TransactionsArgs {
    pub(crate) const fn server_mut(&mut self) -> &mut ServerArgs {
        let (TransactionsCommand::List { server, .. } | TransactionsCommand::Abort { server, .. }) =
            &mut self.command;
        server
    }
}

pub(crate) fn run(
    mut args: TransactionsArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let target = args.server_mut().target(&context.root)?;
    match args.command {
        TransactionsCommand::List { pattern, all, .. } => {
            let listed = target.transactions(all);
            let mut listed = listed.map_err(|failure| through_server(failure, "list", None))?;
            listed.retain(|it| pattern.as_ref().is_none_or(|pattern| pattern.matches(&it.id)));
            list(&listed, context, out)?;
            if listed.is_empty() && !all && !context.is_json() {
                context
                    .note("no open transaction was found; --all also shows the ids that have none");
            }
        }
        TransactionsCommand::Abort { id, .. } => {
            target.abort_transaction(&id).map_err(|failure| {
                through_server(failure, "abort", Some(&id)).warn_if_unknown(MAY_BE_ABORTED)
            })?;
            let sentence = format!("aborted the transaction of {id:?}, and fenced its producer");
            let document = json!({"id": id, "aborted": true});
            target.place().print_result(out, context.output, &sentence, &document)?;
        }
    }
    Ok(Exit::Done)
}

/// Suggests the same command for the server, if a directory rejects it because it belongs to one.
fn through_server(failure: Failure, verb: &str, id: Option<&str>) -> Failure {
    let advice = match failure.code {
        StableCode::InUse => "if a server has the directory, ask it",
        StableCode::ClusterMember => "ask a running node",
        _ => return failure,
    };
    let id = id.map_or_else(String::new, |id| {
        format!("{} {}", if id.starts_with('-') { " --" } else { "" }, quoted(id.as_ref()))
    });
    let command = format!("proglog transactions {verb} --server 127.0.0.1:8400{id}");
    failure.hint(format!("{advice} at its gRPC address: `{command}`"))
}

/// Stands in a table for a value that is missing.
const NONE: &str = "-";

/// The most logs or groups in a cell. JSON has all of them.
const MAX_NAMES: usize = 5;

fn list(
    transactions: &[TransactionSummary],
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    if context.is_json() {
        return transactions.iter().try_for_each(|it| print_json(out, &document(it)));
    }
    let now_us = now_us();
    let headings = ["ID", "STATE", " AGE", " TIMEOUT", " EPOCH", "LOGS", "GROUPS"];
    print_table(out, headings, transactions.iter().map(|it| row(it, now_us)))
}

fn document(transaction: &TransactionSummary) -> Value {
    let logs = transaction.logs.iter();
    let logs = logs.map(|(name, offset)| json!({"name": name.as_str(), "offset": offset.0}));
    json!({
        "id": transaction.id,
        "state": transaction.state,
        "producer_id": transaction.producer_id,
        "epoch": transaction.epoch,
        "timeout_ms": transaction.timeout_ms,
        "started": transaction.started_us.map(display_time),
        "used": display_time(transaction.used_us),
        "logs": Vec::from_iter(logs),
        "groups": transaction.groups,
    })
}

fn row(transaction: &TransactionSummary, now_us: u64) -> [String; 7] {
    let age = transaction.started_us.map(|started_us| age(now_us.saturating_sub(started_us)));
    let logs = transaction.logs.iter().map(|(name, offset)| format!("{name}:{offset}"));
    [
        transaction.id.clone(),
        transaction.state.clone(),
        age.unwrap_or_else(|| NONE.to_owned()),
        age_text(transaction.timeout_ms.into()),
        transaction.epoch.to_string(),
        names(logs),
        names(transaction.groups.iter().cloned()),
    ]
}

/// An age in seconds, or from two minutes on in minutes, rounded down.
fn age(age_us: u64) -> String {
    match age_us / 1_000_000 {
        seconds @ ..120 => format!("{seconds}s"),
        seconds => format!("{}m", seconds / 60),
    }
}

fn names(all: impl ExactSizeIterator<Item = String>) -> String {
    let n_names = all.len();
    let shown = Vec::from_iter(all.take(MAX_NAMES)).join(",");
    match n_names {
        0 => NONE.to_owned(),
        1..=MAX_NAMES => shown,
        _ => format!("{shown} and {} more", n_names - MAX_NAMES),
    }
}
