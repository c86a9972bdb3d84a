//! The command line, as the help, the manual and the JSON output show it.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use super::{assert_nothing_vanished, fields};

/// Runs the program and returns what it prints to standard output and standard error, whatever its exit code.
fn run(directory: &Path, words: &[&str], input: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_proglog"));
    command.args(words).current_dir(directory);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("proglog starts");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("it reads");
    let output = child.wait_with_output().expect("it ends");
    String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
}

/// Adds what the help of a subcommand lists, and that of the subcommands below it.
fn add_help(words: &[&str], offered: &mut BTreeSet<String>) {
    let help = run(Path::new("."), &[words, &["--help"]].concat(), "");
    let name = [&["proglog"][..], words].concat().join(" ");
    let mut section = "";
    let mut flag = "";
    for line in help.lines() {
        let text = line.trim_start();
        let word = text.split(' ').next().unwrap_or_default();
        match (section, line.len() - text.len()) {
            (_, 0) if line.ends_with(':') => section = line,
            (_, 2) if section.to_lowercase().ends_with("commands:") && word != "help" => {
                add_help(&[words, &[word]].concat(), offered);
            }
            ("Arguments:", 2) => {
                flag = word.trim_matches(['<', '>', '[', ']', '.']);
                offered.insert(format!("{name} {flag}"));
            }
            (_, 2 | 6) if word.starts_with('-') => {
                let value = if text.contains('<') { " VALUE" } else { "" };
                for spelling in text.split(' ').filter(|word| word.starts_with('-')) {
                    flag = spelling.split([',', '.', '[', '=']).next().unwrap_or_default();
                    offered.insert(format!("{name} {flag}{value}"));
                }
            }
            (_, 10) => {
                let facts = text.split("] ").flat_map(about_flag);
                offered.extend(facts.map(|what| format!("{name} {flag}{what}")));
            }
            _ => {}
        }
    }
    offered.insert(name);
}

/// Returns the values of a flag, or its environment variable, if a part of its help is about one of these.
fn about_flag(text: &str) -> impl Iterator<Item = String> {
    let described = text.strip_prefix("- ").and_then(|value| value.split([':', ' ']).next());
    let listed = text.strip_prefix("[possible values: ").unwrap_or_default().trim_end_matches(']');
    let variable = text.strip_prefix("[env: ").map(|variable| variable.trim_end_matches(']'));
    let values = described.into_iter().chain(listed.split(", ").filter(|value| !value.is_empty()));
    let values = values.map(|value| format!(" {value}"));
    values.chain(variable.map(|variable| format!(" from {variable}")))
}

/// Adds exit codes, and variables that no flag stands for.
fn add_manual(offered: &mut BTreeSet<String>) {
    let manual = run(Path::new("."), &["man"], "");
    let (_, codes) = manual.split_once(".SH \"EXIT STATUS\"").expect("a section");
    let codes = codes.split("\n.SH").next().unwrap_or_default().lines();
    let codes = codes.filter_map(|line| line.strip_prefix("\\fB")?.strip_suffix("\\fR"));
    offered.extend(codes.map(|code| format!("exit code {code}")));
    let words = manual.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    // A name may follow a change of font, without a space.
    let start = |word: &str| word.find("PROGLOG_").or_else(|| word.find("NO_COLOR"));
    let variables = words.filter_map(|word| Some(&word[start(word)?..]));
    offered.extend(variables.map(|variable| format!("environment {variable}")));
}

/// Adds the fields of everything that is printed with `--output json`.
fn add_json(offered: &mut BTreeSet<String>) {
    let scratch = tempfile::tempdir().expect("a directory");
    for (command, input) in [
        ("append --key k --header a:b", "one\ntwo\n"),
        ("info", ""),
        ("read --format json", ""),
        ("read --offset 99", ""),
        ("dump-index", ""),
        ("verify", ""),
        ("truncate --before 1", ""),
        ("repair", ""),
        ("logs create orders --retain-age 7d", ""),
        ("logs set orders --retain-bytes 1GiB", ""),
        ("logs list", ""),
        ("cursors set mailer 1 --note text", ""),
        ("cursors list", ""),
        ("verify --all", ""),
        ("backup copy", ""),
        ("cursors delete mailer", ""),
        ("logs delete orders --yes", ""),
    ] {
        let words: Vec<_> = command.split(' ').chain(["--output", "json"]).collect();
        for line in run(scratch.path(), &words, input).lines() {
            let document = serde_json::from_str(line).expect("JSON");
            offered.extend(fields(&format!("JSON of {command}, "), &document));
        }
    }
}

#[test]
fn the_released_command_line_still_works() {
    let mut offered = BTreeSet::new();
    add_help(&[], &mut offered);
    add_manual(&mut offered);
    add_json(&mut offered);
    assert_nothing_vanished("command-line.txt", &offered);
}
