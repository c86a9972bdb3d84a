//! The documentation is true: what it names exists, and what exists is listed.
//!
//! - `commands`: the commands and flags that pages and hints name
//! - `limits`: the limits of docs/reliability.md, tried on a server
//! - `reference`: the pages that are generated from the program
//! - here: subcommands, pages, flags, links, source files, the README's example, the length of lines
//!
//! `page` reads the documentation, and `failures` lists every error.

mod commands;
#[allow(dead_code, reason = "the README's example: that it compiles is what counts")]
mod library_example;
mod limits;
mod page;
mod reference;

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use page::{MAX_COLUMNS, Page, root};

/// The page that lists all others.
const CONTENTS: &str = "docs/README.md";

/// Returns the standard output of `proglog` with these arguments. It has no terminal and no variables, so its help is
/// the same on every machine.
fn proglog(arguments: &[&str]) -> String {
    let output = Command::new(env!("CARGO_BIN_EXE_proglog")).args(arguments).env_clear().output();
    String::from_utf8(output.expect("proglog runs").stdout).expect("text")
}

/// Returns the subcommands that a help lists, under headings such as `Commands:` and `Main commands:`.
fn subcommands(help: &str) -> impl Iterator<Item = &str> {
    let lists = help.split("ommands:\n").skip(1);
    let rows = lists.flat_map(|list| list.lines().take_while(|line| !line.is_empty()));
    let names = rows.filter_map(|row| row.get(2..)?.split(' ').next());
    names.filter(|name| !["", "help"].contains(name))
}

#[test]
fn the_contents_list_every_subcommand() {
    let names: BTreeSet<_> = subcommands(&proglog(&["--help"])).map(str::to_owned).collect();
    let rows = Page::read(CONTENTS).rows("Subcommands");
    let listed: BTreeSet<_> = rows.iter().map(|row| row[0].clone()).collect();
    assert_eq!(listed, names);
}

#[test]
fn the_contents_list_every_page() {
    let contents = Page::read(CONTENTS);
    let (_, text) = contents.text.split_once("\n## Pages\n").expect("the chapter");
    let chapter = Page { path: CONTENTS.into(), text: text.split("\n## ").take(1).collect() };
    let linked: BTreeSet<_> = chapter.links().map(|link| Path::new("docs").join(link)).collect();
    for page in Page::in_docs() {
        let needs_none = page == contents.path || Page::read(&page).has_moved();
        assert!(needs_none || linked.contains(&page), "{CONTENTS} lacks {}", page.display());
    }
}

#[test]
fn the_map_of_the_tests_lists_every_folder() {
    let map = Page::read("tests/README.md");
    for (folder, chapter) in [
        ("tests", "The plan"),
        ("tests/program", "The suites of the program"),
        ("tests/system", "System tests"),
        ("tests/faults", "Faults"),
    ] {
        let rows = map.rows(chapter);
        let listed: BTreeSet<_> = rows.iter().flat_map(|row| row[0].split(", ")).collect();
        for entry in std::fs::read_dir(root().join(folder)).expect("a folder").flatten() {
            let name = entry.file_name().into_string().expect("a name");
            let is_suite = entry.path().is_dir() && name.starts_with(char::is_alphabetic);
            assert!(!is_suite || listed.contains(&*name), "tests/README.md lacks {folder}/{name}");
        }
    }
}

#[test]
fn the_readme_has_the_example_that_compiles() {
    let (_, example) = include_str!("library_example.rs").split_once("\n\n").expect("code");
    assert!(Page::read("README.md").text.contains(&format!("```rust\n{example}```\n")));
}

#[test]
fn flags_that_are_named_exist() {
    let manual = proglog(&["man"]).replace("\\-", "-");
    let known: BTreeSet<_> = flags(&manual, "--").collect();
    assert!(known.contains("dir"), "{known:?}");
    for page in Page::all() {
        // Blocks of code also have flags of other programs.
        let lines = page.text.lines().filter(|line| !line.starts_with("    "));
        for flag in lines.flat_map(|line| flags(line, "`--")) {
            let is_known = known.contains(flag) || FLAGS_OF_OTHERS.contains(&flag);
            assert!(is_known, "{}: --{flag}", page.path.display());
        }
    }
}

/// The flags of curl and of Cargo that the manual and the messages name.
const FLAGS_OF_OTHERS: [&str; 4] = ["data-binary", "fail-with-body", "locked", "path"];

/// Returns the names of the flags that stand after `mark` in a text.
fn flags<'a>(text: &'a str, mark: &'static str) -> impl Iterator<Item = &'a str> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || c == '-';
    text.split(mark).skip(1).filter_map(move |rest| rest.split(|c| !is_part(c)).next())
}

/// Whether a link from a folder of the project leads to a file, and to one of its headings if it has an anchor.
fn leads_somewhere(folder: &Path, link: &str) -> bool {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let target = folder.join(file);
    root().join(&target).exists()
        && (anchor.is_empty() || Page::read(target).anchors().contains(anchor))
}

#[test]
fn links_lead_somewhere() {
    let mut dangling = Vec::new();
    for page in Page::all() {
        let folder = page.path.parent().expect("a folder");
        let name = page.path.file_name().expect("a name").display();
        for link in page.links().filter(|link| !link.contains("://")) {
            let link = if link.starts_with('#') { format!("{name}{link}") } else { link.into() };
            if !leads_somewhere(folder, &link) {
                dangling.push(format!("{}: {link}", page.path.display()));
            }
        }
    }
    assert!(dangling.is_empty(), "{dangling:#?}");
}

#[test]
fn pages_that_the_source_names_exist() {
    let is_part = |c: char| c.is_ascii_alphanumeric() || "/.#-_".contains(c);
    let mut named = BTreeSet::new();
    for file in ["src", "proto", "deploy", "examples"].into_iter().flat_map(Page::sources) {
        for (at, _) in file.text.match_indices("docs/") {
            let link = file.text[at..].split(|c| !is_part(c)).next().unwrap_or_default();
            named.insert((link.trim_end_matches('.').to_owned(), file.path.clone()));
        }
    }
    named.retain(|(link, _)| link.contains(".md"));
    assert!(named.iter().any(|(link, _)| link == "docs/bucket.md"), "{named:?}");
    named.retain(|(link, _)| !leads_somewhere(Path::new(""), link));
    assert!(named.is_empty(), "{named:#?}");
}

#[test]
fn files_of_the_source_that_are_named_exist() {
    for name in ["CONTRIBUTING.md", "docs/internals/architecture.md", "docs/internals/glossary.md"]
    {
        let page = Page::read(name);
        for path in page.text.split('`').skip(1).step_by(2).filter(|path| path.starts_with("src/"))
        {
            assert!(root().join(path).exists(), "{name}: {path}");
        }
    }
}

#[test]
fn prose_has_lines_of_up_to_120_characters() {
    for page in Page::all() {
        let long = page.prose().find(|line| line.chars().count() > MAX_COLUMNS);
        assert_eq!(long, None, "{}", page.path.display());
    }
}
