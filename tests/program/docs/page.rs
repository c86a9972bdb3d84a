//! Reads a page of the documentation: its prose, tables, links and headings.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The most characters in a line of prose.
pub(crate) const MAX_COLUMNS: usize = 120;

/// Returns the folder of the project.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// One file of Markdown, or of the source.
pub(crate) struct Page {
    /// The path relative to the project's folder.
    pub(crate) path: PathBuf,
    pub(crate) text: String,
}

impl Page {
    pub(crate) fn read(path: impl Into<PathBuf>) -> Page {
        let path = path.into();
        let text = fs::read_to_string(root().join(&path)).expect("a page");
        Page { path, text }
    }

    /// Returns all pages that users and contributors read.
    pub(crate) fn all() -> Vec<Page> {
        let top = ["README.md", "CONTRIBUTING.md", "CHANGELOG.md"];
        let maps = ["benches/README.md", "deploy/README.md", "tests/README.md"];
        top.into_iter()
            .chain(maps)
            .map(PathBuf::from)
            .chain(Page::in_docs())
            .map(Page::read)
            .collect()
    }

    /// Returns the paths of the pages for users, of the reference, and of the internals.
    pub(crate) fn in_docs() -> Vec<PathBuf> {
        let mut paths: Vec<PathBuf> = Vec::new();
        for folder in ["docs", "docs/reference", "docs/internals"] {
            for entry in fs::read_dir(root().join(folder)).expect("a folder") {
                paths.push(Path::new(folder).join(entry.expect("an entry").file_name()));
            }
        }
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
        paths
    }

    /// Returns the text files at or below a path, sorted, and without their tests.
    pub(crate) fn sources(path: impl AsRef<Path>) -> Vec<Page> {
        let path = path.as_ref();
        if path.file_stem().is_some_and(|stem| stem == "tests") {
            return Vec::new();
        }
        if let Ok(entries) = fs::read_dir(root().join(path)) {
            let names = BTreeSet::from_iter(entries.map(|it| it.expect("an entry").file_name()));
            return names.into_iter().flat_map(|name| Page::sources(path.join(name))).collect();
        }
        let Ok(mut text) = fs::read_to_string(root().join(path)) else { return Vec::new() };
        text.truncate(text.find("#[cfg(test)]\nmod tests {").unwrap_or(text.len()));
        vec![Page { path: path.to_owned(), text }]
    }

    /// Whether the page only links to its new place. It stays because a released program prints its name.
    pub(crate) fn has_moved(&self) -> bool {
        self.text.lines().filter(|line| !line.is_empty()).count() <= 2
    }

    /// Returns the lines outside of code blocks and tables.
    pub(crate) fn prose(&self) -> impl Iterator<Item = &str> {
        let mut is_fenced = false;
        self.text.lines().filter(move |line| {
            let is_fence = line.trim_start().starts_with("```");
            is_fenced ^= is_fence;
            !is_fenced && !is_fence && !line.starts_with("    ") && !line.starts_with('|')
        })
    }

    /// Returns the rows of the tables in a chapter, without table heads and backticks.
    pub(crate) fn rows(&self, chapter: &str) -> Vec<Vec<String>> {
        let (_, rest) = self.text.split_once(&format!("\n## {chapter}\n")).expect("the chapter");
        let chapter = rest.split("\n## ").next().unwrap_or(rest);
        let lines = chapter.lines().filter(|line| line.starts_with("| `"));
        let cell = |cell: &str| cell.trim().replace('`', "");
        lines.map(|line| line.trim_matches('|').split('|').map(cell).collect()).collect()
    }

    /// Returns the targets of the page's links.
    pub(crate) fn links(&self) -> impl Iterator<Item = &str> {
        self.prose_and_tables()
            .flat_map(|line| line.split("](").skip(1))
            .filter_map(|rest| rest.split(')').next())
    }

    fn prose_and_tables(&self) -> impl Iterator<Item = &str> {
        self.text.lines().filter(|line| !line.starts_with("    "))
    }

    /// Returns the anchors of the page's headings.
    pub(crate) fn anchors(&self) -> BTreeSet<String> {
        let headings = self.prose().filter(|line| line.starts_with('#'));
        headings.map(|line| anchor(line.trim_start_matches('#').trim())).collect()
    }
}

/// Returns the anchor that GitHub and others make of a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.chars().filter(|c| c.is_alphanumeric() || [' ', '-', '_'].contains(c));
    kept.flat_map(char::to_lowercase).map(|c| if c == ' ' { '-' } else { c }).collect()
}
