//! A compacted log: each node updates and deletes its keys, packs it, and checks what it has.

use std::sync::Arc;
use std::time::Duration;

use proglog::log::{Header, LogName, LogSettings, PackOptions};
use proglog::testing::cluster::Node;
use proglog::testing::cluster::simulation::pack;
use proglog::testing::service::{
    Batch, LogHandle, NewRecord, Offset, Record, ScanLimits, ServiceError,
};
use tokio::time::timeout;

use crate::key_updates::{self, LOG, key_at, value_at};
use crate::pace;
use crate::world::World;

const TIMEOUT: Duration = Duration::from_secs(2);

/// Runs until the clients are to stop. Calls may fail at any time.
pub(crate) async fn run(logs: Arc<Node>, world: World) {
    while world.state().is_busy {
        let number = world.state().random.number();
        pace::OTHERS.pause(Duration::from_millis(number % 1000)).await;
        let _ = timeout(TIMEOUT, step(&logs, &world, number / 1000)).await;
    }
}

async fn step(logs: &Node, world: &World, number: u64) -> Result<(), ServiceError> {
    let name = LogName::new(LOG).expect("a name");
    let log = match logs.get(&name, None).await {
        Err(error) if error.code() == "no_such_log" => {
            let mut settings = LogSettings::default();
            settings.compact = true;
            return logs.create(&name, settings).await.map(drop);
        }
        log => log?,
    };
    if number.is_multiple_of(5) {
        let mut options = PackOptions::default();
        options.compact = true;
        options.compress = number.is_multiple_of(2);
        options.retain_deletes = Some(Duration::from_secs(1));
        options.memory_bytes = 1 << 16;
        pack(logs, log.id, options).await?;
        return check(&log, world).await;
    }
    let next = log.info().next;
    let records = (next.0..=next.0 + number % 7).map(record_at).collect();
    log.append(Batch { records, expected_offset: Some(next) }).await.map(drop)
}

fn record_at(offset: u64) -> NewRecord {
    let value = value_at(offset);
    let null = || Header { name: "proglog-null-value".to_owned(), value: Vec::new() };
    let headers = Vec::from_iter(value.is_none().then(null));
    NewRecord {
        key: Some(key_at(offset).into()),
        headers,
        ..NewRecord::new(value.unwrap_or_default())
    }
}

/// Reads all in one chunk, so that no pass comes between.
async fn check(log: &LogHandle, world: &World) -> Result<(), ServiceError> {
    let limits =
        ScanLimits { end: None, max_records: 1 << 20, max_bytes: 1 << 30, skips_corrupt: false };
    let end = log.info().next;
    let chunk = log.scan(Offset(0), limits).await?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let update = |record: &Record| {
        let value = Some(text(&record.value)).filter(|value| !value.is_empty());
        (record.offset.0, text(record.key.as_deref().unwrap_or_default()), value)
    };
    // A read that fails ends a chunk early.
    if chunk.next >= end
        && let Err(wrong) = key_updates::check(chunk.records.iter().map(update), chunk.next.0)
    {
        let owners = world.state().owners.clone();
        owners.report(wrong);
    }
    Ok(())
}
