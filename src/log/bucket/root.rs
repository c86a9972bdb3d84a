//! The root of a bucket, which names the current manifest and the saved older ones. It is the only object that is
//! ever replaced.

use std::time::Duration;

use super::key::Key;
use crate::log::catalog::ObjectId;
use crate::log::catalog::codec::repeated;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::types::LogError;

/// The time between two saved manifests: an hour.
const SAVE_INTERVAL_US: u64 = 3600 * 1_000_000;

/// A manifest that is or was the current one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Committed {
    pub(crate) id: ObjectId,
    /// The time of the manifest's cut in Unix microseconds; 0 if it is from before the first cut.
    pub(crate) cut_us: u64,
    /// When the manifest was saved; 0 for the current one.
    pub(crate) saved_us: u64,
}

/// The content of the root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Root {
    pub(crate) current: Committed,
    /// The oldest first.
    pub(crate) saved: Vec<Committed>,
}

impl Root {
    /// The saved manifests, and then the current one.
    pub(crate) fn manifests(&self) -> impl Iterator<Item = &Committed> {
        self.saved.iter().chain([&self.current])
    }

    /// The cycle of the oldest manifest. The sweep deletes nothing of later cycles.
    pub(crate) fn oldest_cycle(&self) -> u64 {
        self.saved.first().unwrap_or(&self.current).id.cycle
    }

    /// The manifest with the newest cut that is no later than this time.
    pub(crate) fn at(&self, time_us: u64) -> Option<&Committed> {
        self.manifests().filter(|it| (1..=time_us).contains(&it.cut_us)).max_by_key(|it| it.cut_us)
    }

    /// The root that follows this one. It saves the manifest that it replaces if that is due, or if it `must_save`,
    /// and drops those that were saved longer ago than `keep`.
    pub(crate) fn followed_by(
        &self,
        current: Committed,
        must_save: bool,
        keep: Duration,
        now_us: u64,
    ) -> Root {
        let age_us = |saved: &Committed| now_us.saturating_sub(saved.saved_us);
        let mut saved = self.saved.clone();
        if must_save || saved.last().is_none_or(|last| age_us(last) >= SAVE_INTERVAL_US) {
            saved.push(Committed { saved_us: now_us, ..self.current });
        }
        saved.retain(|saved| Duration::from_micros(age_us(saved)) < keep);
        Root { current, saved }
    }

    pub(crate) fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(FileKind::Root, |message| {
            message.message(3, |message| write(message, &self.current));
            self.saved.iter().for_each(|saved| message.message(4, |message| write(message, saved)));
        })
    }

    /// Decodes the root of the bucket at `url`.
    pub(crate) fn decode(url: &str, bytes: &[u8]) -> Result<Root, LogError> {
        decode(bytes).map_err(|error| Key::Root.undecodable(url, error))
    }
}

fn decode(bytes: &[u8]) -> Result<Root, DecodeError> {
    let Some((message, [])) = item::split(bytes) else {
        return Err(DecodeError::Damage("its checksum is wrong"));
    };
    let root = item::decode(FileKind::Root, message, |message| {
        Ok(Root {
            current: message.message(3, read)?.ok_or(MALFORMED)?,
            saved: repeated(message, 4, read)?,
        })
    })?;
    let is_valid = root.current.id.cycle < u64::MAX
        && root.manifests().is_sorted_by(|one, next| one.id.cycle < next.id.cycle);
    is_valid.then_some(root).ok_or(MALFORMED)
}

fn write(message: &mut MessageWriter, manifest: &Committed) {
    manifest.id.write(message);
    message.number(3, manifest.cut_us);
    message.number(4, manifest.saved_us);
}

fn read(message: &mut MessageReader<'_>) -> Result<Committed, DecodeError> {
    Ok(Committed {
        id: ObjectId::read(message)?,
        cut_us: message.number(3)?,
        saved_us: message.number(4)?,
    })
}
