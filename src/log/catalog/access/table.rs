//! All stored rules and users. The collections are persistent, so a change copies only the path to its entry.

use std::mem;

use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use super::filter::AclFilter;
use super::rule::{AclRule, PatternType, ResourceType, WILDCARD};
use super::user::StoredUser;

/// The rules and users at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StoredAccess {
    rules: RedBlackTreeSetSync<AclRule>,
    users: RedBlackTreeMapSync<String, StoredUser>,
    n_bytes: usize,
}

/// One result of a change. It holds a single entry, so it can't undo a change of another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AccessEdit {
    AddRule(AclRule),
    DeleteRule(AclRule),
    /// Stores the user of this name, or removes it.
    SetUser(String, Option<StoredUser>),
}

impl StoredAccess {
    pub(crate) fn rules(&self) -> impl Iterator<Item = &AclRule> {
        self.rules.iter()
    }

    pub(super) fn has_rule(&self, rule: &AclRule) -> bool {
        self.rules.contains(rule)
    }

    /// The rules of exactly this principal that apply to a resource: by its name, by the wildcard, or by a prefix.
    pub(crate) fn rules_for(
        &self,
        principal: &str,
        resource: ResourceType,
        name: &str,
    ) -> Vec<&AclRule> {
        let mut found = Vec::new();
        let mut key = AclRule::lowest(resource, PatternType::Literal, name, principal);
        self.collect_rules_at(&key, &mut found);
        if name != WILDCARD {
            WILDCARD.clone_into(&mut key.name);
            self.collect_rules_at(&key, &mut found);
        }

        key.pattern = PatternType::Prefixed;
        name.clone_into(&mut key.name);
        while !key.name.is_empty() {
            self.collect_rules_at(&key, &mut found);
            self.shorten_to_next_prefix(&mut key);
        }
        found
    }

    /// Adds the rules that have the pattern and the principal of `key`.
    fn collect_rules_at<'a>(&'a self, key: &AclRule, found: &mut Vec<&'a AclRule>) {
        let later = self.rules.range::<AclRule, _>(key..);
        let is_same = |rule: &&AclRule| rule.has_pattern_of(key) && rule.principal == key.principal;
        found.extend(later.take_while(is_same));
    }

    /// Shortens the name of `key` to its longest proper prefix that may be stored. A stored prefix of the name is also
    /// one of the stored name that sorts just before it, so this skips all that those two don't share.
    fn shorten_to_next_prefix(&self, key: &mut AclRule) {
        let principal = mem::take(&mut key.principal);
        let before = self.rules.range::<AclRule, _>(..&*key).next_back();
        let n_shared = match before {
            Some(rule) if rule.resource == key.resource && rule.pattern == key.pattern => {
                rule.name.bytes().zip(key.name.bytes()).take_while(|(a, b)| a == b).count()
            }
            _ => 0,
        };
        key.name.truncate(key.name.floor_char_boundary(n_shared));
        key.principal = principal;
    }

    /// The rules that a filter selects, in order. A filter that names one pattern needs no scan.
    pub(crate) fn select(&self, filter: &AclFilter) -> Vec<&AclRule> {
        let mut found = Vec::new();
        match (filter.resource, filter.only_pattern(), &filter.name, &filter.principal) {
            (Some(resource), Some(pattern), Some(name), Some(principal)) => {
                let key = AclRule::lowest(resource, pattern, name, principal);
                self.collect_rules_at(&key, &mut found);
            }
            (Some(resource), Some(pattern), Some(name), None) => {
                let key = AclRule::lowest(resource, pattern, name, "");
                let later = self.rules.range::<AclRule, _>(&key..);
                found.extend(later.take_while(|rule| rule.has_pattern_of(&key)));
            }
            _ => return self.rules().filter(|rule| filter.matches(rule)).collect(),
        }
        found.retain(|rule| filter.matches(rule));
        found
    }

    pub(crate) fn user(&self, name: &str) -> Option<&StoredUser> {
        self.users.get(name)
    }

    /// All users, sorted by name.
    pub(crate) fn users(&self) -> impl Iterator<Item = (&str, &StoredUser)> {
        self.users.iter().map(|(name, user)| (name.as_str(), user))
    }

    pub(crate) fn n_rules(&self) -> usize {
        self.rules.size()
    }

    pub(crate) fn n_users(&self) -> usize {
        self.users.size()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.rules.is_empty() && self.users.is_empty()
    }

    /// The size that counts towards the limit.
    pub(crate) const fn n_bytes(&self) -> usize {
        self.n_bytes
    }

    /// Stores one result of a change. No limit applies, since the change has been evaluated.
    pub(crate) fn put(&mut self, edit: AccessEdit) {
        match edit {
            AccessEdit::AddRule(rule) => {
                if !self.has_rule(&rule) {
                    self.n_bytes += rule.n_bytes();
                    self.rules.insert_mut(rule);
                }
            }
            AccessEdit::DeleteRule(rule) => {
                if self.rules.remove_mut(&rule) {
                    self.n_bytes -= rule.n_bytes();
                }
            }
            AccessEdit::SetUser(name, user) => {
                self.n_bytes -= self.user(&name).map_or(0, |old| old.n_bytes(&name));
                match user {
                    Some(user) => {
                        self.n_bytes += user.n_bytes(&name);
                        self.users.insert_mut(name, user);
                    }
                    None => drop(self.users.remove_mut(&name)),
                }
            }
        }
    }
}
