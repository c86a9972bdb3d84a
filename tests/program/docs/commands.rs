//! Every command that the manual or a hint names exists, and has the flags that are named with it.

use std::collections::BTreeMap;

use crate::docs::page::Page;

/// A command, as its help describes it.
struct Help {
    /// Whether each flag takes a value.
    flags: BTreeMap<String, bool>,
    subcommands: BTreeMap<String, Help>,
}

impl Help {
    fn of(path: &[&str]) -> Help {
        let text = crate::docs::proglog(&[path, &["--help"]].concat());
        let mut flags = BTreeMap::new();
        for line in text.lines().filter(|it| it.starts_with("  -") || it.starts_with("      --")) {
            let names = line.split([' ', ',', '.', '[']).filter(|word| word.starts_with('-'));
            flags.extend(names.map(|name| (name.to_owned(), line.contains(" <"))));
        }
        let names = crate::docs::subcommands(&text);
        let below = |name: &str| (name.to_owned(), Help::of(&[path, &[name]].concat()));
        Help { flags, subcommands: names.map(below).collect() }
    }

    /// Whether any command has this flag, or a family of flags with this prefix.
    fn has_flag(&self, flag: &str) -> bool {
        let is_named = |name: &String| name == flag || name.starts_with(&format!("{flag}-"));
        self.flags.keys().any(is_named) || self.subcommands.values().any(|it| it.has_flag(flag))
    }

    /// Returns the first of the words after `proglog` that is an unknown subcommand or flag.
    fn unknown<'a>(&self, arguments: &'a str) -> Option<&'a str> {
        let mut command = self;
        let is_name = |word: &str| word.chars().all(|c| c.is_ascii_lowercase() || c == '-');
        let ends = ["|", "&&", "--", "#", ">", "help"];
        let mut words = arguments.split_whitespace().take_while(|word| !ends.contains(word));
        while let Some(word) = words.next() {
            let name = word.split('=').next().unwrap_or(word);
            if name.len() > 1 && name.starts_with('-') && is_name(name) {
                let Some(&has_value) = command.flags.get(name) else { return Some(name) };
                if has_value && name == word {
                    words.next();
                }
            } else if word.starts_with("{command") {
                // The subcommand of this hint is known only at run time.
                return None;
            } else if is_name(word) && !command.subcommands.is_empty() {
                let Some(below) = command.subcommands.get(word) else { return Some(word) };
                command = below;
            }
        }
        None
    }

    /// Returns the commands of a text that name something unknown: those in backticks, and indented ones.
    fn mistakes(&self, text: &str) -> Vec<String> {
        let text = text.replace("\\\n", "");
        let mut mistakes = Vec::new();
        for (start, _) in text.match_indices("proglog ") {
            let (before, command) = text.split_at(start);
            let (_, line) = before.rsplit_once('\n').unwrap_or_default();
            let is_typed = ["$ ", "| ", "&& ", "-- "].iter().any(|mark| line.ends_with(mark));
            let command = if line.ends_with('`') {
                command.split(['`', '"']).next()
            } else if line.starts_with("  ") && (is_typed || line.trim().is_empty()) {
                // Two spaces begin the comment of an example in the help.
                command.split(['\n', ';', '`']).next().and_then(|line| line.split("  ").next())
            } else {
                None
            };
            let arguments = command.and_then(|it| it.strip_prefix("proglog ")).unwrap_or_default();
            mistakes.extend(self.unknown(arguments).map(|word| format!("{word} in `{arguments}`")));
        }
        mistakes
    }
}

/// Returns the source files below a path. The comments of `guesses` are left out, since they name wrong commands on
/// purpose. Other comments may be help texts.
fn sources(path: &str) -> Vec<Page> {
    let mut pages = Page::sources(path);
    for page in pages.iter_mut().filter(|page| page.path.to_string_lossy().contains("/guesses")) {
        let code = page.text.lines().filter(|line| !line.trim_start().starts_with("//"));
        page.text = code.collect::<Vec<_>>().join("\n");
    }
    pages
}

#[test]
fn commands_of_the_manual_and_of_hints_exist() {
    let help = Help::of(&[]);
    let wrong = "\n`proglog repair --server a`, `proglog -d x cluster fly`\n    $ proglog reed\n";
    assert_eq!(help.mistakes(wrong).len(), 3);
    let mut pages = Page::all();
    pages.retain(|page| !page.path.ends_with("CHANGELOG.md"));
    pages.extend(["src", "deploy", "examples"].into_iter().flat_map(sources));
    let found = pages.iter().map(|page| (&page.path, help.mistakes(&page.text)));
    let found: Vec<_> = found.filter(|(_, mistakes)| !mistakes.is_empty()).collect();
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn flags_that_a_message_names_without_a_command_exist() {
    let help = Help::of(&[]);
    assert!(help.has_flag("--peer-tls") && !help.has_flag("--peer-tl"));
    let mut pages = Page::sources("src");
    pages.retain(|page| page.path.extension().is_some_and(|it| it == "rs"));
    pages.retain(|page| !page.path.to_string_lossy().contains("/guesses"));
    for page in pages {
        let words = page.text.split(|c: char| !c.is_ascii_alphanumeric() && c != '-');
        for name in words.filter_map(|word| word.strip_prefix("--")) {
            let is_flag = name.starts_with(|c: char| c.is_ascii_lowercase());
            let flag = format!("--{}", name.trim_end_matches('-'));
            let is_known = help.has_flag(&flag) || crate::docs::FLAGS_OF_OTHERS.contains(&name);
            assert!(is_known || !is_flag, "{}: {flag}", page.path.display());
        }
    }
}
