//! A restore into a standalone server whose power fails, or whose disk fills up, before each call in turn.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use super::memory_disk::{End, MemoryDisk};
use super::random::Random;
use super::{DIR, config, open, restore_source};
use crate::log::copies::restore::RestoreStep;
use crate::log::copies::restore::source::{Alterations, SourceLog};
use crate::log::{CatalogReader, Log, LogConfig, Offset, SyncPolicy};
use crate::service::{LocalLogSetConfig, Logs, ServiceError};
use crate::standalone::LocalLogSet;
use crate::wire::v1::RestoreChunk;

async fn restore(server: &Logs, dir: &CatalogReader) -> Result<(), ServiceError> {
    let catalog = dir.load()?;
    let sources = restore_source::names().map(|name| {
        let entry = catalog.get(&name).unwrap();
        SourceLog::new(
            dir,
            entry,
            dir.read(entry).unwrap().lowest_offset(),
            &Alterations::default(),
        )
        .unwrap()
    });
    let mut logs = Vec::from_iter(sources.iter().map(|source| source.restored.clone()));
    let ids = server.begin_restore(logs.clone(), false).await?;
    for ((source, log), id) in sources.iter().zip(&mut logs).zip(ids) {
        log.entry.id = id;
        let mut reader = source.open(dir, None)?;
        let mut end = Offset(0);
        while let Some((head, frames)) = reader.chunk_at(end)? {
            server.append_chunk(RestoreChunk::of(&log.entry.name, id, head, frames)).await?;
            end = head.end;
        }
    }
    server.backend.restore(RestoreStep::Publish(logs)).await
}

/// Starts a server that syncs no append by itself.
fn start(disk: &MemoryDisk) -> LocalLogSet {
    let config = LogConfig { sync: SyncPolicy::Never, ..config() };
    let log = Log::open_on(Arc::new(disk.clone()), Path::new(DIR), config).unwrap();
    LocalLogSet::start(log, LocalLogSetConfig::default(), None).unwrap()
}

/// Repeats the restore unless the topic is published, and stops the server. Then the topic has to be exact.
async fn finish(
    server: LocalLogSet,
    disk: &MemoryDisk,
    source: &CatalogReader,
    is_acknowledged: bool,
    what: &str,
) {
    match restore(server.logs(), source).await {
        Ok(()) => assert!(!is_acknowledged, "LOST after {what}"),
        Err(error) => assert_eq!(error.code(), "topic_exists", "{what}: {error}"),
    }
    server.close().await.expect(what);
    let logs = open(&disk.after(End::Killed, &mut Random::new(1)));
    assert_eq!(logs.catalog().unlisted().unwrap().len(), 0, "LEFT OVER after {what}");
    for name in restore_source::names() {
        let log = logs.get(&name).expect(what);
        let offsets = log.lowest_offset().0..log.next_offset().0;
        let values = offsets
            .clone()
            .filter_map(|offset| Some((offset, log.read(Offset(offset)).ok()?.value)));
        let expected = restore_source::content(name.partition_number(), 0);
        assert_eq!((offsets, values.collect()), expected, "HALF A TOPIC after {what}");
        assert!(logs.list().unwrap().get(&name).unwrap().cursor(restore_source::CURSOR).is_some());
    }
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_topic_is_hidden_or_exact_after_a_power_cut_at_any_call() {
    let source = restore_source::create(Arc::new(MemoryDisk::new(true)));
    for n_calls in 0.. {
        let disk = MemoryDisk::new(true).with_file_ids();
        let server = start(&disk);
        disk.end_after(n_calls);
        let is_acknowledged = restore(server.logs(), &source).await.is_ok();
        let _ = server.close().await;
        let is_last = !disk.has_ended();
        let disk = disk.after(End::PowerCut, &mut Random::new(n_calls));
        finish(
            start(&disk),
            &disk,
            &source,
            is_acknowledged,
            &format!("a power cut at call {n_calls}"),
        )
        .await;
        if is_last {
            return assert!(is_acknowledged);
        }
    }
}

#[tokio::test]
#[ignore = "slow; .ci/run runs it"]
async fn a_restore_can_be_repeated_after_a_full_disk_at_any_call() {
    let source = restore_source::create(Arc::new(MemoryDisk::new(true)));
    for n_calls in 0.. {
        let disk = MemoryDisk::new(true).with_file_ids();
        let server = start(&disk);
        let n_seen = AtomicU64::new(0);
        disk.intercept(move |call, _| {
            let is_full = call.needs_room() && n_seen.fetch_add(1, Ordering::Relaxed) >= n_calls;
            if is_full { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
        });
        let is_acknowledged = restore(server.logs(), &source).await.is_ok();
        disk.intercept(|_, _| Ok(()));
        finish(server, &disk, &source, is_acknowledged, &format!("a full disk at call {n_calls}"))
            .await;
        if is_acknowledged {
            return;
        }
    }
}
