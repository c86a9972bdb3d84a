//! Decides whether a caller's need is met: by the policy file, or else by the stored rules.
//!
//! Stored rules only add to the file. A stored deny rule beats only stored allow rules, because a server that loses
//! or ignores what is stored would otherwise allow more than before.

use std::sync::atomic::Ordering;

use super::Guard;
use crate::log::LogName;
use crate::log::access::Operation;
use crate::security::access_error::{AccessError, CredentialKind, quoted};
use crate::security::identity::Identity;
use crate::security::need::{Need, Resource};
use crate::security::operations::ways_to_meet;
use crate::security::stored::UsableAccess;

impl Guard {
    /// Whether the policy file meets a need. A custom model may take long to decide, but holds up no other task.
    pub(crate) fn file_allows(&self, identity: &Identity, on: Resource<'_>, need: Need) -> bool {
        if identity.is_stored {
            return false;
        }
        let Some(list) = &self.access_list else { return true };
        let Some(name) = identity.subject.name() else { return false };
        let object = on.object(&self.log_name);
        need.actions().any(|action| list.allows(name, &object, action))
    }

    /// Whether the stored rules meet a need. `None` if they might, but this node doesn't trust them.
    pub(crate) fn stored_allows(
        &self,
        identity: &Identity,
        on: Resource<'_>,
        need: Need,
    ) -> Option<bool> {
        let ways = ways_to_meet(need, on);
        match self.stored() {
            UsableAccess::Trusted(access) => {
                Some(ways.iter().any(|operations| operations.are_allowed(&access, identity, on)))
            }
            UsableAccess::Untrusted if !ways.is_empty() => None,
            UsableAccess::Untrusted | UsableAccess::Off => Some(false),
        }
    }

    /// Like [`Guard::stored_allows`], for both sources. A lack of trust is noted in the identity.
    fn decide(&self, identity: &Identity, on: Resource<'_>, need: Need) -> Option<bool> {
        if self.file_allows(identity, on, need) {
            return Some(true);
        }
        let is_allowed = self.stored_allows(identity, on, need);
        if is_allowed.is_none() {
            identity.lacked_trust.store(true, Ordering::Relaxed);
        }
        is_allowed
    }

    /// Whether a need is met. A denial is neither counted nor logged. Whoever sends the response has to look at
    /// [`Identity::lacked_trust`].
    pub(crate) fn allows(&self, identity: &Identity, on: Resource<'_>, need: Need) -> bool {
        self.decide(identity, on, need) == Some(true)
    }

    /// Like [`Guard::allows`]. A denial is counted and logged.
    pub(crate) fn require_allowed(
        &self,
        identity: &Identity,
        on: Resource<'_>,
        need: Need,
    ) -> Result<(), AccessError> {
        if self.decide(identity, on, need).ok_or(AccessError::Untrusted)? {
            return Ok(());
        }

        let action = need.action();
        let object = on.object(&self.log_name);
        let quoted = quoted(&object);
        let ways = if self.access_trust().is_some() { ways_to_meet(need, on) } else { &[] };
        let deny_rule = match self.stored() {
            UsableAccess::Trusted(access) => {
                let rule = ways.iter().find_map(|it| it.deny_rule(&access, identity, on));
                rule.map(ToString::to_string)
            }
            UsableAccess::Untrusted | UsableAccess::Off => None,
        };
        let ways = Vec::from_iter(ways.iter().map(|operations| operations.describe(&quoted)));
        let operations = (!ways.is_empty()).then(|| ways.join(", or "));
        self.denied(identity, &object, action, operations.as_deref(), deny_rule.as_deref());

        let in_file = format!("the permission `{action}` on {quoted}");
        let needed = match (operations, identity.is_stored) {
            (None, false) => in_file,
            (None, true) => format!("{in_file} in the policy file, which isn't for stored users"),
            (Some(operations), false) => format!("{in_file}, or stored rules for {operations}"),
            (Some(operations), true) => format!("stored rules for {operations}"),
        };
        Err(AccessError::Denied { needed })
    }

    /// Checks again, during a stream, that the caller's credentials are valid and its need is met.
    pub(crate) fn require_still_for(
        &self,
        identity: &Identity,
        on: Resource<'_>,
        need: Need,
    ) -> Result<(), AccessError> {
        self.require_unexpired(&identity.subject, need.action())
            .map_err(|_| AccessError::Unauthenticated(CredentialKind::Outdated))?;
        self.require_allowed(identity, on, need)
    }

    /// A name for each rule that may allow creating a topic, and one for the rules that cover all names. Trying these
    /// tells whether a caller may create any topic.
    pub(crate) fn sample_topics(&self) -> Vec<LogName> {
        let mut patterns = vec!["*".to_owned()];
        if let Some(list) = &self.access_list {
            patterns.extend(list.admin_objects());
        }
        if let UsableAccess::Trusted(access) = self.stored() {
            let rules = access
                .rules()
                .filter(|it| matches!(it.operation, Operation::Create | Operation::All));
            patterns.extend(rules.map(|rule| rule.name.clone()));
        }
        patterns.iter().filter_map(|it| LogName::new(&it.replace('*', "any")).ok()).collect()
    }
}

#[cfg(test)]
mod tests;
