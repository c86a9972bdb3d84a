//! Reads a page of the documentation: its prose, tables, links and headings.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// Returns the folder of the project.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// One file of Markdown.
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
        let top =
            ["README.md", "CONTRIBUTING.md", "CHANGELOG.md", "deploy/README.md", "tests/README.md"];
        top.into_iter().map(PathBuf::from).chain(Page::in_docs()).map(Page::read).collect()
    }

    /// Returns the paths of the guides and of the reference pages.
    pub(crate) fn in_docs() -> Vec<PathBuf> {
        let mut paths: Vec<PathBuf> = Vec::new();
        for folder in ["docs", "docs/reference"] {
            for entry in fs::read_dir(root().join(folder)).expect("a folder") {
                paths.push(Path::new(folder).join(entry.expect("an entry").file_name()));
            }
        }
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
        paths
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
