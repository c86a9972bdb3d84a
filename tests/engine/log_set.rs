//! Named logs and cursors under power cuts, races and stray directories.

mod appended;
mod saved_start;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use futures_util::FutureExt;
use proglog::log::{
    CatalogReader, CursorUpdate, Expected, Log, LogConfig, LogError, LogName, LogSet, LogSettings,
    Offset, SyncPolicy,
};
use proglog::testing::private_methods::*;
use proglog::testing::service::LocalLogSetConfig;
use proglog::testing::standalone::LocalLogSet;

use crate::disk::{Call, Disk, Fault};
use crate::power_cuts::for_each_outcome;
use crate::support::{LogDir, append, seed, small_segments};

#[derive(Clone, Copy, Debug)]
enum Step {
    Create,
    /// Appends one record, and syncs it.
    Append,
    /// Appends one record without a sync, and moves the cursor past it.
    Consume,
    Delete,
}

const STEPS: [(&str, Step); 9] = [
    ("a", Step::Create),
    ("a", Step::Append),
    ("b", Step::Create),
    ("b", Step::Consume),
    ("a", Step::Consume),
    ("a", Step::Delete),
    ("a", Step::Create),
    ("a", Step::Append),
    ("b", Step::Delete),
];

/// The values of each named log, and its cursor.
type State = BTreeMap<String, (Vec<Vec<u8>>, Option<u64>)>;

fn value(step: usize) -> Vec<u8> {
    format!("step {step}").into_bytes()
}

fn model(n_steps: usize) -> State {
    let mut state = State::new();
    for (number, (name, step)) in STEPS[..n_steps].iter().enumerate() {
        let (values, cursor) = state.entry((*name).to_owned()).or_default();
        match step {
            Step::Create => {}
            Step::Append => values.push(value(number)),
            Step::Consume => {
                values.push(value(number));
                *cursor = Some(values.len() as u64);
            }
            Step::Delete => drop(state.remove(*name)),
        }
    }
    state
}

/// The states that a power cut may leave after `n_done` acknowledged steps.
fn allowed(n_done: usize) -> Vec<State> {
    let before = model(n_done);
    let after = model(STEPS.len().min(n_done + 1));
    let mut between = after.clone();
    for (name, (_, cursor)) in &mut between {
        *cursor = before.get(name).and_then(|(_, cursor)| *cursor);
    }
    vec![before, between, after]
}

fn take(logs: &LogSet, number: usize) -> Result<(), LogError> {
    let (name, step) = STEPS[number];
    let name = LogName::new(name)?;
    match step {
        Step::Create => logs.create(&name, LogSettings::default()).map(drop),
        Step::Delete => logs.delete(&name),
        Step::Append => {
            let log = logs.get(&name)?;
            append(&log, &[&value(number)])?;
            log.sync().map(drop)
        }
        Step::Consume => {
            let log = logs.get(&name)?;
            let next = Offset(append(&log, &[&value(number)])?.first_offset.0 + 1);
            let catalog = logs.list()?;
            logs.catalog().set_cursor(catalog.get(&name)?, CursorUpdate::new("c", next)).map(drop)
        }
    }
}

/// Returns the number of steps that were acknowledged.
fn run(disk: &Disk, dir: &Path) -> usize {
    let Ok(logs) = LogSet::open_on(Arc::new(disk.clone()), dir, config()) else { return 0 };
    (0..STEPS.len()).take_while(|number| take(&logs, *number).is_ok()).count()
}

fn config() -> LogConfig {
    LogConfig { sync: SyncPolicy::Never, ..small_segments() }
}

fn state_of(dir: &Path) -> Result<State, LogError> {
    let logs = LogSet::open(dir, config())?;
    let mut state = State::new();
    for entry in logs.list()?.logs().filter(|entry| !entry.name.is_default()) {
        let log = logs.get(&entry.name)?;
        let values = (0..).map_while(|offset| log.read(Offset(offset)).ok());
        let values = values.map(|record| record.value.to_vec()).collect();
        let cursor = entry.cursor("c").map(|cursor| cursor.offset.0);
        state.insert(entry.name.to_string(), (values, cursor));
    }
    logs.create(&LogName::new("new")?, LogSettings::default())?;
    Ok(state)
}

#[test]
#[ignore = "slow; .ci/run runs it"]
fn a_power_cut_keeps_what_was_acknowledged_and_nothing_deleted_comes_back() {
    let seed = seed();
    for at in 0.. {
        let dir = LogDir::quick();
        let disk = Disk::with_fault(at, Fault::PowerCut);
        let n_done = run(&disk, &dir.path());
        let left = disk.content_at_power_cut().unwrap_or_else(|| disk.content());
        for_each_outcome(&left, &dir, seed.wrapping_add(at), |after, outcome| {
            let state = state_of(&after.path());
            assert!(
                state.as_ref().is_ok_and(|state| allowed(n_done).contains(state)),
                "WRONG after {n_done} steps, at {:?} {at}, {outcome}: {state:?}",
                disk.hit()
            );
        });
        if disk.hit().is_none() {
            assert_eq!(n_done, STEPS.len());
            return;
        }
    }
}

#[test]
fn of_racing_updates_of_a_cursor_one_wins() {
    const N_RECORDS: u64 = 60;
    let dir = LogDir::quick();
    let name = LogName::new("a").expect("a name");
    let logs = LogSet::open(&dir.path(), config()).expect("logs");
    logs.create(&name, LogSettings::default()).expect("created");
    append(&logs.get(&name).expect("a log"), &[b"".as_slice(); N_RECORDS as usize])
        .expect("appended");
    // Each has a reader of its own, as another process would.
    let advance = || {
        let reader = CatalogReader::open(&dir.path()).expect("a reader");
        let mut n_won = 0;
        loop {
            let catalog = reader.load().expect("a catalog");
            let log = catalog.get(&name).expect("a log");
            let at = log.cursor("c").map(|cursor| cursor.offset);
            if at == Some(Offset(N_RECORDS)) {
                return n_won;
            }
            let update = CursorUpdate::new("c", Offset(at.map_or(1, |at| at.0 + 1)));
            match reader.set_cursor(log, update.expecting(Expected::unchanged(at))) {
                Ok(_) => n_won += 1,
                Err(error) => assert_eq!(error.code(), "cursor_mismatch", "RACE"),
            }
        }
    };
    let n_won: u64 = std::thread::scope(|scope| {
        [(); 4]
            .map(|()| scope.spawn(advance))
            .map(|thread| thread.join().expect("done"))
            .iter()
            .sum()
    });
    assert_eq!(n_won, N_RECORDS, "RACE");
}

#[test]
fn an_unlisted_directory_is_reported_and_never_removed() {
    let dir = LogDir::quick();
    let name = LogName::new("a").expect("a name");
    let disk = Disk::default();
    let logs = LogSet::open_on(Arc::new(disk.clone()), &dir.path(), config()).expect("logs");
    logs.create(&name, LogSettings::default()).expect("created");
    let unlisted = dir.path().join("logs/a@0123456789abcdef");
    std::fs::create_dir(&unlisted).expect("a directory");

    // The next start has to finish this deletion, and so searches all directories for the log's.
    disk.fail_after(1, Call::Remove, 5);
    logs.delete(&name).expect_err("the disk has failed");
    logs.list().expect("a catalog").get(&name).expect_err("the catalog has the deletion");
    drop(logs);
    let logs = LogSet::open(&dir.path(), config()).expect("logs");
    assert_eq!(logs.catalog().unlisted().expect("a list"), [unlisted], "REMOVED");
}

/// Leaves a named log with one record that isn't synced, as a kill does. Returns its name, and the default log.
fn kill_before_sync(disk: &Disk, dir: &LogDir) -> (LogName, Log) {
    let name = LogName::new("a").expect("a name");
    let logs = LogSet::open_on(Arc::new(disk.clone()), &dir.path(), config()).expect("logs");
    logs.create(&name, LogSettings::default()).expect("created");
    let log = logs.get(&name).expect("a log");
    append(&log, &[b"unsynced"]).expect("appended");
    // After a failed write, closing leaves the files as a kill does.
    disk.fail_next(Call::Write, 5);
    append(&log, &[b"failed"]).expect_err("the disk has failed");
    drop((log, logs));
    (name, Log::open_on(Arc::new(disk.clone()), &dir.path(), config()).expect("a log"))
}

#[tokio::test]
async fn a_server_shows_no_offsets_of_a_log_that_it_cannot_recover() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let (name, default) = kill_before_sync(&disk, &dir);
    // The gate keeps a background thread from recovering the log before the disk begins to fail.
    let gate = disk.hold_others(Call::Sync);
    let server = LocalLogSet::start(default, LocalLogSetConfig::default(), None).expect("a server");
    for _ in 0..1000 {
        disk.fail_next(Call::Sync, 5);
    }
    gate.open();
    for client in ["first", "second"] {
        let is_served = server.get(&name, None).await.is_ok();
        assert!(!is_served, "LOST: the {client} client sees a record that no sync has covered");
    }
}

#[tokio::test]
async fn after_a_kill_a_server_shows_durable_offsets() {
    let dir = LogDir::quick();
    let disk = Disk::default();
    let (name, default) = kill_before_sync(&disk, &dir);
    let gate = disk.hold_others(Call::Sync);
    let server = LocalLogSet::start(default, LocalLogSetConfig::default(), None).expect("a server");
    // The first client or a background thread begins the recovery. A second client comes while that waits for its sync.
    let mut first = Box::pin(server.get(&name, None));
    let is_first_served = (&mut first).now_or_never().is_some();
    let is_syncing = gate.wait_for(1);
    let is_second_served = server.get(&name, None).now_or_never().is_some();
    gate.open();
    assert!(is_syncing && !is_first_served && !is_second_served, "LOST: served before the sync");
    let served = first.await.expect("a log");
    assert_eq!(served.info().committed, Offset(1));
    for_each_outcome(&disk.content(), &dir, seed(), |after, outcome| {
        assert_eq!(state_of(&after.path()).expect("logs")["a"].0, [b"unsynced"], "LOST: {outcome}");
    });
    assert_eq!(&served.read(Offset(0)).await.expect("a record").value[..], b"unsynced");
}
