//! Output on a terminal, which the program `script` provides.

use std::process::{Command, Stdio};

use crate::cli::support::{Place, RunOutput};

/// Runs a line of shell on a terminal, and returns what that shows. `$P` stands for `proglog` with the test's log.
fn on_terminal(place: &Place, line: &str) -> String {
    let proglog = format!("{} --dir {}", env!("CARGO_BIN_EXE_proglog"), place.log().display());
    let mut command = Command::new("script");
    command.args(["-qec", line, "/dev/null"]).env("P", proglog).env("SHELL", "/bin/sh");
    command.env("TERM", "xterm").env_remove("COLUMNS").stdin(Stdio::null());
    RunOutput::of(command.output().expect("`script` is a part of util-linux")).stdout
}

#[test]
fn a_bar_is_drawn_only_where_nothing_else_is() {
    let place = Place::new();
    let lines = "a line\n".repeat(1000);
    assert_eq!(place.run_with("append", lines.as_bytes()).exit, Some(0));
    std::fs::write(place.log().with_extension("txt"), &lines).expect("written");
    let file = place.log().with_extension("txt").display().to_string();
    for (line, bar) in [
        ("$P read > /dev/null", "reading"),
        ("$P verify", "verifying"),
        (&format!("$P append {file}"), "appending"),
    ] {
        let seen = on_terminal(&place, line);
        assert!(seen.contains(bar), "{line}: {seen}");
        let seen = on_terminal(&place, &format!("{line} | cat"));
        let is_piped = !line.contains('>');
        assert!(!is_piped || !seen.contains(bar), "{line} | cat: {seen}");
    }
    let seen = on_terminal(&place, "$P read | cat");
    assert!(seen.contains("a line") && !seen.contains("reading"), "{seen}");
}

#[test]
fn help_is_as_wide_as_the_terminal_also_in_a_pager() {
    let place = Place::new();
    for pager in ["", " | cat"] {
        let seen = on_terminal(&place, &format!("stty cols 60; $P top --help{pager}"));
        let line =
            "On a terminal it fills the screen; q, Esc or Ctrl-C ends it.\r\nElsewhere, or with";
        assert!(seen.contains(line), "{seen}");
    }
}

#[test]
fn a_record_cannot_control_the_terminal() {
    let place = Place::new();
    let record = "\x1b[31mred\x1b[0m\x1b[2J";
    place.run("topics create t").success();
    place.run_with("append --topic t", record.as_bytes()).success();
    for flags in ["--log t", "--topic t --format %v", "--log t --cursor c", "--topic t --group g"] {
        let seen = on_terminal(&place, &format!("$P read {flags}"));
        assert_eq!(seen, "\x1b[31mred\x1b[0m\\u001b[2J\r\n", "{flags}");
    }
    for flags in ["| cat", "--format raw", "--cursor d -- cat"] {
        let seen = on_terminal(&place, &format!("$P read --log t {flags}"));
        assert!(seen.contains(record), "{flags}: {seen:?}");
    }
}

#[test]
fn a_color_cannot_hide_the_next_record_on_its_line() {
    let place = Place::new();
    place.run_with("append", b"one\x1b[8m\ntwo\n").success();
    for flags in ["--delimiter ,", "--format %v --delimiter ,", r"--format '%v,\c'"] {
        let seen = on_terminal(&place, &format!("$P read {flags}"));
        assert_eq!(seen, r"one\u001b[8m,two,", "{flags}");
    }
    let seen = on_terminal(&place, r"$P read --format '%v\n'");
    assert_eq!(seen, "one\x1b[8m\x1b[0m\r\ntwo\r\n");
}
