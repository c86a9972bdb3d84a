//! Reads every object of a backup, and checks every record. It writes nothing.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::StreamExt;

use super::client::Bucket;
use super::download::{self, IncrementPack};
use super::states;
use crate::log::copies::bucket::{Manifest, PackReader, Root};
use crate::log::{Catalog, LogError, LogId, Offset};

/// What was read.
#[derive(Debug)]
pub(crate) struct Verified {
    pub(crate) root: Root,
    pub(crate) manifest: Manifest,
    pub(crate) catalog: Arc<Catalog>,
    /// The missing and the damaged objects.
    pub(crate) damage: Vec<LogError>,
}

/// Verifies the current manifest, or the newest one up to a time. `progress` gets the size of each object.
pub(crate) async fn verify(
    bucket: &Arc<Bucket>,
    at_us: Option<u64>,
    progress: &dyn Fn(u64),
) -> Result<Verified, LogError> {
    let root = download::root(bucket).await?.root;
    let chosen = states::choose(bucket, &root, at_us, states::Purpose::Reading).await?;
    let manifest = bucket.manifest(chosen).await?;
    let catalog = download::catalog(bucket, &manifest)?;

    let mut damage = Vec::new();
    for (id, log) in &manifest.logs {
        let mut packs = download::packs(bucket, *id, &log.copy.packs);
        for stored in &log.copy.packs {
            note(packs.next().await.map_or(Ok(()), |pack| read_all(&pack?)), &mut damage)?;
            progress(stored.info.n_bytes);
        }
    }

    let mut ends =
        BTreeMap::from_iter(manifest.logs.iter().map(|(id, log)| (*id, log.copy.packed_to())));
    let mut increments = download::increments(bucket, &manifest, None);
    let n_damaged = damage.len();
    for stored in &manifest.increments {
        let extended = increments.next().await.map_or(Ok(()), |packs| extend(&mut ends, &packs?));
        note(extended, &mut damage)?;
        progress(stored.n_bytes);
    }

    if damage.len() == n_damaged && manifest.logs.iter().any(|(id, log)| ends[id] < log.copy.end) {
        damage.push(download::lacks_records(bucket, &manifest));
    }
    Ok(Verified { root, manifest, catalog, damage })
}

fn read_all(pack: &PackReader) -> Result<(), LogError> {
    pack.for_each(Offset(0)..Offset(u64::MAX), |_| Ok(()))
}

/// Checks the packs of an increment, and moves the end of each log that one of them continues.
fn extend(ends: &mut BTreeMap<LogId, Offset>, packs: &[IncrementPack]) -> Result<(), LogError> {
    for pack in packs {
        read_all(&pack.reader)?;
        if let Some(end) = ends.get_mut(&pack.log).filter(|end| pack.info.offsets().contains(end)) {
            *end = pack.info.end;
        }
    }
    Ok(())
}

/// Adds damage to the list. A failed request says nothing about an object, and ends the check.
fn note(result: Result<(), LogError>, damage: &mut Vec<LogError>) -> Result<(), LogError> {
    match result {
        Err(error @ (LogError::Corrupt(_) | LogError::BucketDamaged { .. })) => damage.push(error),
        other => other?,
    }
    Ok(())
}
