//! Says in words which records a change of settings lets a server remove, for `logs set` and `topics set`.
//!
//! A limit is easily mistyped, as `6m` for six months. These commands ask no question, since scripts use them.

use std::io::{self, Write};
use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use crate::cli::reporting::applied_settings::AppliedSettings;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{
    binary_bytes, counted, exact_bytes, named, print_json, print_result,
};
use crate::cli::target::{Target, entry_of};
use crate::error::StableCode;
use crate::log::{
    CatalogError, Change, LogError, LogName, LogSettings, LogSummary, SettingKey, SettingsChange,
};
use crate::text::offset_spec::OffsetSpec;
use crate::text::time_point::TimePoint;
use crate::text::words::age_in_words;

/// The settings that decide which records are removed.
const LIMITS: [SettingKey; 5] = [
    SettingKey::RetainAge,
    SettingKey::RetainBytes,
    SettingKey::Compact,
    SettingKey::CompactMinLag,
    SettingKey::RetainDeletes,
];

/// The failures of a server that can't be reached. The change would wait for it a second time.
const UNREACHABLE: [StableCode; 3] =
    [StableCode::Unavailable, StableCode::Deadline, StableCode::NoLeader];

/// What a change is going to remove.
#[derive(Default)]
pub(in crate::cli::commands) struct Forecast(Vec<Removal>);

/// What one setting is going to remove.
#[derive(Serialize)]
struct Removal {
    setting: &'static str,
    /// The end of the sentence "retention will remove …".
    description: String,
    /// For a limit on the age: how many offsets are beyond it now, if the caller may find that out.
    #[serde(skip_serializing_if = "Option::is_none")]
    offsets: Option<u64>,
}

impl Forecast {
    /// The forecast for a change that is about to be made. If there is none, the change itself reports the reason.
    pub(in crate::cli::commands) fn before(
        target: &Target,
        name: &LogName,
        change: SettingsChange,
    ) -> Result<Forecast, Failure> {
        if LIMITS.iter().all(|key| change[*key].is_none()) {
            return Ok(Forecast::default());
        }
        match Forecast::of(target, name, change) {
            Err(failure) if !UNREACHABLE.contains(&failure.code) => Ok(Forecast::default()),
            forecast => forecast,
        }
    }

    /// The forecast for a change of the logs that a name covers. Fails if the new settings aren't valid.
    pub(in crate::cli::commands) fn of(
        target: &Target,
        name: &LogName,
        change: SettingsChange,
    ) -> Result<Forecast, Failure> {
        let mut topic = target.topic(&name.topic_name())?;
        let definition = topic.definition();
        topic.logs.retain(|log| name.covers(&log.name));
        let Some(first) = topic.logs.first() else {
            return Err(LogError::from(CatalogError::NoSuchLog { name: name.to_string() }).into());
        };
        let configure = Change::Configure { name: name.clone(), id: first.id, change };
        configure.validate().map_err(LogError::from)?;
        let flags = target.server_settings(&first.name)?;

        // The partitions of a topic usually share their settings, and then form one group.
        let mut removals = Vec::new();
        for logs in topic.logs.chunk_by(|one, next| one.settings == next.settings) {
            let own = definition.settings_after(logs[0].settings, change);
            let subject = if name.partition_number() == 0 && logs.len() == topic.logs.len() {
                format!("topic {name}")
            } else {
                let names = Vec::from_iter(logs.iter().map(|log| log.name.as_str()));
                named("log", &names).unwrap_or_default()
            };
            let before = AppliedSettings::of(logs[0].settings, flags).all();
            let after = AppliedSettings::of(own, flags);
            removals.extend(Group { target, logs, subject, change, before, after }.removals());
        }
        Ok(Forecast(removals))
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Prints the forecast after the change has been made, for people.
    pub(in crate::cli::commands) fn note(&self, context: &Context) {
        self.0.iter().for_each(|removal| context.note(&removal.sentence("will")));
    }

    /// Prints the `document` of a change that has been made, with the forecast.
    pub(in crate::cli::commands) fn print_json(
        &self,
        mut document: Value,
        out: &mut impl Write,
    ) -> io::Result<()> {
        document["removals"] = json!(self.0);
        print_json(out, &document)
    }

    /// Prints the forecast as the result of a dry run.
    pub(in crate::cli::commands) fn print(
        &self,
        name: &LogName,
        context: &Context,
        out: &mut impl Write,
    ) -> io::Result<()> {
        let mut lines = Vec::from_iter(self.0.iter().map(|removal| removal.sentence("would")));
        if lines.is_empty() {
            lines.push("this change would remove no records".to_owned());
        }
        lines.push("nothing was changed".to_owned());
        let document = json!({"name": name.as_str(), "dry_run": true, "removals": self.0});
        print_result(out, context.output, &lines.join("\n"), &document)
    }
}

impl Removal {
    fn new(setting: &'static str, description: String) -> Removal {
        Removal { setting, description, offsets: None }
    }

    fn sentence(&self, verb: &str) -> String {
        let is_retention = matches!(self.setting, "retain_age" | "retain_bytes");
        let actor = if is_retention { "retention" } else { "compaction" };
        format!("{actor} {verb} remove {}", self.description)
    }
}

/// Logs that have the same settings, before and after a change.
struct Group<'a> {
    target: &'a Target,
    logs: &'a [LogSummary],
    /// What a sentence calls them.
    subject: String,
    change: SettingsChange,
    before: LogSettings,
    after: AppliedSettings,
}

impl Group<'_> {
    fn removals(&self) -> Vec<Removal> {
        let after = self.after.all();
        // A limit that the change doesn't name can still begin to apply, when compaction is turned on or off.
        let is_new = |key| {
            self.change[key].is_some()
                || self.before.compact != after.compact
                || self.before.number(key) != after.number(key)
        };
        let mut removals = Vec::new();
        if is_new(SettingKey::RetainAge) {
            removals.extend(self.by_age(after.retain_age));
        }
        if is_new(SettingKey::RetainBytes) {
            removals.extend(self.by_size(after.retain_bytes));
        }
        if !removals.is_empty() && self.has_hold() {
            for removal in &mut removals {
                removal.description +=
                    "; a hold keeps unread ones, up to the server's --hold-bytes";
            }
        }
        if after.compact && is_new(SettingKey::CompactMinLag) {
            removals.extend(self.by_compaction(after.compact_min_lag.unwrap_or_default()));
        }
        if after.compact && is_new(SettingKey::RetainDeletes) {
            removals.extend(self.of_delete_markers(after.retain_deletes));
        }
        removals
    }

    /// Whether a cursor holds records of these logs, as far as the caller may find that out.
    fn has_hold(&self) -> bool {
        let cursors =
            self.logs.iter().map_while(|log| self.target.cursors(&entry_of(log), None).ok());
        cursors.flatten().any(|status| status.cursor.hold)
    }

    /// The words after a limit that say if it is the server's.
    fn source(&self, key: SettingKey) -> &'static str {
        if self.after.is_of_server(key) { " (the server's limit)" } else { "" }
    }

    /// A limit that the server's flags decide, which aren't known.
    fn unknown(&self, setting: &'static str, what: &str) -> Removal {
        let flag = setting.replace('_', "-");
        Removal::new(
            setting,
            format!("{what} of {} beyond any --{flag} of the server", self.subject),
        )
    }

    fn by_age(&self, limit: Option<Duration>) -> Option<Removal> {
        let Some(age) = limit else { return Some(self.unknown("retain_age", "the records")) };
        if !LogSettings::is_limited(&age) {
            return None;
        }
        let mut description = format!(
            "the records of {} that are older than {}{}",
            self.subject,
            age_in_words(LogSettings::age_to_ms(age)),
            self.source(SettingKey::RetainAge)
        );
        let offsets: Option<u64> = self.logs.iter().map(|log| self.n_older(log, age)).sum();
        if let Some(n_older) = offsets {
            let n_all = self.logs.iter().map(LogSummary::n_records).sum();
            description += &format!(": at present {n_older} of {}", counted(n_all, "offset"));
        }
        Some(Removal { setting: "retain_age", description, offsets })
    }

    /// The number of a log's offsets that are older than `age`. `None` if the log can't be read.
    fn n_older(&self, log: &LogSummary, age: Duration) -> Option<u64> {
        if log.n_segments == 0 {
            return None;
        }
        if log.lowest == log.next {
            return Some(0);
        }
        let spec = OffsetSpec::Times { from: Some(TimePoint::Ago(age)), to: None };
        let first_newer = self.target.resolve(&entry_of(log), spec).ok()?.from;
        Some(log.gaps.n_records(log.lowest..first_newer.min(log.next)))
    }

    fn by_size(&self, limit: Option<u64>) -> Option<Removal> {
        let Some(bytes) = limit else { return Some(self.unknown("retain_bytes", "the records")) };
        if bytes == u64::MAX {
            return None;
        }
        // A bare number could be taken for records or megabytes.
        let size =
            if bytes.is_multiple_of(1024) { exact_bytes(bytes) } else { counted(bytes, "byte") };
        let source = self.source(SettingKey::RetainBytes);
        let mut description = format!(
            "the oldest records of {} beyond {size}{source} in each partition",
            self.subject
        );

        // The size of a log that can't be read is unknown.
        if self.logs.iter().all(|log| log.n_segments > 0) {
            let excess: u64 =
                self.logs.iter().map(|log| log.size_bytes.saturating_sub(bytes)).sum();
            let amount = match excess {
                0 => "nothing is".to_owned(),
                _ => format!("{} are", binary_bytes(excess)),
            };
            description += &format!(": at present {amount} beyond that on the disk");
        }
        if self.logs.iter().any(|log| log.first_local > log.lowest) {
            description += ", and the records in the bucket count, too";
        }
        Some(Removal::new("retain_bytes", description))
    }

    fn by_compaction(&self, min_lag: Duration) -> Option<Removal> {
        let when = match LogSettings::age_to_ms(min_lag) {
            _ if !LogSettings::is_limited(&min_lag) => return None,
            0 => String::new(),
            lag_ms => format!(", once both are older than {}", age_in_words(lag_ms)),
        };
        let description =
            format!("each record of {} whose key has a newer one{when}", self.subject);
        Some(Removal::new("compact", description))
    }

    fn of_delete_markers(&self, limit: Option<Duration>) -> Option<Removal> {
        let Some(time) = limit else {
            return Some(self.unknown("retain_deletes", "the delete markers"));
        };
        if !LogSettings::is_limited(&time) {
            return None;
        }
        let description = format!(
            "each delete marker of {} {}{} after compacting it",
            self.subject,
            age_in_words(LogSettings::age_to_ms(time)),
            self.source(SettingKey::RetainDeletes)
        );
        Some(Removal::new("retain_deletes", description))
    }
}
