//! What a handler works with: a request, a snapshot of the topic, and the rules for who may do what.
//!
//! The subjects `TOPIC-key` and `TOPIC-value` go by the permissions on their topic, and all else by those on `_schemas`.

use std::cell::OnceCell;
use std::collections::{HashMap, HashSet};

use serde::Serialize;

use super::error::{ApiError, INVALID_VERSION, NO_VERSION, Result, STORE_FAILED};
use super::ids::ForeignIds;
use super::index_warnings::IndexWarnings;
use super::request::RegistryRequest;
use crate::decoding::{Contents, Registered, split_context};
use crate::log::LogName;
use crate::security::{Action, Need};
use crate::service::NewRecord;
use crate::service::audit::Event;

pub(super) struct Call<'a> {
    pub(super) request: &'a RegistryRequest,
    pub(super) contents: &'a Contents,
    /// Why schemas may be missing from the contents.
    pub(super) problem: Option<&'a str>,
    /// Whether the contents have all acknowledged changes. If not, a failed call is repeated.
    pub(super) is_confirmed: bool,
    pub(super) schemas_topic: &'a LogName,
    pub(super) foreign_ids: ForeignIds<'a>,
    pub(super) index_warnings: &'a IndexWarnings,
    /// For each subject and version, the versions that reference it. Only an ACL needs this.
    pub(super) users: OnceCell<HashMap<(String, i32), Vec<&'a Registered>>>,
}

/// What a handler has decided. The response holds once the records are appended.
#[derive(Default)]
pub(super) struct Outcome {
    pub(super) body: String,
    pub(super) records: Vec<NewRecord>,
    pub(super) event: Option<Event>,
    /// The response if the new version can't be stored: the id of an existing one, which has other message indexes.
    pub(super) fallback: Option<String>,
}

impl Outcome {
    pub(super) fn of(response: &impl Serialize) -> Outcome {
        Outcome { body: serde_json::to_string(response).unwrap_or_default(), ..Outcome::default() }
    }
}

impl<'a> Call<'a> {
    /// Fails if a missing record could make the response wrong.
    pub(super) fn require_complete(&self) -> Result<()> {
        self.problem.map_or(Ok(()), |problem| {
            Err(ApiError::new(STORE_FAILED, format!("Schemas may be missing, since {problem}")))
        })
    }

    /// The versions of a subject that aren't soft-deleted, the newest first.
    pub(super) fn live(&self, subject: &str) -> impl Iterator<Item = &'a Registered> + use<'a> {
        self.contents.versions(subject).rev().filter(|it| !it.is_deleted)
    }

    pub(super) fn names_latest(&self) -> bool {
        let text = self.request.segment("{version}").unwrap_or_default();
        text == "-1" || text.eq_ignore_ascii_case("latest")
    }

    /// The version that the path names.
    pub(super) fn version(&self, includes_deleted: bool) -> Result<&'a Registered> {
        let subject = self.request.subject();
        let text = self.request.segment("{version}").unwrap_or_default();
        let number = match text.parse::<i32>() {
            Ok(number @ 1..) => Some(number),
            _ if self.names_latest() => None,
            _ => {
                let message = format!(
                    "The specified version '{text}' is not a valid version id: use `latest`, or 1 to {}",
                    i32::MAX
                );
                return Err(ApiError::new(INVALID_VERSION, message));
            }
        };
        let is_listed = |it: &&Registered| includes_deleted || !it.is_deleted;
        let newest = self.contents.versions(&subject).rfind(is_listed);
        let newest = newest.ok_or_else(|| ApiError::no_subject(&subject))?;
        let Some(number) = number else { return self.require_complete().map(|()| newest) };
        let found = self.contents.version(&subject, number).filter(is_listed);
        found.ok_or_else(|| ApiError::new(NO_VERSION, format!("Version {number} not found")))
    }

    /// Each reference of a stored schema: the version that has it, and the one that it names.
    pub(super) fn references(&self) -> impl Iterator<Item = (&'a Registered, &'a Registered)> {
        let contents = self.contents;
        contents.since(0).flat_map(move |user| {
            user.definition.all_references().iter().filter_map(move |it| {
                Some((user, contents.version(&it.subject_for(&user.subject), it.version)?))
            })
        })
    }

    /// The topic whose permissions apply to a subject.
    fn topic_of(&self, subject: &str) -> LogName {
        let name = split_context(subject).1;
        let topic = name.strip_suffix("-value").or_else(|| name.strip_suffix("-key"));
        let topic = topic.and_then(|topic| LogName::parse_topic(topic).ok());
        topic.unwrap_or_else(|| self.schemas_topic.clone())
    }

    /// An empty subject stands for the global settings.
    pub(super) fn require(&self, subject: &str, need: Need) -> Result<()> {
        Ok(self.request.caller.require(&self.topic_of(subject), need)?)
    }

    pub(super) fn may(&self, subject: &str, need: Need) -> bool {
        self.request.caller.may(&self.topic_of(subject), need)
    }

    /// A consumer of `_schemas` can read all subjects in that topic anyway.
    pub(super) fn may_read(&self, subject: &str) -> bool {
        let caller = &self.request.caller;
        // The file comes first, since asking the stored rules without trust in them makes the request fail.
        caller.may(self.schemas_topic, Need::InFile(Action::Consume))
            || self.may(subject, Need::ReadSchemas)
            || caller.may(self.schemas_topic, Need::Read)
    }

    pub(super) fn require_read(&self, subject: &str) -> Result<()> {
        if self.may_read(subject) { Ok(()) } else { self.require(subject, Need::ReadSchemas) }
    }

    /// Like [`Call::require_read`], for one version, if that exists.
    pub(super) fn require_version(&self, subject: &str, found: Option<&Registered>) -> Result<()> {
        if self.may_read(subject) || found.is_some_and(|it| self.may_read_as_reference(it)) {
            return Ok(());
        }
        self.require(subject, Need::ReadSchemas)
    }

    /// The versions of a subject that the caller may read, also the soft-deleted ones. The newest comes first.
    pub(super) fn readable_versions(&self, subject: &str) -> Vec<&'a Registered> {
        let reads_all = self.may_read(subject);
        let versions = self.contents.versions(subject).rev();
        versions.filter(|it| reads_all || self.may_read_as_reference(it)).collect()
    }

    /// Whoever may read a schema may read its references, and theirs.
    pub(super) fn may_read_as_reference(&self, stored: &Registered) -> bool {
        let users = self.users.get_or_init(|| {
            let mut users = HashMap::<_, Vec<_>>::new();
            for (user, used) in self.references() {
                users.entry((used.subject.clone(), used.version())).or_default().push(user);
            }
            users
        });
        let mut visited = HashSet::new();
        let mut pending = vec![(stored.subject.clone(), stored.version())];
        while let Some(used) = pending.pop() {
            for user in users.get(&used).into_iter().flatten() {
                if self.may_read(&user.subject) {
                    return true;
                }
                let place = (user.subject.clone(), user.version());
                if visited.insert(place.clone()) {
                    pending.push(place);
                }
            }
        }
        false
    }
}
