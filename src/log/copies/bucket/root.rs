//! The root of a bucket, which names the current manifest and the saved older ones. It is the only object that is
//! ever replaced.
//!
//! A *state* is a manifest that has finished a cut, and only a state can be restored. The other manifests of a cut mix
//! the previous catalog with newer records, so the root keeps the newest state for as long as one of them is current.

use std::time::Duration;

use super::key::ObjectKey;
use crate::log::catalog::ObjectId;
use crate::log::format::item::{self, FileKind};
use crate::log::format::message::{DecodeError, MALFORMED, MessageReader, MessageWriter};
use crate::log::types::LogError;

const SECOND_US: u64 = 1_000_000;

/// The time between two saved manifests: an hour.
const SAVE_INTERVAL_US: u64 = 3600 * SECOND_US;

/// How many extra states are kept after each hourly one. With a commit a minute, these are all. The first ones are
/// kept, because only the state before the first of many deletions has all that they have removed.
const N_FIRST_EXTRA_STATES: usize = 60;

/// How many of the newest extra states are kept in any case.
const N_NEWEST_EXTRA_STATES: usize = 24;

/// The microseconds of `saved_us` that mark an extra state. The root has no field for that.
const EXTRA_MARK_US: u64 = SECOND_US - 1;

/// A smaller difference between the clock and the measured time is no jump, so a quick restart counts as time.
const MIN_JUMP_US: u64 = 60 * SECOND_US;

/// What a new root saves of the one that it replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Save {
    /// The newest state, if an hour has passed since the last one.
    Hourly,
    /// The newest state. Unless an hourly one is due, it becomes an *extra* state, whose number is limited.
    Extra,
    /// The newest state and the current manifest.
    Always,
}

/// A manifest that is or was the current one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Committed {
    pub(crate) id: ObjectId,
    /// The time of the manifest's cut in Unix microseconds; 0 if it is no state.
    pub(crate) cut_us: u64,
    /// When the manifest was saved, or 0 if it is only kept as the newest state. For the current manifest, when it was
    /// committed, or 0 in a root of version 0.1.3.
    pub(crate) saved_us: u64,
}

impl Committed {
    const fn is_state(&self) -> bool {
        self.cut_us > 0
    }

    const fn is_extra(&self) -> bool {
        self.saved_us % SECOND_US == EXTRA_MARK_US
    }

    const fn save(&mut self, now_us: u64) {
        self.saved_us = now_us;
        if self.is_extra() {
            self.saved_us -= 1;
        }
    }

    const fn save_as_extra(&mut self, now_us: u64) {
        self.saved_us = (now_us - now_us % SECOND_US).saturating_add(EXTRA_MARK_US);
    }
}

/// The content of the root.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Root {
    pub(crate) current: Committed,
    /// The oldest first.
    pub(crate) saved: Vec<Committed>,
}

impl Root {
    /// The root of a new backup.
    pub(crate) const fn first(current: Committed, now_us: u64) -> Root {
        Root { current: Committed { saved_us: now_us, ..current }, saved: Vec::new() }
    }

    /// The saved manifests, and then the current one.
    pub(crate) fn manifests(&self) -> impl DoubleEndedIterator<Item = &Committed> {
        self.saved.iter().chain([&self.current])
    }

    /// The cycle of the oldest manifest. The sweep deletes nothing of later cycles.
    pub(crate) fn oldest_cycle(&self) -> u64 {
        self.saved.first().unwrap_or(&self.current).id.cycle
    }

    /// Saved manifests that together need all objects up to the oldest cycle that any of them needs. An extra state
    /// that follows another one continues it, so it adds only newer objects. There may be thousands of those states.
    /// The first of a run may follow a takeover whose own manifest has expired.
    pub(crate) fn saved_with_oldest_objects(&self) -> impl Iterator<Item = &Committed> {
        self.saved.chunk_by(|one, next| one.is_extra() && next.is_extra()).map(|run| &run[0])
    }

    /// The manifest with the newest cut that is no later than this time.
    pub(crate) fn at(&self, time_us: u64) -> Option<&Committed> {
        self.manifests().filter(|it| (1..=time_us).contains(&it.cut_us)).max_by_key(|it| it.cut_us)
    }

    /// The state that was committed last.
    pub(crate) fn newest_state(&self) -> Option<&Committed> {
        self.manifests().rfind(|it| it.is_state())
    }

    /// Whether a state's entry can't be from a root of version 0.1.3, which may list unfinished cuts as states.
    pub(crate) fn is_certain_state(&self, state: &Committed) -> bool {
        if *state == self.current {
            state.saved_us > 0
        } else {
            state.saved_us == 0 || state.is_extra()
        }
    }

    /// This root with its times moved along with the clock, if that has jumped. The saved manifests then have aged
    /// only by the time that a writer has `measured` since the last commit. A long downtime counts as a jump, too.
    pub(crate) fn without_clock_jump(&self, measured: Duration, now_us: u64) -> Root {
        let committed_us = match self.current.saved_us {
            0 => self.saved.iter().map(|it| it.saved_us).fold(self.current.cut_us, u64::max),
            committed_us => committed_us,
        };
        // The writer measures too much if it has missed the success of its last commit.
        let passed = measured.min(Duration::from_micros(now_us.saturating_sub(committed_us)));
        let expected_us = committed_us + passed.as_micros() as u64;
        // Whole seconds keep the marks of extra states.
        let jump_us = now_us.abs_diff(expected_us) / SECOND_US * SECOND_US;
        let mut root = self.clone();
        if jump_us < MIN_JUMP_US {
            return root;
        }
        for saved in root.saved.iter_mut().filter(|it| it.saved_us > 0) {
            saved.saved_us = if now_us > expected_us {
                saved.saved_us.saturating_add(jump_us)
            } else {
                saved.saved_us.saturating_sub(jump_us).max(1)
            };
        }
        root
    }

    /// The root that follows this one. It drops the manifests that were saved longer ago than `keep`.
    pub(crate) fn followed_by(
        &self,
        current: Committed,
        save: Save,
        keep: Duration,
        now_us: u64,
    ) -> Root {
        let mut saved = self.after_saving(save, now_us);
        let surplus = surplus_of(&saved);
        let needed = if current.is_state() { None } else { self.newest_state().map(|it| it.id) };
        saved.retain(|it| {
            let age = Duration::from_micros(now_us.saturating_sub(it.saved_us));
            let is_kept = it.saved_us > 0 && age < keep && !surplus.contains(&it.id);
            is_kept || needed == Some(it.id)
        });
        Root { saved, ..Root::first(current, now_us) }
    }

    /// All manifests of this root. Those that aren't saved, now or earlier, have no `saved_us`.
    fn after_saving(&self, save: Save, now_us: u64) -> Vec<Committed> {
        let last_hourly =
            self.saved.iter().rfind(|it| it.is_state() && it.saved_us > 0 && !it.is_extra());
        let is_hourly_due =
            last_hourly.is_none_or(|it| now_us.saturating_sub(it.saved_us) >= SAVE_INTERVAL_US);
        let mut replaced = Committed { saved_us: 0, ..self.current };
        if save == Save::Always {
            replaced.save(now_us);
        }
        let mut manifests = self.saved.clone();
        manifests.push(replaced);
        if let Some(state) = manifests.iter_mut().rfind(|it| it.is_state()) {
            if save == Save::Always || is_hourly_due {
                state.save(now_us);
            } else if save == Save::Extra && state.saved_us == 0 {
                state.save_as_extra(now_us);
            }
        }
        manifests
    }

    pub(crate) fn encode(&self) -> Result<Vec<u8>, LogError> {
        item::encode(FileKind::Root, |message| {
            message.message(3, |message| write(message, &self.current));
            self.saved.iter().for_each(|saved| message.message(4, |message| write(message, saved)));
        })
    }

    /// Decodes the root of the bucket at `url`.
    pub(crate) fn decode(url: &str, bytes: &[u8]) -> Result<Root, LogError> {
        decode(bytes).map_err(|error| ObjectKey::Root.undecodable(url, error))
    }
}

/// The extra states that are neither among the first of their hour, nor the first of their minute, nor among the newest.
fn surplus_of(saved: &[Committed]) -> Vec<ObjectId> {
    let newest = saved.iter().rev().filter(|it| it.is_extra()).take(N_NEWEST_EXTRA_STATES);
    let newest = Vec::from_iter(newest);
    let hours = saved.split(|it| !it.is_extra());
    let late = hours.flat_map(|extras| extras.windows(2).skip(N_FIRST_EXTRA_STATES - 1));
    let minute = |state: &Committed| state.saved_us / (60 * SECOND_US);
    let repeated = late.filter(|pair| minute(&pair[0]) == minute(&pair[1])).map(|pair| &pair[1]);
    repeated.filter(|it| !newest.contains(it)).map(|it| it.id).collect()
}

fn decode(bytes: &[u8]) -> Result<Root, DecodeError> {
    let root = item::decode_single(FileKind::Root, bytes, |message| {
        Ok(Root {
            current: message.message(3, read)?.ok_or(MALFORMED)?,
            saved: message.repeated(4, read)?,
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
