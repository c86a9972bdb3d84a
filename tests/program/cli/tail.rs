//! `read --tail` prints the end of what the same read prints without it, and reads little besides.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::FileExt;
use std::process::Command;

use fastrand::Rng;
use rustix::process::Signal;
use serde_json::json;

use crate::cli::decoding;
use crate::cli::logs::{assert_fails, in_both_modes};
use crate::cli::partial_reads::assert_incomplete;
use crate::cli::support::{Place, signal, wait};
use crate::cli::transactions::Scene;

const FILTERS: [&str; 5] = ["", " --grep rare", " --grep 7", " --grep absent", " --key k3"];

/// Compares `--tail` with a full scan.
#[track_caller]
fn assert_prints_the_end(place: &Place, words: &str, counts: &[usize]) {
    let whole = place.run(words);
    let lines = Vec::from_iter(whole.stdout.lines());
    for count in counts {
        let tail = place.run(&format!("{words} --tail {count}"));
        let expected = &lines[lines.len().saturating_sub(*count)..];
        assert_eq!(Vec::from_iter(tail.stdout.lines()), expected, "{words} --tail {count}");
        // With too few matches, any damaged record might have been one.
        let may_miss_damage = lines.len() >= *count && tail.exit == Some(0);
        assert!(
            tail.exit == whole.exit || may_miss_damage,
            "{words} --tail {count}: {}",
            tail.stderr
        );
    }
}

/// A topic `t` whose records share few keys and times. It is compacted if `is_compacted`, and else compressed in part.
fn random_topic(random: &mut Rng, is_compacted: bool) -> Place {
    let place = Place::new();
    let setting = if is_compacted { "--compact" } else { "--compress" };
    place.run(&format!("topics create t --partitions 3 --segment-bytes 64KiB {setting}")).success();
    for part in 0..2 {
        let line = |number: u64| {
            let word = if random.u32(..150) == 0 { "rare" } else { "common" };
            let record = json!({
                "key": format!("k{}", random.u32(..400)),
                "text": format!("{word} record {part}-{number} of a topic"),
                "timestamp": 1_700_000_000 + part * 1000 + number / 7,
                "partition": random.u32(..5).saturating_sub(2),
            });
            format!("{record}\n")
        };
        let lines = String::from_iter((0..2500).map(line));
        place
            .run_with("append --topic t --format json --batch-records 100", lines.as_bytes())
            .success();
        if part == 0 {
            place.run("pack").success();
        }
    }
    place
}

/// Changes a byte in the largest store of the first partition.
fn damage(place: &Place, random: &mut Rng) {
    let paths = |dir| fs::read_dir(dir).expect("a folder").map(|it| it.expect("an entry").path());
    let is_first = |path: &std::path::PathBuf| path.to_string_lossy().contains("/logs/t@");
    let dir = paths(place.log().join("logs")).find(is_first).expect("a partition");
    let stores = paths(dir).filter(|path| path.extension().is_some_and(|it| it == "store"));
    let store = stores.max_by_key(|path| path.metadata().expect("a file").len()).expect("a store");
    let file = File::options().read(true).write(true).open(store).expect("opened");
    let position = random.u64(1000..file.metadata().expect("a file").len() - 1000);
    let mut byte = [0];
    file.read_exact_at(&mut byte, position).expect("read");
    file.write_all_at(&[!byte[0]], position).expect("written");
}

fn compare_on_random_topic(seed: u64, uses_server: bool) {
    println!("seed {seed}");
    let random = &mut Rng::with_seed(seed);
    let place = random_topic(random, seed.is_multiple_of(2));
    damage(&place, random);
    let server = uses_server.then(|| place.serve());
    let to = server.as_ref().map(|it| format!(" --server {}", it.grpc)).unwrap_or_default();
    for filter in FILTERS {
        let range = ["", " --until 1700001200", " --since 1700000100"][random.usize(..3)];
        let counts = [random.usize(..4), random.usize(4..3000)];
        for log in ["--topic t", "--log t~0"] {
            let words = format!("read {log} --skip-corrupt --format %o:%v{filter}{range}{to}");
            assert_prints_the_end(&place, &words, &counts);
        }
    }
}

#[test]
fn the_tail_is_the_end_of_a_full_scan() {
    compare_on_random_topic(2, false);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_tail_is_the_end_of_a_full_scan_on_many_topics_and_on_a_server() {
    (3..9).for_each(|seed| compare_on_random_topic(seed, seed > 6));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn aborted_records_and_those_behind_an_open_transaction_do_not_count() {
    let scene = Scene::new();
    for to in scene.targets() {
        for log in ["--log t~0", "--topic t"] {
            assert_prints_the_end(&scene.place, &format!("read {log}{to}"), &[1, 2, 3]);
            assert_eq!(scene.place.run(&format!("read {log} --last{to}")).success(), "committed\n");
        }
    }
}

#[test]
fn damage_matters_only_if_it_may_hide_one_of_the_last_matches() {
    let place = Place::new();
    place
        .run_with("append", b"match 0\nother 1\nbroken\nother 3\nmatch 4\nmatch 5\nend\n")
        .success();
    let path = place.log().join("0.store");
    let mut store = fs::read(&path).expect("a store");
    let position = store.windows(6).position(|bytes| bytes == b"broken").expect("the record");
    store[position] = b'B';
    fs::write(&path, store).expect("written");

    assert_eq!(place.run("read --grep match --tail 2").success(), "match 4\nmatch 5\n");
    assert_fails(place.run("read --grep match --tail 3"), 3, "offset 2");
    assert_fails(place.run("read --grep absent --tail 3"), 3, "offset 2");
}

#[test]
fn decoded_records_are_searched_and_those_that_stay_bytes_are_reported() {
    let place = Place::new();
    decoding::fill(&place, "");
    assert_prints_the_end(&place, "read --topic orders --decode --grep id", &[1, 2, 9]);
    let few = place.run("read --log orders~0 --decode --grep 4711 --tail 5");
    assert_incomplete(few, "{\"id\":4711}\n", "3 records");
}

#[test]
fn follow_continues_after_the_last_matches() {
    in_both_modes(|place, to| {
        place.run(&format!("topics create t{to}")).success();
        for log in ["--log t", "--topic t"] {
            let append =
                |lines: &str| place.run_with(&format!("append {log}{to}"), lines.as_bytes());
            append("error 1\nerror 2\nok\nerror 3\nok\n").success();
            let mut follower =
                place.start(&format!("read {log} --grep error --tail 2 --count 3 --follow{to}"));
            let mut lines = BufReader::new(follower.stdout.take().expect("a pipe")).lines();
            let mut next = || lines.next().expect("a line").expect("text");
            assert_eq!([next(), next()], ["error 2", "error 3"]);
            append("ok\nerror 4\n").success();
            assert_eq!(next(), "error 4");
            signal(&follower, Signal::TERM);
            wait(&mut follower);
        }
    });
}

#[test]
fn the_last_matches_of_a_long_log_take_few_bytes_to_find() {
    let place = Place::new();
    let line =
        |number| format!("{} {number:0>200}\n", if number % 100 == 0 { "ERROR" } else { "INFO" });
    place.run_with("append", String::from_iter((0..60_000).map(line)).as_bytes()).success();
    // A shell counts the bytes that its finished children have read as its own.
    let script =
        r#""$0" -d "$1" read -g ERROR --tail 10 | wc -l && sed -n 's/^rchar: //p' /proc/$$/io"#;
    let mut shell = Command::new("sh");
    let output =
        shell.args(["-c", script, env!("CARGO_BIN_EXE_proglog")]).arg(place.log()).output();
    let said = String::from_utf8(output.expect("sh runs").stdout).expect("text");
    let numbers = Vec::from_iter(said.split_whitespace().map(|it| it.parse::<u64>().expect(it)));
    assert!(matches!(numbers[..], [10, ..4_000_000]), "{said}");
}

#[test]
fn the_released_spellings_keep_their_records() {
    let place = Place::new();
    place
        .run_with("append", String::from_iter((1..=12).map(|it| format!("{it}\n"))).as_bytes())
        .success();
    for (words, expected) in [
        ("read --tail", "3 4 5 6 7 8 9 10 11 12"),
        ("read --last", "12"),
        ("read --last 2", "11 12"),
        ("read --tail=-2", "11 12"),
        ("read --last -2", "11 12"),
        ("cat --last -2", "11 12"),
        ("read --tail=+11", "11 12"),
        ("read --tail 3 --count 2", "10 11"),
        ("read --tail 0", ""),
        ("cat --last --limit 5", "12"),
        ("tail -n 2 --grep 1$", "11"),
        ("read --tail 3 --grep 1$ --cursor c", "11"),
        ("read --tail 3 --cursor c", ""),
    ] {
        assert_eq!(place.run(words).success().replace('\n', " ").trim(), expected, "{words}");
    }
    assert_eq!(place.run_bare("read --last log").success(), "12\n");
    let overridden = place.command(["read", "--last"]).env("PROGLOG_OFFSET", "end").output();
    assert_eq!(overridden.expect("proglog runs").stdout, b"12\n");

    assert_fails(place.run("read --tail many"), 2, "use a number of records");
    assert_fails(place.run("read --tail 2 --latest"), 2, "--latest reads the whole log");
    assert_fails(place.run("read --tail 2 --topic t --group g"), 2, "a group skip records");
}
