//! `proglog users` edits the file of users, and other commands log in with `--user`.

use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::process::{Command, Stdio};

use crate::cli::support::{Place, RunOutput, wait};

const PASSWORD: &str = " pä ß:word";

fn add(place: &Place, name: &str, input: &str) -> RunOutput {
    place.run_with(&format!("users add {name} --users-file users"), input.as_bytes())
}

fn list(place: &Place) -> String {
    place.run("users list --users-file users").success()
}

#[test]
fn users_are_added_changed_listed_and_removed() {
    let place = Place::new();
    let path = place.log().with_file_name("users");
    assert_eq!(add(&place, "bob", PASSWORD).success(), "added the user bob\n");
    assert_eq!(add(&place, "ann", PASSWORD).success(), "added the user ann\n");
    let before = fs::read_to_string(&path).expect("a file");
    assert!(!before.contains(PASSWORD.trim()), "{before}");
    assert_eq!(fs::metadata(&path).expect("a file").permissions().mode() & 0o777, 0o600);

    assert_eq!(add(&place, "ann", "new").success(), "changed the password of ann\n");
    let after = fs::read_to_string(&path).expect("a file");
    let are_same = Vec::from_iter(before.lines().zip(after.lines()).map(|(old, new)| old == new));
    assert_eq!(are_same, [true, true, false]);
    assert_eq!(list(&place), "ann\nbob\n");

    let remove = "users remove ann --users-file users --output json";
    assert_eq!(place.run(remove).success(), "{\"change\":\"removed\",\"user\":\"ann\"}\n");
    assert_eq!(place.run(remove).exit, Some(1));
    assert_eq!(list(&place), "bob\n");
}

#[test]
fn bad_input_changes_nothing() {
    let place = Place::new();
    for (name, input, words) in [
        ("ann", "\n", "is empty"),
        ("ann", "one\ntwo\n", "several lines"),
        ("ann", &"x".repeat(5000), "more than 1024 bytes"),
        ("a:b", "right", "can't contain `:`"),
    ] {
        let said = add(&place, name, input);
        assert!(said.exit == Some(2) && said.stderr.contains(words), "{}", said.stderr);
    }
    assert!(!place.log().with_file_name("users").exists());

    for (text, mode, words) in
        [("ann hunter2\n", 0o600, "users, line 1: "), ("", 0o644, "`chmod 600 users`")]
    {
        place.write("users", text, mode);
        for said in
            [add(&place, "bob", "right"), place.run("serve --check-config --users-file users")]
        {
            assert!(said.exit == Some(2) && said.stderr.contains(words), "{}", said.stderr);
            assert!(!said.stderr.contains("hunter2"), "{}", said.stderr);
        }
        assert_eq!(fs::read_to_string(place.log().with_file_name("users")).expect("a file"), text);
    }
}

#[test]
fn commands_at_the_same_time_lose_no_user_and_keep_a_link_and_its_mode() {
    let place = Place::new();
    place.write("password", PASSWORD, 0o600);
    place.write("target", "# ours\n", 0o400);
    let link = place.log().with_file_name("users");
    symlink("target", &link).expect("a link");
    let start =
        |n| place.start(&format!("users add u{n} --users-file users --password-file password"));
    for mut child in Vec::from_iter((0..8).map(start)) {
        assert!(wait(&mut child).success());
    }
    assert_eq!(list(&place).lines().count(), 8);
    assert!(link.is_symlink() && fs::read_to_string(&link).expect("a file").contains("# ours\n"));
    assert_eq!(fs::metadata(&link).expect("a file").permissions().mode() & 0o777, 0o400);
}

#[test]
fn a_terminal_asks_twice_and_shows_no_password() {
    let place = Place::new();
    let path = place.log().with_file_name("users");
    for (again, result) in [("other", "passwords differ"), ("hunter2", "added the user ann")] {
        let mut command = Command::new("script");
        command.args(["-qec", "$P users add ann; stty -a", "/dev/null"]).env("SHELL", "/bin/sh");
        command.env("P", env!("CARGO_BIN_EXE_proglog")).env("PROGLOG_USERS_FILE", &path);
        let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn();
        let mut child = child.expect("`script` is a part of util-linux");
        let mut screen = child.stdout.take().expect("a pipe");
        screen.read_exact(&mut [0; "Password for ann: ".len()]).expect("a prompt");
        writeln!(child.stdin.as_mut().expect("a pipe"), "hunter2\n{again}").expect("typed");
        let mut seen = String::new();
        screen.read_to_string(&mut seen).expect("text");
        wait(&mut child);
        assert!(seen.contains(result) && !seen.contains("hunter2"), "{seen}");
        assert!(seen.contains(" echo "), "the terminal isn't restored: {seen}");
    }
}

#[test]
fn commands_log_in_with_a_password_from_a_file_or_the_environment() {
    let place = Place::new();
    add(&place, "ann", &format!("{PASSWORD}\n")).success();
    place.write("password", &format!("\u{feff}{PASSWORD}\r\n"), 0o600);
    place.write("wrong", PASSWORD.trim(), 0o600);
    let server = place.serve_with("--users-file users");
    let ann = format!("--server {} --user ann", server.grpc);
    place.run_with(&format!("append {ann} --password-file password"), b"one\n").success();
    for words in ["info", "topics list", "cursors list", "backup copy"] {
        place.run(&format!("{words} {ann} --password-file password")).success();
    }
    let top = format!("top --count 1 --http {} --user ann --password-file password", server.http);
    place.run_bare(&top).success();
    let mut read = place.command(["read", "--server", &server.grpc.to_string()]);
    read.env("PROGLOG_USER", "ann").env("PROGLOG_PASSWORD", PASSWORD);
    let said = RunOutput::of(read.output().expect("it runs"));
    assert_eq!((&*said.stdout, &*said.stderr), ("one\n", ""));

    for (flags, exit, words) in [
        (
            format!("{ann} --password-file wrong"),
            1,
            "not authenticated\nhint: check the user's name",
        ),
        (format!("--server {}", server.grpc), 1, "hint: use a password with --user"),
        (ann.clone(), 2, "--user needs a password"),
        (format!("{ann} --token-file password"), 2, "both say who is calling"),
        (format!("--server {} --password-file password", server.grpc), 2, "needs --user"),
    ] {
        let said = place.run(&format!("read {flags}"));
        assert!(said.exit == Some(exit) && said.stderr.contains(words), "{flags}: {}", said.stderr);
    }
}
