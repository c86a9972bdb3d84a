//! Makes and prints the forecast for `logs set` and `topics set`, and refuses a change that needs `--yes`.
//!
//! These commands ask no question, since scripts use them.

use std::io::{self, Write};

use serde_json::{Value, json};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{print_json, print_result};
use crate::cli::target::{Target, entry_of};
use crate::error::StableCode;
use crate::log::{LogChoice, LogSummary, SettingsChange};
use crate::text::forecast::{Forecast, Proposal, changes_limits};
use crate::text::offset_spec::OffsetSpec;
use crate::text::time_point::TimePoint;

/// The failures of a server that can't be reached. The change would wait for it a second time.
const UNREACHABLE: [StableCode; 3] =
    [StableCode::Unavailable, StableCode::Deadline, StableCode::NoLeader];

/// The forecast for a change of the logs that a name covers. Fails if the new settings aren't valid.
fn of(target: &Target, name: &LogChoice, change: SettingsChange) -> Result<Forecast, Failure> {
    let topic = target.topic(&name.log.topic_name())?;
    let flags = target.server_settings(topic.logs.first().map_or(&name.log, |log| &log.name))?;
    let first_newer = |log: &LogSummary, age| {
        let spec = OffsetSpec::Times { from: Some(TimePoint::Ago(age)), to: None };
        Some(target.resolve(&entry_of(log), spec).ok()?.from)
    };
    let has_hold = |logs: &[LogSummary]| {
        let cursors = logs.iter().map_while(|log| target.cursors(&entry_of(log), None).ok());
        cursors.flatten().any(|status| status.cursor.hold)
    };
    Ok(Proposal::new(topic, name, change, flags)?.forecast(&first_newer, &has_hold))
}

/// The forecast for a change that is about to be made. Fails if that may remove records and isn't confirmed.
pub(in crate::cli::commands) fn approve(
    target: &Target,
    name: &LogChoice,
    change: SettingsChange,
    is_confirmed: bool,
) -> Result<Forecast, Failure> {
    // The default log has no settings, which the change itself reports.
    if !changes_limits(change) || name.log.is_default() {
        return Ok(Forecast::default());
    }
    match of(target, name, change) {
        Ok(forecast) if forecast.needs_confirmation && !is_confirmed => {
            let unconfirmed = forecast.removals.iter().filter(|it| it.needs_confirmation);
            let sentences = Vec::from_iter(unconfirmed.map(|removal| removal.sentence("would")));
            let message = format!("nothing was changed, since {}", sentences.join("; and "));
            Err(Failure::usage(message).hint("add --yes to do it"))
        }
        Err(failure) if is_confirmed && !UNREACHABLE.contains(&failure.code) => {
            Ok(Forecast::default())
        }
        forecast => forecast,
    }
}

/// Prints the forecast after the change has been made, for people.
pub(in crate::cli::commands) fn note(forecast: &Forecast, context: &Context) {
    forecast.removals.iter().for_each(|removal| context.note(&removal.sentence("will")));
}

/// Prints the `document` of a change that has been made, with the forecast.
pub(in crate::cli::commands) fn print_with(
    forecast: &Forecast,
    mut document: Value,
    out: &mut impl Write,
) -> io::Result<()> {
    document["removals"] = json!(forecast.removals);
    print_json(out, &document)
}

/// Prints the forecast for a change as the result of a dry run.
pub(in crate::cli::commands) fn preview(
    target: &Target,
    name: &LogChoice,
    change: SettingsChange,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let forecast = of(target, name, change)?;
    let mut lines = Vec::from_iter(forecast.removals.iter().map(|it| it.sentence("would")));
    if lines.is_empty() {
        lines.push("this change would remove no records".to_owned());
    }
    lines.push("nothing was changed".to_owned());

    let mut document = json!(forecast);
    document["name"] = json!(name.log.as_str());
    document["dry_run"] = json!(true);
    Ok(print_result(out, context.output, &lines.join("\n"), &document)?)
}
