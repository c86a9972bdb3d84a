//! First guesses, and the commands that they lead to.

use std::ffi::OsString;

use super::*;
use crate::cli::args::command;

/// The only topic is `orders`.
fn guess(words: &[&str]) -> Option<Guess> {
    let words: Vec<OsString> = std::iter::once(&"proglog").chain(words).map(Into::into).collect();
    Guess::of(&command(), &words, &|topic| topic.as_str() == "orders")
}

/// The guessed command, and whether it is run at once.
fn guessed(words: &[&str]) -> Option<(String, bool)> {
    guess(words).map(|guess| (guess.to_string(), guess.is_safe))
}

#[test]
fn what_only_reads_and_has_one_meaning_is_done() {
    for (typed, meant) in [
        ("tail", "read --offset -10"),
        ("tail -f", "read -f --offset -10"),
        ("tail -n 5", "read --offset -5"),
        ("tail -5f", "read --offset -5 -f"),
        ("tail -n5 -f", "read --offset -5 -f"),
        ("-d l tail -3", "-d l read --offset -3"),
        ("tail -fn 2", "read -f --offset -2"),
        ("tail -fn2", "read -f --offset -2"),
        ("tail -F", "read --follow --offset -10"),
        ("tail -n +5", "read --offset 4"),
        ("tail -n 5 --help", "read --help"),
        ("-10", "read --offset -10"),
        ("-5f", "read --offset -5 -f"),
        ("read -n -5", "read --offset -5"),
        ("read --from 5 --to 7", "read --offset 5:7"),
        ("head", "read --count 10"),
        ("head -n 3", "read -n 3"),
        ("head -3", "read --count 3"),
        ("get 7", "read --offset 7 --count 1"),
        ("cat", "read"),
        ("tail -t orders -p 1", "read -t orders -p 1 --offset -10"),
        ("consume -g tea", "read -g tea"),
        ("ls", "info"),
        ("stats --json", "info --output json"),
        ("check", "verify"),
        ("version", "--version"),
        ("read -10", "read --offset -10"),
        ("read -10 -f", "read --offset -10 -f"),
        ("read 10:20", "read --offset 10:20"),
        ("read --after 1h", "read --offset @-1h"),
        ("read --after=2026-11-24T00:00:00Z", "read --offset @2026-11-24T00:00:00Z"),
        ("read --before 1h --after 2h", "read --offset @-2h:@-1h"),
        ("read --since 2h --to now", "read --since 2h --offset :@now"),
        ("tail --since 22:00", "read --since 22:00"),
        ("follow --tail", "read --tail 10 --follow"),
        ("read --newest", "read --offset -1"),
        ("read --last --json", "read --last 1 --format json"),
        ("read --from 3 --limit 2", "read --offset 3 --count 2"),
        ("read help", "read --help"),
        ("--json info", "--output json info"),
    ] {
        let words: Vec<&str> = typed.split(' ').collect();
        assert_eq!(guessed(&words), Some((format!("proglog {meant}"), true)), "{typed}");
    }
}

#[test]
fn everything_else_suggests_a_command() {
    for (typed, meant) in [
        (&["read", "5"][..], "proglog read --offset 5"),
        (&["read", "no such log"], "proglog read --dir 'no such log'"),
        (&["grep", "-i", "it's"], "proglog read | grep -i \"it's\""),
        (&["-d", "l", "less"], "proglog -d l read | less"),
        (&["write", "hello"], "echo hello | proglog append"),
        (&["-d", "l", "put", "hello", "world"], "echo 'hello world' | proglog -d l append"),
        (&["append", "-m", "a\\b", "-k", "c"], "printf '%s\\n' \"a\\\\b\" | proglog append -k c"),
        (&["append", "--json", "Cargo.toml"], "proglog append --format json Cargo.toml"),
        (&["import", "no/such.json"], "proglog append no/such.json --format json"),
        (&["truncate", "--older-than", "7d"], "proglog truncate --before @-7d"),
        (&["start", "--port", "9000"], "proglog serve --http-addr 127.0.0.1:9000"),
        (&["repair", "some where"], "proglog repair --dir 'some where'"),
    ] {
        assert_eq!(guessed(typed), Some((meant.to_owned(), false)), "{typed:?}");
    }
}

#[test]
fn what_leads_nowhere_is_left_to_others() {
    for typed in [&["frobnicate"][..], &["read", "--frobnicate"], &["acl", "5"], &[]] {
        assert_eq!(guessed(typed), None, "{typed:?}");
    }
}

#[test]
fn no_guess_stands_for_what_is_there() {
    let root = command();
    for (names, real, _) in &SUBCOMMANDS {
        assert!(root.find_subcommand(real).is_some(), "{real}");
        assert!(names.iter().all(|name| root.find_subcommand(name).is_none()), "{names:?}");
    }
    for (of, typed, _, flag, _) in &FLAGS {
        let Some(subcommand) = root.find_subcommand(of) else { continue };
        let commands = [subcommand, &root];
        assert!(next_is_value(flag, &commands).is_some(), "{of} {flag}");
        // The flag `--latest` takes no number, so `--latest N` keeps its released meaning.
        let is_guess =
            |typed: &&&str| typed.starts_with("--") && ![*flag, "--latest"].contains(typed);
        for typed in typed.iter().filter(is_guess) {
            assert_eq!(next_is_value(typed, &commands), None, "{of} {typed}");
        }
    }
}

#[test]
fn the_words_of_kafka_tools_are_translated() {
    for (typed, meant) in [
        ("produce new", "append --topic new"),
        ("topic produce orders -p 1 -k a", "append --topic orders -p 1 -k a"),
        ("-b h -Pt orders -K: -Z", "append --topic orders -K : -Z --server h:8400"),
        ("put orders", "append --topic orders"),
        ("consume orders --since 1h", "read --topic orders --since 1h"),
        ("consume orders -g mailer", "read --topic orders --group mailer"),
        ("consume --topic orders -g mailer", "read --topic orders --group mailer"),
        ("consume -t orders -g mailer", "read --topic orders --group mailer"),
        ("consume orders -p 1 -o 5", "read --topic orders -p 1 --offset 5"),
        ("-t orders", "read --topic orders"),
        (
            "topic consume orders -o :end -f json",
            "read --topic orders --offset start --format json",
        ),
        ("group seek g --to start", "groups reset g --topic NAME --to start"),
        ("-b a:9092,b:19092,c:7000 -L", "topics list --server a:8400,b:8400,c:7000"),
        ("info orders", "info --topic orders"),
        (
            "kafka-transactions.sh --bootstrap-server h:9092 describe --transactional-id a",
            "transactions list a --all --server h:8400",
        ),
        ("kafka-transactions find-hanging --broker-id 0", "transactions list"),
        (
            "kafka-transactions forceTerminateTransaction --transactionalId a",
            "transactions abort a",
        ),
        (
            "kafka-transactions abort --topic t --partition 0 --start-offset 4",
            "transactions abort ID",
        ),
        ("truncate orders --before end", "truncate --topic orders --before end"),
        ("truncate orders --before 100", "truncate --topic orders --before 100 --partition 0"),
        ("topics --create --topic x --config cleanup.policy=compact", "topics create x --compact"),
        ("group seek g --topics t --to 1797674400", "groups reset g --topic t --to @1797674400"),
        (
            "groups --reset-offsets --group g --topic t --shift-by 5",
            "groups reset g --topic t --to +5",
        ),
        (
            "group reset g --topic t --to-datetime 2026-12-19T10:00:00.000",
            "groups reset g --topic t --to @2026-12-19T10:00:00Z",
        ),
        (
            "group reset g --topic t --to-datetime 2026-12-19T10:00:00+02:00",
            "groups reset g --topic t --to @2026-12-19T10:00:00+02:00",
        ),
    ] {
        let words: Vec<&str> = typed.split(' ').collect();
        let (guess, is_safe) = guessed(&words).expect(typed);
        assert_eq!((guess.replace('\'', ""), is_safe), (format!("proglog {meant}"), false));
    }
}

#[test]
fn a_hint_says_what_its_command_does_differently() {
    for (typed, remark) in [
        ("consume --topic a --topic b", "leaves out --topic a"),
        ("consumer-groups --describe --group a --group b", "leaves out --group a"),
        ("-C -t orders -X sasl.password=hunter2 -X a=b", "leaves out -X, -X a=b"),
        ("consume --topic orders -o 5:7", "only partition 0"),
        ("console-consumer --topic t --property key.separator=:", "leaves out --property"),
        ("consumer-groups --reset-offsets --group g --all-topics --to-latest", "for each topic"),
    ] {
        let guess = guess(&Vec::from_iter(typed.split(' '))).expect(typed);
        assert!(!guess.is_safe && guess.is_valid(&command()), "{typed}");
        assert!(guess.hint().contains(remark), "{}", guess.hint());
    }
}

#[test]
fn no_translation_deletes_more_than_was_asked_or_hides_a_typo() {
    for typed in [
        "group offset-delete g",
        "topic delete orders --dry-run",
        "topic delete a b",
        "consumer-groups --delete --group a --group b",
        "topics create x --partitons 3",
    ] {
        assert_eq!(guessed(&Vec::from_iter(typed.split(' '))), None, "{typed}");
    }
}
