//! docs/reference/commands.md is the long help of every command. A flag that several share is described once.

use std::collections::BTreeMap;

use super::{Markdown, names, sentence};
use crate::docs::{proglog, subcommands};

/// The indentation of the text that describes a flag.
const DESCRIPTION: &str = "          ";

/// A flag or an argument.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Flag {
    usage: String,
    description: String,
}

impl Flag {
    fn parse(entry: &str) -> Flag {
        let (usage, description) = entry.split_once('\n').unwrap_or((entry, ""));
        let mut sentences = Vec::new();
        for paragraph in description.split("\n\n") {
            let paragraph = paragraph.replacen("\n- ", "\n\nPossible values:\n- ", 1);
            let paragraph =
                paragraph.replace("\n- ", "\n\n").replace("\n[", "\n\n[").replace("] [", "]\n\n[");
            sentences.extend(paragraph.split("\n\n").map(in_words));
        }
        Flag { usage: usage.to_owned(), description: sentences.join(" ") }
    }

    /// The long name of a flag.
    fn name(&self) -> &str {
        let mut words = self.usage.split([' ', '[', '.']);
        words.find(|word| word.starts_with("--")).unwrap_or(&self.usage)
    }
}

/// Writes a part of a description as a sentence. The help has variables and defaults in brackets.
fn in_words(part: &str) -> String {
    let inside = |start: &str| part.strip_prefix(start)?.strip_suffix(']');
    if let Some(variable) = inside("[env: ") {
        format!("Variable: `{variable}`.")
    } else if let Some(default) = inside("[default: ") {
        format!("Default: {default}.")
    } else if let Some(values) = inside("[possible values: ") {
        format!("Possible values: {values}.")
    } else {
        sentence(part)
    }
}

/// Splits a help before each line that follows an empty one and isn't indented.
fn sections(help: &str) -> Vec<String> {
    let mut sections: Vec<String> = Vec::new();
    for block in help.trim_end().split("\n\n") {
        match sections.last_mut() {
            Some(section) if block.starts_with(' ') => section.extend(["\n\n", block]),
            _ => sections.push(block.to_owned()),
        }
    }
    sections
}

/// Returns the flags of a section, or none if it is a note.
fn flags(section: &str) -> Vec<Flag> {
    let is_description = |line: &str| line.starts_with(DESCRIPTION) || line.is_empty();
    let lines = Vec::from_iter(section.lines().skip(1));
    let is_list = lines.get(1).is_some_and(|line| is_description(line))
        && lines[0].trim().starts_with(['-', '<', '[']);
    if !is_list {
        return Vec::new();
    }
    let entries = lines.chunk_by(|_, next| is_description(next));
    let joined = entries.map(|entry| Vec::from_iter(entry.iter().map(|it| it.trim())).join("\n"));
    joined.map(|entry| Flag::parse(entry.trim())).collect()
}

/// The page so far.
#[derive(Default)]
struct Commands {
    page: Markdown,
    /// The command under which each flag is described.
    described: BTreeMap<Flag, String>,
}

impl Commands {
    fn add(&mut self, path: &[&str]) {
        let name = [&["proglog"][..], path].concat().join(" ");
        let help = proglog(&[path, &["--help"]].concat());
        self.page.heading(path.len().max(1) + 1, &name);
        let (about, rest) = help.split_once("\nUsage: ").expect("a usage");
        for paragraph in about.split("\n\n") {
            self.page.text(&sentence(paragraph));
        }
        let mut notes = Vec::new();
        for (index, section) in sections(rest).into_iter().enumerate() {
            let title = section.lines().next().unwrap_or_default();
            let flags = flags(&section);
            if index == 0 {
                self.page.code(&format!("Usage: {section}"));
            } else if !flags.is_empty() {
                self.add_flags(&name, title, flags);
            } else if !title.ends_with("ommands:") {
                notes.push(section);
            }
        }
        if !notes.is_empty() {
            self.page.code(&notes.join("\n\n"));
        }
        for below in subcommands(&help) {
            self.add(&[path, &[below]].concat());
        }
    }

    fn add_flags(&mut self, command: &str, title: &str, flags: Vec<Flag>) {
        let mut items = Vec::new();
        let mut shared = BTreeMap::<String, Vec<String>>::new();
        for flag in flags {
            match self.described.get(&flag) {
                // Every command takes the flags of the program itself.
                Some(first) if first == "proglog" => {}
                Some(first) => shared.entry(first.clone()).or_default().push(flag.name().into()),
                None => {
                    items.push(format!("`{}`: {}", flag.usage, flag.description));
                    self.described.insert(flag, command.to_owned());
                }
            }
        }
        for (first, flags) in shared {
            items.push(format!(
                "As for [{first}](#{}): {}.",
                first.replace(' ', "-"),
                names(flags)
            ));
        }
        if !items.is_empty() {
            self.page.text(title);
            self.page.list(items);
        }
    }

    /// Adds the last two sections of the manual page, which no help has.
    fn add_end_of_manual(&mut self) {
        let manual = proglog(&["man"]).replace("\\-", "-").replace("\\*(Aq", "'");
        let (_, end) = manual.split_once("\n.SH CONFIGURATION\n").expect("a section");
        let (configuration, end) = end.split_once(".SH \"EXIT STATUS\"\n").expect("a section");
        let prose = configuration.lines().filter(|line| !line.starts_with('.'));
        self.page.heading(2, "Configuration");
        self.page.text(&Vec::from_iter(prose).join(" "));
        let entries = end.split(".TP\n\\fB").filter_map(|entry| entry.split_once("\\fR\n"));
        self.page.heading(2, "Exit codes");
        let rows = entries.map(|(code, meaning)| [code.to_owned(), meaning.to_owned()]);
        self.page.table(["code", "meaning"], rows.collect());
    }
}

#[test]
fn the_page_has_the_help_of_every_command() {
    let mut commands = Commands::default();
    commands.add(&[]);
    commands.add_end_of_manual();
    commands.page.assert_is_page("commands.md");
}
