//! The segments that end too early, and what the peers have said about them. `opening/survey.rs` finds them.
//!
//! The node remembers each answer while it runs, so that closing a log doesn't withhold a confirmed segment again.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::Replica;
use super::applied_log::AppliedLog;
use super::claim::{Claim, Confirmation};
use crate::log::format::record::RecordRef;
use crate::log::log::Log;
use crate::log::opening::survey::Candidate;
use crate::log::segment::bounds::lost_start_damage;
use crate::log::types::{LogError, LogId, Offset};

fn keys_of(log: LogId) -> RangeInclusive<(LogId, Offset)> {
    (log, Offset(0))..=(log, Offset(u64::MAX))
}

impl Replica {
    /// Replaces a log's candidates with those that opening it has just found, and reports its withheld segments.
    pub(super) fn adopt_candidates(&self, log: &AppliedLog, open: &Log, found: Vec<Candidate>) {
        let mut confirmed = Vec::new();
        let mut candidates = self.candidates.lock();
        let earlier = BTreeMap::from_iter(candidates.extract_if(keys_of(log.id), |_, _| true));
        for candidate in found {
            let key = (log.id, candidate.segment.base);
            let same = earlier.get(&key).filter(|(known, _)| known.last == candidate.last);
            let confirmation = same.and_then(|(_, confirmation)| *confirmation);
            if confirmation == Some(Confirmation::Given) {
                confirmed.push(candidate.clone());
            }
            candidates.insert(key, (candidate, confirmation));
        }
        drop(candidates);
        self.take_confirmed(log, open, &confirmed);
    }

    /// Puts candidates into their log, and reports the damage that remains.
    fn take_confirmed(&self, log: &AppliedLog, open: &Log, confirmed: &[Candidate]) {
        let taken = confirmed.iter().filter(|candidate| open.take_confirmed(&candidate.segment));
        let mut damage = Vec::from_iter(taken.filter_map(|candidate| candidate.damage.clone()));
        let first_local = log.extent().first_local;
        for segment in open.view().segments().iter() {
            if segment.is_withheld() && first_local < segment.next() {
                damage.push(lost_start_damage(&log.dir, &(segment.base..segment.next())));
            }
        }
        damage.into_iter().for_each(|damage| self.note_damage(log, &LogError::Corrupt(damage)));
    }

    /// The claims that wait for an answer. Forgets the candidates whose records were removed. Never blocks.
    pub(crate) fn pending_claims(&self) -> Vec<Claim> {
        let mut candidates = self.candidates.lock();
        candidates.retain(|(id, _), (candidate, _)| {
            self.log(*id).is_some_and(|log| log.extent().first_local <= candidate.last.0)
        });
        let pending = candidates.iter().filter(|(_, (_, confirmation))| confirmation.is_none());
        Vec::from_iter(pending.map(|(&(log, segment), (candidate, _))| {
            let (offset, tag) = candidate.last;
            Claim { log, segment, offset, tag }
        }))
    }

    /// Whether the node may be able to read a record once its peers have answered. Never blocks.
    pub(crate) fn awaits_confirmation(&self, log: LogId, offset: Offset) -> bool {
        let has_it =
            |claim: &Claim| claim.log == log && (claim.segment..=claim.offset).contains(&offset);
        self.pending_claims().iter().any(has_it)
    }

    /// Stores the answer to a claim, and serves the segment if it is confirmed.
    pub(crate) fn settle_claim(&self, claim: Claim, answer: Confirmation) -> Result<(), LogError> {
        let mut candidates = self.candidates.lock();
        let entry = candidates.get_mut(&(claim.log, claim.segment));
        let Some((_, confirmation)) = entry.filter(|it| it.0.last == (claim.offset, claim.tag))
        else {
            return Ok(());
        };
        *confirmation = Some(answer);
        drop(candidates);
        let Some(log) = self.log(claim.log) else { return Ok(()) };
        if answer != Confirmation::Given {
            return Ok(());
        }
        self.with_log(&log, |open| {
            // Opening the log may just have found another file.
            let candidates = self.candidates.lock();
            let own = candidates.range(keys_of(log.id)).map(|(_, entry)| entry);
            let confirmed =
                own.filter(|(_, confirmation)| *confirmation == Some(Confirmation::Given));
            let confirmed = Vec::from_iter(confirmed.map(|(candidate, _)| candidate.clone()));
            drop(candidates);
            self.take_confirmed(&log, open, &confirmed);
            Ok(())
        })
    }

    /// The tag of a record in a candidate, for a peer whose own segment isn't confirmed either.
    pub(crate) fn unconfirmed_tag(&self, log: LogId, offset: Offset) -> Option<u64> {
        let candidates = self.candidates.lock();
        let (_, (candidate, confirmation)) =
            candidates.range((log, Offset(0))..=(log, offset)).next_back()?;
        if offset > candidate.last.0 || *confirmation == Some(Confirmation::Denied) {
            return None;
        }
        let segment = Arc::clone(&candidate.segment);
        drop(candidates);
        segment.with_record(offset, &|record: &RecordRef<'_>| record.tag()).ok()
    }

    /// Where the candidate at `base` ends, if there is one.
    pub(super) fn candidate_end(&self, log: LogId, base: Offset) -> Option<Offset> {
        self.candidates.lock().get(&(log, base)).map(|(candidate, _)| candidate.segment.next())
    }

    /// Forgets the candidate whose store a repair has replaced.
    pub(super) fn forget_candidate(&self, log: LogId, base: Offset) {
        self.candidates.lock().remove(&(log, base));
    }
}
