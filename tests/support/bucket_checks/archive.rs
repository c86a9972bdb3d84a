//! A log of plain records without a limit. Only the harness truncates it, so no loss can pass for retention.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use super::commands::Commands;
use crate::random::Random;

pub(super) const LOG: &str = "--log=archive";

const BATCH_RECORDS: u64 = 40;

/// Each append truncates this fraction of the log, which therefore settles at about 2,000 records.
const TRUNCATED_SHARE: u64 = 50;

/// How long a busy server may take from reading its clock to noting the offsets of a cut.
const CUT_TIME: Duration = Duration::from_millis(500);

/// The values of a log, by their offsets.
pub(super) type Records = BTreeMap<u64, String>;

/// What was known between two appends.
#[derive(Clone, Copy)]
struct Moment {
    time: SystemTime,
    n_sent: u64,
    start: u64,
    kept_to: u64,
}

/// What the log has to contain.
pub(super) struct Archive {
    /// The file from which `append` reads.
    input: PathBuf,
    /// False if a fault may lose acknowledged records, as a power cut does without `--fsync always`.
    keeps_appends: bool,
    /// The records that were acknowledged, or that the server has returned.
    known: Records,
    n_sent: u64,
    /// The records from `start` up to `kept_to` must be on the server's disk or in its bucket.
    start: u64,
    pub(super) kept_to: u64,
    /// The moments before and after each append since the last takeover.
    history: Vec<Moment>,
}

/// The value with this serial number. It compresses badly, so that packs grow to several pieces.
fn value_of(serial: u64) -> String {
    let mut random = Random::new(serial);
    let words =
        Vec::from_iter((0..random.within(0..=60)).map(|_| format!("{:x}", random.number())));
    format!("{serial}:{}", words.concat())
}

fn serial_of(value: &str) -> Option<u64> {
    value.split(':').next()?.parse().ok()
}

fn end_of(records: &Records) -> u64 {
    records.last_key_value().map_or(0, |(last, _)| last + 1)
}

pub(super) fn read(commands: &Commands, place: &str) -> Result<Records, String> {
    let lines = commands.run(place, &["read", LOG, "--format=%o %v"])?;
    let parse = |line: &str| {
        let (offset, value) = line.split_once(' ')?;
        Some((offset.parse().ok()?, value.to_owned()))
    };
    let records = Records::from_iter(lines.lines().filter_map(parse));
    if records.len() != lines.lines().count() {
        return Err(format!("WRONG: `read {place}` has repeated or garbled a record"));
    }
    Ok(records)
}

impl Archive {
    pub(super) const fn new(input: PathBuf, keeps_appends: bool) -> Archive {
        Archive {
            input,
            keeps_appends,
            known: Records::new(),
            n_sent: 0,
            start: 0,
            kept_to: 0,
            history: Vec::new(),
        }
    }

    pub(super) fn end(&self) -> u64 {
        end_of(&self.known)
    }

    fn now(&self) -> Moment {
        Moment {
            time: SystemTime::now(),
            n_sent: self.n_sent,
            start: self.start,
            kept_to: self.kept_to,
        }
    }

    /// Appends a batch, and truncates a little. After a failure, the log may have the batch or not.
    pub(super) fn try_append(&mut self, commands: &Commands, server: &str) -> Result<(), String> {
        self.history.push(self.now());
        let values = Vec::from_iter((self.n_sent..self.n_sent + BATCH_RECORDS).map(value_of));
        self.n_sent += BATCH_RECORDS;
        fs::write(&self.input, values.join("\n")).map_err(|error| error.to_string())?;
        let args = ["append", LOG, "--print-offsets", &self.input.to_string_lossy()];
        for (line, value) in commands.try_run(server, &args)?.lines().zip(values) {
            let offset = line.parse().map_err(|_| format!("no offset: {line}"))?;
            if self.known.insert(offset, value).is_some() {
                return Err(format!("LOST: offset {offset} of the archive was given out twice"));
            }
        }
        if self.keeps_appends {
            self.kept_to = self.end();
        }
        self.history.push(self.now());
        self.start += (self.kept_to - self.start) / TRUNCATED_SHARE;
        commands.try_run(server, &["truncate", LOG, &format!("--before={}", self.start)]).map(drop)
    }

    /// Checks that a reader got one run of offsets, with the right values, that covers the log from `start` to `end`.
    fn compare(&self, reader: &str, found: &Records, start: u64, end: u64) -> Result<(), String> {
        let first = found.keys().next().map_or(start, |first| start.min(*first));
        if let Some(offset) = (first..end.max(end_of(found))).find(|it| !found.contains_key(it)) {
            return Err(format!("LOST: {reader} lacks offset {offset} of the archive"));
        }
        // An append without a response may have taken effect.
        let is_right = |offset: &u64, value: &String| match self.known.get(offset) {
            Some(known) => known == value,
            None => serial_of(value).map(value_of).as_ref() == Some(value),
        };
        found.iter().find(|(offset, value)| !is_right(offset, value)).map_or(
            Ok(()),
            |(offset, value)| {
                Err(format!("WRONG: {reader} has {value} at offset {offset} of the archive"))
            },
        )
    }

    /// Checks all that a server has returned, which is the log's content from then on.
    pub(super) fn see_server(&mut self, found: Records) -> Result<(), String> {
        self.compare("the server", &found, self.start, self.kept_to)?;
        self.known = found;
        Ok(())
    }

    /// Checks a restore that was made before the server was last seen.
    pub(super) fn see_restore(&self, found: &Records, flushed_to: u64) -> Result<(), String> {
        if end_of(found) > self.end() {
            let ends = [end_of(found), self.end()];
            return Err(format!("AHEAD: the bucket's archive and the server's end at {ends:?}"));
        }
        self.compare("a restore", found, self.start, flushed_to)
    }

    /// Checks a restored state against the log as it was at that time. Returns `false` if that isn't known.
    pub(super) fn see_state(&self, found: &Records, time: SystemTime) -> Result<bool, String> {
        let Some(before) = self.history.iter().rfind(|it| it.time <= time) else {
            return Ok(false);
        };
        let after = self
            .history
            .iter()
            .find(|it| it.time >= time + CUT_TIME)
            .copied()
            .unwrap_or(self.now());
        if let Some((offset, _)) =
            found.iter().find(|(_, value)| serial_of(value) >= Some(after.n_sent))
        {
            return Err(format!(
                "MIXED: a saved state has offset {offset}, which was appended later"
            ));
        }
        self.compare("a saved state", found, after.start, before.kept_to).map(|()| true)
    }

    /// Forgets the records that a takeover has left behind.
    pub(super) fn rewind(&mut self, end: u64) {
        self.known.retain(|offset, _| *offset < end);
        self.start = self.start.min(end);
        self.kept_to = end;
        self.history.clear();
    }
}
