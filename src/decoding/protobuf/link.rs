//! Joins files into a schema, by finding the types that each takes from its imports.
//!
//! A missing import is an error only if a type is missing, too, since many imports only define options.
//!
//! Further files can be added, which the schema doesn't import. They supply extensions, and the types in an `Any`.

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
pub(crate) struct ProtoSchema {
    pub(crate) files: Vec<Arc<ProtoFile>>,
    /// For each file, the file and the declaration of each of its externals.
    links: Vec<Vec<(usize, Declared)>>,
    /// The rank of each file. No file has a higher rank than an earlier one.
    ranks: Vec<Rank>,
    /// The index of each file by its name; `None` for an import that is missing.
    names: HashMap<String, Option<usize>>,
    /// By a message and the number of a field: the file that adds this field, and its index among the extensions there.
    extensions: HashMap<(MessageId, u32), (usize, usize)>,
    /// The extensions that two further files of the same rank define.
    contested: HashSet<(MessageId, u32)>,
    root: usize,
}

/// Why a file is in a schema, from the highest rank to the lowest. Of two definitions, that of the higher rank counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::decoding) enum Rank {
    /// The schema's own file, or one that it imports.
    Own,
    Named,
    InFolder,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MessageId {
    pub(crate) file: usize,
    pub(crate) index: usize,
}

/// The type of a field.
#[derive(Clone, Copy)]
pub(crate) enum Kind<'a> {
    Scalar(Type),
    Enum(&'a Enum),
    Message(MessageId),
}

impl ProtoSchema {
    /// `files` keep their positions, and what they import is added after them.
    pub(crate) fn link(
        files: Vec<(String, Arc<ProtoFile>)>,
        import: Import<'_>,
    ) -> Result<ProtoSchema> {
        let mut schema = ProtoSchema::default();
        for (name, file) in files {
            schema.names.insert(name, Some(schema.files.len()));
            schema.files.push(file);
        }
        schema.link_new_files(Rank::Own, import)?;
        // As in Confluent's serializers, a file that only passes another on stands for that one.
        if let Some(first) = schema.files.first()
            && first.messages.is_empty()
            && let [only] = &first.imports[..]
            && only.is_public
        {
            schema.root = schema.names[&only.name].unwrap_or(0);
        }
        Ok(schema)
    }

    /// Adds a file that the schema doesn't import. Add the files by rank. After an error, the schema is still usable.
    pub(in crate::decoding) fn add_further(
        &mut self,
        file: Arc<ProtoFile>,
        rank: Rank,
        import: Import<'_>,
    ) -> Result<()> {
        let n_files = self.files.len();
        self.add_once(file);
        self.link_new_files(rank, import).inspect_err(|_| {
            self.files.truncate(n_files);
            self.links.truncate(n_files);
            self.ranks.truncate(n_files);
            self.names.retain(|_, file| file.is_none_or(|file| file < n_files));
        })
    }

    /// Returns the index of a file. Its path and an import may be two names for it.
    fn add_once(&mut self, file: Arc<ProtoFile>) -> usize {
        self.files.iter().position(|known| Arc::ptr_eq(known, &file)).unwrap_or_else(|| {
            self.files.push(file);
            self.files.len() - 1
        })
    }

    /// Links the files that have no links yet, and those that they import.
    fn link_new_files(&mut self, rank: Rank, import: Import<'_>) -> Result<()> {
        let first = self.links.len();
        self.add_imports(first, import)?;
        self.ranks.resize(self.files.len(), rank);
        let mut lookups = Lookups::default();
        for user in first..self.files.len() {
            let links = self.find_externals(user, &self.files[user].externals, &mut lookups)?;
            self.links.push(links);
        }
        (first..self.files.len()).try_for_each(|file| self.add_extensions(file))
    }

    fn add_imports(&mut self, first: usize, import: Import<'_>) -> Result<()> {
        let max_names = self.names.len() + MAX_REFERENCES;
        let mut user = first;
        while let Some(file) = self.files.get(user).cloned() {
            for name in file.import_names() {
                if !self.names.contains_key(name) {
                    let index = imported(name, import)?.map(|found| self.add_once(found));
                    self.names.insert(name.to_owned(), index);
                }
                if self.names.len() > max_names {
                    return Err(DecodeError::OverLimit(format!(
                        "it has more than {MAX_REFERENCES} files"
                    )));
                }
            }
            user += 1;
        }
        Ok(())
    }

    fn find_externals(
        &self,
        user: usize,
        names: &[String],
        lookups: &mut Lookups,
    ) -> Result<Vec<(usize, Declared)>> {
        let file = &self.files[user];
        let (visible, missing) = self.visible(user, lookups)?;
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
        names.iter().map(find).collect()
    }

    /// The files whose types `user` sees: itself, its imports, and what those pass on with `import public`. Also
    /// returns the names of those that are missing.
    fn visible(&self, user: usize, lookups: &mut Lookups) -> Result<(Vec<usize>, Vec<&str>)> {
        let mut visible = vec![user];
        let mut missing = Vec::new();
        let mut seen = HashSet::new();
        let mut n_visited = 0;
        while let Some(&file) = visible.get(n_visited) {
            for import in &self.files[file].imports {
                lookups.count(&import.name, 1)?;
                if (file == user || import.is_public) && seen.insert(&import.name) {
                    match self.names[&import.name] {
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
            let Kind::Message(message) = self.resolve(file, *extended) else { continue };
            let key = (message, field.number);
            let first = *self.extensions.entry(key).or_insert((file, index));
            if first != (file, index) && self.ranks[first.0] == self.ranks[file] {
                if self.ranks[file] == Rank::Own {
                    let name = &field.name;
                    return Err(invalid(format!("the number of the extension {name} is taken")));
                }
                self.contested.insert(key);
            }
        }
        Ok(())
    }

    /// The file that message indexes refer to.
    pub(crate) const fn root(&self) -> usize {
        self.root
    }

    pub(in crate::decoding) fn n_links(&self) -> usize {
        self.links.iter().map(Vec::len).sum::<usize>() + self.extensions.len() + self.names.len()
    }

    /// The messages of a file that aren't nested.
    pub(in crate::decoding) fn messages_of(&self, file: usize) -> impl Iterator<Item = MessageId> {
        self.files[file].outer.messages.iter().map(move |&index| MessageId { file, index })
    }

    pub(crate) fn find_message(&self, full_name: &str) -> Option<MessageId> {
        self.definitions(full_name).next()
    }

    /// Finds the message in an `Any`. Fails if two further files of the same rank define it.
    pub(super) fn find_packed(&self, full_name: &str) -> Result<Option<MessageId>> {
        let mut definitions = self.definitions(full_name);
        let Some(first) = definitions.next() else { return Ok(None) };
        let rank = self.ranks[first.file];
        if rank != Rank::Own && definitions.next().is_some_and(|it| self.ranks[it.file] == rank) {
            return Err(DecodeError::DefinedTwice(format!("its type `{full_name}`")));
        }
        Ok(Some(first))
    }

    fn definitions(&self, full_name: &str) -> impl Iterator<Item = MessageId> {
        (0..self.files.len()).filter_map(move |file| match self.files[file].find(full_name)? {
            Declared::Message(index) => Some(MessageId { file, index }),
            Declared::Enum(_) => None,
        })
    }

    pub(crate) fn name(&self, id: MessageId) -> &str {
        &self.message(id).full_name
    }

    pub(crate) fn message(&self, id: MessageId) -> &Message {
        &self.files[id.file].messages[id.index]
    }

    /// A field or an extension of a message, with its type.
    pub(crate) fn field(&self, id: MessageId, number: u32) -> Result<Option<(&Field, Kind<'_>)>> {
        if let Some(field) = self.message(id).field(number) {
            return Ok(Some((field, self.kind(id.file, field))));
        }
        if self.contested.contains(&(id, number)) {
            return Err(DecodeError::DefinedTwice(format!("its extension {number}")));
        }
        let Some(&(file, index)) = self.extensions.get(&(id, number)) else { return Ok(None) };
        let (_, field) = &self.files[file].extensions[index];
        Ok(Some((field, self.kind(file, field))))
    }

    /// The type of a field that is declared in `file`.
    pub(crate) fn kind(&self, file: usize, field: &Field) -> Kind<'_> {
        match field.kind {
            FieldKind::Scalar(scalar) => Kind::Scalar(scalar),
            FieldKind::Named(name) | FieldKind::Group(name) => self.resolve(file, name),
        }
    }

    /// The fields that a file adds to messages, each after its message.
    pub(crate) fn extensions_of(&self, file: usize) -> impl Iterator<Item = (MessageId, &Field)> {
        self.files[file].extensions.iter().filter_map(move |(extended, field)| {
            let Kind::Message(message) = self.resolve(file, *extended) else { return None };
            Some((message, field))
        })
    }

    /// Whether the schema has the file that it imports by this name.
    pub(crate) fn has_import(&self, name: &str) -> bool {
        self.names.get(name).is_some_and(Option::is_some)
    }

    /// Finds a type by the name that the first file uses for it in `scope`, the full name of a message or the package.
    pub(crate) fn find_type(
        &self,
        scope: &str,
        name: &str,
        lookups: &mut Lookups,
    ) -> Result<Kind<'_>> {
        let user = match self.files[0].find(scope) {
            Some(Declared::Message(index)) => Some(index),
            _ => None,
        };
        let (file, declared) = match self.files[0].find_from(user, name) {
            Some(declared) => (0, declared),
            None => self.find_externals(0, &[name.to_owned()], lookups)?[0],
        };
        Ok(self.resolve(file, TypeName::Local(declared)))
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
