//! Prints transactional ids as a table, or as JSON.

use std::io::{self, Write};

use serde_json::{Value, json};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::{print_json, print_table};
use crate::text::settings::age_text;
use crate::text::time::{display_time, now_us};
use crate::text::transaction_summary::TransactionSummary;

/// Stands in a table for a value that is missing.
const NONE: &str = "-";

/// The most logs or groups in a cell. JSON has all of them.
const MAX_NAMES: usize = 5;

pub(super) fn list(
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
