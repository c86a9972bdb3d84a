//! Each advice for damage is the cheapest that works. Followed as printed, it ends with a sound log.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;

use super::scrub::{NEVER, flip, position_of};
use super::stopped_nodes::{append, assert_files_have, assert_serves, wait_until_repaired};
use super::support::{dir_of, single_node, start};
use crate::cli::support::{RunOutput, alone};
use crate::servers::{Servers, proglog, program};
use crate::waiting::until;

const N_RECORDS: usize = 9;

const FLAGS: [&str; 2] = ["--scrub-interval=1s", "--segment-bytes=1200"];

/// What happens to a log whose segments begin at the offsets 0, 3 and 6.
#[derive(Clone, Copy, Debug)]
enum Harm {
    Flip(usize),
    Delete(usize),
    DeleteStore(usize),
    RemoveDirectory,
    SpoilOutcomes,
}

impl Harm {
    fn apply(self, dir: &Path) {
        let store = |offset: usize| dir.join(format!("{}.store", offset / 3 * 3));
        let done = match self {
            Harm::Flip(offset) => {
                let position = position_of(&store(offset), format!("record {offset}").as_bytes());
                return flip(&store(offset), position.expect("the record"));
            }
            Harm::Delete(base) => fs::remove_file(store(base).with_extension("index"))
                .and_then(|()| fs::remove_file(store(base))),
            Harm::DeleteStore(base) => fs::remove_file(store(base)),
            Harm::RemoveDirectory => fs::remove_dir_all(dir),
            Harm::SpoilOutcomes => fs::write(dir.join("outcomes"), "these are no outcomes"),
        };
        done.expect("damaged");
    }
}

fn value(offset: usize) -> String {
    format!("record {offset}{:280}", "")
}

/// The commands in a text.
fn commands(text: &str) -> Vec<&str> {
    Vec::from_iter(text.split('`').skip(1).step_by(2).filter(|it| it.starts_with("proglog ")))
}

/// Runs a line in a shell, in the directory above those of the servers. `ADDR` is the address of one of them.
fn shell(servers: &Servers, number: usize, line: &str) -> RunOutput {
    let line = line.replace("ADDR", &servers.grpc[number]);
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(format!(r#"proglog() {{ "$PROGRAM" "$@"; }}; {line}"#));
    shell.env("PROGRAM", program()).current_dir(servers.log_dir(0).parent().expect("a parent"));
    RunOutput::of(shell.output().expect("a shell"))
}

/// A standalone server with a backup of one log's first records.
struct Standalone {
    servers: Servers,
    log: &'static str,
}

impl Standalone {
    async fn start(log: &'static str, n_saved: usize) -> Standalone {
        Standalone::fill(Servers::standalone(&FLAGS).await, log, n_saved)
    }

    fn fill(servers: Servers, log: &'static str, n_saved: usize) -> Standalone {
        let scene = Standalone { servers, log };
        scene.run("proglog topics create orders --partitions 2 --server ADDR").success();
        for offset in 0..N_RECORDS {
            scene
                .run(&format!(
                    "echo '{}' | proglog append --log {} --server ADDR",
                    value(offset),
                    alone(log)
                ))
                .success();
            if offset + 1 == n_saved {
                scene.run("proglog backup DEST --server ADDR").success();
            }
        }
        scene
    }

    fn run(&self, line: &str) -> RunOutput {
        shell(&self.servers, 0, line)
    }

    fn dir(&self) -> PathBuf {
        dir_of(&self.servers.log_dir(0), self.log)
    }

    /// The notes of `verify` or `repair`.
    fn notes(&self, command: &str) -> String {
        let said = self.run(&format!("proglog -d a {command}"));
        assert_eq!(said.exit, Some(3), "{}{}", said.stdout, said.stderr);
        String::from_iter(said.stderr.split_inclusive('\n').filter(|it| it.starts_with("note: ")))
    }

    /// The advice of the running server, which has to be the same in its status, in its log, and in `verify`.
    async fn advice(&self) -> String {
        let find = |text: &str| {
            text.lines()
                .find(|it| it.contains(" is damaged") && it.contains('`'))
                .map(str::to_owned)
        };
        let info = async || find(&self.run("proglog info --server ADDR").stdout);
        let status = until("the status has advice", info).await;
        let logged = find(&self.servers.said(0)).expect("a line");
        let first = |text: &str| {
            let is_step = |it: &&str| it.contains("--server");
            commands(text)
                .into_iter()
                .find(is_step)
                .map(|it| it.replace("ADDR", &self.servers.grpc[0]))
        };
        assert_eq!(first(&status), first(&logged));
        assert_eq!(first(&status), first(&self.notes("verify")));
        status
    }

    fn restore_topic(&self, advice: &str) -> RunOutput {
        for warning in ["a running server", "set groups back", "removed records"] {
            assert!(advice.contains(warning), "{advice}");
        }
        let [dry_run, dearer, ..] = commands(advice)[..] else { panic!("{advice}") };
        assert!(dry_run.contains("--dry-run") && dearer.contains(" backup "), "{advice}");
        let tried = self.run(dry_run);
        let done = self.run(&dry_run.replace(" --dry-run", ""));
        assert_eq!(tried.exit, done.exit, "{}", tried.stderr);
        done
    }

    fn restore_all(&self, advice: &str) {
        assert!(!advice.contains("topics restore"), "{advice}");
        let commands = commands(advice);
        let backup = commands.iter().find(|it| it.contains(" backup ")).expect("a backup");
        let said = self.run(backup);
        assert!(matches!(said.exit, Some(0 | 3)), "{}", said.stderr);
        self.run(commands.iter().find(|it| it.contains(" restore ")).expect("a restore")).success();
    }

    fn assert_sound(&self, dir: &str) {
        self.run(&format!("proglog -d {dir} verify")).success();
        let read = self.run(&format!("proglog -d {dir} read --log {}", alone(self.log))).success();
        assert_eq!(Vec::from_iter(read.lines()), Vec::from_iter((0..N_RECORDS).map(value)));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_topic_is_restored_alone_if_its_logs_open() {
    for harm in [Harm::Flip(4), Harm::Delete(0)] {
        let mut scene = Standalone::start("orders~1", 6).await;
        assert!(scene.servers.end(0, Signal::TERM));
        harm.apply(&scene.dir());
        let notes = scene.notes("verify");
        if let Harm::Flip(_) = harm {
            assert_eq!(commands(&notes)[..2], commands(&scene.notes("repair"))[..2]);
        }

        start(&mut scene.servers, 0).await;
        let advice = scene.advice().await;
        assert_eq!(commands(&advice)[0], commands(&notes)[0], "{harm:?}");
        scene.restore_topic(&advice).success();
        assert!(scene.servers.end(0, Signal::TERM));
        scene.assert_sound("a");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn all_logs_are_restored_after_other_damage() {
    for (log, harm, runs) in [
        ("@default", Harm::Flip(4), true),
        ("orders", Harm::Flip(8), true),
        ("orders", Harm::Delete(3), false),
        ("orders", Harm::Delete(6), false),
        ("orders", Harm::Delete(6), true),
        ("orders", Harm::RemoveDirectory, false),
    ] {
        println!("{log}, {harm:?}, with a server: {runs}");
        let mut scene = Standalone::start(log, N_RECORDS).await;
        assert!(scene.servers.end(0, Signal::TERM));
        harm.apply(&scene.dir());
        if runs {
            start(&mut scene.servers, 0).await;
            scene.restore_all(&scene.advice().await);
        } else {
            scene.restore_all(&scene.notes("verify"));
        }
        scene.assert_sound("NEW_DIR");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_deleted_active_store_is_first_saved_from_the_server() {
    let scene = Standalone::start("orders", 4).await;
    Harm::DeleteStore(6).apply(&scene.dir());
    let advice = scene.advice().await;
    assert!(advice.contains("); stop the producers, and run `proglog backup --server"), "{advice}");
    scene.restore_all(&advice);
    scene.assert_sound("NEW_DIR");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_restore_says_that_damage_remains_and_the_last_advice_ends_it() {
    let mut scene = Standalone::start("orders~1", 3).await;
    Harm::Flip(4).apply(&scene.dir());
    let said = scene.restore_topic(&scene.advice().await);
    assert_eq!(said.exit, Some(3), "{}", said.stderr);
    assert!(
        said.stdout.contains("stays damaged") && !said.stdout.contains("nothing"),
        "{}",
        said.stdout
    );

    assert!(scene.servers.end(0, Signal::TERM));
    let plan = scene.run(&commands(&said.stderr)[0].replace("SERVER_DIR", "a")).stderr;
    scene.run(commands(&plan).last().expect("a command")).success();
    scene.run("proglog -d a verify").success();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_node_without_peers_restores_the_topic() {
    let mut servers = single_node(&FLAGS).await;
    start(&mut servers, 0).await;
    let mut scene = Standalone::fill(servers, "orders", 6);
    assert!(scene.servers.end(0, Signal::TERM));
    Harm::Flip(4).apply(&scene.dir());
    let notes = scene.notes("verify");

    start(&mut scene.servers, 0).await;
    let status = scene.servers.wait_for_problem(0, "every node has lost").await;
    let dry_run = commands(&status)[0];
    assert_eq!(dry_run, commands(&notes)[0].replace("ADDR", &scene.servers.grpc[0]));
    scene.run(dry_run).success();
    scene.run(&dry_run.replace(" --dry-run", "")).success();
    assert!(scene.servers.end(0, Signal::TERM));
    scene.assert_sound("a");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/run runs it"]
async fn a_stopped_node_is_to_be_started_unless_that_mends_nothing() {
    const HURT: usize = 2;
    let mut servers = Servers::start_with(&[NEVER]).await;
    for command in ["logs create other", "logs create orders --segment-bytes 1200"] {
        servers.run(0, command).await.expect("a log");
    }
    for offset in 0..N_RECORDS {
        append(&servers, 0, offset).await;
    }
    assert_serves(&servers, HURT, [N_RECORDS - 1]).await;
    assert!(servers.end(HURT, Signal::TERM));
    let root = servers.log_dir(HURT);
    let dir = dir_of(&root, "orders");
    let verify =
        async || proglog(&["-d", &root.display().to_string(), "verify"]).await.expect_err("damage");

    for harm in [Harm::Flip(4), Harm::Delete(6), Harm::DeleteStore(0), Harm::RemoveDirectory] {
        harm.apply(&dir);
        let said = verify().await;
        let (cheap, _) = said.split_once("replace").expect("the dearer way");
        assert!(cheap.contains("start the node if it is stopped"), "{harm:?}: {said}");
        start(&mut servers, HURT).await;
        for read in commands(cheap).iter().filter(|it| it.starts_with("proglog read")) {
            shell(&servers, HURT, read).success();
        }
        wait_until_repaired(&servers, HURT).await;
        assert_files_have(&mut servers, HURT, N_RECORDS).await;
    }

    Harm::SpoilOutcomes.apply(&dir);
    let said = verify().await;
    assert!(
        !said.contains("if it is stopped") && said.contains("move the directory aside"),
        "{said}"
    );
    fs::rename(&root, root.with_extension("aside")).expect("moved");
    servers.start_one(HURT);
    let replace = format!("{} --server ADDR", commands(&said)[0]);
    until("the node votes", async || (shell(&servers, 0, &replace).exit == Some(0)).then_some(()))
        .await;
    assert_serves(&servers, HURT, [N_RECORDS - 1]).await;
    assert_files_have(&mut servers, HURT, N_RECORDS).await;
}
