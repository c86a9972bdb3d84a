//! Restores the archive from each saved state, and once more while an object is lost, damaged or withheld.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, SystemTime};

use serde_json::Value;

use super::archive::{self, Archive};
use super::commands::Commands;
use super::faulty_bucket::FaultyBucket;

pub(super) struct Drill<'a> {
    pub(super) bucket: &'a FaultyBucket,
    pub(super) commands: &'a Commands,
    pub(super) archive: &'a Archive,
    /// A restored directory, which each further restore replaces.
    pub(super) dir: &'a Path,
}

#[derive(Default)]
pub(super) struct Drilled {
    pub(super) n_equal: u64,
    pub(super) n_named: u64,
}

/// Asks `date`, since the harness of power cuts has no crate for times.
fn parse_time(text: &str) -> Option<SystemTime> {
    let printed = Command::new("date").args(["-d", text, "+%s%N"]).output().ok()?.stdout;
    Some(
        SystemTime::UNIX_EPOCH
            + Duration::from_nanos(str::from_utf8(&printed).ok()?.trim().parse().ok()?),
    )
}

impl Drill<'_> {
    pub(super) fn run(&self) -> Result<Drilled, String> {
        // The workers couldn't go on without the packs of their logs.
        let folders = vec![self.archive_folder().ok_or("no archive")?, "/increments/".to_owned()];
        let mut drilled = Drilled::default();
        let verified =
            self.attempt(&["bucket", "verify", &self.bucket.url], Vec::new(), &mut drilled)?;
        let saved = verified.and_then(|it| it["saved"].as_array().cloned()).unwrap_or_default();
        for time in saved.iter().filter_map(Value::as_str) {
            self.restore(&["--at", time], Vec::new(), &mut drilled)?;
        }
        self.restore(&[], folders, &mut drilled)?;
        Ok(drilled)
    }

    fn place(&self) -> String {
        format!("--dir={}", self.dir.display())
    }

    /// The folder of the archive's packs in the bucket.
    fn archive_folder(&self) -> Option<String> {
        let mut entries = fs::read_dir(self.dir.join("logs")).ok()?.flatten();
        entries.find_map(|it| {
            Some(format!("/logs/{}/", it.file_name().to_str()?.strip_prefix("archive@")?))
        })
    }

    fn restore(
        &self,
        flags: &[&str],
        spoiled: Vec<String>,
        drilled: &mut Drilled,
    ) -> Result<(), String> {
        let _ = fs::remove_dir_all(self.dir);
        let args = [&["restore", &self.bucket.url, archive::LOG][..], flags].concat();
        let Some(restored) = self.attempt(&args, spoiled, drilled)? else { return Ok(()) };
        let time = restored["time"].as_str().and_then(parse_time);
        let found = archive::read(self.commands, &self.place())?;
        let is_compared = self.archive.see_state(&found, time.ok_or("no time")?);
        drilled.n_equal += u64::from(is_compared.map_err(|it| format!("{it}\nin {restored}"))?);
        Ok(())
    }

    /// Runs a command while an object of the `spoiled` folders fails. `None` if the command has failed for a good reason.
    fn attempt(
        &self,
        args: &[&str],
        spoiled: Vec<String>,
        drilled: &mut Drilled,
    ) -> Result<Option<Value>, String> {
        let n_deletions = self.bucket.n_deletions();
        let (result, victim) =
            self.bucket.with_spoiled(spoiled, || self.commands.try_run(&self.place(), args));
        match result {
            Ok(printed) => serde_json::from_str(&printed).map_err(|it| format!("{it}: {printed}")),
            Err(error) if victim.is_some_and(|name| error.contains(&name)) => {
                drilled.n_named += 1;
                Ok(None)
            }
            // A commit that was under way has dropped the state, or that is older than the archive.
            Err(error) if error.contains("no backup as old") || error.contains("no_such_log") => {
                Ok(None)
            }
            Err(_) if self.bucket.n_deletions() > n_deletions => Ok(None),
            Err(error) => Err(format!("UNNAMED: {error}")),
        }
    }
}
