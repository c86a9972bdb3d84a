//! The output of `topics restore`.

use std::collections::BTreeSet;
use std::io::{self, Write};

use serde_json::{Value, json};

use crate::cli::commands::restore::source::Deleted;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::counted;
use crate::cli::reporting::place::Place;
use crate::log::restore::RestoredLog;
use crate::log::restore::source::Tally;

/// A published log, and what it has got.
pub(super) type Sent = (RestoredLog, Tally);

pub(super) fn print(
    logs: &[Sent],
    deleted: &[Deleted],
    place: &Place,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    let mut sentences = Vec::new();
    let mut documents = Vec::new();
    for logs in logs.chunk_by(|one, next| one.0.entry.name.topic() == next.0.entry.name.topic()) {
        let (sentence, document) = describe_topic(logs);
        sentences.push(sentence);
        documents.push(document);
    }
    let deleted = Vec::from_iter(deleted.iter().map(Deleted::to_json));
    let document = json!({"topics": documents, "deleted_records": deleted});
    place.print_result(
        out,
        context.output,
        &format!("restored {}", sentences.join("; ")),
        &document,
    )
}

/// Also warns of the records that the topic lacks.
fn describe_topic(logs: &[Sent]) -> (String, Value) {
    let name = logs[0].0.entry.name.topic();
    let sum = |number: fn(&Tally) -> u64| logs.iter().map(|(_, tally)| number(tally)).sum::<u64>();
    let n_records = sum(|tally| tally.n_records);
    let n_undecided = sum(|tally| tally.n_undecided);
    let n_lost = sum(|tally| tally.n_lost);
    if n_undecided > 0 {
        let records = counted(n_undecided, "record");
        tracing::warn!(
            "{name}: transactions that were open in the backup count as aborted, with {records}"
        );
    }
    if n_lost > 0 {
        tracing::warn!(
            "{name}: the backup marks {} as lost, and so does the topic",
            counted(n_lost, "offset")
        );
    }
    let cursors = logs.iter().flat_map(|(log, _)| log.entry.cursors());
    let groups =
        BTreeSet::from_iter(cursors.filter(|cursor| cursor.is_group).map(|cursor| &cursor.name));
    let sentence = format!(
        "topic {name} with {}, {} and {}",
        counted(logs.len() as u64, "partition"),
        counted(n_records, "record"),
        counted(groups.len() as u64, "group")
    );
    let document = json!({
        "name": name,
        "partitions": logs.len(),
        "records": n_records,
        "undecided_records": n_undecided,
        "lost_offsets": n_lost,
        "groups": groups,
        "logs": Vec::from_iter(logs.iter().map(describe_log)),
    });
    (sentence, document)
}

fn describe_log((log, tally): &Sent) -> Value {
    json!({
        "name": log.entry.name.as_str(),
        "log_id": log.entry.id.to_string(),
        "lowest_offset": log.offsets.start.0,
        "next_offset": log.offsets.end.0,
        "records": tally.n_records,
    })
}
