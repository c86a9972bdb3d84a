//! The pages in docs/reference say what the program says. Each file here writes one of them, and fails if it differs.
//!
//! A page begins with an introduction that is written by hand. All that follows the line [`MARK`] is generated, and
//! `PROGLOG_BLESS=1` replaces it.

mod commands;
mod errors;
mod grpc;
mod http;
mod metrics;

use std::fs;

use crate::docs::page::{MAX_COLUMNS, Page, root};

const MARK: &str =
    "<!-- The rest of this page is generated. Change its source, and run `just bless`. -->\n";

/// The generated part of a page, as blocks of Markdown.
#[derive(Default)]
struct Markdown(Vec<String>);

impl Markdown {
    fn heading(&mut self, level: usize, title: &str) {
        self.0.push(format!("{} {title}", "#".repeat(level)));
    }

    /// Adds paragraphs, which empty lines separate. One whose lines begin with `- ` is a list.
    fn text(&mut self, text: &str) {
        for paragraph in text.split("\n\n").filter(|it| !it.trim().is_empty()) {
            match paragraph.strip_prefix("- ") {
                Some(items) => self.list(items.split("\n- ").map(str::to_owned)),
                None => self.0.push(filled("", &inline(paragraph))),
            }
        }
    }

    fn list(&mut self, items: impl IntoIterator<Item = String>) {
        let items = Vec::from_iter(items.into_iter().map(|item| filled("- ", &inline(&item))));
        if !items.is_empty() {
            self.0.push(items.join("\n"));
        }
    }

    fn table<const N: usize>(&mut self, head: [&str; N], rows: Vec<[String; N]>) {
        let line = |cells: [String; N]| format!("| {} |", cells.join(" | ")).replace("|  ", "| ");
        let mut lines = vec![line(head.map(str::to_owned)), line(head.map(|_| "---".to_owned()))];
        for row in &rows {
            lines.push(line(row.each_ref().map(|cell| inline(cell).replace('|', "\\|"))));
        }
        if !rows.is_empty() {
            self.0.push(lines.join("\n"));
        }
    }

    fn code(&mut self, code: &str) {
        self.0.push(format!("```text\n{code}\n```"));
    }

    /// Fails unless this is what follows the introduction of the page `name`.
    fn assert_is_page(&self, name: &str) {
        let page = Page::read(format!("docs/reference/{name}"));
        let (introduction, _) = page.text.split_once(MARK).expect("the end of the introduction");
        let expected = format!("{introduction}{MARK}\n{}\n", self.0.join("\n\n"));
        if page.text == expected {
            return;
        }
        if std::env::var_os("PROGLOG_BLESS").is_some() {
            return fs::write(root().join(&page.path), expected).expect("a new page");
        }
        let first = page.text.lines().zip(expected.lines()).find(|(old, new)| old != new);
        panic!("docs/reference/{name} is out of date, so run `just bless`: {first:#?}");
    }
}

/// Converts plain text to one line of Markdown. Code in backticks stays as it is.
fn inline(text: &str) -> String {
    let line = Vec::from_iter(text.split_whitespace()).join(" ");
    let convert = |(index, part): (usize, &str)| match index % 2 {
        0 => String::from_iter(part.split_inclusive(' ').map(word)),
        _ => part.to_owned(),
    };
    Vec::from_iter(line.split('`').enumerate().map(convert)).join("`")
}

/// Escapes what Markdown would take for markup, and makes the name of a page a link.
fn word(word: &str) -> String {
    let name = word.trim_matches([' ', '.', ',', ';', ':', '(', ')']);
    match name.strip_prefix("docs/").filter(|page| page.contains(".md")) {
        Some(page) => word.replace(name, &format!("[{page}](../{page})")),
        None => word.replace('\\', "\\\\").replace('<', "\\<").replace('*', "\\*"),
    }
}

/// Breaks a line into lines that aren't too long. The first one begins with `bullet`.
fn filled(bullet: &str, text: &str) -> String {
    let mut lines = Vec::new();
    let mut line = bullet.to_owned();
    for word in text.split(' ') {
        if line.chars().count() + word.chars().count() > MAX_COLUMNS {
            lines.push(std::mem::replace(&mut line, " ".repeat(bullet.len())));
        }
        line.extend([word, " "]);
    }
    lines.push(line);
    Vec::from_iter(lines.iter().map(|line| line.trim_end())).join("\n")
}

/// Lists names, each in backticks.
fn names(names: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    Vec::from_iter(names.into_iter().map(|name| format!("`{}`", name.as_ref()))).join(", ")
}

/// Ends a text with a full stop, unless it is empty.
fn sentence(text: &str) -> String {
    let text = text.trim();
    if text.is_empty() || text.ends_with(['.', ':']) { text.to_owned() } else { format!("{text}.") }
}
