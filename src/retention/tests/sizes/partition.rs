//! A real partition with a size limit, which a test packs, copies and trims step by step.

use std::sync::Arc;

use prost::encoding::encode_varint;
use tempfile::TempDir;

use crate::log::copies::backup::{BackupDir, LogCopy};
use crate::log::copies::bucket::{PackBuilder, PackInfo, PackReader};
use crate::log::fs::OsFileSystem;
use crate::log::{
    Append, Baselines, BatchCodec, Catalog, Change, Log, LogConfig, LogEntry, LogName, LogSet,
    LogSettings, NewRecord, Offset, Origin, PackOptions, SettingsChange, StorableRecords,
    SyncPolicy, TopicAction, TopicChange, Waiting, WriteBuffer,
};
use crate::retention::size::SizeRule;

pub(super) struct Partition {
    pub(super) log: Log,
    catalog: Arc<Catalog>,
    /// The packs of the evicted records.
    evicted: Vec<(PackInfo, Vec<u8>)>,
    dir: TempDir,
}

fn name() -> LogName {
    LogName::new("t").unwrap()
}

/// Each roll syncs, which is quick only in memory.
fn new_dir() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn open_set(dir: &TempDir) -> LogSet {
    LogSet::open(dir.path(), LogConfig::default()).unwrap()
}

impl Partition {
    /// The topic names no codec, so copies of its batches get small blocks, and are as inflated as they can be.
    pub(super) fn create(settings: LogSettings, is_kafkas_limit: bool) -> Partition {
        let dir = new_dir();
        let mut change =
            TopicChange::new(&name(), TopicAction::Create { n_partitions: 1, settings });
        if is_kafkas_limit {
            let limit = settings.retain_bytes.map(|limit| limit.to_string());
            change.definition.texts.insert("retention.bytes".to_owned(), limit);
        }
        open_set(&dir).change_topic(&change).unwrap();
        open_set(&dir).catalog().file.change(Change::SetBaselines(Baselines::default())).unwrap();
        Partition::open(dir, Vec::new())
    }

    fn open(dir: TempDir, evicted: Vec<(PackInfo, Vec<u8>)>) -> Partition {
        let logs = open_set(&dir);
        let catalog = logs.list().unwrap();
        let entry = catalog.get(&name()).unwrap();
        let config = LogConfig { sync: SyncPolicy::Never, ..LogConfig::default() };
        let log = logs.open_entry(entry, entry.settings.apply_to(&config)).unwrap();
        Partition { log, catalog, evicted, dir }
    }

    pub(super) fn entry(&self) -> &LogEntry {
        self.catalog.get(&name()).unwrap()
    }

    pub(super) fn is_compressed(&self) -> bool {
        self.entry().settings.compress == Some(true)
    }

    pub(super) fn baselines(&self) -> Baselines {
        self.catalog.baselines.clone().unwrap()
    }

    /// Restarts with these settings.
    pub(super) fn restart(self, settings: LogSettings) -> Partition {
        let change = SettingsChange::from_fn(|key| {
            let number = settings.number(key);
            (number != self.entry().settings.number(key)).then_some(number)
        });
        let configure = Change::Configure { name: name(), id: self.entry().id, change };
        let change = Change::All(vec![configure, Change::SetBaselines(self.baselines())]);
        let Partition { log, dir, evicted, .. } = self;
        drop(log);
        open_set(&dir).catalog().file.change(change).unwrap();
        Partition::open(dir, evicted)
    }

    /// Applies what the `leader` has stored in the catalog. Both nodes have created their logs with ids of their own.
    pub(super) fn catch_up_with(mut self, leader: &Partition) -> Partition {
        self.store(leader.catalog.waiting(leader.entry().id));
        self.restart(leader.entry().settings)
    }

    fn store(&mut self, waiting: Waiting) {
        let mut baselines = self.baselines();
        baselines.put_waiting(self.entry().id, waiting);
        Arc::make_mut(&mut self.catalog).baselines = Some(baselines);
    }

    pub(super) fn append(&self, key: &[u8], value: &[u8]) {
        self.log
            .append(&Append::new(&[NewRecord { key: Some(key), ..NewRecord::new(value) }]))
            .unwrap();
    }

    /// Appends the same value under each key, as one stored batch. Returns the size that its producer has sent.
    pub(super) fn append_batch(&self, keys: &[Vec<u8>], value: &[u8]) -> u64 {
        let put_bytes = |bytes: &[u8], out: &mut Vec<u8>| {
            encode_varint(2 * bytes.len() as u64, out);
            out.extend(bytes);
        };
        let mut plain = Vec::new();
        for (number, key) in (0..).zip(keys) {
            let mut fields = vec![0, 0];
            encode_varint(2 * number, &mut fields);
            put_bytes(key, &mut fields);
            put_bytes(value, &mut fields);
            fields.push(0);
            put_bytes(&fields, &mut plain);
        }
        let sent = ::zstd::bulk::compress(&plain, 3).unwrap();
        let records = StorableRecords::check(BatchCodec::Zstd, &sent, &plain, 1).unwrap();
        let origin =
            Origin { producer: None, transaction: 0, keeps_times: true, keeps_arrivals: false };
        let mut results = self.log.append_with(&mut WriteBuffer::default(), |group| {
            group.add_storable(&records, origin);
        });
        results.remove(0).unwrap();
        sent.len() as u64
    }

    pub(super) fn pack(&self, may_compact: bool) {
        let options = self.entry().settings.pack_options(self.is_compressed(), None, 1 << 20);
        let is_young = self.entry().settings.compact_min_lag.is_some();
        let compact = options.compact && may_compact && !is_young;
        let compress_to = self.catalog.waiting(self.entry().id).compress_to;
        let layout = self.catalog.pack_layout(self.entry());
        self.log.pack(&PackOptions { compact, compress_to, layout, ..options }).unwrap();
    }

    pub(super) fn start(&self) -> Offset {
        self.evicted.first().map_or(self.log.lowest_offset(), |(pack, _)| pack.base)
    }

    pub(super) fn enforce_limit(&mut self) {
        let settings = self.entry().settings;
        let stored = self.catalog.waiting(self.entry().id);
        let waiting = stored.follow(&settings, self.is_compressed(), self.log.next_offset());
        self.store(waiting);
        let limit = settings.retain_bytes.unwrap();
        let mut rule = SizeRule::of(&self.catalog, self.entry(), limit, waiting, false);
        if settings.compact_min_lag.is_some() {
            rule.pending.compacts_before = Offset(0);
        }
        let evicted = self.evicted.iter().map(|(pack, _)| pack.size());
        let keep_from = rule.keep_from(&Vec::from_iter(evicted.chain(self.log.segment_sizes())));
        self.evicted.retain(|(pack, _)| pack.end > keep_from);
        self.log.truncate_before(keep_from).unwrap();
    }

    /// Moves each segment into a bucket's pack.
    pub(super) fn evict(&mut self) {
        self.log.seal().unwrap();
        for segment in self.log.segments().iter().filter(|it| it.base_offset < it.next_offset) {
            let mut pack =
                PackBuilder::new(segment.base_offset, self.catalog.pack_layout(self.entry()), 0);
            while pack.end() < segment.next_offset {
                pack.add(&self.log.read_frames(pack.end()..segment.next_offset).unwrap()).unwrap();
            }
            self.evicted.push(pack.finish().unwrap());
        }
        self.log.truncate_before(self.log.next_offset()).unwrap();
    }

    /// Copies the evicted and the local records into a new directory. Backups, restores and new nodes all do that
    /// through the same receiver.
    pub(super) fn copy(self) -> Partition {
        let dir = new_dir();
        let backup = BackupDir::open_on(Arc::new(OsFileSystem), dir.path(), Offset(0)).unwrap();
        backup.add_baselines(&self.baselines().of_one(self.entry().id)).unwrap();
        backup.create(self.entry(), self.start()).unwrap();
        let mut copy = backup.open_log(self.entry()).unwrap();
        copy.use_small_blocks();
        self.send_to(&mut copy);
        copy.finish().unwrap();
        backup.update(std::slice::from_ref(self.entry()), None).unwrap();
        backup.mark_complete().unwrap();
        drop(backup);
        Partition::open(dir, Vec::new())
    }

    fn send_to(&self, copy: &mut LogCopy) {
        for (info, bytes) in &self.evicted {
            let pack = PackReader::open("pack".into(), info, Arc::new(bytes.clone())).unwrap();
            pack.for_each(info.offsets(), |frames| copy.append(&frames).map(drop)).unwrap();
        }
        while copy.offsets().end < self.log.next_offset() {
            // Odd ranges split batches and packs.
            let start = copy.offsets().end;
            let end = start.plus(37).min(self.log.next_offset());
            copy.append(&self.log.read_frames(start..end).unwrap()).unwrap();
        }
    }
}
