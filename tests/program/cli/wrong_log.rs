//! No command reports success for the wrong log. The rules are:
//!
//! - A command that was given no log covers all logs, or names what it has left out, also when it fails.
//! - A read or a restore that meets a loss which nobody has accepted doesn't exit with 0.
//! - The verdict of `verify` and `repair` is the last line, and their exit code survives a closed pipe.
//! - A hint works as printed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use rustix::process::Signal;
use serde_json::Value;

use super::damage::copy;
use super::support::{Place, RunOutput};

/// What a command that was given no log has to do about the damaged topic `orders`.
#[derive(Clone, Copy)]
enum Rule {
    /// It checks all logs, and the last line of all its output has this verdict.
    Judges(&'static str),
    /// It covers the topic, or says that it has left it out, with these words.
    Says(&'static str),
    /// It succeeds in its one log, and says nothing else.
    IsSilent,
}

use Rule::{IsSilent, Judges, Says};

const LEFT_OUT: Rule = Says("only the default log, not the topics clicks and orders");

/// Each command, its exit code, and its rule.
const COMMANDS: &[(&str, i32, Rule)] = &[
    ("append", 0, IsSilent),
    ("append --expect-offset 7 input", 5, LEFT_OUT),
    ("read", 0, Says("the topics clicks, orders have records")),
    ("read --offset 7", 4, LEFT_OUT),
    ("read --topic orders", 3, Says("orders~2")),
    ("read --topic orders --latest", 3, Says("--log orders~2")),
    ("read --topic orders --group g", 3, Says("orders~2")),
    ("dump-index", 0, Says("the topics clicks, orders have records")),
    ("dump-index --segment 7", 4, LEFT_OUT),
    ("info", 0, Says("4 named logs")),
    ("top --count 1", 0, Says("the rates cover all logs")),
    ("verify", 3, Judges("5 logs: damaged; see log orders~2")),
    ("verify --all --log clicks", 3, Judges("5 logs: damaged; see log orders~2")),
    ("verify --topic orders", 3, Judges("3 logs: damaged; see log orders~2")),
    ("verify --log orders~2", 3, Judges("damaged, 1 finding")),
    ("verify --log @default", 0, Says("`verify` also checks 4 named logs")),
    ("repair", 3, Judges("nothing was changed; damaged: log orders~2")),
    ("repair --yes", 3, Judges("1 step left; damaged: log orders~2")),
    ("repair --yes --accept-loss", 3, Judges("1 step left; damaged: log orders~2")),
    ("repair --topic orders", 3, Judges("damaged: log orders~2")),
    ("repair --log orders~2", 3, Judges("1 step planned, nothing was changed")),
    ("repair --log @default", 0, Says("`repair` also checks 4 named logs")),
    ("truncate --before @-7d", 0, LEFT_OUT),
    ("truncate --before end --dry-run", 0, LEFT_OUT),
    ("truncate --before 7", 4, LEFT_OUT),
    ("pack --compress", 3, Says("orders~2 isn't packed")),
    ("logs list", 0, Says("orders~2")),
    ("topics list", 0, Says("orders")),
    ("topics describe other", 5, Says("topics list")),
    ("cursors list", 0, LEFT_OUT),
    ("cursors delete other", 5, LEFT_OUT),
    ("groups describe other", 5, Says("groups list")),
    ("transactions abort other", 5, Says("transactions list")),
    ("backup copy", 3, Says("orders~2")),
    ("restore log copy", 3, Says("orders~2")),
    ("cluster init --node-name a", 3, Says("orders~2")),
];

/// `serve` and `dev` have all logs, and don't end. `promote` has all logs, and reads only their ends. The others take no
/// directory of logs.
const NOT_IN_THE_TABLE: &str =
    "serve dev promote bench bucket users token acl certs completions man";

fn folder_of(place: &Place, log: &str) -> PathBuf {
    let mut folders = place.log().join("logs").read_dir().expect("named logs").flatten();
    let prefix = format!("{log}@");
    folders.find(|it| it.file_name().to_string_lossy().starts_with(&prefix)).expect(log).path()
}

fn damage(place: &Place, log: &str) {
    let path = folder_of(place, log).join("0.store");
    let mut store = fs::read(&path).expect("a store");
    let at = store.windows(3).position(|bytes| bytes == b"two").expect("a record");
    store[at] ^= 1;
    fs::write(path, store).expect("written");
}

/// A directory whose default log is empty, and whose log `orders~2` is damaged. Beside it, there is a sound default
/// directory, which a hint without `--dir` would take.
fn with_damaged_topic() -> Place {
    let place = Place::new();
    place.run("topics create orders --partitions 3").success();
    place.run("topics create clicks").success();
    place.write("input", "one\ntwo\nthree\n", 0o600);
    for log in ["clicks", "orders~1", "orders~2"] {
        place.run(&format!("append --log {log} input")).success();
    }
    place.run_bare("append input").success();
    damage(&place, "orders~2");
    place
}

fn top_of(place: &Place) -> PathBuf {
    place.log().parent().expect("the test's directory").to_owned()
}

fn copy_of(original: &Place) -> Place {
    let place = Place::new();
    for name in ["log", "proglog-data"] {
        copy(&top_of(original).join(name), &top_of(&place).join(name));
    }
    place.write("input", "one\n", 0o600);
    place
}

/// Runs a command, and returns its exit code and all its output, as a terminal shows it.
fn run_merged(place: &Place, words: &[String]) -> (Option<i32>, String) {
    let path = top_of(place).join("output");
    let file = File::create(&path).expect("a file");
    let mut command = place.bare_command(words);
    command.stdin(Stdio::null()).stdout(file.try_clone().expect("a file")).stderr(file);
    let exit = command.status().expect("proglog runs").code();
    (exit, fs::read_to_string(path).expect("text"))
}

fn exit_into_closed_pipe(place: &Place, words: &[String]) -> Option<i32> {
    let (_, closed) = io::pipe().expect("a pipe");
    let mut command = place.bare_command(words);
    command.stdout(closed).stderr(Stdio::null()).status().expect("proglog runs").code()
}

fn words_of(command: &str) -> Vec<String> {
    shlex::split(command).expect(command)
}

/// The commands that a text suggests, without `proglog`.
fn suggested(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').filter_map(|part| part.strip_prefix("proglog "))
}

fn files_of(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = dir.read_dir().expect("a directory").flatten().map(|entry| entry.path());
    paths.map(|path| (path.clone(), fs::read(path).unwrap_or_default())).collect()
}

/// Runs a hint in the place where it was printed. It has to name the directory, and to find or to mend the damage.
fn check_hint(place: &Place, hint: &str) {
    let decoy = files_of(&top_of(place).join("proglog-data"));
    let words = words_of(&hint.replace("DEST", "saved").replace("NAME", "other"));
    assert!(words.iter().any(|word| word == "--dir" || word == "-d"), "no directory: {hint}");
    let (exit, said) = run_merged(place, &words);
    let meets_damage = !hint.contains("--accept-loss")
        && ["verify", "repair", "backup", "--skip-corrupt", "read --topic orders"]
            .iter()
            .any(|word| hint.contains(word));
    assert_eq!(exit, Some(if meets_damage { 3 } else { 0 }), "{hint}: {said}");
    assert!(decoy == files_of(&top_of(place).join("proglog-data")), "{hint}");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn each_command_covers_or_names_a_damaged_topic_and_its_hints_work() {
    let original = with_damaged_topic();
    let help = original.run_bare("--help").success();
    let lists = help.split("\n\n").filter_map(|section| section.split_once(" commands:\n"));
    let names = lists.flat_map(|(_, list)| list.lines()).filter(|line| !line.starts_with("   "));
    let names = BTreeSet::from_iter(names.filter_map(|line| line.split_whitespace().next()));
    let in_table = COMMANDS.iter().filter_map(|(command, ..)| command.split(' ').next());
    assert_eq!(names, in_table.chain(NOT_IN_THE_TABLE.split(' ')).collect());

    let mut tried = BTreeSet::new();
    for &(command, expected_exit, rule) in COMMANDS {
        let dir = if command.starts_with("restore") { "" } else { "--dir log " };
        let words = words_of(&format!("{dir}{command}"));
        let place = copy_of(&original);
        let (exit, said) = run_merged(&place, &words);
        assert_eq!(exit, Some(expected_exit), "{command}: {said}");
        match rule {
            Judges(verdict) => {
                assert!(said.trim_end().ends_with(verdict), "{command}: {said}");
                assert_eq!(exit_into_closed_pipe(&place, &words), exit, "{command}");
            }
            Says(text) => assert!(said.contains(text), "{command}: {said}"),
            IsSilent => assert_eq!(said.lines().count(), 1, "{command}: {said}"),
        }

        // The hints about a bucket would ask a server that isn't this test's. Those that restore a backup need one, so
        // `health::advice` follows them.
        let needs_more = |hint: &str| {
            hint.starts_with("bucket ") || hint.contains("--from DEST") || hint.contains("NEW_DIR")
        };
        for hint in suggested(&said).filter(|hint| !needs_more(hint)) {
            if tried.insert(hint.to_owned()) {
                let place = copy_of(&original);
                run_merged(&place, &words);
                check_hint(&place, hint);
            }
        }
    }
    assert!(tried.len() > 15, "{tried:#?}");
}

#[test]
fn a_bare_repair_recovers_all_logs_but_discards_nothing_in_a_topic() {
    let place = with_damaged_topic();
    damage(&place, "orders~1");
    fs::remove_file(folder_of(&place, "clicks").join("0.index")).expect("removed");
    assert_eq!(place.run("verify").stderr.matches("proglog repair").count(), 2);

    place.write("config.toml", "[repair]\ntopic = 'orders'\n", 0o600);
    let said = place.run("repair --yes --accept-loss --config config.toml --output json");
    assert_eq!(said.exit, Some(3), "{}", said.stderr);
    let document: Value = serde_json::from_str(&said.stdout).expect("one document");
    assert_eq!(document["done"][0]["log"], "clicks");
    assert_eq!(document["loses_data"], true);
    let logs = document["logs"].as_array().expect("logs").iter();
    let damaged = logs.filter(|log| log["loses_data"] == true).map(|log| &log["log"]);
    assert_eq!(Vec::from_iter(damaged), ["orders~1", "orders~2"]);

    let hint = suggested(&said.stderr).find(|hint| hint.contains("--accept-loss --topic orders"));
    place.run_bare(hint.expect(&said.stderr)).success();
    assert_eq!(place.run("repair").success(), "5 logs: nothing to repair\n");
}

#[test]
fn a_damaged_catalog_is_the_verdict_although_the_default_log_is_sound() {
    let place = with_damaged_topic();
    fs::write(place.log().join("logs/catalog"), "garbage").expect("written");
    for (command, verdict) in [("verify", "damaged\n"), ("repair", "failed for the named logs\n")] {
        let (exit, said) = run_merged(&place, &words_of(&format!("--dir log {command}")));
        assert!(exit == Some(3) && said.ends_with(verdict), "{command}: {said}");
    }
}

#[test]
fn a_command_that_would_ignore_the_configured_server_is_refused() {
    let place = Place::new();
    let server = place.serve();
    place.write("input", "one\n", 0o600);
    place.run_bare("append input").success();
    let run = |words: &str| {
        let mut command = place.bare_command(words.split(' '));
        command.env("PROGLOG_SERVER", server.grpc.to_string());
        RunOutput::of(command.stdin(Stdio::null()).output().expect("proglog runs"))
    };
    for command in ["verify", "repair", "dump-index", "pack --compress", "truncate --before 0"] {
        let refused = run(command);
        assert_eq!(refused.exit, Some(2), "{command}: {}", refused.stderr);
        assert!(refused.stderr.contains("add `--dir ./proglog-data`"), "{}", refused.stderr);
        run(&format!("{command} --dir ./proglog-data")).success();
    }

    let bench = "bench append --records 10 --fsync never";
    assert_eq!(run("bench append --records 10").exit, Some(2));
    assert_eq!(run("bench read").exit, Some(2));
    run(&format!("{bench} --dir ./proglog-data")).success();
    assert_eq!(run("read").success(), "");

    // Without its directory, the suggested command would ask the server.
    let said = run("truncate --before 7 --dir ./proglog-data").stderr;
    assert!(said.contains("`proglog info --dir ./proglog-data`"), "{said}");
}

#[test]
fn hints_name_the_server_only_for_commands_that_are_about_it() {
    let place = with_damaged_topic();
    let server = place.serve();
    let to = format!("--server {}", server.grpc);
    let said = place.run(&format!("read --topic orders {to}")).stderr;
    assert!(said.contains("`proglog verify --log orders~2 --dir SERVER_DIR`"), "{said}");
    let said = place.run(&format!("cursors delete other --log clicks {to}")).stderr;
    let hint = format!("cursors list --log clicks {to}");
    assert_eq!(Vec::from_iter(suggested(&said)), [&hint], "{said}");
    place.run_bare(&hint).success();

    place.run(&format!("backup copy --log clicks {to}")).success();
    fs::write(top_of(&place).join("copy/logs/catalog"), "garbage").expect("written");
    for command in ["backup copy --log clicks", "topics restore clicks --as other --from copy"] {
        let said = place.run(&format!("{command} {to}"));
        assert_eq!(said.exit, Some(3), "{command}: {}", said.stderr);
        assert!(suggested(&said.stderr).count() > 0, "{}", said.stderr);
        assert!(!said.stderr.contains(&to), "{}", said.stderr);
    }
}

#[test]
fn no_hint_repeats_the_password_in_a_url() {
    let place = Place::new();
    for command in [
        "topics restore t --from s3://key:hunter2@bucket/x",
        "tail --schema-registry http://ann:hunter2@",
        "grep x --schema-registry=http://ann:hunter2@host",
    ] {
        let said = place.run(command).stderr;
        assert!(suggested(&said).count() > 0 && !said.contains("hunter2"), "{said}");
    }
}

/// A stopped server's directory whose compacted topic `prices` has lost one of its segments 0, 2 and 4.
fn without_segment(base: u64) -> Place {
    let place = Place::new();
    place.run("topics create prices --compact --segment-bytes 1KiB").success();
    let lines = String::from_iter((0..6).map(|key| format!("{key}:{:400}\n", "x")));
    place.run_with("append --log prices -K : --batch-records 1", lines.as_bytes()).success();
    assert_eq!(place.serve_with("--compact-delay 1h").stop(Signal::TERM).0, Some(0));
    for kind in ["store", "index"] {
        fs::remove_file(folder_of(&place, "prices").join(format!("{base}.{kind}")))
            .expect("removed");
    }
    place
}

#[test]
fn each_read_of_a_topic_reports_its_lost_last_segment_until_a_repair_accepts_that() {
    let place = without_segment(4);
    let check = |to: &str, exit| {
        for flags in ["", " --grep y", " --latest", " --offset -1", " --skip-corrupt", " --group g"]
        {
            let said = place.run(&format!("read --topic prices{flags}{to}"));
            assert_eq!(said.exit, Some(exit), "{flags}{to}: {}", said.stderr);
        }
    };
    check("", 3);
    let server = place.serve();
    check(&format!(" --server {}", server.grpc), 3);
    server.stop(Signal::TERM);
    place.run("repair --topic prices --yes --accept-loss").success();
    check("", 0);
}

#[test]
fn a_lost_first_segment_fails_only_what_needs_the_whole_compacted_log() {
    let place = without_segment(0);
    let server = place.serve_with("--compact-delay 1h");
    for flags in ["--log prices", "--topic prices --skip-corrupt"] {
        let said = place.run(&format!("read --latest {flags} --server {}", server.grpc));
        assert_eq!(said.exit, Some(3), "{flags}: {}", said.stderr);
    }
    server.stop(Signal::TERM);
    place.run("read --topic prices").success();
    assert!(place.run("backup copy").stderr.contains("the source has lost offsets 0 to 1"));
    assert_eq!(place.run("backup copy").exit, Some(3));
    assert_eq!(place.run("read --topic prices --latest").exit, Some(3));
    let other = Place::new();
    let server = other.serve();
    let into_server = format!("topics restore prices --from log --server {}", server.grpc);
    assert_eq!(place.run(&into_server).exit, Some(3));
    place.run(&format!("{into_server} --accept-loss")).success();

    let said = place.run_bare("restore log first");
    assert_eq!(said.exit, Some(3), "{}", said.stderr);
    let said = place.run_bare(suggested(&said.stderr).last().expect("a hint that names verify"));
    assert_eq!(said.exit, Some(3), "{}", said.stderr);
    place.run_bare(suggested(&said.stderr).last().expect("a hint")).success();
    place.run("read --topic prices --latest").success();
    place.run_bare("restore log second").success();
}
