//! A schema from files, which may use each other's types.
//!
//! The type of the values is the one that the user names. Otherwise it is the type of the one file that no other uses,
//! with a note if there are several. Files that were named themselves go before those that were found in a folder.

use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;

use super::avro::{self, AvroSchema, Document};
use super::error::{DecodeError, Result, invalid, mismatch};
use super::framing::Framed;
use super::protobuf::{self, MessageId, ProtoFile, ProtoSchema, Rank};
use super::reading::{Reading, Style};

pub(crate) struct SchemaText {
    pub(crate) path: String,
    pub(crate) text: String,
    /// Whether the user has named this file, and not only its folder.
    pub(crate) is_named: bool,
}

/// Takes the path of a `.proto` and the name of an import, and returns the text of that import, if it exists.
type Import<'a> = &'a dyn Fn(&str, &str) -> Result<Option<String>>;

#[derive(Debug)]
pub(crate) struct FileSchema {
    language: Language,
    /// What was chosen or left out without being asked for.
    pub(crate) notes: Vec<String>,
}

#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "a command has one")]
enum Language {
    Avro(AvroSchema),
    /// If no message could be chosen, only records with message indexes can be read.
    Protobuf(ProtoSchema, Result<MessageId>),
}

impl FileSchema {
    pub(crate) fn avro(texts: &[SchemaText], name: Option<&str>) -> Result<FileSchema> {
        let files = ParsedFiles::parse(texts, name, |file| {
            let document = Document::parse_comparable(&file.text);
            document.map_err(|error| invalid(format!("{}: {error}", file.path)))
        })?;
        let choose = |_, name: &str, defining: &[usize]| files.definition(name, defining);
        let (root, root_name) = files.avro_root(name).map_err(|error| files.explained(error))?;
        let schema = AvroSchema::link(files.parsed.clone(), root, root_name, &choose)
            .map_err(|error| files.explained(error))?;
        let mut notes = Vec::new();
        if name.is_none() {
            notes.extend(files.note_choice(root, files.parsed[root].root_name()));
        }
        Ok(FileSchema { language: Language::Avro(schema), notes })
    }

    pub(crate) fn proto(
        texts: &[SchemaText],
        import: Import<'_>,
        name: Option<&str>,
    ) -> Result<FileSchema> {
        let files = ParsedFiles::parse(texts, name, |file| {
            ProtoFile::parse(&file.path, &file.text).map_err(|error| {
                // Only the errors of the parser name their file.
                let is_named = error.to_string().starts_with(&file.path);
                if is_named { error } else { invalid(format!("{}: {error}", file.path)) }
            })
        })?;
        let root = files.proto_root(name).map_err(|error| files.explained(error))?;
        let (schema, mut notes) = files.link(root, import)?;
        let message =
            match choose_message(&schema, schema.messages_of(schema.root()).collect(), name) {
                Err(error) if name.is_some() => return Err(files.explained(error)),
                // A file that only has extensions uses the one that has the message.
                Err(DecodeError::InvalidSchema(_)) => Err(files.any_message()),
                message => message,
            };
        if name.is_none() {
            notes.extend(files.note_choice(root, message.as_ref().ok().map(|id| schema.name(*id))));
        }
        Ok(FileSchema { language: Language::Protobuf(schema, message), notes })
    }

    pub(crate) fn descriptor_set(bytes: &[u8], name: Option<&str>) -> Result<FileSchema> {
        let files = ProtoFile::parse_set(bytes)?;
        let n_files = files.len();
        let schema = ProtoSchema::link(files, &|_| Ok(None))?;
        let usual = (0..n_files).flat_map(|file| schema.messages_of(file));
        let usual = usual.filter(|id| !schema.name(*id).starts_with("google.protobuf."));
        let message = choose_message(&schema, usual.collect(), name)?;
        Ok(FileSchema { language: Language::Protobuf(schema, Ok(message)), notes: Vec::new() })
    }

    /// Fails if the type of values without an id is unknown.
    pub(crate) fn check_type(&self) -> Result<()> {
        match &self.language {
            Language::Protobuf(_, Err(error)) => Err(error.clone()),
            _ => Ok(()),
        }
    }

    pub(super) fn decode(&self, bytes: &[u8], style: Style) -> Result<Reading> {
        match &self.language {
            Language::Avro(schema) => avro::decode(schema, bytes, style),
            Language::Protobuf(schema, message) => {
                protobuf::decode(schema, message.clone()?, bytes, style)
            }
        }
    }

    pub(super) fn decode_framed(&self, framed: &Framed<'_>, style: Style) -> Result<Reading> {
        match &self.language {
            Language::Avro(schema) => avro::decode_framed(schema, framed.payload, style),
            Language::Protobuf(schema, Err(_)) => {
                protobuf::decode_framed(schema, schema.root(), framed, style)
            }
            Language::Protobuf(schema, Ok(message)) => {
                let reading = protobuf::decode_framed(schema, message.file, framed, style)?;
                let wanted = schema.name(*message);
                match reading.type_name.as_deref() {
                    Some(other) if !is_within(other, wanted) => {
                        Err(mismatch(format!("its message indexes name {other}, not {wanted}")))
                    }
                    _ => Ok(reading),
                }
            }
        }
    }
}

/// The files that could be parsed.
struct ParsedFiles<'a, T> {
    texts: Vec<&'a SchemaText>,
    parsed: Vec<Arc<T>>,
    /// The first error in a folder's other files. They may have nothing to do with the values.
    skipped: Option<DecodeError>,
}

impl<'a, T> ParsedFiles<'a, T> {
    fn parse(
        texts: &'a [SchemaText],
        name: Option<&str>,
        parse: impl Fn(&SchemaText) -> Result<T>,
    ) -> Result<Self> {
        let any_may_be_root = name.is_none() && !texts.iter().any(|text| text.is_named);
        let mut files = ParsedFiles { texts: Vec::new(), parsed: Vec::new(), skipped: None };
        for text in texts {
            match parse(text) {
                Ok(parsed) => {
                    files.texts.push(text);
                    files.parsed.push(Arc::new(parsed));
                }
                Err(error) if text.is_named || any_may_be_root => return Err(error),
                Err(error) => files.skipped = files.skipped.or(Some(error)),
            }
        }
        Ok(files)
    }

    fn explained(&self, error: DecodeError) -> DecodeError {
        match &self.skipped {
            Some(skipped) => invalid(format!("{error}; a file was skipped: {skipped}")),
            None => error,
        }
    }

    /// The files that meet a condition. If some of them were named, only those.
    fn preferred(&self, condition: impl Fn(usize) -> bool) -> Vec<usize> {
        let mut files = Vec::from_iter((0..self.texts.len()).filter(|file| condition(*file)));
        if files.iter().any(|file| self.texts[*file].is_named) {
            files.retain(|file| self.texts[*file].is_named);
        }
        files
    }

    /// The one file that no other uses, if there is exactly one.
    fn only_unused(&self, uses: impl Fn(&T, usize) -> bool) -> Option<usize> {
        let all = self.preferred(|_| true);
        let is_used =
            |file| all.iter().any(|user| *user != file && uses(&self.parsed[*user], file));
        match Vec::from_iter(all.iter().filter(|file| !is_used(**file)).take(2))[..] {
            [only] => Some(*only),
            _ => None,
        }
    }

    /// Says which file and type the values are read with, if other files could be meant, too.
    fn note_choice(&self, root: usize, type_name: Option<&str>) -> Option<String> {
        let path = &self.texts[root].path;
        let chosen =
            type_name.map_or(format!("with {path}"), |name| format!("as {name} of {path}"));
        (self.preferred(|_| true).len() > 1).then(|| {
            format!(
                "values are read {chosen}, which no other file uses; --message names another type"
            )
        })
    }

    fn defined_twice(&self, name: &str, one: usize, other: usize) -> DecodeError {
        let [one, other] = [one, other].map(|file| &self.texts[file].path);
        invalid(format!(
            "both {one} and {other} define `{name}`: name only the right one as a file"
        ))
    }
}

impl ParsedFiles<'_, Document> {
    /// The file of the values' type, and the full name of that type unless it is the whole file.
    fn avro_root(&self, name: Option<&str>) -> Result<(usize, Option<&str>)> {
        let names_in =
            |files: Vec<usize>| files.into_iter().flat_map(|file| self.parsed[file].names());
        let any_type = || type_needed(names_in(self.preferred(|_| true)));
        let Some(name) = name else {
            let root = self.only_unused(|user, file| user.uses(&self.parsed[file]));
            return Ok((root.ok_or_else(any_type)?, None));
        };
        let is_full = self.parsed.iter().any(|document| document.fingerprint(name).is_some());
        let fits = |full: &str| if is_full { full == name } else { short_name(full) == name };
        let defining = self.preferred(|file| self.parsed[file].names().any(fits));
        let fitting = Vec::from_iter(names_in(defining.clone()).filter(|full| fits(full)));
        let full = *fitting.first().ok_or_else(any_type)?;
        if fitting.iter().any(|other| *other != full) {
            return Err(type_needed(fitting));
        }
        Ok((self.definition(full, &defining)?, Some(full)))
    }

    /// Chooses among the files that define a type, of which there is at least one. Generated files often repeat a type.
    fn definition(&self, name: &str, defining: &[usize]) -> Result<usize> {
        let defining = self.preferred(|file| defining.binary_search(&file).is_ok());
        let first = defining[0];
        let fingerprint = |file: usize| self.parsed[file].fingerprint(name);
        match defining.into_iter().find(|other| fingerprint(*other) != fingerprint(first)) {
            Some(other) => Err(self.defined_twice(name, first, other)),
            None => Ok(first),
        }
    }
}

impl ParsedFiles<'_, ProtoFile> {
    /// The file that has or imports the values' message.
    fn proto_root(&self, name: Option<&str>) -> Result<usize> {
        if let Some(name) = name {
            let defines = |file: &ProtoFile| {
                file.has_type(name) || file.outer_names().any(|full| short_name(full) == name)
            };
            match self.preferred(|file| defines(&self.parsed[file]))[..] {
                [] => {}
                [only] => return Ok(only),
                [one, other, ..] => return Err(self.defined_twice(name, one, other)),
            }
        }
        let imports = |user: &ProtoFile, file: usize| {
            let file_name = Path::new(&self.texts[file].path).file_name();
            user.import_names().any(|name| Path::new(name).file_name() == file_name)
        };
        self.only_unused(imports).ok_or_else(|| self.any_message())
    }

    /// Asks for one of the messages that could be meant.
    fn any_message(&self) -> DecodeError {
        let files = self.preferred(|_| true).into_iter();
        type_needed(files.flat_map(|file| self.parsed[file].outer_names()))
    }

    /// Links `root`, and then all other files. Also returns a note for each named file that can't be linked.
    fn link(&self, root: usize, import: Import<'_>) -> Result<(ProtoSchema, Vec<String>)> {
        // An import has to be the very file that is listed, or an extension would extend a copy of its message.
        let by_text: HashMap<&str, &Arc<ProtoFile>> =
            self.texts.iter().map(|file| &*file.text).zip(&self.parsed).collect();
        let parsed = |file: &SchemaText| Arc::clone(by_text[&*file.text]);
        let imported = |user: &SchemaText, name: &str| -> Result<Option<Arc<ProtoFile>>> {
            let Some(text) = import(&user.path, name)? else { return Ok(None) };
            Ok(Some(match by_text.get(&*text) {
                Some(listed) => Arc::clone(listed),
                None => Arc::new(ProtoFile::parse(name, &text)?),
            }))
        };
        let root = self.texts[root];
        let own = vec![(root.path.clone(), parsed(root))];
        let mut schema = ProtoSchema::link(own, &|name| imported(root, name))?;
        let mut notes = Vec::new();
        for (rank, is_named) in [(Rank::Named, true), (Rank::InFolder, false)] {
            for file in self.texts.iter().copied().filter(|file| file.is_named == is_named) {
                // A folder's other files may have nothing to do with the values.
                if let Err(error) =
                    schema.add_further(parsed(file), rank, &|name| imported(file, name))
                    && is_named
                {
                    notes.push(format!("{} isn't used: {}", file.path, error.brief()));
                }
            }
        }
        Ok((schema, notes))
    }
}

/// Finds a message by its full name. One of the `usual` messages is also found by its short name.
fn choose_message(
    schema: &ProtoSchema,
    usual: Vec<MessageId>,
    name: Option<&str>,
) -> Result<MessageId> {
    if let Some(message) = name.and_then(|name| schema.find_message(name)) {
        return Ok(message);
    }
    let fitting =
        usual.iter().filter(|id| name.is_none_or(|name| short_name(schema.name(**id)) == name));
    match Vec::from_iter(fitting)[..] {
        [only] => Ok(*only),
        _ => Err(type_needed(usual.iter().map(|id| schema.name(*id)))),
    }
}

fn type_needed<'a>(names: impl IntoIterator<Item = &'a str>) -> DecodeError {
    let mut names = Vec::from_iter(names.into_iter().map(str::to_owned));
    names.sort_unstable();
    names.dedup();
    if names.is_empty() {
        invalid("it has no message or record")
    } else {
        DecodeError::TypeNeeded(names)
    }
}

fn short_name(full: &str) -> &str {
    full.rsplit_once('.').map_or(full, |(_, name)| name)
}

/// Whether a message is `outer`, or is nested in it.
fn is_within(name: &str, outer: &str) -> bool {
    name.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}
