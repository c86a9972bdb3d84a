//! A directory with transactions, which tests of backups make without a server.

use std::path::Path;
use std::sync::Arc;

use crate::log::catalog::Edit;
use crate::log::copies::receiver::Receiver;
use crate::log::format::frame::{self, Stamp};
use crate::log::fs::FileSystem;
use crate::log::{
    CatalogReader, CursorUpdate, Frames, Log, LogConfig, LogName, LogSet, LogSettings, NewRecord,
    NumberEdit, Offset, PackOptions, SyncPolicy, TransactionOutcome,
};

/// The logs of every source. Only `kv` is compacted, and `in` has the cursor.
const LOGS: [&str; 4] = ["a", "b", "in", "kv"];

/// The logs of a transaction, each with its number.
pub(crate) type Joined = Vec<(&'static str, u64)>;

pub(crate) struct TestSource {
    dir: tempfile::TempDir,
    logs: LogSet,
}

fn name(log: &str) -> LogName {
    LogName::new(log).unwrap()
}

impl TestSource {
    pub(crate) fn new() -> TestSource {
        let source = TestSource::open(tempfile::tempdir().unwrap());
        for log in LOGS {
            let settings = LogSettings { compact: log == "kv", ..LogSettings::default() };
            source.logs.create(&name(log), settings).unwrap();
        }
        (0..9).for_each(|_| source.append("in", 0, "input"));
        source
    }

    fn open(dir: tempfile::TempDir) -> TestSource {
        let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
        TestSource { logs: LogSet::open(dir.path(), config).unwrap(), dir }
    }

    /// A copy of all files, which has its own history from here on.
    pub(crate) fn fork(&self) -> TestSource {
        let dir = tempfile::tempdir().unwrap();
        let copied =
            std::process::Command::new("cp").arg("-aT").args([self.path(), dir.path()]).status();
        assert!(copied.unwrap().success());
        TestSource::open(dir)
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    fn log(&self, log: &str) -> Log {
        self.logs.get(&name(log)).unwrap()
    }

    fn edit(&self, edits: impl IntoIterator<Item = (&'static str, NumberEdit)>) {
        let edits = edits.into_iter().map(|(log, edit)| Edit::Number(name(log), edit));
        self.logs
            .catalog()
            .file
            .update(|catalog| edits.for_each(|edit| catalog.put(edit)))
            .unwrap();
    }

    /// Appends a record in a segment of its own. Its key is the first letter of its value.
    pub(crate) fn append(&self, log: &str, transaction: u64, value: &str) {
        let mut receiver = Receiver::new(Arc::new(self.log(log)));
        let record =
            NewRecord { key: Some(&value.as_bytes()[..1]), ..NewRecord::new(value.as_bytes()) };
        let stamp = Stamp {
            offset: receiver.next(),
            timestamp_us: Some(1),
            transaction,
            ..Stamp::default()
        };
        let mut frames = Frames { starts_segment: log != "in", ..Frames::default() };
        frame::encode(&mut frames.bytes, &record, &stamp);
        receiver.append(&frames).unwrap();
        receiver.log.close().unwrap();
    }

    /// Gives a log's next number to a transaction, and returns it.
    pub(crate) fn join(&self, log: &'static str) -> u64 {
        let number = self.logs.list().unwrap().get(&name(log)).unwrap().numbers.next();
        let end = self.log(log).next_offset();
        self.edit([(log, NumberEdit::Join { number, end })]);
        number
    }

    /// Opens a transaction, and appends its record to each of these logs.
    pub(crate) fn begin(&self, logs: &[&'static str], value: &str) -> Joined {
        let join = |log: &&'static str| {
            let number = self.join(log);
            self.append(log, number, value);
            (*log, number)
        };
        logs.iter().map(join).collect()
    }

    fn end(&self, joined: &Joined, outcome: TransactionOutcome) {
        self.edit(joined.iter().map(|&(log, number)| (log, NumberEdit::Close { number, outcome })));
    }

    /// Commits a transaction, and moves the cursor of `in` by one.
    pub(crate) fn commit(&self, joined: &Joined) {
        self.end(joined, TransactionOutcome::Commit);
        let catalog = self.logs.list().unwrap();
        let input = catalog.get(&name("in")).unwrap();
        let offset = input.cursor("app").map_or(Offset(1), |cursor| cursor.offset.next());
        self.logs.catalog().set_cursor(input, CursorUpdate::new("app", offset)).unwrap();
    }

    pub(crate) fn abort(&self, joined: &Joined) {
        self.end(joined, TransactionOutcome::Abort);
    }

    /// Saves a log's outcomes, which drops old aborts, and takes the saved ones out of the catalog.
    pub(crate) fn save(&self, log: &'static str) {
        let saved = self.log(log).save_outcomes(None).unwrap();
        self.edit([(log, NumberEdit::Forget(saved))]);
    }

    pub(crate) fn truncate(&self, log: &str, offset: u64) {
        assert_eq!(self.log(log).trim(Offset(offset)).unwrap(), Offset(offset));
    }

    pub(crate) fn recreate(&self, log: &str) {
        // The log may be a new one.
        let _ = self.logs.delete(&name(log));
        self.logs.create(&name(log), LogSettings::default()).unwrap();
    }

    pub(crate) fn compact(&self) {
        let log = self.log("kv");
        log.seal().unwrap();
        log.pack(&PackOptions { compact: true, ..PackOptions::default() }).unwrap();
    }
}

/// What readers see of a directory, such as `a: x y, b: x, cursor 2`. A log's `…` means that it holds records back.
pub(crate) fn describe(fs: Arc<dyn FileSystem>, dir: &Path) -> String {
    let reader = CatalogReader::open_on(fs, dir).unwrap();
    let catalog = reader.load().unwrap();
    let mut text = String::new();
    for entry in catalog.logs().filter(|log| !log.name.is_default() && log.name != name("in")) {
        let log = reader.read(entry).unwrap();
        let mut scan = log.scan(log.lowest_offset()).unwrap();
        let mut values = String::new();
        while let Some(record) = scan.next_record() {
            values += &format!(" {}", str::from_utf8(record.unwrap().value).unwrap());
        }
        if log.next_offset() < log.append_offset() {
            values += " …";
        }
        if !values.is_empty() {
            text += &format!("{}:{values}, ", entry.name);
        }
    }
    let cursor = catalog.get(&name("in")).unwrap().cursor("app");
    format!("{text}cursor {}", cursor.map_or(Offset(0), |cursor| cursor.offset))
}

impl super::LogCopy {
    /// Lets the copy compress less well than its source, as that of a topic with many partitions may.
    pub(crate) fn use_small_blocks(&mut self) {
        self.receiver.layout = self.receiver.layout.with_small_blocks();
    }
}
