//! Joins documents into a schema, by finding the types that each takes from the others.

use std::sync::Arc;

use super::types::{Document, Type};
use crate::decoding::error::{DecodeError, Result};
use crate::decoding::limits::Lookups;

#[derive(Debug)]
pub(in crate::decoding) struct AvroSchema {
    pub(super) documents: Vec<Arc<Document>>,
    /// For each document that the root needs, where its external types are defined.
    pub(super) links: Vec<Vec<TypeId>>,
    pub(super) root: TypeId,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct TypeId {
    pub(super) document: usize,
    pub(super) index: usize,
}

/// Takes a document, a name that it uses, and the documents that define that name, in order. Returns one of those.
type Choose<'a> = &'a dyn Fn(usize, &str, &[usize]) -> Result<usize>;

impl AvroSchema {
    /// Each document comes after those that it uses, and the last is the root. A later definition replaces an earlier.
    pub(in crate::decoding) fn link_in_order(documents: Vec<Arc<Document>>) -> Result<AvroSchema> {
        let root = documents.len() - 1;
        AvroSchema::link(documents, root, None, &|user, _, defining| {
            Ok(*defining.iter().rfind(|document| **document < user).unwrap_or(&defining[0]))
        })
    }

    /// The schema is the document `root`, or the type in it that has the full name `root_name`.
    pub(in crate::decoding) fn link(
        documents: Vec<Arc<Document>>,
        root: usize,
        root_name: Option<&str>,
        choose: Choose<'_>,
    ) -> Result<AvroSchema> {
        let mut links = vec![Vec::new(); documents.len()];
        let mut lookups = Lookups::default();
        let mut needed = vec![root];
        while let Some(user) = needed.pop() {
            if !links[user].is_empty() {
                continue;
            }
            for external in &documents[user].externals {
                lookups.count(&external.full_name, documents.len())?;
                let found = match find(&documents, user, &external.full_name, choose)? {
                    None => find(&documents, user, &external.name, choose)?,
                    found => found,
                };
                let found =
                    found.ok_or_else(|| DecodeError::UndefinedType(external.name.clone()))?;
                links[user].push(found);
                needed.push(found.document);
            }
        }
        let index = root_name.and_then(|name| documents[root].find(name));
        let root = TypeId { document: root, index: index.unwrap_or(documents[root].root) };
        Ok(AvroSchema { documents, links, root })
    }

    pub(in crate::decoding) fn n_links(&self) -> usize {
        self.links.iter().map(Vec::len).sum()
    }

    /// The definition of a type, in whichever document it is.
    pub(super) fn resolve(&self, id: TypeId) -> &Type {
        match &self.documents[id.document].types[id.index] {
            Type::External(external) => self.resolve(self.links[id.document][*external]),
            defined => defined,
        }
    }
}

fn find(
    documents: &[Arc<Document>],
    user: usize,
    name: &str,
    choose: Choose<'_>,
) -> Result<Option<TypeId>> {
    let defining =
        Vec::from_iter((0..documents.len()).filter(|it| documents[*it].find(name).is_some()));
    if defining.is_empty() {
        return Ok(None);
    }
    let document = if defining.contains(&user) { user } else { choose(user, name, &defining)? };
    Ok(documents[document].find(name).map(|index| TypeId { document, index }))
}
