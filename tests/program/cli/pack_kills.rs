//! Kills of `pack`, of `backup` and of a server while they write packs, beside a size limit, holds, retries and restores
//! from older backups. In the log and in its backup each key keeps the model's newest value, at its offset.
//! `PROGLOG_KILLS` is the number of rounds, and `PROGLOG_SEED` repeats them.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use proglog::testing::log::{LogName, pack_without_counts};
use rustix::process::Signal;
use serde_json::Value;

use crate::cli::http::{call, try_call};
use crate::cli::support::{Place, promote};
use crate::key_lines::{self, FORMAT};
use crate::key_updates::{LOG, key_at, value_at};
use crate::waiting::{poll_until, wait_until};

/// Errors after which the manual says to copy a log anew.
const GAPS: [&str; 2] = ["has purged delete markers", "which the backup lacks"];

fn from_environment(name: &str, default: u64) -> u64 {
    env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

fn has_new_pack(dir: &Path) -> bool {
    let list = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path());
    let mut files = list(&dir.join("logs")).flat_map(|log| list(&log));
    files.any(|file| file.to_string_lossy().ends_with(".store.new"))
}

/// The model's records below `lowest` that are the last of their keys, as `read` would print them.
fn removed_by_retention(lowest: u64, end: u64) -> String {
    let mut keys = BTreeSet::from_iter((lowest..end).map(key_at));
    let last = Vec::from_iter((0..lowest).rev().filter(|at| keys.insert(key_at(*at))));
    let line = |&at: &u64| format!("{at},{},{}\n", key_at(at), value_at(at).unwrap_or_default());
    last.iter().rev().map(line).collect()
}

#[derive(Clone, Copy, PartialEq)]
enum Setup {
    /// Segments roll and merge all the time, and retention removes the oldest.
    SmallSegments,
    /// The size limit is far below one segment, which never fills up. The first server finds a pack without a
    /// count, so the limit is old, and must not remove anything.
    TinyLimit,
    /// Small segments without a limit, on a disk that is nearly full while they are packed.
    SmallDisk,
}

struct Run {
    place: Place,
    setup: Setup,
    random: fastrand::Rng,
    end: u64,
    hold: Option<u64>,
    /// The offsets of the records that were sent with an idempotency key.
    retried: Vec<u64>,
    n_amid_work: u64,
    n_restores: u64,
}

impl Run {
    fn dir(&self, name: &str) -> PathBuf {
        self.place.log().with_file_name(name)
    }

    fn append(&mut self, n_records: u64) {
        let offsets = self.end..self.end + n_records;
        self.end = offsets.end;
        let words = format!("--log {LOG} append --format json --batch-records 10 --fsync never");
        self.place.run_with(&words, key_lines::lines(offsets).as_bytes()).success();
    }

    /// Retries the newest records with an idempotency key, and the oldest. Then appends one more.
    fn retry(&mut self) {
        let server = self.place.serve();
        let ask = || try_call(server.http, &format!("GET /v1/logs/{LOG}"), &[], "");
        wait_until("the server has started", || ask().is_some_and(|it| it.0 == 200));
        let old = self.retried.iter().rev().take(3).chain(self.retried.first());
        for &offset in old.chain([&self.end]) {
            let key = format!("Idempotency-Key: {offset}");
            let record = format!(r#"{{"records":[{}]}}"#, key_lines::lines(offset..offset + 1));
            let response =
                call(server.http, &format!("POST /v1/logs/{LOG}/records"), &[&key], &record, 201);
            assert_eq!(response["first_offset"], offset, "TWICE");
        }
        self.retried.push(self.end);
        self.end += 1;
        server.stop(Signal::TERM);
    }

    fn set_hold(&mut self, hold: Option<u64>) {
        let words = hold.map_or("end --no-hold".to_owned(), |offset| format!("{offset} --hold"));
        self.place.run(&format!("--log {LOG} cursors set worker {words}")).success();
        self.hold = hold;
    }

    /// Returns at a random moment after a pack was begun in `dir`, or once the work is done.
    fn choose_moment(&mut self, dir: &str, mut is_done: impl FnMut() -> bool) {
        let has_begun = || has_new_pack(&self.dir(dir)) || is_done();
        poll_until("a pack is begun", Duration::from_micros(200), has_begun);
        let n_bits = self.random.u32(6..16);
        thread::sleep(Duration::from_micros(self.random.u64(..1 << n_bits)));
    }

    /// The command may also end by itself, with one of the `expected` errors.
    fn kill_command(&mut self, words: &str, dir: &str, expected: &[&str]) {
        let mut child = self.place.start(words);
        self.choose_moment(dir, || child.try_wait().expect("a status").is_some());
        child.kill().expect("a kill");
        let output = child.wait_with_output().expect("an end");
        let said = String::from_utf8_lossy(&output.stderr);
        let is_expected = expected.iter().any(|error| said.contains(error));
        assert!(matches!(output.status.code(), None | Some(0)) || is_expected, "{words}: {said}");
        self.n_amid_work += u64::from(output.status.code().is_none());
    }

    fn kill_server(&mut self, retain: &str) {
        let server = self.place.serve_with(&format!("--compact-delay 0s {retain}"));
        // A pass may be over between two looks at the directory.
        let began = Instant::now();
        self.choose_moment("log", || began.elapsed() > Duration::from_secs(4));
        server.stop(Signal::KILL);
    }

    /// Kills a pass. On a small disk, another file leaves it little space or none.
    fn kill_pass(&mut self, by_server: bool, retain: &str) {
        let is_small = self.setup == Setup::SmallDisk;
        if is_small {
            let disk = rustix::fs::statvfs(self.place.log()).expect("a disk");
            let n_bits = self.random.u32(10..19);
            let n_bytes = disk.f_bavail * disk.f_frsize - self.random.u64(..1 << n_bits);
            fs::write(self.dir("other"), vec![1; n_bytes as usize]).expect("a file");
        }
        if by_server {
            self.kill_server(retain);
        } else {
            let expected: &[&str] = if is_small { &["disk full"] } else { &[] };
            self.kill_command(&format!("pack {retain}"), "log", expected);
        }
        if is_small {
            fs::remove_file(self.dir("other")).expect("removed");
        }
    }

    /// Follows the hint of a backup that has a gap.
    fn finish_backup(&self) {
        let mut output = self.place.run("backup copy");
        if GAPS.iter().any(|gap| output.stderr.contains(gap)) {
            self.place.run_bare(&format!("-d copy logs delete {LOG} --yes")).success();
            output = self.place.run("backup copy");
        }
        output.success();
    }

    /// Returns the number of removed records.
    fn check(&self, dir: &str, min_end: u64) -> u64 {
        let run = |words: &str| self.place.run_bare(&format!("-d {dir} {words}"));
        let report = run("verify --all");
        assert!(matches!(report.exit, Some(0 | 7)), "{dir}: {}{}", report.stdout, report.stderr);
        let info = run(&format!("--log {LOG} info --output json")).success();
        let info: Value = serde_json::from_str(&info).expect("JSON");
        let [lowest, end] =
            ["lowest_offset", "next_offset"].map(|it| info[it].as_u64().expect("an offset"));
        assert!(
            lowest == 0 || self.setup == Setup::SmallSegments,
            "{dir}: LOST all below {lowest}"
        );
        let printed = run(&format!("--log {LOG} read {FORMAT}")).success();
        if let Some(hold) = self.hold.filter(|_| dir == "log") {
            let first_held = printed.lines().rev().nth((end - hold - 1) as usize);
            assert!(
                first_held.is_some_and(|it| it.starts_with(&format!("{hold},"))),
                "HELD records are gone"
            );
        }
        let printed = [removed_by_retention(lowest, end), printed].concat();
        key_lines::check(&printed, min_end).unwrap_or_else(|wrong| panic!("{dir}: {wrong}")).1
    }

    fn round(&mut self, number: u64) {
        let backed_up = self.end;
        self.retry();
        let n_records = self.random.u64(100..400);
        self.append(n_records);
        if self.random.u8(..3) == 0 {
            let hold = self.end - self.random.u64(1..n_records);
            self.set_hold(self.hold.is_none().then_some(hold));
        }
        // A purge makes the backup stale, so most rounds keep the markers.
        let retain = if number % 3 == 2 { "--retain-deletes 1ms" } else { "--retain-deletes 1d" };
        self.kill_pass(number % 8 == 1, retain);
        self.check("log", self.end);
        if self.random.bool() {
            self.place.run(&format!("pack {retain}")).success();
        }
        let words = if self.random.bool() { "backup copy" } else { "backup copy --prune" };
        self.kill_command(words, "copy", &GAPS);
        if !self.place.run_bare("-d copy verify --all").stdout.contains("incomplete") {
            self.check("copy", backed_up);
        }
        self.finish_backup();
        self.check("copy", self.end);
    }

    /// Loses the log, restores it from a backup that is older than `copy`, and goes on beyond the end of `copy`.
    fn restore_older_backup(&mut self) {
        self.set_hold(None);
        self.place.run("pack").success();
        self.place.run("backup older").success();
        let restored_end = self.end;
        self.append(100);
        self.finish_backup();
        fs::remove_dir_all(self.place.log()).expect("removed");
        self.place.run("restore older").success();
        promote(self.place.log());
        fs::remove_dir_all(self.dir("older")).expect("removed");
        self.end = restored_end;
        self.check("log", self.end);
        self.retry();
        // This is enough to supersede the last record of `copy`, unless its key is never used again.
        self.append(400);
        self.place.run("pack").success();
        let backup = self.place.run("backup copy");
        assert_eq!(backup.exit, Some(5), "MIXED histories: {}", backup.stderr);
        fs::remove_dir_all(self.dir("copy")).expect("removed");
        self.finish_backup();
        self.n_restores += 1;
    }
}

/// A file system of a few megabytes in place of a directory.
struct Mount(PathBuf);

impl Mount {
    fn at(dir: &Path) -> Mount {
        let mounted =
            Command::new("mount").args(["-t", "tmpfs", "-o", "size=16m", "none"]).arg(dir).status();
        assert!(mounted.is_ok_and(|status| status.success()), "mounting needs root");
        Mount(dir.to_owned())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

fn run_rounds(setup: Setup) {
    let n_rounds = from_environment("PROGLOG_KILLS", 4);
    let seed = from_environment("PROGLOG_SEED", fastrand::u64(..));
    println!("PROGLOG_SEED={seed}");
    let mut run = Run {
        place: Place::new(),
        setup,
        random: fastrand::Rng::with_seed(seed),
        end: 0,
        hold: None,
        retried: Vec::new(),
        n_amid_work: 0,
        n_restores: 0,
    };
    let _mount = (setup == Setup::SmallDisk).then(|| Mount::at(&run.dir("")));
    let limits = match setup {
        Setup::SmallSegments => "--segment-bytes 8KiB --retain-bytes 32KiB",
        Setup::TinyLimit => "--retain-bytes 2KiB",
        Setup::SmallDisk => "--segment-bytes 8KiB",
    };
    run.place.run(&format!("logs create {LOG} --compact --compress {limits}")).success();
    if setup == Setup::TinyLimit {
        run.append(10);
        pack_without_counts(&run.place.log(), &LogName::new(LOG).expect("a name")).expect("a pack");
        let server = run.place.serve();
        let info = format!("--log {LOG} info --server {}", server.grpc);
        wait_until("the limit is old", || run.place.run(&info).stdout.contains("the limit is old"));
        server.stop(Signal::TERM);
    }
    for number in 0..n_rounds {
        run.round(number);
        if number % 8 == 2 {
            run.restore_older_backup();
        }
    }
    run.set_hold(None);
    run.place.run("pack").success();
    run.retry();
    assert!(run.check("log", run.end) > 0, "nothing was compacted");
    assert!(n_rounds < 10 || run.n_amid_work > 0, "each kill came too late");
    println!(
        "{n_rounds} passes and as many backups killed, {} commands amid work, {} restores: {} updates of keys; 0 lost, 0 wrong",
        run.n_amid_work, run.n_restores, run.end
    );
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn each_key_keeps_its_newest_value_in_the_log_and_its_backup() {
    run_rounds(Setup::SmallSegments);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_size_limit_below_one_segment_removes_no_key() {
    run_rounds(Setup::TinyLimit);
}

#[test]
#[ignore = "needs root, to mount a small disk; the job `disks` of .ci/run runs it"]
fn a_nearly_full_disk_loses_no_key() {
    run_rounds(Setup::SmallDisk);
}
