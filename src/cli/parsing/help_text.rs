//! The layout of `--help`. The notes at its end are written once, and laid out for a terminal or for a manual page.
//!
//! In the source, a line without indentation belongs to a paragraph, whose line breaks don't matter. An indented line
//! is a row: a command or a term, then, after two or more spaces, its explanation. A line that is indented further
//! continues the row before it.

use std::fmt::Write;

use clap::builder::PossibleValue;
use clap::{Arg, ArgAction, Command};
use clap_mangen::roff::{Roff, roman};
use textwrap::{Options, WordSplitter};

/// Lines longer than this are hard to read, however wide the terminal is.
const MAX_WIDTH: usize = 100;

/// Minimum width of the explanations next to their terms. If there is less space, they go below the terms.
const MIN_COLUMNS: usize = 40;

/// Width of commands in a manual page: 80 columns without the margins of `man`.
const MAN_COLUMNS: usize = 72;

#[derive(Debug, PartialEq, Eq)]
enum NotesPart {
    Gap,
    Paragraph(String),
    Row { term: String, column: usize, about: String },
}

/// Lays out the notes of a command and its subcommands for `width` columns. clap gets the same width, so that it
/// doesn't wrap them again.
pub(crate) fn laid_out(command: Command, width: usize) -> Command {
    let command = match command.get_after_long_help() {
        Some(notes) => {
            let notes = wrapped(&notes.to_string(), width);
            command.after_long_help(notes)
        }
        None => command,
    };
    command.term_width(width).mut_subcommands(|subcommand| laid_out(subcommand, width))
}

/// Makes `--help` take about three lines for each flag. clap's long layout has empty lines in and between the entries,
/// and clap uses it for any command that has a long text. So all long texts become the short ones here.
pub(crate) fn compact(mut command: Command) -> Command {
    if let Some(notes) = command.get_after_long_help().cloned() {
        command = command.after_help(notes).after_long_help(None::<&str>);
    }
    // clap adds its own flag too late to lay it out.
    let help = Arg::new("help").short('h').long("help").action(ArgAction::Help);
    let help = help.help("Print help (see a summary with '-h')").help_heading(None::<&str>);
    let command = command.disable_help_flag(true).arg(help.display_order(999));
    command.mut_args(compact_flag).mut_subcommands(compact)
}

/// Describes a flag in one paragraph, followed by one line with its variable, its default and its values.
fn compact_flag(flag: Arg) -> Arg {
    let text = flag.get_long_help().or(flag.get_help()).map(ToString::to_string);
    let mut lines = vec![text.unwrap_or_default().replace(".\n\n", ". ").replace("\n\n", ". ")];
    let mut facts = Vec::new();
    if let Some(variable) = flag.get_env()
        && !flag.is_hide_env_set()
    {
        facts.push(format!("[env: {}]", variable.to_string_lossy()));
    }
    let has_value = flag.get_action().takes_values();
    let defaults = Vec::from_iter(flag.get_default_values().iter().map(|it| it.to_string_lossy()));
    if has_value && !defaults.is_empty() && !flag.is_hide_default_value_set() {
        facts.push(format!("[default: {}]", defaults.join(" ")));
    }
    let mut values = flag.get_possible_values();
    values.retain(|it| has_value && !flag.is_hide_possible_values_set() && !it.is_hide_set());
    if values.iter().any(|value| value.get_help().is_some()) {
        for value in &values {
            lines.push(format!("- {}: {}", value.get_name(), value.get_help().unwrap_or_default()));
        }
    } else if !values.is_empty() {
        let names = Vec::from_iter(values.iter().map(PossibleValue::get_name));
        facts.push(format!("[possible values: {}]", names.join(", ")));
    }
    lines.push(facts.join(" "));
    let flag = flag.hide_env(true).hide_default_value(has_value).hide_possible_values(has_value);
    flag.help(lines.join("\n").trim().to_owned()).long_help(None::<&str>).next_line_help(true)
}

/// The width of help on this terminal. If standard output is a pipe to a pager, the other streams tell it.
pub(crate) fn width() -> usize {
    let columns = |size: rustix::io::Result<rustix::termios::Winsize>| {
        size.ok().map(|size| usize::from(size.ws_col)).filter(|columns| *columns > 0)
    };
    columns(rustix::termios::tcgetwinsize(std::io::stdout()))
        .or_else(|| columns(rustix::termios::tcgetwinsize(std::io::stderr())))
        .or_else(|| columns(rustix::termios::tcgetwinsize(std::io::stdin())))
        .or_else(|| std::env::var("COLUMNS").ok()?.parse().ok().filter(|columns| *columns > 0))
        .map_or(MAX_WIDTH, |columns: usize| columns.min(MAX_WIDTH))
}

/// Lays out notes as text of `width` columns.
pub(crate) fn wrapped(notes: &str, width: usize) -> String {
    let lines = parts(notes).into_iter().flat_map(|part| match part {
        NotesPart::Gap => vec![String::new()],
        NotesPart::Paragraph(text) => filled("", "", &text, width),
        NotesPart::Row { term, about, .. } if about.is_empty() => command_lines(&term, width),
        NotesPart::Row { term, column, about } if column + MIN_COLUMNS <= width => {
            filled(&format!("{:column$}", format!("  {term}")), &" ".repeat(column), &about, width)
        }
        NotesPart::Row { term, column, about } if column + about.chars().count() <= width => {
            vec![format!("{:column$}{about}", format!("  {term}"))]
        }
        NotesPart::Row { term, about, .. } => {
            let mut lines = command_lines(&term, width);
            lines.extend(filled("      ", "      ", &about, width));
            lines
        }
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Converts notes to a part of a manual page.
pub(crate) fn to_roff(notes: &str) -> Roff {
    let mut roff = Roff::new();
    let mut has_commands = false;
    let mut has_terms = false;

    for part in parts(notes) {
        let is_command = matches!(&part, NotesPart::Row { about, .. } if about.is_empty());
        if is_command && has_terms {
            // Without a new paragraph, the command would belong to the term above it.
            roff.control("PP", []);
        }
        if is_command != has_commands {
            roff.control(if is_command { "nf" } else { "fi" }, []);
        }
        has_commands = is_command;
        has_terms = !is_command && matches!(&part, NotesPart::Row { .. });

        match part {
            NotesPart::Gap => {}
            NotesPart::Paragraph(text) => {
                roff.control("PP", []).text([roman(text)]);
            }
            NotesPart::Row { term, .. } if is_command => {
                for line in command_lines(&term, MAN_COLUMNS) {
                    roff.text([roman(line)]);
                }
            }
            NotesPart::Row { term, about, .. } => {
                roff.control("TP", []).text([roman(term)]).text([roman(about)]);
            }
        }
    }

    if has_commands {
        roff.control("fi", []);
    }
    roff
}

fn parts(notes: &str) -> Vec<NotesPart> {
    let mut parts = Vec::new();
    for line in notes.lines() {
        let text = line.trim();
        let indentation = line.len() - line.trim_start().len();
        match (parts.last_mut(), indentation) {
            _ if text.is_empty() => parts.push(NotesPart::Gap),
            (Some(NotesPart::Paragraph(before)), 0) => {
                let _ = write!(before, " {text}");
            }
            (_, 0) => parts.push(NotesPart::Paragraph(text.to_owned())),
            (Some(NotesPart::Row { about, .. }), 3..) => {
                let _ = write!(about, " {text}");
            }
            _ => parts.push(row(text)),
        }
    }
    parts
}

fn row(text: &str) -> NotesPart {
    let (term, about) = text.split_once("  ").unwrap_or((text, ""));
    let about = about.trim_start();
    let column = 2 + text.len() - about.len();
    NotesPart::Row { term: term.to_owned(), column, about: about.to_owned() }
}

/// Breaks text into lines of `width` columns. `first` starts the first line, `next` each of the others.
fn filled(first: &str, next: &str, text: &str, width: usize) -> Vec<String> {
    // Flags and paths stay in one piece, so that they can be copied.
    let whole_words =
        Options::new(width).break_words(false).word_splitter(WordSplitter::NoHyphenation);
    let lines = textwrap::wrap(text, whole_words.initial_indent(first).subsequent_indent(next));
    lines.into_iter().map(String::from).collect()
}

/// Breaks a command into lines that end in a backslash, so that it can still be pasted into a shell.
fn command_lines(command: &str, width: usize) -> Vec<String> {
    let mut lines = vec![format!("  {command}")];
    while let Some(last) = lines.last()
        && last.chars().count() > width
        && let Some(at) = last_break(last, width)
    {
        let rest = format!("    {}", last[at..].trim_start());
        let start = format!("{} \\", &last[..at]);
        lines.pop();
        lines.extend([start, rest]);
    }
    lines
}

/// The position of the last space outside of quotes that leaves a column for a backslash.
fn last_break(line: &str, width: usize) -> Option<usize> {
    let start = line.len() - line.trim_start().len();
    let mut is_quoted = false;
    let mut found = None;
    for (column, (at, letter)) in line.char_indices().enumerate() {
        match letter {
            '\'' => is_quoted = !is_quoted,
            ' ' if !is_quoted && at > start && column + 2 <= width => found = Some(at),
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests;
