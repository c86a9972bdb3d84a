//! Messages: foreign text in them is escaped, typos in variables are noticed, and what they print can be pasted.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Stdio;

use rustix::process::Signal;

use crate::cli::support::{Place, RunOutput};
use crate::serving::Serving;

/// Sets the title, clears the screen with a C1 control, and begins a line that looks like ours.
const FOREIGN: &str = "\u{1b}]0;x\u{7}\u{9b}2J\nhint: forged";

#[track_caller]
fn assert_escaped(said: &str) {
    assert!(!said.contains(|c: char| c.is_control() && c != '\n'), "{said:?}");
    assert!(!said.contains("\nhint: forged"), "{said:?}");
    assert!(said.contains("]0;x") && said.contains("2J"), "the text is left out: {said:?}");
}

fn run(place: &Place, words: &[&str], variables: &[(&str, &str)]) -> RunOutput {
    let mut command = place.command(words);
    command.envs(variables.iter().copied()).stdin(Stdio::null());
    RunOutput::of(command.output().expect("proglog runs"))
}

#[test]
fn foreign_text_is_escaped_in_errors() {
    let place = Place::new();
    let json = serde_json::to_string(FOREIGN).expect("JSON");
    place.write("field", &format!("{{{json}:1}}"), 0o600);
    place.write("time", &format!(r#"{{"text":"a","timestamp":{json}}}"#), 0o600);
    place.write("key.toml", &format!("{json} = 1"), 0o600);
    for words in [
        &["append", "--format", "json", "field"][..],
        &["append", "--format", "json", "time"],
        &["append", FOREIGN, "more"],
        &["info", "--config", "key.toml"],
        &["append", "--linger", FOREIGN],
        &["append", "--format", FOREIGN],
        &["append", &format!("--{FOREIGN}")],
        &[FOREIGN],
    ] {
        assert_escaped(&run(&place, words, &[]).stderr);
        let said = run(&place, &[&["--output", "json"], words].concat(), &[]).stderr;
        assert_escaped(&said);
        serde_json::from_str::<serde_json::Value>(&said).expect("a document");
    }
    for variable in ["PROGLOG_LINGER", "PROGLOG_FORMAT"] {
        assert_escaped(&run(&place, &["append"], &[(variable, FOREIGN)]).stderr);
    }
}

#[test]
fn names_of_files_are_escaped_in_results_but_records_are_not() {
    let place = Place::new();
    place.run_with("append --format raw", FOREIGN.as_bytes()).success();
    fs::write(place.log().join(FOREIGN), "").expect("a stray file");
    assert_escaped(&place.run("verify").stdout);
    assert_escaped(&place.run("verify --output json").stdout);
    assert_eq!(place.run("read --format raw").success(), FOREIGN);
}

#[test]
fn foreign_text_is_escaped_in_the_log_of_a_server() {
    for format in ["text", "json"] {
        let place = Place::new();
        let mut command = place.command(["-v", "serve", "--log-format", format]);
        command.args(["--http-addr", "127.0.0.1:0", "--grpc-addr", "127.0.0.1:0"]);
        let serving = Serving::start(command.env("PROGLOG_RETAIN_AGE\r\u{9b}", "1d"));
        let mut client = TcpStream::connect(serving.http).expect("connected");
        let request = "GET /\u{9b}2J HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
        client.write_all(request.as_bytes()).expect("sent");
        client.read_to_end(&mut Vec::new()).expect("a response");
        let (_, said) = serving.stop(Signal::TERM);
        assert!(said.contains("2J") && said.contains("AGE\\r"), "{said:?}");
        assert!(!said.contains(|c: char| c.is_control() && c != '\n'), "{said:?}");
    }
}

#[test]
fn a_typo_in_a_variable_gets_a_warning() {
    let place = Place::new();
    let injected = ("PROGLOG_PORT", "tcp://127.0.0.1:8080");
    let said = run(&place, &["append"], &[("PROGLOG_RETAIN_AEG", "1d"), injected]);
    let warning = "PROGLOG_RETAIN_AEG is ignored: did you mean PROGLOG_RETAIN_AGE?\n";
    assert!(said.stderr.ends_with(warning) && said.stderr.lines().count() == 1, "{}", said.stderr);
    assert_eq!(said.exit, Some(0));
}

#[test]
fn offsets_and_counts_can_be_pasted() {
    let place = Place::new();
    let appended = place.run_with("append --first-offset 5000", "a\n".repeat(1000).as_bytes());
    assert_eq!(appended.success(), "appended 1000 records at offsets 5000 to 5999 (fsync)\n");
    let info = place.run("info").success();
    let row = |name| info.lines().find_map(|line| line.strip_prefix(name)).expect(name).trim();
    let read = format!("read --offset {} -n {}", row("lowest offset:"), row("records:"));
    assert_eq!(place.run(&read).success().lines().count(), 1000);
    place.run(&format!("append --expect-offset {}", row("next offset:"))).success();
}

#[test]
fn the_hint_for_a_second_copy_leads_to_no_duplicates() {
    let source = Place::new();
    let copy = Place::new();
    let append = |first: &str, records: &str| {
        copy.run_with(&format!("append --format json --first-offset {first}"), records.as_bytes())
    };
    source.run_with("append", b"a\nb\n").success();
    append("0", &source.run("read --format json").success()).success();
    source.run_with("append", b"c\n").success();
    let again = append("0", &source.run("read --format json").success());
    assert_eq!(again.exit, Some(5));
    assert!(!again.stderr.contains("--expect-offset"), "{}", again.stderr);
    let read = again.stderr.split('`').find_map(|part| part.strip_prefix("proglog "));
    let read = read.expect("a command").replace("SOURCE", "log");
    append("2", &source.run_bare(&read).success()).success();
    assert_eq!(copy.run("read").success(), "a\nb\nc\n");
}
