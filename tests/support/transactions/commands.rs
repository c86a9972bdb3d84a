//! Readers that use the command line: on a directory, on a server over gRPC, and on a restored backup.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::Path;
use std::process::{self, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, fs};

use serde_json::Value;

use super::{GROUP, Ledger, N_WORKERS, Output, Reading, Workload, input_of};

const JSON: &str = "--output=json";
const INCOMPLETE: &str = "incomplete_copy";

/// How often a reader starts again if retention overtakes it.
const N_ATTEMPTS: usize = 3;

/// The program, and where it finds the logs.
#[derive(Clone, Copy)]
pub(crate) struct Source<'a> {
    program: &'a OsStr,
    flag: [&'a OsStr; 2],
}

impl<'a> Source<'a> {
    pub(crate) fn directory(program: &'a OsStr, dir: &'a Path) -> Source<'a> {
        Source { program, flag: ["--dir".as_ref(), dir.as_os_str()] }
    }

    pub(crate) fn server(program: &'a OsStr, address: &'a str) -> Source<'a> {
        Source { program, flag: ["--server".as_ref(), address.as_ref()] }
    }

    /// Returns the output of a command; or, if it fails, all that it printed.
    fn run(self, args: &[&str]) -> Result<String, String> {
        let mut command = Command::new(self.program);
        command.args(args).args(self.flag).env_remove("PROGLOG_DIR").stdin(Stdio::null());
        let output = command.output().map_err(|error| format!("can't run proglog: {error}"))?;
        let [out, error] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
        if output.status.success() {
            return Ok(out.into_owned());
        }
        Err(format!("{args:?} {:?}, {}: {out}{error}", self.flag, output.status))
    }

    /// Reads an output from its start.
    fn read(self, output: Output, since: u64) -> Result<Reading, String> {
        let lines = self.run(&["read", "--log", output.topic(), "--format=%o %v", JSON])?;
        // Retention may have moved the start meanwhile, but the reader has passed everything from the new one on.
        let info = self.run(&["info", "--log", output.topic(), JSON])?;
        let info: Value = serde_json::from_str(&info).map_err(|error| error.to_string())?;
        let lowest = info["lowest_offset"].as_u64().ok_or_else(|| format!("no offset: {info}"))?;
        // Only a server reads evicted records.
        let first_local = info["first_local_offset"].as_u64().filter(|_| self.flag[0] == "--dir");
        let lowest = first_local.unwrap_or(lowest);
        let parse = |line: &str| {
            let (offset, value) = line.split_once(' ')?;
            Some((offset.parse().ok()?, value.to_owned()))
        };
        let values: Option<BTreeMap<u64, String>> = lines.lines().map(parse).collect();
        let values = values.ok_or_else(|| format!("no offsets and values: {lines}"))?;
        // A node's catalog may be older than its log, so that `read` stops before the next offset that `info` shows.
        let end = values.last_key_value().map_or(lowest, |(last, _)| last + 1);
        let reader = format!("`read {:?}`", self.flag);
        Ok(Reading { reader, output, since, offsets: lowest..end, values })
    }

    /// Shows both outputs to the checker. An error means that a command has failed.
    pub(crate) fn show_to(self, workload: &Workload) -> Result<(), String> {
        Output::BOTH.into_iter().try_for_each(|output| {
            let since = workload.ledger().n_acknowledged();
            let reading = self.read(output, since)?;
            workload.ledger().see(&reading);
            Ok(())
        })
    }

    /// Like [`Source::show_to`] for a running server, whose retention may overtake a reader.
    pub(crate) fn show_running_to(self, workload: &Workload) -> Result<(), String> {
        (1..N_ATTEMPTS)
            .fold(self.show_to(workload), |shown, _| shown.or_else(|_| self.show_to(workload)))
    }

    /// Shows the offsets of a stopped standalone server to the checker. Its transactions may still commit later.
    pub(crate) fn show_offsets_to(self, workload: &Workload) -> Result<(), String> {
        for (worker, offset) in self.offsets()?.into_iter().enumerate() {
            let mut ledger = workload.ledger();
            let has_moved = offset != ledger.positions()[worker];
            ledger.see_offset(worker, offset, has_moved);
        }
        Ok(())
    }

    fn offsets(self) -> Result<[u64; N_WORKERS], String> {
        let mut offsets = [0; N_WORKERS];
        for (worker, offset) in offsets.iter_mut().enumerate() {
            let lines = match self.run(&["cursors", "list", "--log", &input_of(worker), JSON]) {
                Err(error) if error.contains("no_such_log") => continue,
                lines => lines?,
            };
            let mut cursors =
                lines.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            let cursor = cursors.find(|cursor| cursor["name"] == GROUP);
            *offset = cursor.and_then(|cursor| cursor["offset"].as_u64()).unwrap_or(0);
        }
        Ok(offsets)
    }

    /// Accepts what a crash leaves, for which the exit code is 7.
    pub(crate) fn verify(self) -> Result<(), String> {
        match self.run(&["verify", "--all"]) {
            Err(error) if !error.contains("exit status: 7:") => Err(error),
            _ => Ok(()),
        }
    }

    /// Continues the backup in `dest`. Returns false if retention or compaction has overtaken it.
    pub(crate) fn back_up(self, dest: &Path) -> Result<bool, String> {
        // A node's directory can't be the source of `--prune`, which a first pass doesn't need.
        let args = ["backup", &dest.to_string_lossy(), JSON, "--prune"];
        match self.run(&args[..3 + usize::from(dest.exists())]) {
            Err(error) if error.contains("backup_gap") || error.contains(INCOMPLETE) => Ok(false),
            done => done.map(|_| true),
        }
    }

    pub(crate) fn restore(self, backup: &Path) -> Result<(), String> {
        self.run(&["restore", &backup.to_string_lossy(), JSON]).map(drop)
    }
}

/// Restores a backup, and checks that it has each transaction whole or not at all, and at least those that led to the
/// offsets `at_least`. Returns the history of the backup; `None` if that is empty, or says that it is incomplete.
pub(crate) fn check_backup(
    program: &OsStr,
    backup: &Path,
    workload: &Workload,
    at_least: [u64; N_WORKERS],
) -> Result<Option<Ledger>, String> {
    static N_RESTORES: AtomicU64 = AtomicU64::new(0);
    let number = N_RESTORES.fetch_add(1, Ordering::Relaxed);
    let dir = env::temp_dir().join(format!("proglog-restored-{}-{number}", process::id()));
    let restored = Source::directory(program, &dir);
    let checked = match restored.restore(backup) {
        Err(error) if error.contains(INCOMPLETE) || error.contains("no_such_log") => Ok(None),
        done => done.and_then(|()| check_restored(restored, workload, at_least)).map(Some),
    };
    let _ = fs::remove_dir_all(&dir);
    checked.map_err(|error| format!("{error}\nin a restore of {}", backup.display()))
}

/// Like [`check_backup`], for a directory that is restored already.
pub(crate) fn check_restored(
    restored: Source<'_>,
    workload: &Workload,
    at_least: [u64; N_WORKERS],
) -> Result<Ledger, String> {
    let offsets = restored.offsets()?;
    if offsets.iter().zip(at_least).any(|(offset, least)| *offset < least) {
        return Err(format!("LOST: the offsets are {offsets:?}, below {at_least:?}"));
    }
    let mut ledger = workload.ledger().rewound(offsets);
    for output in Output::BOTH {
        let reading = restored.read(output, u64::MAX)?;
        ledger.see(&Reading { offsets: reading.offsets.start..u64::MAX, ..reading });
    }
    ledger.check().map(|()| ledger)
}
