//! The output of `topics restore`.

use std::collections::BTreeSet;
use std::io::{self, Write};

use serde_json::{Value, json};

use crate::backup::restore::{LeftOut, Sent};
use crate::cli::commands::restore::removed::Removed;
use crate::cli::commands::restore::source::Deleted;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::place::Place;
use crate::text::applied_settings::settings_flags;
use crate::text::settings_json::Settings;
use crate::text::words::{counted, named, offset_range};

const COMPACTS_AGAIN: &str =
    "the server will compact its records; if that setting was a mistake, add --no-compact";

/// What a run has restored, or what a dry run would.
pub(super) struct Report<'a> {
    pub(super) logs: &'a [Sent],
    pub(super) deleted: &'a [Deleted],
    pub(super) removed: &'a [Removed],
    pub(super) left_out: &'a [LeftOut],
    pub(super) is_dry_run: bool,
    pub(super) existing_topics: &'a [String],
    /// The time of the bucket's state that the records come from.
    pub(super) state_time: Option<String>,
}

impl Report<'_> {
    pub(super) fn print(
        &self,
        place: &Place,
        context: &Context,
        out: &mut impl Write,
    ) -> io::Result<()> {
        let logs = Vec::from_iter(self.logs);
        let topics = Vec::from_iter(logs.chunk_by(|one, next| topic_of(one) == topic_of(next)));
        let (sentences, documents): (Vec<_>, Vec<_>) =
            topics.iter().map(|logs| describe_topic(logs)).unzip();
        let document = self.document(&documents);
        let verb = if self.is_dry_run { "would restore" } else { "restored" };
        let sentence = self.with_state(format!("{verb} {}", sentences.join("; ")));
        place.print_result(out, context.output, &sentence, &document)?;
        if self.is_dry_run && !context.is_json() {
            topics.iter().try_for_each(|logs| print_settings(logs, context, out))?;
        }
        if let Some(topics) = named("topic", self.existing_topics) {
            context.note(&format!(
                "{topics}: the name is taken, so the real run needs --replace, or the topic deleted"
            ));
        }
        Ok(())
    }

    /// The result as JSON, with these descriptions of its topics. Also warns of the records that are left out.
    pub(super) fn document(&self, topics: &[Value]) -> Value {
        self.warn_of_left_out();
        let left_out = self.left_out.iter().map(|(log, offsets)| {
            json!({"log": log.as_str(), "first_offset": offsets.start.0, "end_offset": offsets.end.0})
        });
        let mut document = json!({
            "topics": topics,
            "deleted_records": Vec::from_iter(self.deleted.iter().map(Deleted::to_json)),
            "revived_records": Vec::from_iter(self.removed.iter().map(Removed::to_json)),
            "left_out": Vec::from_iter(left_out),
            "dry_run": self.is_dry_run,
            "existing_topics": self.existing_topics,
        });
        if let Some(time) = &self.state_time {
            document["state_time"] = time.as_str().into();
        }
        document
    }

    /// Adds the time of the bucket's state to the sentence of a result.
    pub(super) fn with_state(&self, sentence: String) -> String {
        match &self.state_time {
            Some(time) => format!("{sentence}; the backup is the bucket's state of {time}"),
            None => sentence,
        }
    }

    fn warn_of_left_out(&self) {
        let names = Vec::from_iter(self.left_out.iter().map(|(log, _)| log.as_str()));
        let Some(logs) = named("log", &names) else { return };
        let n_offsets = self.left_out.iter().map(|(_, it)| it.end.since(it.start)).sum();
        let (first, offsets) = &self.left_out[0];
        tracing::warn!(
            "{logs}: the restore leaves out {} that retention would remove at once, beginning with {} of {first}",
            counted(n_offsets, "offset"),
            offset_range(offsets)
        );
    }
}

fn topic_of(sent: &Sent) -> &str {
    sent.log.entry.name.topic()
}

/// Prints a line for each run of partitions that have the same settings.
pub(super) fn print_settings(
    logs: &[&Sent],
    context: &Context,
    out: &mut impl Write,
) -> io::Result<()> {
    let name = topic_of(logs[0]);
    for same in logs.chunk_by(|one, next| one.log.entry.settings == next.log.entry.settings) {
        let entry = &same[0].log.entry;
        let owner = if same.len() == logs.len() {
            name.to_owned()
        } else {
            format!("{} from {} on", counted(same.len() as u64, "partition"), entry.name)
        };
        let flags = settings_flags(entry.settings);
        writeln!(out, "settings of {owner}: {}", if flags.is_empty() { "none" } else { &flags })?;
    }
    for (setting, value) in logs[0].log.entry.definition.texts() {
        writeln!(out, "Kafka's setting of {name}: {setting}={value}")?;
    }
    out.flush()?;
    if logs.iter().any(|sent| sent.log.entry.settings.compact) {
        context.note(&format!("topic {name}: {COMPACTS_AGAIN}"));
    }
    Ok(())
}

/// Also warns of the records that the topic lacks.
pub(super) fn describe_topic(logs: &[&Sent]) -> (String, Value) {
    let name = topic_of(logs[0]);
    let sum = |number: fn(&Sent) -> u64| logs.iter().copied().map(number).sum::<u64>();
    let n_records = sum(|sent| sent.tally.n_records);
    let n_newer = sum(|sent| sent.n_newer);
    let n_undecided = sum(|sent| sent.tally.n_undecided);
    let n_lost = sum(|sent| sent.tally.n_lost);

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

    let cursors = logs.iter().flat_map(|sent| sent.log.entry.cursors());
    let groups =
        BTreeSet::from_iter(cursors.filter(|cursor| cursor.is_group).map(|cursor| &cursor.name));
    let newer = if n_newer > 0 { format!(" ({n_newer} of them newer)") } else { String::new() };
    let sentence = format!(
        "topic {name} with {}, {}{newer} and {}",
        counted(logs.len() as u64, "partition"),
        counted(n_records, "record"),
        counted(groups.len() as u64, "group")
    );

    let document = json!({
        "name": name,
        "partitions": logs.len(),
        "records": n_records,
        "newer_records": n_newer,
        "undecided_records": n_undecided,
        "lost_offsets": n_lost,
        "groups": groups,
        "logs": Vec::from_iter(logs.iter().copied().map(describe_log)),
    });
    (sentence, document)
}

fn describe_log(Sent { log, tally, .. }: &Sent) -> Value {
    json!({
        "name": log.entry.name.as_str(),
        "log_id": log.entry.id.to_string(),
        "lowest_offset": log.offsets.start.0,
        "next_offset": log.offsets.end.0,
        "records": tally.n_records,
        "settings": Settings::from(log.entry.settings),
    })
}
