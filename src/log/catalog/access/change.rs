//! A request to change rules or users, and the one place that evaluates it.

use std::collections::BTreeSet;

use super::filter::AclFilter;
use super::rule::AclRule;
use super::table::{AccessEdit, StoredAccess};
use super::user::{ScramMechanism, StoredCredential, StoredUser, UserId};

pub(super) const MAX_RULES: usize = 10_000;
pub(super) const MAX_USERS: usize = 2_500;

/// The limit on the size of all rules and users. It comes on top of the catalog's own, so nothing else can use it up.
pub(super) const MAX_BYTES: usize = 2 << 20;

/// Each filter reports all rules that it selects, so filters that overlap could make a response of any size.
const MAX_REPORTED_BYTES: usize = MAX_BYTES + MAX_BYTES / 2;

/// The valid entries of one request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AccessChange {
    /// Adds all rules or none, so that an allow is never stored without the deny that narrows it.
    AddRules(Vec<AclRule>),
    DeleteRules(Vec<AclFilter>),
    AlterUsers(Vec<UserChange>),
}

/// Changes the credentials of one user: all or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UserChange {
    pub(crate) name: String,
    /// The id that the user gets if it doesn't exist.
    pub(crate) new_id: UserId,
    /// `None` deletes a credential. The user is removed with its last one.
    pub(crate) credentials: Vec<(ScramMechanism, Option<StoredCredential>)>,
}

/// What has become of one entry of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AccessOutcome {
    Unchanged,
    Changed,
    /// The rules that a filter has selected.
    Deleted(Vec<AclRule>),
    /// A credential that was to be deleted doesn't exist.
    NotFound,
    /// Nothing was stored, for this reason.
    Rejected(String),
}

/// The result of a change that hasn't been stored yet.
#[derive(Debug, Default)]
pub(crate) struct Evaluation {
    pub(crate) edits: Vec<AccessEdit>,
    /// One for each entry of the change.
    pub(crate) outcomes: Vec<AccessOutcome>,
}

impl AccessChange {
    pub(crate) const fn n_entries(&self) -> usize {
        match self {
            AccessChange::AddRules(rules) => rules.len(),
            AccessChange::DeleteRules(filters) => filters.len(),
            AccessChange::AlterUsers(users) => users.len(),
        }
    }

    /// The outcomes if the whole change is rejected.
    pub(crate) fn rejected(&self, reason: &str) -> Vec<AccessOutcome> {
        vec![AccessOutcome::Rejected(reason.to_owned()); self.n_entries()]
    }

    /// Rejects a change that no state could make acceptable, before it is sent anywhere.
    pub(crate) fn check_size(&self) -> Result<(), String> {
        let text_bytes = |text: &Option<String>| text.as_ref().map_or(0, String::len);
        let n_bytes: usize = match self {
            AccessChange::AddRules(rules) => rules.iter().map(AclRule::n_bytes).sum(),
            AccessChange::DeleteRules(filters) => {
                let texts = filters.iter().flat_map(|it| [&it.name, &it.principal, &it.host]);
                texts.map(text_bytes).sum()
            }
            AccessChange::AlterUsers(users) => users.iter().map(UserChange::n_bytes).sum(),
        };
        if self.n_entries() > MAX_RULES || n_bytes > MAX_BYTES {
            return Err(format!(
                "a request can have at most {MAX_RULES} entries and {} MiB, which is also the most that can be stored",
                MAX_BYTES >> 20
            ));
        }
        Ok(())
    }
}

impl UserChange {
    fn n_bytes(&self) -> usize {
        let credentials = self.credentials.iter().filter_map(|(_, credential)| credential.as_ref());
        self.name.len() + credentials.map(StoredCredential::n_bytes).sum::<usize>()
    }

    /// The user after this change, or `None` if it has no credential left.
    fn apply(&self, old: Option<&StoredUser>) -> Result<Option<StoredUser>, AccessOutcome> {
        let new = StoredUser { id: self.new_id, sha256: None, sha512: None };
        let mut user = old.cloned().unwrap_or(new);
        for (mechanism, credential) in &self.credentials {
            match credential {
                None if user.credential(*mechanism).is_none() => {
                    return Err(AccessOutcome::NotFound);
                }
                // The catalog couldn't be read again with such a credential.
                Some(credential) if !credential.is_valid_for(*mechanism) => {
                    return Err(AccessOutcome::Rejected("the credential is invalid".to_owned()));
                }
                _ => user.credential_mut(*mechanism).clone_from(credential),
            }
        }
        Ok((user.n_credentials() > 0).then_some(user))
    }
}

impl StoredAccess {
    /// Works out what a change does. One that changes nothing has no edits.
    pub(crate) fn evaluate(&self, change: &AccessChange) -> Evaluation {
        let evaluated = match change {
            AccessChange::AddRules(rules) => self.add_rules(rules),
            AccessChange::DeleteRules(filters) => self.delete_rules(filters),
            AccessChange::AlterUsers(users) => Ok(self.alter_users(users)),
        };
        evaluated
            .unwrap_or_else(|why| Evaluation { edits: Vec::new(), outcomes: change.rejected(&why) })
    }

    fn add_rules(&self, rules: &[AclRule]) -> Result<Evaluation, String> {
        let mut changed = self.clone();
        let mut evaluation = Evaluation::default();
        for rule in rules {
            rule.validate()?;
            let outcome = if changed.has_rule(rule) {
                AccessOutcome::Unchanged
            } else {
                evaluation.push(&mut changed, AccessEdit::AddRule(rule.clone()));
                changed.check_limits()?;
                AccessOutcome::Changed
            };
            evaluation.outcomes.push(outcome);
        }
        Ok(evaluation)
    }

    /// As on Kafka, all filters select from the rules before the change.
    fn delete_rules(&self, filters: &[AclFilter]) -> Result<Evaluation, String> {
        let mut deleted = BTreeSet::<&AclRule>::new();
        let mut outcomes = Vec::new();
        let mut n_bytes = 0;
        for filter in filters {
            let rules = self.select(filter);
            n_bytes += rules.iter().map(|rule| rule.n_bytes()).sum::<usize>();
            if n_bytes > MAX_REPORTED_BYTES {
                let reason =
                    "the filters select too many rules more than once: send them one by one";
                return Err(reason.to_owned());
            }
            deleted.extend(rules.iter().copied());
            outcomes.push(AccessOutcome::Deleted(rules.into_iter().cloned().collect()));
        }
        let edits = deleted.into_iter().cloned().map(AccessEdit::DeleteRule).collect();
        Ok(Evaluation { edits, outcomes })
    }

    fn alter_users(&self, users: &[UserChange]) -> Evaluation {
        let mut changed = self.clone();
        let mut evaluation = Evaluation::default();
        for change in users {
            let outcome = match changed.edit_of_user(change) {
                Ok(edit) => {
                    evaluation.push(&mut changed, edit);
                    AccessOutcome::Changed
                }
                Err(outcome) => outcome,
            };
            evaluation.outcomes.push(outcome);
        }
        evaluation
    }

    /// The edit for a change of a user, or else the reason why there is none.
    fn edit_of_user(&self, change: &UserChange) -> Result<AccessEdit, AccessOutcome> {
        let old = self.user(&change.name);
        let new = change.apply(old)?;
        if new.as_ref() == old {
            return Err(AccessOutcome::Unchanged);
        }

        // A leaked password can always be replaced, so only a further credential has to fit.
        let n_credentials = |user: Option<&StoredUser>| user.map_or(0, StoredUser::n_credentials);
        let is_addition = n_credentials(new.as_ref()) > n_credentials(old);
        let edit = AccessEdit::SetUser(change.name.clone(), new);
        if is_addition {
            let mut changed = self.clone();
            changed.put(edit.clone());
            changed.check_limits().map_err(AccessOutcome::Rejected)?;
        }
        Ok(edit)
    }

    fn check_limits(&self) -> Result<(), String> {
        let limit = if self.n_rules() > MAX_RULES {
            format!("{MAX_RULES} rules")
        } else if self.n_users() > MAX_USERS {
            format!("{MAX_USERS} users")
        } else if self.n_bytes() > MAX_BYTES {
            format!("{} MiB of rules and users", MAX_BYTES >> 20)
        } else {
            return Ok(());
        };
        Err(format!("at most {limit} can be stored: delete some first"))
    }
}

impl Evaluation {
    fn push(&mut self, changed: &mut StoredAccess, edit: AccessEdit) {
        changed.put(edit.clone());
        self.edits.push(edit);
    }
}
