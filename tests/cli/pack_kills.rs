//! Kills of `pack`, of `backup` and of a server while they write packs. In the log and in its backup each key keeps the
//! model's newest value, at its offset. `PROGLOG_KILLS` is the number of rounds, and `PROGLOG_SEED` repeats them.

use std::path::Path;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use rustix::process::Signal;

use crate::key_lines::{self, FORMAT};
use crate::key_updates::LOG;
use crate::support::{PATIENCE, Place};

fn from_environment(name: &str, default: u64) -> u64 {
    env::var(name).map_or(default, |text| text.parse().expect("a number"))
}

fn has_new_pack(dir: &Path) -> bool {
    let list = |dir: &Path| fs::read_dir(dir).into_iter().flatten().flatten().map(|it| it.path());
    let mut files = list(&dir.join("logs")).flat_map(|log| list(&log));
    files.any(|file| file.to_string_lossy().ends_with(".store.new"))
}

struct Run {
    place: Place,
    random: fastrand::Rng,
    end: u64,
    n_amid_work: u64,
}

impl Run {
    fn append(&mut self) {
        let offsets = self.end..self.end + self.random.u64(100..400);
        self.end = offsets.end;
        let words = format!("--log {LOG} append --format json --batch-records 10 --fsync never");
        self.place.run_with(&words, key_lines::lines(offsets).as_bytes()).success();
    }

    /// Returns at a random moment after a pack was begun in `dir`, or once the work is done.
    fn choose_moment(&mut self, dir: &str, mut is_done: impl FnMut() -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !has_new_pack(&self.place.log().with_file_name(dir)) && !is_done() {
            assert!(Instant::now() < deadline, "no pack was begun");
            thread::sleep(Duration::from_micros(200));
        }
        let n_bits = self.random.u32(6..16);
        thread::sleep(Duration::from_micros(self.random.u64(..1 << n_bits)));
    }

    fn kill_command(&mut self, words: &str, dir: &str) {
        let mut child = self.place.start(words);
        self.choose_moment(dir, || child.try_wait().expect("a status").is_some());
        child.kill().expect("a kill");
        let output = child.wait_with_output().expect("an end");
        let said = String::from_utf8_lossy(&output.stderr);
        let is_stale = said.contains("has purged delete markers");
        assert!(matches!(output.status.code(), None | Some(0)) || is_stale, "{words}: {said}");
        self.n_amid_work += u64::from(output.status.code().is_none());
    }

    fn kill_server(&mut self, retain: &str) {
        let server = self.place.serve_with(&format!("--compact-delay 0s {retain}"));
        // A pass may be over between two looks at the directory.
        let began = Instant::now();
        self.choose_moment("log", || began.elapsed() > Duration::from_secs(4));
        server.stop(Signal::KILL);
    }

    /// Follows the hint of a stale backup.
    fn finish_backup(&self) {
        let mut output = self.place.run("backup copy");
        if output.stderr.contains("has purged delete markers") {
            self.place.run_bare(&format!("-d copy logs delete {LOG} --yes")).success();
            output = self.place.run("backup copy");
        }
        output.success();
    }

    /// Returns the number of removed records.
    fn check(&self, dir: &str, min_end: u64) -> u64 {
        let report = self.place.run_bare(&format!("-d {dir} verify --all"));
        assert!(matches!(report.exit, Some(0 | 7)), "{dir}: {}{}", report.stdout, report.stderr);
        let printed = self.place.run_bare(&format!("-d {dir} --log {LOG} read {FORMAT}")).success();
        key_lines::check(&printed, min_end).unwrap_or_else(|wrong| panic!("{dir}: {wrong}")).1
    }

    fn round(&mut self, number: u64) {
        let backed_up = self.end;
        self.append();
        // A purge makes the backup stale, so most rounds keep the markers.
        let retain = if number % 3 == 2 { "--retain-deletes 1ms" } else { "--retain-deletes 1d" };
        match number % 8 {
            1 => self.kill_server(retain),
            _ => self.kill_command(&format!("pack {retain}"), "log"),
        }
        self.check("log", self.end);
        if self.random.bool() {
            self.place.run(&format!("pack {retain}")).success();
        }
        let words = if self.random.bool() { "backup copy" } else { "backup copy --prune" };
        self.kill_command(words, "copy");
        if !self.place.run_bare("-d copy verify --all").stdout.contains("incomplete") {
            self.check("copy", backed_up);
        }
        self.finish_backup();
        self.check("copy", self.end);
    }
}

#[test]
fn each_key_keeps_its_newest_value_in_the_log_and_its_backup() {
    let n_rounds = from_environment("PROGLOG_KILLS", 4);
    let seed = from_environment("PROGLOG_SEED", fastrand::u64(..));
    println!("PROGLOG_SEED={seed}");
    let random = fastrand::Rng::with_seed(seed);
    let mut run = Run { place: Place::new(), random, end: 0, n_amid_work: 0 };
    run.place
        .run(&format!("logs create {LOG} --compact --compress --segment-bytes 8KiB"))
        .success();
    (0..n_rounds).for_each(|number| run.round(number));
    run.place.run("pack").success();
    assert!(run.check("log", run.end) > 0, "nothing was compacted");
    assert!(n_rounds < 10 || run.n_amid_work > 0, "each kill came too late");
    println!(
        "{n_rounds} passes and as many backups killed, {} commands amid work: {} updates of keys; 0 lost, 0 wrong",
        run.n_amid_work, run.end
    );
}
