//! A table of verdicts by subject, object and action: the index of the built-in model, and the cache of a custom one.

use std::cmp::Reverse;
use std::collections::HashMap;

use super::action::Action;

/// The memory of a subject or an object beyond its name, about. Hash tables may be less than half full.
const BYTES_PER_ENTRY: usize = 160;

/// What the rules say about one object. A rule is named by its index in the policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AclVerdict {
    NoRule,
    AllowedBy(u32),
    DeniedBy(u32),
    /// A rule can't be evaluated.
    Failed,
}

/// A request about one object.
#[derive(Clone, Copy, Debug)]
pub(super) struct AclRequest<'a> {
    pub(super) subject: &'a str,
    pub(super) object: &'a str,
    pub(super) action: Action,
}

#[derive(Debug, Default)]
pub(super) struct Verdicts {
    subjects: HashMap<Box<str>, OfSubject>,
    n_bytes: usize,
}

#[derive(Debug, Default)]
struct OfSubject {
    objects: HashMap<Box<str>, [Option<AclVerdict>; Action::ALL.len()]>,
    n_bytes: usize,
}

impl Verdicts {
    pub(super) fn get(&self, request: AclRequest<'_>) -> Option<AclVerdict> {
        self.subjects.get(request.subject)?.objects.get(request.object)?[request.action as usize]
    }

    pub(super) fn insert(&mut self, request: AclRequest<'_>, verdict: AclVerdict) {
        let mut added_bytes = 0;
        let of_subject = self.subjects.entry(request.subject.into()).or_insert_with(|| {
            added_bytes += BYTES_PER_ENTRY + request.subject.len();
            OfSubject::default()
        });
        let of_object = of_subject.objects.entry(request.object.into()).or_insert_with(|| {
            added_bytes += BYTES_PER_ENTRY + request.object.len();
            Default::default()
        });
        of_object[request.action as usize] = Some(verdict);
        of_subject.n_bytes += added_bytes;
        self.n_bytes += added_bytes;
    }

    /// If the table is larger than `max_bytes`, removes subjects until a quarter of that is free. The largest go first,
    /// so a caller that asks about ever new names loses its own verdicts, and others keep theirs.
    ///
    /// Returns what it has removed. Freeing that takes long, so the caller first releases its lock.
    pub(super) fn shrink_to(&mut self, max_bytes: usize) -> Verdicts {
        let mut removed = Verdicts::default();
        if self.n_bytes <= max_bytes {
            return removed;
        }
        let mut subjects = Vec::from_iter(self.subjects.drain());
        subjects.sort_unstable_by_key(|(_, of_subject)| Reverse(of_subject.n_bytes));
        for (subject, of_subject) in subjects {
            if self.n_bytes > max_bytes / 4 * 3 {
                self.n_bytes -= of_subject.n_bytes;
                removed.n_bytes += of_subject.n_bytes;
                removed.subjects.insert(subject, of_subject);
            } else {
                self.subjects.insert(subject, of_subject);
            }
        }
        removed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_caller_with_ever_new_names_stays_within_the_bound_and_evicts_only_itself() {
        const MAX_BYTES: usize = 100 * BYTES_PER_ENTRY;
        let modest = AclRequest { subject: "modest", object: "orders", action: Action::Consume };
        let mut verdicts = Verdicts::default();
        verdicts.insert(modest, AclVerdict::AllowedBy(7));
        for number in 0..1000 {
            let object = &number.to_string();
            verdicts.insert(AclRequest { subject: "greedy", object, ..modest }, AclVerdict::NoRule);
            verdicts.shrink_to(MAX_BYTES);
            let n_objects: usize = verdicts.subjects.values().map(|it| it.objects.len()).sum();
            assert!(n_objects < 100, "{n_objects} objects");
        }
        assert_eq!(verdicts.get(modest), Some(AclVerdict::AllowedBy(7)));
        assert_eq!(verdicts.get(AclRequest { action: Action::Admin, ..modest }), None);
    }
}
