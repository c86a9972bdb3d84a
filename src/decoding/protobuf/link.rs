//! Joins files into a schema, by finding the types that each takes from its imports.
//!
//! A missing import is an error only if a type is missing, too, since many imports only define options.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, LazyLock};

use prost_reflect::prost_types::field_descriptor_proto::Type;

use super::built_in;
use super::file::{Declared, Enum, Field, FieldKind, Message, ProtoFile, TypeName, qualified};
use crate::decoding::error::{DecodeError, Result, invalid};
use crate::decoding::limits::{Lookups, MAX_REFERENCES};

/// All built-in files. An `Any` may hold their types without an import.
pub(super) static BUILT_IN: LazyLock<ProtoSchema> = LazyLock::new(|| {
    let files = Vec::from_iter(built_in::FILES.clone());
    ProtoSchema::link(files, &|_| Ok(None)).expect("the built-in files are complete")
});

/// Returns an imported file, if there is one of this name.
type Import<'a> = &'a dyn Fn(&str) -> Result<Option<Arc<ProtoFile>>>;

#[derive(Debug, Default)]
pub(in crate::decoding) struct ProtoSchema {
    pub(super) files: Vec<Arc<ProtoFile>>,
    /// For each file, the file and the declaration of each of its externals.
    links: Vec<Vec<(usize, Declared)>>,
    /// By a message and the number of a field: the file that adds this field, and its index among the extensions there.
    extensions: HashMap<(MessageId, u32), (usize, usize)>,
    root: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(in crate::decoding) struct MessageId {
    pub(in crate::decoding) file: usize,
    pub(super) index: usize,
}

/// The type of a field.
#[derive(Clone, Copy)]
pub(super) enum Kind<'a> {
    Scalar(Type),
    Enum(&'a Enum),
    Message(MessageId),
}

/// The index of each file in a schema, by its name; `None` for an import that is missing.
type Names = HashMap<String, Option<usize>>;

impl ProtoSchema {
    /// `files` keep their positions, and what they import is added after them.
    pub(in crate::decoding) fn link(
        files: Vec<(String, Arc<ProtoFile>)>,
        import: Import<'_>,
    ) -> Result<ProtoSchema> {
        let mut schema = ProtoSchema::default();
        let mut names = Names::new();
        for (name, file) in files {
            names.insert(name, Some(schema.files.len()));
            schema.files.push(file);
        }
        schema.add_imports(&mut names, import)?;
        let mut lookups = Lookups::default();
        for user in 0..schema.files.len() {
            let links = schema.find_externals(user, &names, &mut lookups)?;
            schema.links.push(links);
            schema.add_extensions(user)?;
        }
        // As in Confluent's serializers, a file that only passes another on stands for that one.
        if let Some(first) = schema.files.first()
            && first.messages.is_empty()
            && let [only] = &first.imports[..]
            && only.is_public
        {
            schema.root = names[&only.name].unwrap_or(0);
        }
        Ok(schema)
    }

    fn add_imports(&mut self, names: &mut Names, import: Import<'_>) -> Result<()> {
        let mut n_visited = 0;
        while let Some(file) = self.files.get(n_visited).cloned() {
            for name in file.import_names() {
                if !names.contains_key(name) {
                    let found = imported(name, import)?;
                    names.insert(name.to_owned(), found.is_some().then_some(self.files.len()));
                    self.files.extend(found);
                }
                if names.len() > MAX_REFERENCES + 1 {
                    return Err(DecodeError::OverLimit(format!(
                        "it has more than {MAX_REFERENCES} files"
                    )));
                }
            }
            n_visited += 1;
        }
        Ok(())
    }

    fn find_externals(
        &self,
        user: usize,
        names: &Names,
        lookups: &mut Lookups,
    ) -> Result<Vec<(usize, Declared)>> {
        let file = &self.files[user];
        let (visible, missing) = self.visible(user, names, lookups)?;
        let find = |name: &String| {
            for full_name in meanings(&file.package, name) {
                lookups.count(&full_name, visible.len())?;
                let declaration = |file: &usize| Some((*file, self.files[*file].find(&full_name)?));
                if let Some(found) = visible.iter().find_map(declaration) {
                    return Ok(found);
                }
            }
            Err(match &missing[..] {
                [] => DecodeError::UndefinedType(name.clone()),
                _ => DecodeError::MissingImport {
                    type_name: name.clone(),
                    imports: missing.join(" or "),
                },
            })
        };
        file.externals.iter().map(find).collect()
    }

    /// The files whose types `user` sees: itself, its imports, and what those pass on with `import public`. Also
    /// returns the names of those that are missing.
    fn visible(
        &self,
        user: usize,
        names: &Names,
        lookups: &mut Lookups,
    ) -> Result<(Vec<usize>, Vec<&str>)> {
        let mut visible = vec![user];
        let mut missing = Vec::new();
        let mut seen = HashSet::new();
        let mut n_visited = 0;
        while let Some(&file) = visible.get(n_visited) {
            for import in &self.files[file].imports {
                lookups.count(&import.name, 1)?;
                if (file == user || import.is_public) && seen.insert(&import.name) {
                    match names[&import.name] {
                        Some(found) => visible.push(found),
                        None => missing.push(&*import.name),
                    }
                }
            }
            n_visited += 1;
        }
        Ok((visible, missing))
    }

    fn add_extensions(&mut self, file: usize) -> Result<()> {
        for (index, (extended, field)) in self.files[file].extensions.iter().enumerate() {
            if let Kind::Message(message) = self.resolve(file, *extended)
                && self.extensions.insert((message, field.number), (file, index)).is_some()
            {
                return Err(invalid(format!(
                    "the number of the extension {} is taken",
                    field.name
                )));
            }
        }
        Ok(())
    }

    /// The file that message indexes refer to.
    pub(in crate::decoding) const fn root(&self) -> usize {
        self.root
    }

    pub(in crate::decoding) fn n_links(&self) -> usize {
        self.links.iter().map(Vec::len).sum::<usize>() + self.extensions.len()
    }

    /// The messages of a file that aren't nested.
    pub(in crate::decoding) fn messages_of(&self, file: usize) -> impl Iterator<Item = MessageId> {
        self.files[file].outer.messages.iter().map(move |&index| MessageId { file, index })
    }

    pub(in crate::decoding) fn find_message(&self, full_name: &str) -> Option<MessageId> {
        (0..self.files.len()).find_map(|file| match self.files[file].find(full_name)? {
            Declared::Message(index) => Some(MessageId { file, index }),
            Declared::Enum(_) => None,
        })
    }

    pub(in crate::decoding) fn name(&self, id: MessageId) -> &str {
        &self.message(id).full_name
    }

    pub(super) fn message(&self, id: MessageId) -> &Message {
        &self.files[id.file].messages[id.index]
    }

    /// A field or an extension of a message, with its type.
    pub(super) fn field(&self, id: MessageId, number: u32) -> Option<(&Field, Kind<'_>)> {
        if let Some(field) = self.message(id).field(number) {
            return Some((field, self.kind(id.file, field)));
        }
        let (file, index) = *self.extensions.get(&(id, number))?;
        let (_, field) = &self.files[file].extensions[index];
        Some((field, self.kind(file, field)))
    }

    /// The type of a field that is declared in `file`.
    pub(super) fn kind(&self, file: usize, field: &Field) -> Kind<'_> {
        match field.kind {
            FieldKind::Scalar(scalar) => Kind::Scalar(scalar),
            FieldKind::Named(name) | FieldKind::Group(name) => self.resolve(file, name),
        }
    }

    fn resolve(&self, user: usize, name: TypeName) -> Kind<'_> {
        let (file, declared) = match name {
            TypeName::Local(declared) => (user, declared),
            TypeName::External(external) => self.links[user][external],
        };
        match declared {
            Declared::Message(index) => Kind::Message(MessageId { file, index }),
            Declared::Enum(index) => Kind::Enum(&self.files[file].enums[index]),
        }
    }
}

/// Protobuf's own files can't be replaced. The other built-in files can.
fn imported(name: &str, import: Import<'_>) -> Result<Option<Arc<ProtoFile>>> {
    let built_in = || built_in::FILES.get(name).cloned();
    if name.starts_with("google/protobuf/")
        && let Some(file) = built_in()
    {
        return Ok(Some(file));
    }
    Ok(import(name)?.or_else(built_in))
}

/// The full names that a name can stand for in a package, from the innermost outwards.
fn meanings<'a>(package: &'a str, name: &'a str) -> impl Iterator<Item = String> {
    let innermost = if name.starts_with('.') { "" } else { package };
    let outer =
        |scope: &&'a str| (!scope.is_empty()).then(|| scope.rsplit_once('.').unwrap_or_default().0);
    std::iter::successors(Some(innermost), outer)
        .map(|scope| qualified(scope, name.trim_start_matches('.')))
}
