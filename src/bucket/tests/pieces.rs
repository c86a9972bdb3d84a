//! Reads of packs through the cache of pieces. Time is paused, so it passes only while a read waits for it.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use tempfile::TempDir;
use tokio::time::{Instant, sleep};

use crate::bucket::memory::{Fault, MemoryBucket};
use crate::bucket::{PieceCache, PieceFile, ReadPattern};
use crate::log::copies::bucket::testing::{TIME_US, pack};
use crate::log::copies::bucket::{PackBytes, StoredPack};
use crate::log::{CommittedLog, Log, LogConfig, LogError, LogId, ObjectId, Offset};

const LOG: LogId = LogId(0xA1);
const MIB: u64 = 1 << 20;
const PIECE_BYTES: u64 = MIB / 4;

/// A record of this size fills a block.
const VALUE_BYTES: u64 = 33 << 10;

/// A bucket, and a server's cache of it.
struct Scene {
    memory: MemoryBucket,
    cache: Arc<PieceCache>,
    /// The most that the cache has had at the end of an attempt.
    peak_bytes: Cell<u64>,
    local: Log,
    _dir: TempDir,
}

/// Bytes that don't compress.
fn noise(n_bytes: u64) -> Vec<u8> {
    let mut bytes = vec![0; n_bytes as usize];
    fastrand::Rng::with_seed(1).fill(&mut bytes);
    bytes
}

/// Lets the downloads that have begun end.
async fn settle() {
    sleep(Duration::from_millis(1)).await;
}

impl Scene {
    fn new(cache_bytes: u64) -> Scene {
        let memory = MemoryBucket::default();
        let cache = PieceCache::new(memory.client(), cache_bytes);
        let dir = tempfile::tempdir().unwrap();
        let local = Log::open(dir.path(), LogConfig::default()).unwrap();
        Scene { memory, cache, peak_bytes: Cell::new(0), local, _dir: dir }
    }

    fn add_values(&self, values: &[&[u8]]) -> StoredPack {
        let (info, bytes) = pack(0, values);
        let stored = StoredPack { id: ObjectId::new(1), info };
        self.edit(&stored, |_| Some(bytes));
        stored
    }

    fn add(&self, n_records: usize) -> StoredPack {
        self.add_values(&vec![&noise(VALUE_BYTES)[..]; n_records])
    }

    fn edit(&self, pack: &StoredPack, edit: impl FnOnce(Vec<u8>) -> Option<Vec<u8>>) {
        self.memory.edit(&pack.key(LOG).to_string(), edit);
    }

    fn n_requests(&self) -> u64 {
        self.cache.bucket.counts().0[0].1
    }

    fn attempt<T>(
        &self,
        pack: &StoredPack,
        work: impl FnOnce(&CommittedLog) -> Result<T, LogError>,
    ) -> (Arc<PieceFile>, Result<T, LogError>) {
        let file = PieceFile::new(&self.cache, LOG, pack);
        let local = self.local.committed();
        let result = file.open().and_then(|reader| reader.read(pack.info.offsets(), &local, work));
        self.peak_bytes.set(self.peak_bytes.get().max(self.cache.n_bytes()));
        (file, result)
    }

    /// Makes one attempt that has to miss a piece, and doesn't come back for it.
    async fn begin(&self, pack: &StoredPack) {
        let (file, result) = self.attempt(pack, |log| log.read(Offset(0)));
        file.after_failure(result.unwrap_err()).unwrap();
        settle().await;
    }

    /// Repeats attempts as a cold read does.
    async fn run<T>(
        &self,
        (pack, access): (&StoredPack, ReadPattern),
        work: impl Fn(&CommittedLog) -> Result<T, LogError>,
    ) -> Result<T, LogError> {
        for _ in 0..1000 {
            match self.attempt(pack, &work) {
                (file, Ok(result)) => {
                    file.after_success(access);
                    return Ok(result);
                }
                (file, Err(error)) => file.after_failure(error)?.wait().await,
            }
        }
        panic!("the read makes no progress")
    }

    async fn read(&self, pack: &StoredPack, offset: u64) -> Result<Vec<u8>, LogError> {
        let record = self.run((pack, ReadPattern::Random), |log| log.read(Offset(offset))).await?;
        assert_eq!(record.offset, Offset(offset));
        Ok(record.value)
    }

    async fn read_in_sequence(&self, pack: &StoredPack, offset: u64) {
        self.run((pack, ReadPattern::Sequential), |log| log.read(Offset(offset))).await.unwrap();
        settle().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_piece_yields_neither_bytes_nor_the_end_of_the_file() {
    let scene = Scene::new(MIB);
    let pack = scene.add(20);
    let file = PieceFile::new(&scene.cache, LOG, &pack);
    for position in [0, PIECE_BYTES, pack.info.n_bytes - 16] {
        let read = file.read_at(&mut [0; 16], position);
        assert!(read.is_err(), "a MISSING piece is read: {read:?}");
    }
    assert_eq!(file.read_at(&mut [0; 16], pack.info.n_bytes).unwrap(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_scan_that_meets_a_missing_piece_reports_neither_damage_nor_the_end() {
    let scene = Scene::new(MIB);
    let pack = scene.add(20);
    scene.read(&pack, 0).await.unwrap();
    let (_, scanned) = scene.attempt(&pack, |log| {
        let mut scan = log.scan(Offset(0))?;
        while scan.next_record().transpose()?.is_some() {}
        Ok(scan.position())
    });
    assert!(matches!(scanned, Err(LogError::Io { .. })), "{scanned:?}");
}

/// The manifest is the fourth request.
#[tokio::test(start_paused = true)]
async fn a_random_record_takes_at_most_three_requests_for_its_pack() {
    let mut scene = Scene::new(MIB);
    let pack = scene.add(40);
    let value = noise(VALUE_BYTES);
    for offset in 0..40 {
        scene.cache = PieceCache::new(scene.memory.client(), MIB);
        assert!(scene.read(&pack, offset).await.unwrap() == value);
        assert!(scene.n_requests() <= 3, "offset {offset}: {}", scene.n_requests());
        assert!(scene.cache.n_bytes() <= 2 * PIECE_BYTES + (16 << 10), "offset {offset}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_small_pack_takes_one_request_for_all_readers() {
    let scene = Scene::new(MIB);
    let pack = scene.add(6);
    scene.memory.set_faults(|_, _| Some(Fault::Delay(Duration::from_millis(50))));
    tokio::try_join!(scene.read(&pack, 0), scene.read(&pack, 5)).unwrap();
    scene.read(&pack, 3).await.unwrap();
    assert_eq!(scene.n_requests(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_search_by_time_finds_its_offset_in_pieces() {
    let scene = Scene::new(MIB);
    let pack = scene.add(100);
    for offset in [77, 0, 99, 31] {
        let found =
            scene.run((&pack, ReadPattern::Random), |log| log.offset_at_time(TIME_US + offset));
        assert_eq!(found.await.unwrap(), Offset(offset));
    }
}

#[tokio::test(start_paused = true)]
async fn read_ahead_grows_to_8_mib_and_downloads_each_byte_once() {
    let scene = Scene::new(128 * MIB);
    let pack = scene.add(600);
    let mut most_ahead = 0;
    for offset in 0..600 {
        scene.read_in_sequence(&pack, offset).await;
        let ahead = scene.memory.downloaded_bytes() - (offset + 1) * VALUE_BYTES;
        assert!(offset > 0 || ahead < 2 * PIECE_BYTES, "it begins with {ahead} bytes");
        most_ahead = most_ahead.max(ahead);
    }
    assert!((8 * MIB..8 * MIB + 2 * PIECE_BYTES).contains(&most_ahead), "{most_ahead}");
    assert_eq!(scene.memory.downloaded_bytes(), pack.info.n_bytes);
    assert!(scene.n_requests() <= 16, "{} requests for 78 pieces", scene.n_requests());
}

#[tokio::test(start_paused = true)]
async fn the_cache_stays_within_its_limit() {
    let scene = Scene::new(MIB);
    let pack = scene.add(100);
    for offset in 0..100 {
        scene.read_in_sequence(&pack, offset).await;
    }
    assert_eq!(scene.memory.downloaded_bytes(), pack.info.n_bytes);
    for number in 0..100 {
        scene.read(&pack, number * 37 % 100).await.unwrap();
    }
    assert!(scene.peak_bytes.get() <= MIB, "{}", scene.peak_bytes.get());
}

#[tokio::test(start_paused = true)]
async fn the_least_recently_used_piece_is_displaced() {
    let scene = Scene::new(MIB);
    let packs = [6; 6].map(|n_records| scene.add(n_records));
    // The cache has room for five of these packs.
    for number in [0, 1, 2, 3, 4, 0, 5, 0, 2, 3, 4] {
        scene.read(&packs[number], 0).await.unwrap();
    }
    assert_eq!(scene.n_requests(), 6);
    scene.read(&packs[1], 0).await.unwrap();
    assert_eq!(scene.n_requests(), 7);
}

#[tokio::test(start_paused = true)]
async fn a_delivered_piece_makes_room_for_another_reader_at_once() {
    let scene = Scene::new(MIB);
    let started = Instant::now();
    for _ in 0..8 {
        scene.read_in_sequence(&scene.add(20), 0).await;
    }
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
}

/// Begins to read packs until the cache is full of unread pieces. Returns the first of them, and one that has to wait.
async fn fill_with_unread_pieces(scene: &Scene) -> (StoredPack, StoredPack) {
    let packs = [6; 7].map(|n_records| scene.add(n_records));
    for pack in &packs {
        scene.begin(pack).await;
    }
    assert_eq!(scene.n_requests(), 6);
    (packs[0], packs[6])
}

#[tokio::test(start_paused = true)]
async fn a_download_waits_until_an_unread_piece_has_been_read() {
    let scene = Scene::new(MIB);
    let (first, waiting) = fill_with_unread_pieces(&scene).await;
    sleep(Duration::from_secs(9)).await;
    scene.begin(&waiting).await;
    scene.read(&first, 0).await.unwrap();
    assert_eq!(scene.n_requests(), 6);
    scene.begin(&waiting).await;
    assert_eq!(scene.n_requests(), 7);
}

#[tokio::test(start_paused = true)]
async fn a_piece_that_nobody_reads_is_kept_for_ten_seconds() {
    let scene = Scene::new(MIB);
    let started = Instant::now();
    let (_, waiting) = fill_with_unread_pieces(&scene).await;
    scene.read(&waiting, 0).await.unwrap();
    assert_eq!(started.elapsed().as_secs(), 10);
    assert!(scene.cache.n_bytes() <= MIB);
}

#[tokio::test(start_paused = true)]
async fn a_read_does_not_wait_for_its_own_pieces_when_they_fill_the_cache_exactly() {
    // The table of a pack counts for 16 KiB.
    let scene = Scene::new(16 << 10);
    let started = Instant::now();
    scene.read(&scene.add(20), 0).await.unwrap();
    assert_eq!(started.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn blocks_that_exceed_the_cache_are_read_one_at_a_time_in_few_requests() {
    let scene = Scene::new(MIB);
    let value = noise(4 * MIB);
    let packs = [(); 2].map(|()| scene.add_values(&[&value]));
    let started = Instant::now();
    let (one, other) =
        tokio::try_join!(scene.read(&packs[0], 0), scene.read(&packs[1], 0)).unwrap();
    assert!(one == value && other == value);
    assert!(started.elapsed() < Duration::from_secs(1), "{:?}", started.elapsed());
    assert!(scene.peak_bytes.get() <= 5 * MIB + PIECE_BYTES, "{}", scene.peak_bytes.get());
    assert!(scene.n_requests() <= 16, "{}", scene.n_requests());
    scene.read(&scene.add(1), 0).await.unwrap();
    assert!(scene.cache.n_bytes() <= MIB);
}

#[tokio::test(start_paused = true)]
async fn at_most_32_requests_run_at_a_time() {
    let scene = Scene::new(MIB);
    scene.memory.set_faults(|_, _| Some(Fault::Delay(Duration::from_secs(1))));
    for _ in 0..40 {
        scene.begin(&scene.add_values(&[b"value"])).await;
    }
    assert_eq!(scene.n_requests(), 32);
    sleep(Duration::from_secs(1)).await;
    assert_eq!(scene.n_requests(), 40);
}

#[tokio::test(start_paused = true)]
async fn a_failed_download_is_reported_for_a_second_and_then_repeated() {
    let scene = Scene::new(MIB);
    let pack = scene.add(1);
    scene.memory.set_faults(|_, _| Some(Fault::Fail(Duration::ZERO)));
    for _ in 0..2 {
        let read = scene.read(&pack, 0).await;
        assert!(matches!(read, Err(LogError::BucketUnavailable { .. })), "{read:?}");
        scene.memory.set_faults(|_, _| None);
    }
    sleep(Duration::from_secs(1)).await;
    scene.read(&pack, 0).await.unwrap();
    assert_eq!(scene.n_requests(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_pack_that_is_lost_cut_short_or_replaced_is_corrupt() {
    let scene = Scene::new(MIB);
    type Edit = fn(Vec<u8>) -> Option<Vec<u8>>;
    let edits: [Edit; 4] = [
        |_| None,
        |bytes| Some(bytes[..bytes.len() - 1].to_vec()),
        |bytes| Some(bytes[..1000].to_vec()),
        |_| Some(pack(0, &[&noise(VALUE_BYTES)[..]; 21]).1),
    ];
    for edit in edits {
        let pack = scene.add(20);
        scene.edit(&pack, edit);
        let read = scene.read(&pack, 0).await.map(drop);
        let path = pack.key(LOG).path("s3://memory/test");
        assert!(matches!(&read, Err(LogError::Corrupt(it)) if it.path == path), "{read:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_damaged_block_costs_only_its_own_records() {
    let scene = Scene::new(MIB);
    let pack = scene.add(20);
    scene.edit(&pack, |mut bytes| {
        bytes[PIECE_BYTES as usize] ^= 1;
        Some(bytes)
    });
    for offset in 0..20 {
        match scene.read(&pack, offset).await {
            Err(LogError::Corrupt(_)) if offset == 7 => {}
            read => assert!(read.is_ok() && offset != 7, "{offset}: {:?}", read.map(drop)),
        }
    }
}
