//! `-t` as another name for `--log`, and the variables that only one command follows.

use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput};

fn two_topics() -> Place {
    let place = Place::new();
    for topic in ["a", "b"] {
        place.run(&format!("topics create {topic} --compress")).success();
        place.run_with(&format!("append -t {topic}"), b"record").success();
    }
    place
}

fn run_with_variable(place: &Place, name: &str, value: &str, words: &str) -> RunOutput {
    RunOutput::of(place.command(words.split(' ')).env(name, value).output().expect("proglog runs"))
}

#[test]
fn the_topic_flag_names_the_log_of_cursors_backup_pack_and_restore() {
    let place = two_topics();
    place.run("cursors set reader 1 -t a").success();
    for words in ["cursors -t a list", "cursors list --topic a", "cursors list --log a"] {
        assert!(place.run(words).success().contains("reader"), "{words}");
    }
    assert!(!place.run("cursors list -t b").success().contains("reader"));
    assert_eq!(place.run("pack -t a").success().lines().count(), 1);

    place.run("backup some -t a").success();
    assert_eq!(place.run_bare("-d some read -t a").success(), "record\n");
    assert_ne!(place.run_bare("-d some read -t b").exit, Some(0));
    assert_fails(place.run_bare("restore some restored -t a"), 2, "backup restored --log a");
    assert_fails(place.run("backup both -t a --log b"), 2, "another name for --log");
}

#[test]
fn no_default_for_a_topic_narrows_a_backup_or_a_pack() {
    let place = two_topics();
    run_with_variable(&place, "PROGLOG_TOPIC", "a", "backup copy").success();
    assert_eq!(place.run_bare("-d copy read -t b").success(), "record\n");
    assert_eq!(
        run_with_variable(&place, "PROGLOG_TOPIC", "a", "pack").success().lines().count(),
        2
    );

    place.write("config.toml", "[backup]\ntopic = 'a'\n", 0o600);
    assert_fails(place.run("--config config.toml backup copy"), 2, "unknown key `backup.topic`");
}

#[test]
fn a_command_that_would_ignore_the_topic_in_the_environment_is_refused() {
    let place = two_topics();
    place.run_with("append", b"default").success();
    let run = |words: &str| run_with_variable(&place, "PROGLOG_TOPIC", "a", words);
    for words in ["append", "dump-index", "info", "cursors list", "truncate --before end"] {
        assert_fails(run(words), 2, "add `--topic a` for that topic");
        run(&format!("{words} --topic b")).success();
    }
    assert_fails(run("append --rotate"), 2, "add `--log a` for that log");
    assert_fails(run("bench append --server 127.0.0.1:0"), 2, "PROGLOG_TOPIC=");
    run("append --log @default").success();
    run("verify").success();
    run_with_variable(&place, "PROGLOG_TOPIC", "", "append").success();
    assert_eq!(run("read").success(), "record\n");
    assert_eq!(place.run("read").success(), "default\n");
}

#[test]
fn a_variable_that_only_the_counterpart_follows_gets_a_note() {
    let place = two_topics();
    place.run_with("append", b"default").success();
    for (variable, value, words, has_note) in [
        ("PROGLOG_RETAIN_AGE", "1d", "append", true),
        ("PROGLOG_RETAIN_BYTES", "1GiB", "append", true),
        ("PROGLOG_RETAIN_BYTES", "1GiB", "read", false),
    ] {
        let output = run_with_variable(&place, variable, value, words);
        assert_eq!(output.stderr.contains(variable), has_note, "{words}: {}", output.stderr);
        output.success();
    }
}
