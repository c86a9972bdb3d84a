//! Backups of a directory and of a server. Kills under load and clusters are in tests/system/backup/run.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rustix::process::Signal;

use crate::cli::logs::assert_fails;
use crate::cli::support::{Place, RunOutput, signal, unmark, wait};
use crate::serving::Serving;

/// A directory that is changed while no server runs, and backed up directly or through one.
pub(crate) struct Source {
    pub(crate) place: Place,
    is_served: bool,
}

pub(crate) fn from_both(test: impl Fn(&Source)) {
    [false, true].map(|is_served| Source { place: Place::new(), is_served }).iter().for_each(test);
}

impl Source {
    pub(crate) fn run(&self, words: &str) -> String {
        self.place.run(words).success()
    }

    /// Appends records of 300 bytes, one at a time, to segments of 1 KiB.
    fn append(&self, log: &str, numbers: std::ops::Range<u32>) {
        for number in numbers {
            let words = format!(
                "--log {log} append --segment-bytes 1KiB --fsync never --key k --header h:v"
            );
            self.place.run_with(&words, format!("{number:0300}").as_bytes()).success();
        }
    }

    fn serve(&self) -> (Option<Serving>, String) {
        let server = self.is_served.then(|| self.place.serve());
        let flag = server.as_ref().map(|server| format!(" --server {}", server.grpc));
        (server, flag.unwrap_or_default())
    }

    pub(crate) fn back_up(&self, flags: &str) -> RunOutput {
        let (server, from) = self.serve();
        let output = self.place.run(&format!("backup copy{flags}{from}"));
        server.map(|server| server.stop(Signal::TERM));
        output
    }

    pub(crate) fn in_copy(&self, words: &str) -> String {
        self.place.run_bare(&format!("-d copy {words}")).success()
    }

    pub(crate) fn copy(&self) -> PathBuf {
        self.place.log().with_file_name("copy")
    }

    #[track_caller]
    pub(crate) fn assert_equal(&self, log: &str) {
        for words in ["read --format json", "cursors list --output json"] {
            let words = format!("--log {log} {words}");
            assert_eq!(self.in_copy(&words), self.run(&words), "DIFFERENT");
        }
    }

    #[track_caller]
    fn assert_rejected(&self, flags: &str, exit: i32, words: &str) {
        let before = files(&self.copy());
        assert_fails(self.back_up(flags), exit, words);
        assert!(files(&self.copy()) == before, "CHANGED");
    }

    /// Flips a bit in the record with this number.
    fn damage(&self, number: u32) {
        let value = format!("{number:0300}").into_bytes();
        for (path, (mut bytes, _)) in files(&self.place.log()) {
            if let Some(at) = bytes.windows(value.len()).position(|window| window == value) {
                bytes[at] ^= 1;
                return fs::write(path, bytes).expect("written");
            }
        }
        panic!("no such record");
    }
}

fn folder_of(dir: &Path, log: &str) -> PathBuf {
    let mut entries = dir.join("logs").read_dir().expect("a folder").flatten();
    let found = entries.find(|entry| entry.file_name().to_string_lossy().starts_with(log));
    found.expect("a log").path()
}

/// Leaves out the notes of where the source begins and of the copy's time, which only inform.
fn files(dir: &Path) -> BTreeMap<PathBuf, (Vec<u8>, SystemTime)> {
    let mut found = BTreeMap::new();
    for path in dir.read_dir().expect("a directory").map(|entry| entry.expect("a name").path()) {
        if path.is_dir() {
            found.extend(files(&path));
        } else if !path.ends_with("logs/source-starts") && !path.ends_with("logs/as-of") {
            let modified = path.metadata().and_then(|it| it.modified()).expect("a time");
            found.insert(path.clone(), (fs::read(path).expect("a file"), modified));
        }
    }
    found
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_backup_has_all_logs_and_the_next_one_touches_only_what_is_new() {
    from_both(|source| {
        source.run("logs create orders --retain-age 30d --segment-bytes 1KiB");
        source.append("@default", 0..7);
        source.append("orders", 7..14);
        source.run("--log orders truncate --before 3");
        source.run("--log orders cursors set mailer 5 --hold --note hi");
        source.run("cursors set gone 1");
        let said = source.back_up("").success();
        assert!(
            said.contains("orders: 4 records copied; lowest offset 3, next offset 7"),
            "{said}"
        );
        let first = files(&source.copy());
        assert!(first.keys().all(|path| path.metadata().expect("a file").mode() & 0o077 == 0));
        source.back_up("").success();
        assert!(files(&source.copy()) == first, "CHANGED");

        source.append("orders", 14..15);
        source.run("cursors delete gone");
        source.run("logs set orders --retain-age 60d");
        let said = source.back_up(" --output json").success();
        assert!(said.contains(r#""copied":1,"#), "{said}");
        let changed =
            files(&source.copy()).into_iter().filter(|(path, file)| first.get(path) != Some(file));
        let names =
            Vec::from_iter(changed.map(|(path, _)| path.file_name().expect("a name").to_owned()));
        assert_eq!(
            names,
            ["catalog", "deleted-cursors", "18446744073709551615.index.new", "6.index", "6.store"]
        );
        source.assert_equal("@default");
        source.assert_equal("orders");
        let without_sizes = |list: String| {
            Vec::from_iter(
                list.split([',', '{'])
                    .filter(|field| !field.starts_with("\"bytes\""))
                    .map(str::to_owned),
            )
        };
        let list = "logs list --output json";
        assert_eq!(without_sizes(source.in_copy(list)), without_sizes(source.run(list)));
        source.in_copy("verify --all");
    });
}

#[test]
fn only_the_command_line_limits_a_backup_to_one_log() {
    from_both(|source| {
        source.run("logs create a");
        source.run("logs create b");
        assert_fails(source.back_up(" --log c"), 5, "no log");
        assert!(!source.copy().exists());
        assert!(source.back_up(" --log a").success().starts_with("a: "));
        assert!(!source.in_copy("logs list").contains("\nb "));
        source.place.write("config.toml", "log = 'a'", 0o600);
        assert_eq!(source.back_up(" --config config.toml").success().lines().count(), 3);
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn damage_fails_the_backup_and_what_was_copied_is_usable() {
    from_both(|source| {
        source.run("logs create other");
        source.append("@default", 0..9);
        source.append("other", 9..10);
        source.run("cursors set mailer 8");
        source.damage(4);
        assert_fails(source.back_up(""), 3, "offset 4");
        source.in_copy("verify --all");
        assert_eq!(source.in_copy("read --format %o"), "0\n1\n2\n3\n");
        assert!(source.in_copy("cursors list --output json").contains(r#""offset":4"#), "BEYOND");
        source.assert_equal("other");

        source.run("repair --accept-loss --yes");
        source.back_up("").success();
        source.assert_equal("@default");
        assert!(source.in_copy("verify").contains("1 record discarded by a repair"));
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_repair_of_the_source_does_not_make_it_another_log() {
    from_both(|source| {
        source.append("@default", 0..4);
        source.back_up("").success();
        source.append("@default", 4..6);
        source.damage(3);
        source.run("repair --accept-loss --yes");
        source.back_up("").success();
        assert_eq!(source.in_copy("read --format %o"), "0\n1\n2\n3\n4\n5\n");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_restored_log_is_rejected_and_nothing_is_pruned() {
    from_both(|source| {
        source.run("logs create orders");
        source.append("orders", 0..2);
        source.run("backup older");
        source.append("orders", 2..4);
        source.run("logs create newer");
        source.back_up("").success();
        fs::remove_dir_all(source.place.log()).expect("removed");
        source.run("restore older");
        source.run("promote --yes --skip-offsets 0");
        source.assert_rejected(" --prune", 5, "ends before offsets 2 to 3");
        source.append("orders", 2..5);
        source.assert_rejected(" --accept-loss", 5, "a different record at offset 3");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn logs_that_fail_do_not_stop_the_others() {
    from_both(|source| {
        let logs = ["a-gap", "b-mismatch", "c-damage", "d-lost", "e-intact"];
        for (number, log) in (0..).zip(logs) {
            source.run(&format!("logs create {log}"));
            source.append(log, number..number + 1);
        }
        source.back_up("").success();
        source.append("a-gap", 10..17);
        source.place.write("line", "another record", 0o600);
        source.run("--log a-gap truncate --before 6");
        source.place.run_with("--log b-mismatch append", b"b").success();
        unmark(&source.copy());
        source.in_copy("--log b-mismatch append line");
        source.append("c-damage", 20..27);
        source.damage(21);
        source.append("e-intact", 30..32);
        source.run("--log e-intact cursors set mailer 2");
        let lost = folder_of(&source.place.log(), "d-lost");
        let away = source.place.log().with_file_name("away");
        fs::rename(&lost, &away).expect("moved");
        let output = source.back_up("");
        assert_eq!(output.exit, Some(5), "{}", output.stderr);
        for log in &logs[..4] {
            let is_named = |line: &str| line.starts_with("error: ") && line.contains(log);
            assert!(output.stderr.lines().any(is_named), "{}", output.stderr);
        }
        // No command that reads the directory exits with 0 while it lacks a log.
        fs::rename(&away, &lost).expect("moved back");
        source.assert_equal("e-intact");
        source.back_up(" --exclude a-gap --exclude b-mismatch,c-damage,d-lost").success();
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_recreated_log_is_set_aside() {
    from_both(|source| {
        source.run("logs create orders");
        source.run("logs create other");
        source.append("orders", 0..3);
        source.back_up("").success();
        for (flags, n_old) in [(" --prune", 3), (" --log orders", 1)] {
            source.run("logs delete orders --yes");
            source.run("logs create orders");
            source.append("orders", 3..4);
            let output = source.back_up(flags);
            let advice = output.stderr.split('`').nth(1).expect(&output.stderr).to_owned();
            assert!(output.success().contains("set aside"));
            source.assert_equal("orders");
            source.back_up(" --prune").success();
            let old = source.place.run_bare(advice.strip_prefix("proglog ").expect("a command"));
            assert_eq!(old.success().lines().count(), n_old, "LOST");
        }
        let said = source.place.run_bare("-d copy verify --all").stderr;
        assert!(said.contains("It may be the only copy of its records"), "{said}");
        source.in_copy("verify --all");
    });
}

#[test]
fn an_excluded_log_is_neither_copied_nor_pruned() {
    from_both(|source| {
        source.run("append");
        assert_fails(source.back_up(" --exclude @default"), 2, "no log to copy");
        for log in ["a", "b", "c"] {
            source.run(&format!("logs create {log}"));
        }
        source.back_up(" --exclude a").success();
        source.run("logs delete b --yes");
        source.back_up(" --exclude a --exclude b --prune").success();
        let list = source.in_copy("logs list");
        assert!(!list.contains("\na ") && list.contains("\nb "), "{list}");
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_gap_is_rejected_unless_its_loss_is_accepted() {
    from_both(|source| {
        source.append("@default", 0..1);
        source.back_up("").success();
        source.append("@default", 1..7);
        source.run("truncate --before 3");
        source.assert_rejected(" --prune", 4, "offsets 1 to 2");
        assert!(source.back_up(" --accept-loss").success().contains("2 marked as lost"));
        assert_eq!(source.in_copy("read --format %o"), "0\n3\n4\n5\n6\n");
        assert!(source.in_copy("verify").contains("2 records discarded"));
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn what_the_source_has_removed_stays_unless_it_is_pruned() {
    from_both(|source| {
        source.run("logs create old");
        source.run("logs create staying");
        source.append("@default", 0..7);
        source.back_up("").success();
        source.run("truncate --before 3");
        source.run("logs delete old --yes");
        let before = files(&source.copy());
        let output = source.back_up("");
        assert!(output.stderr.contains("no longer has old"), "{}", output.stderr);
        output.success();
        assert!(files(&source.copy()) == before, "CHANGED");
        let said = source.back_up(" --prune").success();
        assert!(said.contains("3 pruned") && said.contains("old: deleted"), "{said}");
        source.assert_equal("@default");
        assert!(!source.in_copy("logs list").contains("old"));
    });
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_source_that_has_lost_its_logs_fails_and_changes_nothing() {
    from_both(|source| {
        source.run("logs create orders");
        source.append("orders", 0..1);
        source.back_up("").success();
        fs::remove_dir_all(source.place.log()).expect("removed");
        source.run("append");
        source.assert_rejected("", 5, "no log or record in common");
        source.assert_rejected("", 5, "copy has a copy of orders, which the source has deleted");
        source.assert_rejected("", 5, "proglog topics restore orders --from copy");
        // Producers create their topics again.
        source.run("logs create orders");
        source.run("logs create other");
        source.append("@default", 1..2);
        source.assert_rejected("", 5, "no log or record in common");
        source.assert_rejected(" --log orders", 5, "no log or record in common");
        source.assert_rejected(" --prune --accept-loss", 5, "keep copy and name a new directory");
        source.in_copy("logs delete orders --yes");
        source.back_up(" --prune").success();
    });
}

#[test]
fn the_directory_of_a_node_does_not_prune_the_backup() {
    let place = Place::new();
    place.run("append").success();
    place.run("cluster init --node-name a").success();
    assert_fails(place.run("backup copy --prune"), 2, "--server");
    place.run("backup copy").success();
}

#[test]
fn a_standby_follows_through_a_restart_and_ends_at_a_signal() {
    let place = Place::new();
    let server = place.serve_with("--grpc-addr 127.0.44.3:0");
    let to = format!("--server {}", server.grpc);
    let mut standbys =
        [place.start("backup a --follow"), place.start(&format!("backup b --follow {to}"))];
    let mut said =
        standbys.each_mut().map(|it| BufReader::new(it.stdout.take().expect("a pipe")).lines());
    let mut expect = |words: &str| {
        for lines in &mut said {
            assert!(lines.any(|line| line.expect("text").contains(words)), "no {words}");
        }
    };
    expect("next offset 0");
    place.run_with(&format!("append {to}"), b"a").success();
    expect("next offset 1");
    let address = format!("--grpc-addr {}", server.grpc);
    server.stop(Signal::KILL);
    let _server = place.serve_with(&address);
    place.run(&format!("logs create orders {to}")).success();
    place.run_with(&format!("--log orders append {to}"), b"b").success();
    expect("orders: 1 record copied");
    for (standby, dir) in standbys.iter_mut().zip(["a", "b"]) {
        signal(standby, Signal::TERM);
        assert_eq!(wait(standby).code(), Some(0));
        place.run_bare(&format!("-d {dir} verify --all")).success();
    }
}

#[test]
fn a_backup_needs_a_source_and_a_directory_apart_from_it() {
    let place = Place::new();
    assert_fails(place.run("backup copy"), 1, "log");
    place.run("append").success();
    assert_fails(place.run("backup log"), 2, "is the source");
    assert_fails(place.run("backup log/logs/copy"), 2, "lies in it");
    assert_fails(place.run("backup copy/../log/copy"), 2, "lies in it");
    assert_fails(place.run("backup s3://backups/proglog"), 2, "a URL or a remote");
    let server = place.serve();
    let inside = place.run(&format!("backup log/copy --server {}", server.grpc));
    assert_fails(inside, 2, "the directory of a server");
    assert_eq!(place.log().parent().and_then(|it| it.read_dir().ok()).expect("listed").count(), 1);
}

#[test]
fn a_standby_keeps_following_the_logs_that_do_not_fail() {
    let source = Source { place: Place::new(), is_served: false };
    source.run("logs create damaged");
    source.append("damaged", 0..7);
    source.damage(1);
    let mut standby = source.place.start("backup copy --follow");
    let mut said = BufReader::new(standby.stdout.take().expect("a pipe")).lines();
    for number in 1..3 {
        source.append("@default", number..number + 1);
        let end = format!("next offset {number}");
        let is_end = |line: String| line.starts_with("@default") && line.ends_with(&end);
        assert!(said.any(|line| is_end(line.expect("text"))), "STOPPED");
    }
    signal(&standby, Signal::TERM);
    assert_eq!(wait(&mut standby).code(), Some(3));
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_intact_logs_of_a_damaged_node_become_a_new_cluster() {
    let source = Source { place: Place::new(), is_served: false };
    source.append("@default", 0..1);
    for (number, log) in [(10, "damaged"), (20, "intact")] {
        source.run(&format!("logs create {log}"));
        source.append(log, number..number + 7);
    }
    source.run("cluster init --node-name a");
    source.damage(12);
    for file in ["0.index", "0.store"] {
        fs::remove_file(source.place.log().join(file)).expect("removed");
    }
    assert_fails(source.back_up(""), 3, "damaged wasn't copied completely");
    let init = source.place.run_bare("-d copy cluster init --node-name a");
    assert_fails(init, 3, "the copy of topic damaged");
    source.in_copy("repair --yes --accept-loss");
    source.in_copy("promote --yes --accept-loss --node-name a");
    assert_eq!(source.in_copy("--log damaged read --format %o"), "0\n1\n");
    assert_eq!(source.in_copy("--log intact read").lines().count(), 7);
}

#[test]
fn a_restore_needs_a_backup_and_an_empty_directory() {
    let source = Source { place: Place::new(), is_served: false };
    let restore = |words: &str| source.place.run_bare(&format!("-d copy restore{words}"));
    assert_fails(restore(""), 2, "proglog -d DIR promote --yes");
    assert_fails(restore(" log"), 1, "name the DEST");
    assert_fails(restore(" s3:backups"), 2, "a URL or a remote");
    assert_fails(restore(" log other"), 2, "two directories");
    assert!(!source.copy().exists());
    source.run("logs create orders");
    source.append("orders", 0..3);
    source.run("--log orders cursors set mailer 2");
    fs::create_dir_all(source.copy().join("lost+found")).expect("created");
    restore(" log").success();
    source.assert_equal("orders");
    source.append("orders", 3..4);
    let before = files(&source.copy());
    assert_fails(source.place.run_bare("restore log copy"), 5, "copy isn't empty");
    assert!(files(&source.copy()) == before, "CHANGED");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn an_unfinished_restore_is_rejected_until_it_is_finished_or_accepted() {
    let source = Source { place: Place::new(), is_served: false };
    source.run("logs create orders");
    source.append("orders", 0..7);
    source.damage(4);
    for dir in ["copy", "accepted"] {
        assert_fails(source.place.run_bare(&format!("restore log {dir}")), 3, "offset 4");
    }
    let run = |words: &str| source.place.run_bare(&format!("-d accepted {words}"));
    for words in ["verify", "verify --all", "--log orders verify", "repair", "repair --yes"] {
        let output = run(words);
        assert!(output.exit == Some(3) && output.stdout.contains("finished"), "{words}");
    }
    let serve = "serve --http-addr 127.0.0.1:0 --grpc-addr 127.0.0.1:0";
    for words in [serve, "cluster init --node-name a", "--log orders append", "backup other"] {
        assert_fails(run(words), 3, "`proglog -d accepted repair --yes --accept-loss`");
    }
    run("repair --yes --accept-loss").success();
    run("verify --all").success();
    run("promote --yes --accept-loss").success();
    run("--log orders append").success();

    source.run("--log orders repair --yes --accept-loss");
    source.in_copy("restore log");
    source.in_copy("verify --all");
    source.assert_equal("orders");
}

#[test]
fn a_copy_that_was_set_aside_is_checked_when_its_log_returns() {
    let source = Source { place: Place::new(), is_served: false };
    source.run("logs create orders");
    source.run("logs create other");
    for (dir, numbers) in [("shorter", 0..2), ("whole", 2..3)] {
        source.append("orders", numbers);
        source.run(&format!("backup {dir}"));
    }
    source.back_up("").success();
    let aside = folder_of(&source.copy(), "orders");
    source.run("logs delete orders --yes");
    source.run("logs create orders");
    source.back_up("").success();
    let before = files(&aside);
    assert_fails(source.place.run_bare("-d shorter backup copy"), 5, "out of the backup");
    assert!(files(&aside) == before, "CHANGED");
    assert!(source.place.run_bare("-d whole backup copy").success().contains("set aside"));
    assert_eq!(source.in_copy("--log orders read --format %o"), "0\n1\n2\n");
    source.in_copy("verify --all");
}

#[test]
fn a_first_copy_fails_while_it_leaves_out_a_log_that_it_has_begun() {
    let source = Source { place: Place::new(), is_served: false };
    source.run("logs create a");
    source.append("@default", 0..1);
    source.append("a", 0..1);
    source.back_up("").success();
    let mark = source.copy().join("incomplete");
    for flags in [" --log a", " --log @default", " --exclude a", " --exclude @default"] {
        fs::write(&mark, "").expect("written");
        assert_fails(source.back_up(flags), 3, "without --log and --exclude");
        assert!(mark.exists(), "UNMARKED by{flags}");
        source.back_up("").success();
        source.back_up(flags).success();
    }
    fs::write(&mark, "").expect("written");
    source.in_copy("repair --yes --accept-loss");
    source.back_up(" --log a").success();
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_copy_that_cannot_be_compared_with_its_source_gets_a_warning() {
    from_both(|source| {
        source.append("@default", 0..2);
        for _ in 0..2 {
            assert_eq!(source.back_up("").stderr, "");
        }
        source.run("truncate --before end");
        source.append("@default", 2..3);
        let output = source.back_up(" --output json");
        assert!(output.stderr.contains("can't be compared"), "{}", output.stderr);
        assert!(output.success().contains("\"uncompared\":true"));
        assert_eq!(
            source.back_up(" --prune").stderr,
            "note: the backup was pruned (directory copy)\n"
        );
    });
}
