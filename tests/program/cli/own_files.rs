//! A log's own files: they are no input or output of a command, and new ones are no more open than the log.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use rustix::process::Signal;

use crate::cli::support::{Place, RunOutput};

fn log_of_one_record() -> Place {
    let place = Place::new();
    place.run_with("append", b"record\n").success();
    place
}

fn appending_to(path: &Path) -> File {
    File::options().append(true).open(path).expect("a file")
}

#[track_caller]
fn assert_rejected(command: &mut Command, reason: &str) {
    let said = RunOutput::of(command.output().expect("proglog runs"));
    assert_eq!(said.exit, Some(2), "{command:?}: {}", said.stderr);
    assert!(said.stderr.contains(reason), "{}", said.stderr);
}

#[test]
fn a_file_of_the_log_is_no_input() {
    let place = log_of_one_record();
    let store = place.log().join("0.store");
    fs::hard_link(&store, place.log().with_file_name("hard")).expect("a link");
    symlink(&store, place.log().with_file_name("soft")).expect("a link");
    fs::write(place.log().join("lines"), "other\n").expect("written");
    for input in ["log/0.store", "log/0.index", "hard", "soft"] {
        assert_rejected(&mut place.command(["append", "log/lines", input]), "the log's own file");
    }
    assert_rejected(
        place.command(["append"]).stdin(File::open(&store).expect("a store")),
        "the log's own file",
    );
    place.run("append log/lines").success();
    assert_eq!(place.run("read").success(), "record\nother\n");
}

#[test]
fn a_store_is_no_input_or_output_of_its_server() {
    let place = log_of_one_record();
    let elsewhere = Place::new();
    let serving = place.serve();
    let address = serving.grpc.to_string();
    let store = place.log().join("0.store");
    assert_rejected(
        elsewhere.bare_command(["append", "--server", &address]).arg(&store),
        "the log's own file",
    );
    let mut read = elsewhere.bare_command(["read", "--server", &address]);
    assert_rejected(read.stdout(appending_to(&store)), "standard output");
}

#[test]
fn a_file_of_the_log_is_no_output() {
    let place = log_of_one_record();
    let store = place.log().join("0.store");
    let before = fs::read(&store).expect("a store");
    for command in ["read", "info", "append"] {
        let mut command = place.command([command]);
        assert_rejected(
            command.stdin(Stdio::null()).stdout(appending_to(&store)),
            "standard output",
        );
        assert_rejected(command.stderr(appending_to(&store)), "");
    }
    assert_eq!(fs::read(&store).expect("a store"), before);
}

#[test]
fn offsets_are_not_printed_into_the_input() {
    let place = Place::new();
    place.write("lines", "a\n", 0o600);
    let mut command = place.command(["append", "--print-offsets", "lines"]);
    assert_rejected(
        command.stdout(appending_to(&place.log().with_file_name("lines"))),
        "also the output",
    );
}

fn mode(path: &Path) -> u32 {
    path.metadata().expect("it exists").permissions().mode() & 0o777
}

fn damage(place: &Place) {
    let path = place.log().join("0.store");
    let mut store = fs::read(&path).expect("a store");
    let at = store.windows(6).position(|bytes| bytes == b"record").expect("a record");
    store[at] ^= 1;
    fs::write(path, store).expect("written");
}

#[test]
fn new_files_are_as_private_as_the_stores() {
    let place = log_of_one_record();
    let log = place.log();
    fs::set_permissions(log.join("0.store"), Permissions::from_mode(0o600)).expect("set");
    place.run_with("append --segment-bytes 1024 --format raw", &[b'x'; 1024]).success();
    damage(&place);
    place.run("repair --yes --accept-loss").success();
    let node = log.with_file_name("node");
    fs::create_dir(&node).expect("a directory");
    fs::set_permissions(&node, Permissions::from_mode(0o700)).expect("set");
    place.run_bare("--dir node cluster init --node-name a").success();
    for file in [
        "0.store",
        "0.index",
        "1.store",
        "1.index",
        "../node/raft/id",
        "../log.quarantine/1/0.store",
    ] {
        assert_eq!(mode(&log.join(file)), 0o600, "{file}");
    }
    for dir in ["../node/raft", "../log.quarantine", "../log.quarantine/1"] {
        assert_eq!(mode(&log.join(dir)), 0o700, "{dir}");
    }
}

/// A file, or a folder with all in it. Links are followed.
fn tree(path: &Path) -> Vec<PathBuf> {
    let entries = path.read_dir().into_iter().flatten();
    let below = entries.flat_map(|entry| tree(&entry.expect("an entry").path()));
    below.chain([path.to_owned()]).collect()
}

#[test]
fn a_server_with_logins_keeps_other_users_out_of_its_own_files() {
    let place = log_of_one_record();
    let log = place.log();
    place.run("topics create orders").success();
    place.write("users", "", 0o600);
    fs::rename(log.join("logs"), log.with_file_name("volume")).expect("moved");
    symlink("../volume", log.join("logs")).expect("linked");
    let foreign = [log.join("notes.txt"), log.join("logs/notes.txt")];
    for path in &foreign {
        fs::write(path, "").expect("written");
    }
    for path in tree(&log) {
        fs::set_permissions(path, Permissions::from_mode(0o775)).expect("set");
    }
    let open_after = |flags: &str| {
        let (code, said) = place.serve_with(flags).stop(Signal::TERM);
        assert_eq!(code, Some(0), "{said}");
        let mut open = tree(&log);
        open.retain(|path| mode(path) & 0o007 != 0);
        open.sort();
        open
    };

    for flags in ["--no-console", "--users-file users --keep-file-modes"] {
        assert!(open_after(flags).contains(&log.join("0.store")), "{flags}");
    }
    assert_eq!(open_after("--users-file users"), [&*log, &*foreign[1], &*foreign[0]]);
    assert_eq!([mode(&log.join("0.store")), mode(&log.join("logs"))], [0o770; 2]);

    fs::remove_file(&foreign[0]).expect("removed");
    assert_eq!(open_after("--users-file users"), [&*foreign[1]]);
}

#[test]
fn the_quarantine_may_be_anywhere() {
    for quarantine in ["far/away", "log/quarantine"] {
        let place = log_of_one_record();
        damage(&place);
        let damaged = fs::read(place.log().join("0.store")).expect("a store");
        place.write("file", "", 0o600);
        let said = place.run("repair --yes --accept-loss --quarantine file/below");
        assert!(
            said.exit == Some(1) && said.stderr.contains("hint: --quarantine DIR"),
            "{}",
            said.stderr
        );
        place.run(&format!("repair --yes --accept-loss --quarantine {quarantine}")).success();
        let kept = place.log().with_file_name(quarantine).join("1/0.store");
        assert_eq!(fs::read(kept).expect("a copy"), damaged);
        assert!(!place.run("verify").success().contains("finding"));
    }
}
