//! Gets each schema from a registry, when the first record needs it.
//!
//! Each of a registry's contexts has its own ids. So requests name the topic's subject, by which it finds the context.

use std::collections::{HashMap, HashSet};
use std::time::Duration;

use tokio::runtime::Runtime;

use super::notes::Misses;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::blocking_client::runtime;
use crate::client::schema_registry::{RegistryError, SchemaRegistry};
use crate::decoding::{
    DecodedPart, Definition, Framed, MAX_REFERENCES, Relation, SchemaId, SchemaIndex, Side, Style,
    Subjects,
};
use crate::error::StableCode;

const MISSES_PERIOD: Duration = Duration::from_secs(60);
const NOT_ASKED: &str =
    "wasn't looked up, since too many ids were unknown to the registry in the last minute";

pub(super) struct RegistrySchemas {
    client: SchemaRegistry,
    runtime: Runtime,
    index: SchemaIndex,
    subjects: Subjects,
    /// For each id that was asked for, whether the registry has it.
    known: HashMap<(SchemaId, Side), bool>,
    /// For the id of each key or value that may be a number, how closely its subjects belong to this topic.
    relations: HashMap<(SchemaId, Side), Relation>,
    /// The subjects and versions that were fetched as references.
    fetched: HashSet<(String, i32)>,
    misses: Misses,
    if_unknown: String,
}

impl RegistrySchemas {
    pub(super) fn new(client: SchemaRegistry, subjects: Subjects) -> Result<Self, Failure> {
        Ok(RegistrySchemas {
            if_unknown: format!("isn't in the schema registry at {}", client.authority()),
            client,
            runtime: runtime()?,
            index: SchemaIndex::default(),
            subjects,
            known: HashMap::new(),
            relations: HashMap::new(),
            fetched: HashSet::new(),
            misses: Misses::per(MISSES_PERIOD),
        })
    }

    pub(super) fn decode(
        &mut self,
        framed: &Framed<'_>,
        style: Style,
    ) -> Result<DecodedPart, Failure> {
        let (mut found, if_unknown) = match self.look_up(framed).map_err(|it| self.failure(&it))? {
            Some(true) => (self.index.find(framed, &self.subjects), &*self.if_unknown),
            Some(false) => (None, &*self.if_unknown),
            None => (None, NOT_ASKED),
        };
        // The index knows only the subject with which the registry was asked.
        if let Some(found) = &mut found {
            let relation = self.relations.get(&(framed.id, framed.side));
            found.relation = relation.copied().unwrap_or(Relation::Foreign);
        }
        Ok(DecodedPart::with_id(framed, found, if_unknown, style))
    }

    /// Fetches the schema if that is needed. Returns whether the registry has it, or `None` if it may not be asked now.
    fn look_up(&mut self, framed: &Framed<'_>) -> Result<Option<bool>, RegistryError> {
        if framed.may_be_number {
            let relation = self.relation(framed)?;
            if relation == Relation::Foreign && framed.side == Side::Key {
                return Ok(Some(false));
            }
        }
        if let Some(is_known) = self.known.get(&(framed.id, framed.side)) {
            return Ok(Some(*is_known));
        }
        if !self.admit_request(framed) {
            return Ok(None);
        }
        let is_known = self.fetch(framed)?;
        if !is_known {
            self.misses.add(framed);
        }
        self.known.insert((framed.id, framed.side), is_known);
        Ok(Some(is_known))
    }

    fn relation(&mut self, framed: &Framed<'_>) -> Result<Relation, RegistryError> {
        let Framed { id, side, .. } = *framed;
        if !self.relations.contains_key(&(id, side)) && self.admit_request(framed) {
            let own = self.subjects.own(side);
            let subjects = self.runtime.block_on(self.client.subjects_of(id, own))?;
            let relations = subjects.iter().map(|subject| self.subjects.relation(subject, side));
            // Some registries list no subjects, or not for this user.
            let relation = relations.max().unwrap_or(Relation::Possible);
            if relation == Relation::Foreign && side == Side::Key {
                self.misses.add(framed);
            }
            self.relations.insert((id, side), relation);
        }
        Ok(self.relations.get(&(id, side)).copied().unwrap_or(Relation::Foreign))
    }

    fn admit_request(&mut self, framed: &Framed<'_>) -> bool {
        self.misses.renew();
        self.misses.allow(framed)
    }

    /// Fetches a schema and all that it references. Returns whether the registry has it.
    fn fetch(&mut self, framed: &Framed<'_>) -> Result<bool, RegistryError> {
        let RegistrySchemas { client, runtime, index, fetched, .. } = self;
        let mut subject = self.subjects.own(framed.side).to_owned();
        let Some(root) = runtime.block_on(client.by_id(framed.id, &subject))? else {
            return Ok(false);
        };
        if !root.references().is_empty() {
            let context = runtime.block_on(client.context_of(framed.id, &subject))?;
            subject.insert_str(0, &context);
        }
        let mut wanted = references(&root, &subject);
        index.add_id(framed.id, subject, root);
        // The index reports a reference that is missing, or one too many.
        let max_fetched = fetched.len() + MAX_REFERENCES;
        while fetched.len() <= max_fetched
            && let Some((subject, version)) = wanted.pop()
        {
            if fetched.insert((subject.clone(), version))
                && let Some(found) = runtime.block_on(client.by_version(&subject, version))?
            {
                wanted.extend(references(&found, &subject));
                index.add_version(subject, version, found);
            }
        }
        Ok(true)
    }

    fn failure(&self, error: &RegistryError) -> Failure {
        let (code, hint) = match error {
            RegistryError::Unreachable { is_transient: true, .. } => (
                StableCode::Unavailable,
                "--retry-for 5m waits longer; without --schema-registry, the schemas come from the topic _schemas",
            ),
            RegistryError::Unreachable { .. } => (
                StableCode::Unavailable,
                "without --schema-registry, the schemas come from the topic _schemas",
            ),
            RegistryError::Unavailable { .. } => {
                (StableCode::Unavailable, "--retry-for 5m waits longer")
            }
            RegistryError::Denied(_) => {
                (StableCode::PermissionDenied, "check --schema-registry-user and its password")
            }
            RegistryError::UnknownContext(_) => {
                (StableCode::PermissionDenied, "allow the user to list the versions of a schema")
            }
            RegistryError::Unexpected { .. } => {
                (StableCode::Protocol, "check the URL, and the registry's log")
            }
        };
        let message = format!("the schema registry at {} {error}", self.client.authority());
        Failure::new(code, message).hint(hint)
    }
}

/// The subjects and versions that a schema of `subject` references.
fn references(definition: &Definition, subject: &str) -> Vec<(String, i32)> {
    let references = definition.references().iter().take(MAX_REFERENCES + 1);
    references.map(|reference| (reference.subject_for(subject), reference.version)).collect()
}
