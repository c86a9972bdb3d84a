//! `serve --check-config`: prints the settings that `serve` would use, and where each comes from.

use std::io::{self, Write};

use serde::Serialize;

use crate::cli::parsing::log_args::LogArgs;
use crate::cli::parsing::settings::{ConfigurableFlag, SettingSource, Settings};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::output::print_json;
use crate::log::LogError;

/// Prints the settings. `serve` has checked them already, except for those that it leaves to the log.
pub(super) fn run(
    log: &LogArgs,
    settings: &Settings,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    log.to_config().validate().map_err(LogError::from)?;
    if context.is_json() {
        print_json(out, &SettingsDocument::of(settings))?;
    } else {
        print(settings, out)?;
    }
    Ok(Exit::Done)
}

/// The source of a longer setting isn't aligned with the others, so that a long path doesn't move them all.
const MAX_WIDTH: usize = 60;

/// Prints the settings as a configuration file with the same meaning.
fn print(settings: &Settings, out: &mut impl Write) -> io::Result<()> {
    match &settings.file {
        Some(path) => writeln!(out, "# The settings are valid. Configuration file: {path:?}")?,
        None => writeln!(out, "# The settings are valid. No configuration file is named.")?,
    }
    let lines: Vec<String> = settings.all.iter().map(line).collect();
    let widths = lines.iter().map(|line| line.chars().count());
    let width = widths.filter(|width| *width <= MAX_WIDTH).max().unwrap_or_default();
    let mut table = "";
    for (setting, line) in settings.all.iter().zip(&lines) {
        if setting.table != table {
            table = &setting.table;
            writeln!(out, "\n[{table}]")?;
        }
        match setting.value {
            Some(_) => writeln!(out, "{line:width$}  # {}", setting.source)?,
            None => writeln!(out, "{line}")?,
        }
    }
    out.flush()
}

fn line(setting: &ConfigurableFlag) -> String {
    let key = &setting.key;
    match &setting.value {
        Some(value) => format!("{key} = {value}"),
        None => format!("# {key} is not set"),
    }
}

#[derive(Serialize)]
struct SettingsDocument {
    config: Option<String>,
    settings: Vec<Row>,
}

#[derive(Serialize)]
struct Row {
    key: String,
    value: Option<toml::Value>,
    #[serde(flatten)]
    source: SettingSource,
}

impl SettingsDocument {
    fn of(settings: &Settings) -> SettingsDocument {
        let config = settings.file.as_ref().map(|path| path.display().to_string());
        let row = |setting: &ConfigurableFlag| Row {
            key: setting.dotted(),
            value: setting.value.clone(),
            source: setting.source.clone(),
        };
        SettingsDocument { config, settings: settings.all.iter().map(row).collect() }
    }
}

#[cfg(test)]
mod tests;
