//! An authenticated caller, with all that rules can ask about it.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use super::subject::Subject;
use crate::locks::Mutex;
use crate::log::access::{Operation, StoredAccess};

/// The caller of one request, or of one Kafka connection.
#[derive(Debug)]
pub(crate) struct Identity {
    pub(crate) subject: Subject,
    /// Whether it has logged in as a stored user. The policy file then doesn't apply, because whoever may create users
    /// could otherwise take a name that the file trusts.
    pub(crate) is_stored: bool,
    /// The whole name in its certificate, by RFC 2253.
    pub(crate) certificate_name: Option<Arc<str>>,
    pub(crate) host: Option<IpAddr>,
    /// Set once a check has failed only because the node doesn't trust the stored rules.
    pub(crate) lacked_trust: AtomicBool,
    pub(crate) verdicts: VerdictCache,
}

impl Identity {
    /// Whether a response to this caller may have a rejection or a gap that is due to a lack of trust.
    pub(crate) fn lacked_trust(&self) -> bool {
        self.lacked_trust.load(Ordering::Relaxed)
    }
}

/// Bounds the memory of a connection. The cache is emptied when it is full.
const MAX_TOPICS: usize = 64;

const N_OPERATIONS: usize = Operation::TwoPhaseCommit as usize + 1;

/// A connection's latest verdicts of the stored rules about topics. Each Produce and Fetch request needs one, and
/// searching thousands of rules takes a fifth as long as such a request.
#[derive(Debug, Default)]
pub(crate) struct VerdictCache(Mutex<Verdicts>);

#[derive(Debug, Default)]
struct Verdicts {
    /// The rules that have decided. Changed rules get another address, since this reference keeps the old one taken.
    rules: Weak<StoredAccess>,
    topics: HashMap<Box<str>, [Option<bool>; N_OPERATIONS]>,
}

impl VerdictCache {
    /// Whether exactly these rules allow an operation on a topic. Calls `decide` unless that is known.
    pub(super) fn get_or_decide(
        &self,
        rules: &Arc<StoredAccess>,
        topic: &str,
        operation: Operation,
        decide: impl FnOnce() -> bool,
    ) -> bool {
        let mut known = self.0.lock();
        if known.rules.as_ptr() != Arc::as_ptr(rules) {
            *known = Verdicts { rules: Arc::downgrade(rules), topics: HashMap::new() };
        }
        if let Some(verdict) = known.topics.get(topic).and_then(|it| it[operation as usize]) {
            return verdict;
        }

        if known.topics.len() >= MAX_TOPICS {
            known.topics.clear();
        }
        let verdict = decide();
        known.topics.entry(topic.into()).or_default()[operation as usize] = Some(verdict);
        verdict
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_verdict_holds_only_for_its_topic_and_operation_and_until_the_rules_change() {
        let cache = VerdictCache::default();
        let mut rules = Arc::new(StoredAccess::default());
        assert!(cache.get_or_decide(&rules, "t", Operation::Read, || true));
        assert!(cache.get_or_decide(&rules, "t", Operation::Read, || unreachable!("it is known")));
        assert!(!cache.get_or_decide(&rules, "t", Operation::Write, || false));
        assert!(!cache.get_or_decide(&rules, "u", Operation::Read, || false));

        // The catalog changes its rules in this way, and may be their only owner.
        Arc::make_mut(&mut rules);
        assert!(!cache.get_or_decide(&rules, "t", Operation::Read, || false), "OUTLASTED");
    }

    #[test]
    fn ever_new_topics_stay_within_the_bound() {
        let cache = VerdictCache::default();
        let rules = Arc::default();
        for number in 0..3 * MAX_TOPICS {
            cache.get_or_decide(&rules, &number.to_string(), Operation::Read, || true);
            assert!(cache.0.lock().topics.len() <= MAX_TOPICS);
        }
    }
}
