//! `append --rotate`: a service's pipe stays within its limits, and keeps the service alive.

use std::fs;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::process::Child;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Instant;

use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, prlimit};

use crate::cli::support::{Place, RunOutput, signal, wait};
use crate::random::Random;
use crate::waiting::{poll_until, wait_until};

const KIB: u64 = 1 << 10;
const SMALL: &str = "--segment-bytes 16KiB --fsync never";
const PAUSE: std::time::Duration = std::time::Duration::from_millis(20);

/// Lines of about 100 bytes, which compress to a third.
fn requests(offsets: std::ops::Range<u64>) -> String {
    let line = |offset| {
        let order = Random::new(offset).number();
        format!(
            "{offset} GET /orders/{order:016x} was answered with 200 for a client of the shop in the north\n"
        )
    };
    offsets.map(line).collect()
}

fn n_bytes(dir: &Path) -> u64 {
    let size = |entry: fs::DirEntry| match entry.metadata() {
        Ok(metadata) if metadata.is_dir() => n_bytes(&entry.path()),
        metadata => metadata.map_or(0, |metadata| metadata.len()),
    };
    fs::read_dir(dir).expect("a directory").flatten().map(size).sum()
}

fn bases(dir: &Path) -> Vec<u64> {
    let names = fs::read_dir(dir).expect("a directory").flatten().map(|entry| entry.file_name());
    let mut bases = Vec::from_iter(
        names.filter_map(|name| name.to_str()?.strip_suffix(".store")?.parse().ok()),
    );
    bases.sort_unstable();
    bases
}

fn folder_of_app(place: &Place) -> PathBuf {
    let folder = fs::read_dir(place.log().join("logs")).expect("a folder").flatten();
    folder.map(|it| it.path()).find(|it| it.to_string_lossy().contains("/app@")).expect("a log")
}

/// A running `append`, and the service's end of its pipe.
struct Pipe(Child);

impl Pipe {
    fn send(&mut self, text: &str) {
        self.0.stdin.as_mut().expect("piped").write_all(text.as_bytes()).expect("written");
    }

    /// Sends lines, and waits until `read` with these flags prints the last.
    fn store(&mut self, place: &Place, flags: &str, text: &str) {
        self.send(text);
        let last = text.lines().last();
        let read = format!("read --offset -1{flags}");
        poll_until("the lines are stored", PAUSE, || {
            place.run(&read).stdout.lines().last() == last
        });
    }

    /// Reads standard error up to this text.
    fn wait_for(&mut self, text: &str) {
        let mut said = Vec::new();
        while !said.ends_with(text.as_bytes()) {
            let mut byte = [0];
            let read = self.0.stderr.as_mut().expect("piped").read_exact(&mut byte);
            assert!(read.is_ok(), "no `{text}` in: {}", String::from_utf8_lossy(&said));
            said.extend(byte);
        }
    }

    fn end(self) -> RunOutput {
        RunOutput::of(self.0.wait_with_output().expect("it ends"))
    }
}

/// Creates the log `app` with these settings, and with 2,000 lines that exceed them.
fn overfull(settings: &str) -> Place {
    let place = Place::new();
    place.run("logs create app --segment-bytes 16KiB").success();
    place.run_with("append --log app --fsync never", requests(0..2000).as_bytes()).success();
    let said = place.run(&format!("logs set app {settings} --yes")).stderr;
    assert!(said.contains("--rotate"), "{said}");
    place
}

#[test]
fn only_the_flag_removes_records() {
    for settings in ["--retain-bytes 64KiB", "--retain-age 1ms"] {
        let place = overfull(settings);
        let mut plain = place.command(["append", "--log", "app"]);
        for name in ["PROGLOG_RETAIN_BYTES", "PROGLOG_RETAIN_AGE", "PROGLOG_ROTATE"] {
            plain.env(name, "1");
        }
        let mut pipe = Pipe(plain.spawn().expect("it starts"));
        pipe.send(&requests(2000..3000));
        let said = pipe.end().stderr;
        assert_eq!(said.matches("append with --rotate").count(), 1, "{said}");
        assert_eq!(place.run("read --log app").success(), requests(0..3000));
        let said = place.run_with("append --topic app", b"line\n").stderr;
        assert!(said.contains("until a server runs"), "{said}");

        let rotated = place.run_with("append --log app --rotate", b"new\n");
        assert_eq!((rotated.exit, &*rotated.stderr), (Some(0), ""));
        assert!(place.run("read --log app").success().lines().count() < 1000);
    }
}

#[test]
fn a_note_names_only_what_helps() {
    let place = overfull("--retain-bytes 64KiB");
    place.run("append --log app --rotate").success();
    assert_eq!(place.run_with("append --log app", b"line\n").stderr, "");
    assert!(place.run("append --rotate").stderr.contains("the log has no limit"));
    assert_eq!(place.run("append --retain-bytes unlimited").stderr, "");
}

#[test]
fn a_pipe_ends_if_its_files_are_deleted() {
    let place = Place::new();
    let mut pipe = Pipe(place.start("append --retain-bytes 4MiB"));
    pipe.store(&place, "", "first\n");
    fs::remove_dir_all(place.log()).expect("removed");
    pipe.send("second\n");
    let ended = pipe.end();
    assert!(ended.exit != Some(0) && ended.stderr.contains("0.store"), "{}", ended.stderr);
}

#[test]
fn a_limit_keeps_the_newest_lines_and_more_of_them_if_they_are_compressed() {
    let lines = requests(0..12_000);
    let kept = ["", " --compress"].map(|flag| {
        let place = Place::new();
        place
            .run_with(&format!("append {SMALL} --retain-bytes 128KiB{flag}"), lines.as_bytes())
            .success();
        assert!((112 * KIB..=160 * KIB).contains(&n_bytes(&place.log())), "{flag}");
        // Only the mark for columns needs a catalog.
        assert_eq!(place.log().join("logs").exists(), !flag.is_empty());
        place.run("verify").success();
        place.run("read").success()
    });
    assert!(kept.iter().all(|kept| lines.ends_with(kept)));
    assert!(kept[1].len() > 2 * kept[0].len());
}

#[test]
fn short_runs_add_no_segments() {
    let place = Place::new();
    for _ in 0..3 {
        place.run_with("append --retain-bytes 4MiB --compress", b"line\n").success();
    }
    assert_eq!(bases(&place.log()), [0]);
}

#[test]
fn a_flood_does_not_outrun_the_limit() {
    let place = Place::new();
    let mut pipe = Pipe(place.start(&format!("append {SMALL} --retain-bytes 128KiB --compress")));
    pipe.store(&place, "", "first\n");
    for part in 0..200 {
        pipe.send(&requests(part * 100..(part + 1) * 100));
        // A listing isn't atomic, so it may count a few segments that never existed together.
        assert!(n_bytes(&place.log()) < 320 * KIB);
    }
    pipe.end().success();
}

#[test]
fn the_records_of_an_idle_pipe_expire() {
    let place = Place::new();
    let mut pipe = Pipe(place.start("append --retain-age 1s"));
    pipe.send("old\n");
    poll_until("the record has expired", PAUSE, || {
        place.log().exists() && bases(&place.log()) == [1]
    });
    pipe.send("new\n");
    assert!(pipe.end().success().contains("offsets 0 to 1"));
}

#[test]
fn a_running_pipe_follows_the_catalog() {
    let place = Place::new();
    place.run("logs create app").success();
    let mut pipe = Pipe(place.start("append --log app --rotate --fsync never"));
    pipe.store(&place, " --log app", &requests(0..15_000));
    let said = place.run("truncate --log app --before 1").stderr;
    assert!(said.contains("--rotate"), "{said}");

    // The one segment is too large for the new limit.
    place.run("logs set app --retain-bytes 64KiB --yes").success();
    let sealed = || place.run("info --log app --output json").success().contains(r#""segments":2"#);
    poll_until("the segment is sealed", PAUSE, sealed);
    pipe.store(&place, " --log app", &requests(15_000..16_000));
    poll_until("it is removed", PAUSE, || n_bytes(&place.log()) < 1024 * KIB);
    pipe.end().success();
    assert_eq!(place.run("read --log app").success(), requests(15_000..16_000));
}

#[test]
fn nothing_is_removed_once_the_log_is_compacted_or_the_catalog_is_unreadable() {
    for reason in ["the log is compacted", "the catalog can't be read"] {
        let place = Place::new();
        place.run("logs create app --retain-bytes 64KiB").success();
        let mut pipe = Pipe(place.start(&format!("append --log app --rotate {SMALL}")));
        pipe.store(&place, " --log app", &requests(0..1));
        if reason.contains("compacted") {
            place.run("logs set app --compact --yes").success();
        } else {
            fs::write(place.log().join("logs/new"), "garbage").expect("written");
            fs::rename(place.log().join("logs/new"), place.log().join("logs/catalog"))
                .expect("moved");
        }
        pipe.wait_for(reason);
        pipe.send(&requests(1..3000));
        let ended = pipe.end();
        assert!(ended.exit == Some(0) && !ended.stderr.contains("warning"), "{}", ended.stderr);
        assert!(n_bytes(&place.log()) > 300 * KIB);
    }
}

#[test]
fn a_hold_keeps_unread_records_up_to_its_own_limit() {
    let place = overfull("--retain-bytes 64KiB");
    place.run("cursors set worker 0 --log app --hold").success();
    place.run("append --log app --rotate").success();
    assert_eq!(place.run("read --log app").success(), requests(0..2000));
    let said = place.run("append --log app --rotate --hold-bytes 32KiB").stderr;
    assert!(said.contains("removed unread"), "{said}");
    assert!(place.run("read --log app").success().lines().count() < 1000);
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_server_and_a_pipe_keep_the_floor_and_the_holds_also_by_turns() {
    let lowest = |place: &Place| {
        let info = place.run("info --log app --output json").success();
        serde_json::from_str::<serde_json::Value>(&info).expect("JSON")["lowest_offset"].as_u64()
    };
    for flags in ["", "--compress"] {
        for turns in [[true; 3], [false; 3], [true, false, true], [false, true, false]] {
            let place = Place::new();
            place.run("logs create app --retain-bytes 128KiB --segment-bytes 16KiB").success();
            for (turn, is_served) in (0_u64..).zip(turns) {
                // Each turn's records are held, except for those of the last.
                let hold = turn * 10_000;
                place.run(&format!("cursors set worker {hold} --log app --hold")).success();
                if turn == 2 {
                    place.run("cursors delete worker --log app").success();
                }
                let lines = requests(turn * 10_000..(turn + 1) * 10_000);
                if is_served {
                    let serving = place.serve_with(flags);
                    let append =
                        format!("append --log app --batch-records 100 --server {}", serving.grpc);
                    place.run_with(&append, lines.as_bytes()).success();
                    let at_least = Some(if turn == 0 { 0 } else { hold - 200 });
                    poll_until("retention has run", PAUSE, || lowest(&place) >= at_least);
                    serving.stop(Signal::TERM);
                } else {
                    let append = format!("append --log app --rotate --batch-records 100 {flags}");
                    place.run_with(append.trim_end(), lines.as_bytes()).success();
                }

                let what = format!("turn {turn} of {turns:?} {flags}");
                let kept = place.run("read --log app").success();
                assert!(requests(0..(turn + 1) * 10_000).ends_with(&kept), "{what}");
                assert!(turn == 2 || kept.len() >= lines.len(), "the hold is ignored in {what}");
                assert!(n_bytes(&place.log()) >= 112 * KIB, "BELOW THE FLOOR in {what}");
                assert!(
                    flags.is_empty() || kept.len() as u64 > 224 * KIB,
                    "counted in full in {what}"
                );
                assert!(turn == 0 || lowest(&place) > Some(9000), "nothing is removed in {what}");
            }
        }
    }
}

#[test]
fn what_can_not_be_kept_safely_is_refused() {
    let place = overfull("--retain-bytes 64KiB");
    place.run("logs create prices --compact").success();
    place.run("backup copy").success();
    let own_folder = format!("-d {} append --retain-bytes 1B", folder_of_app(&place).display());
    for (words, exit, reason) in [
        ("-d copy append --log app --rotate", 5, "is a backup"),
        ("-d copy append --retain-age 1ms", 5, "is a backup"),
        ("-d log append --log prices --rotate", 5, "is compacted"),
        (&own_folder, 5, "of a named log"),
        ("-d log append --log app --retain-bytes 1GiB", 2, "logs set app --retain-bytes"),
        ("-d log append --log app --retain-age 1d", 2, "logs set app --retain-age"),
        ("-d log append --topic app --rotate", 2, "not for a topic"),
        ("-d log append --rotate --format json", 2, "--format line"),
        ("-d log append --retain-bytes 100", 2, "`100MiB`"),
        ("-d log logs set app --retain-bytes 100", 2, "`100MiB`"),
        ("-d log append --compress", 2, "needs --rotate"),
        ("append --rotate --server 127.0.0.1:1", 2, "is for a directory"),
    ] {
        let refused = place.run_bare(words);
        assert!(
            refused.exit == Some(exit) && refused.stderr.contains(reason),
            "{words}: {}",
            refused.stderr
        );
    }
    for dir in ["log", "copy"] {
        assert_eq!(
            place.run_bare(&format!("-d {dir} read --log app")).success(),
            requests(0..2000)
        );
    }
}

#[test]
fn beside_a_server_the_hint_stores_the_line() {
    let place = Place::new();
    place.run("topics create app --partitions 2").success();
    let serving = place.serve();
    let said = place.run_with("append --log app --rotate --compress --hold-bytes 1GiB", b"line\n");
    let command = said.stderr.split('`').find_map(|part| part.strip_prefix("proglog "));
    let words = command.expect("a command").split(' ').map(|word| word.trim_matches('\''));
    let mut hinted = place.bare_command(words);
    let mut pipe = Pipe(hinted.spawn().expect("it starts"));
    pipe.send("line\n");
    pipe.end().success();
    serving.stop(Signal::TERM);
    assert_eq!(place.run("read --log app~0").success(), "line\n");
}

#[test]
fn a_long_line_becomes_several_records_of_valid_text() {
    for n_characters in [331, 332, 333, 334, 700, 50_000, 200_000] {
        let place = Place::new();
        let long = "€".repeat(n_characters);
        let input = format!("a\n{long}\nb\n{long}");
        let flags = "--max-record-bytes 1000 --fsync never";
        let rotated = place.run_with(&format!("append --rotate {flags} -k web"), input.as_bytes());
        assert_eq!(rotated.stderr.matches("warning").count(), usize::from(n_characters > 332));
        rotated.success();

        let records = place.run("read --key web").success();
        assert_eq!(records.replace('\n', ""), input.replace('\n', ""));
        assert_eq!(records.lines().count(), 2 + 2 * n_characters.div_ceil(332));
        let plain = place.run_with(&format!("append {flags} -k web"), input.as_bytes());
        assert_eq!(plain.exit, Some(i32::from(n_characters > 332)));
    }
}

#[test]
fn all_pieces_of_a_line_get_its_key() {
    for n_bytes in [150, 300_000] {
        let place = Place::new();
        let long = "x".repeat(n_bytes);
        let input = format!("web:{long}:{long}\ndb:short\n{long}:late\n");
        let append = "append --rotate --max-record-bytes 100 -K : -H a:b --fsync never";
        place.run_with(append, input.as_bytes()).success();
        let joined = |flags: &str| place.run(&format!("read{flags}")).success().replace('\n', "");
        assert_eq!(joined(" --key web"), format!("{long}:{long}"));
        // A key that leaves no room for a value stays a part of its line.
        assert_eq!(joined(""), format!("{long}:{long}short{long}:late"));
    }
}

/// A pipe that has stored its first line.
fn started(place: &Place) -> Pipe {
    let mut pipe = Pipe(place.start("append --rotate --fsync never"));
    pipe.store(place, "", &requests(0..1));
    pipe
}

/// Keeps the files of such a pipe from growing beyond 16 KiB, and gives it more.
fn fill_disk(pipe: &mut Pipe) {
    let limit = Rlimit { current: Some(16 * KIB), ..getrlimit(Resource::Fsize) };
    prlimit(Some(Pid::from_child(&pipe.0)), Resource::Fsize, limit).expect("a limit");
    pipe.send(&requests(1..400));
    pipe.wait_for("waiting for free space");
}

fn free_disk(pipe: &Pipe) {
    let unlimited = getrlimit(Resource::Fsize);
    prlimit(Some(Pid::from_child(&pipe.0)), Resource::Fsize, unlimited).expect("no limit");
}

#[test]
fn a_full_disk_makes_the_pipe_wait() {
    let place = Place::new();
    let mut pipe = started(&place);
    fill_disk(&mut pipe);
    free_disk(&pipe);
    pipe.end().success();
    assert_eq!(place.run("read").success(), requests(0..400));
    place.run("verify").success();
}

#[test]
fn a_signal_ends_that_wait_with_a_failure() {
    let place = Place::new();
    let mut pipe = started(&place);
    fill_disk(&mut pipe);
    signal(&pipe.0, Signal::TERM);
    assert_eq!(wait(&mut pipe.0).code(), Some(1));
}

#[test]
fn an_earlier_signal_does_not_end_that_wait() {
    let place = Place::new();
    let mut pipe = started(&place);
    signal(&pipe.0, Signal::TERM);
    pipe.wait_for("despite SIGTERM");
    fill_disk(&mut pipe);
    free_disk(&pipe);
    pipe.end().success();
    assert_eq!(place.run("read").success(), requests(0..400));
}

#[test]
fn signals_let_the_input_finish_and_be_compressed() {
    let place = Place::new();
    let mut pipe = Pipe(place.start(&format!("append {SMALL} --rotate --compress")));
    pipe.store(&place, "", &requests(0..1));
    for other in [Signal::HUP, Signal::USR1, Signal::USR2, Signal::QUIT, Signal::ALARM] {
        signal(&pipe.0, other);
    }
    for (stop, note) in [(Signal::TERM, "twice"), (Signal::TERM, "twice"), (Signal::INT, "second")]
    {
        signal(&pipe.0, stop);
        pipe.wait_for(note);
    }
    pipe.send(&requests(1..2000));
    pipe.end().success();
    assert_eq!(place.run("read").success(), requests(0..2000));
    assert!(n_bytes(&place.log()) < 128 * KIB, "nothing is compressed");
}

#[test]
fn a_second_sigint_leaves_whole_lines_to_the_next_pipe() {
    let place = Place::new();
    let (output, mut service) = std::io::pipe().expect("a pipe");
    let start = || {
        let mut command = place.command(["append", "--rotate", "--fsync", "never"]);
        Pipe(command.stdin(output.try_clone().expect("a copy")).spawn().expect("it starts"))
    };
    let mut old = start();
    let is_stopped = &AtomicBool::new(false);
    let (new, n_lines) = thread::scope(|scope| {
        // Each write of the service ends in the middle of a line.
        let writer = scope.spawn(move || {
            let mut n_lines = 0;
            while n_lines < 4000 && !is_stopped.load(Ordering::SeqCst) {
                write!(service, "{n_lines}").expect("written");
                service.write_all(b" ends\nline ").expect("written");
                n_lines += 1;
                thread::sleep(PAUSE / 10);
            }
            n_lines
        });
        poll_until("it stores lines", PAUSE, || !place.run("read").stdout.is_empty());
        signal(&old.0, Signal::INT);
        old.wait_for("second");
        // Signals within a quarter of a second count as one.
        let first = Instant::now();
        wait_until("the next signal counts", || first.elapsed() > 15 * PAUSE);
        signal(&old.0, Signal::INT);
        assert_eq!(wait(&mut old.0).code(), Some(130));
        is_stopped.store(true, Ordering::SeqCst);
        (start(), writer.join().expect("no panic"))
    });
    new.end().success();
    let lines = String::from_iter((0..n_lines).map(|number| format!("{number} ends\nline ")));
    assert_eq!(place.run("read").success(), lines + "\n");
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn the_next_pipe_waits_for_one_whose_service_is_slow_to_stop() {
    let place = Place::new();
    let mut old = started(&place);
    signal(&old.0, Signal::TERM);
    let mut new = Pipe(place.start("append --rotate"));
    new.send(&requests(2..3));
    new.wait_for("two minutes");
    signal(&new.0, Signal::TERM);
    new.wait_for("despite SIGTERM");
    old.send(&requests(1..2));
    old.end().success();
    new.end().success();
    assert_eq!(place.run("read").success(), requests(0..3));
}

fn cut(path: &Path, n_left: impl Fn(u64) -> u64, refills: bool) {
    let file = fs::File::options().write(true).open(path).expect("a file");
    let len = file.metadata().expect("its length").len();
    file.set_len(n_left(len)).expect("cut");
    if refills {
        file.set_len(len).expect("filled with zeros");
    }
}

/// Damages the segment that has this path without its extension.
fn damage(segment: &Path, kind: &str) {
    let store = segment.with_extension("store");
    let index = segment.with_extension("index");
    match kind {
        "zeros at the end" => cut(&store, |len| len - 200, true),
        "only zeros" => cut(&store, |_| 0, true),
        "cut" => cut(&store, |len| len - 200, false),
        "emptied" => [store, index].iter().for_each(|path| cut(path, |_| 0, false)),
        "no store" => fs::remove_file(store).expect("removed"),
        _ => [store, index].iter().for_each(|path| fs::remove_file(path).expect("removed")),
    }
}

/// Damages the segment that `choose` picks, and checks that a pipe goes on, and that retention ends the finding.
fn check_pipe_after_damage(kind: &str, n_lines: u64, choose: fn(&[u64]) -> u64) {
    let place = Place::new();
    let append = format!("append {SMALL} --batch-records 50 --retain-bytes 128KiB");
    place.run_with(&append, requests(0..n_lines).as_bytes()).success();
    let segment = place.log().join(choose(&bases(&place.log())).to_string());
    damage(&segment, kind);
    let files = || ["store", "index"].map(|it| fs::read(segment.with_extension(it)).ok());
    let damaged = files();

    // The first start stores nothing, so its new segment stays empty.
    for lines in [n_lines..n_lines, n_lines..n_lines + 1, n_lines + 1..n_lines + 2] {
        let said = place.run_with(&append, requests(lines).as_bytes());
        assert!(said.stderr.contains("the log is damaged"), "{kind}: {}", said.stderr);
        said.success();
    }
    assert!(files() == damaged, "{kind}: the damaged segment has changed");
    let later = requests(n_lines..n_lines + 2);
    assert_eq!(place.run(&format!("read --offset {n_lines}")).success(), later, "{kind}");
    assert!(place.run("read --skip-corrupt").stdout.ends_with(&later), "{kind}");
    for command in ["verify", "read", "backup copy"] {
        let said = place.run(command);
        let has_hint =
            ["--skip-corrupt", "--accept-loss"].iter().any(|it| said.stderr.contains(it));
        assert!(said.exit == Some(3) && has_hint, "{kind}, {command}: {}", said.stderr);
    }
    assert_eq!(place.run_with("append", b"line\n").exit, Some(3), "{kind}");

    let said = place.run_with(&append, requests(n_lines + 2..2000).as_bytes());
    assert_eq!(said.stderr.lines().count(), 1, "{kind}: {}", said.stderr);
    place.run("verify").success();
    assert!(requests(0..2000).ends_with(&place.run("read").success()), "{kind}");
}

#[test]
fn a_pipe_continues_at_the_saved_end_of_its_only_damaged_segment() {
    for kind in ["zeros at the end", "only zeros", "cut", "emptied", "no store"] {
        check_pipe_after_damage(kind, 50, |bases| bases[0]);
    }
}

#[test]
fn a_pipe_continues_after_a_damaged_or_missing_segment_among_others() {
    for kind in ["cut", "no store", "no files"] {
        check_pipe_after_damage(kind, 400, |bases| bases[1]);
        check_pipe_after_damage(kind, 400, |bases| bases[bases.len() - 1]);
    }
}

#[test]
fn a_killed_pipe_continues_after_a_gap_if_its_end_is_damaged() {
    for kind in ["only zeros", "no files"] {
        let place = Place::new();
        place.run("logs create app --segment-bytes 16KiB --compress").success();
        let append = "append --log app --rotate --batch-records 50 --print-offsets";
        let mut pipe = Pipe(place.start(append));
        pipe.store(&place, " --log app", &requests(0..330));
        signal(&pipe.0, Signal::KILL);
        wait(&mut pipe.0);
        let folder = folder_of_app(&place);
        damage(&folder.join(bases(&folder).pop().expect("a segment").to_string()), kind);

        let offset: u64 = place.run_with(append, b"new\n").success().trim().parse().expect("one");
        assert!((10_000_100..=10_000_330).contains(&offset), "{kind}: {offset}");
        assert_eq!(place.run("read --log app --tail 1").success(), "new\n");
        assert_eq!(place.run("verify").exit, Some(3));
        place.run("repair --log app --yes --accept-loss").success();
        assert!(place.run("read --log app").success().ends_with("new\n"));
    }
}

#[test]
fn a_plain_or_a_rotated_log_notices_a_lost_first_or_last_segment() {
    for flag in ["", " --rotate"] {
        for is_first in [true, false] {
            let place = Place::new();
            place.run_with(&format!("append {SMALL}{flag}"), requests(0..500).as_bytes()).success();
            // A later writer continues the bounds.
            place.run_with(&format!("append {SMALL}"), requests(500..1000).as_bytes()).success();
            let bases = bases(&place.log());
            let base = bases[if is_first { 0 } else { bases.len() - 1 }];
            for extension in ["store", "index"] {
                fs::remove_file(place.log().join(format!("{base}.{extension}"))).expect("removed");
            }
            assert_eq!(place.run("verify").exit, Some(3), "without {base}{flag}");
        }
    }
}

#[test]
fn a_time_far_ahead_gets_one_warning_in_each_run() {
    let place = Place::new();
    place.run("topics create t --partitions 2").success();
    let n_warnings = |flags: &str, input: &str| {
        let appended = place.run_with(
            &format!("append --batch-records 1 --max-timestamp-ahead 99999d {flags}"),
            input.as_bytes(),
        );
        assert_eq!(appended.exit, Some(0), "{}", appended.stderr);
        appended.stderr.matches("which is in the future").count()
    };
    let typo = "{\"text\":\"typo\",\"timestamp\":\"2200-01-01T00:00:00Z\"}\n".repeat(2);
    assert_eq!(n_warnings("--format line", "today\n"), 0);
    assert_eq!(n_warnings("--format json", &typo), 1);
    assert_eq!(n_warnings("--rotate", "a\nb\n"), 1);
    assert_eq!(n_warnings("--format json --topic t", &typo), 1);
    assert_eq!(n_warnings("--topic t", "a\nb\nc\n"), 1);
    let serving = place.serve();
    assert_eq!(n_warnings(&format!("--server {}", serving.grpc), "a\nb\n"), 1);
}
