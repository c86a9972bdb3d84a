//! Two schemas are the same if their types, their normal forms and their references are.

use aws_lc_rs::digest::{Context, SHA256};

use super::schemas::{ProtobufSchema, Schema, SchemaType, Text};
use crate::decoding::{Contents, Definition, Fingerprint, Gathered, Registered};

/// A valid schema, and the length of its text together with all that it references.
pub(super) struct Parsed {
    pub(super) schema: Schema,
    pub(super) text_bytes: usize,
}

/// Parses a schema of `subject`. An error says why it is invalid.
pub(super) fn parse(
    contents: &Contents,
    subject: &str,
    definition: &Definition,
) -> Result<Parsed, String> {
    let name = definition.schema_type();
    let schema_type = SchemaType::from_name(name)
        .ok_or_else(|| format!("`schemaType` has to be AVRO, PROTOBUF or JSON, not `{name}`"))?;
    let Gathered { mut texts, has_cycle, .. } =
        Gathered::of(contents, subject, definition, Definition::all_references)
            .map_err(|error| error.brief())?;
    if has_cycle {
        return Err("its references form a cycle".to_owned());
    }
    if let Some((other, _)) = texts.iter().find(|(_, it)| it.schema_type() != name) {
        return Err(format!("its reference `{other}` has another `schemaType`"));
    }
    let text_bytes = texts.iter().map(|(_, it)| it.schema.len()).sum();
    texts.pop();
    let references =
        Vec::from_iter(texts.iter().map(|&(name, it)| Text { name, text: &it.schema }));
    let schema = Schema::parse(schema_type, &definition.schema, &references);
    Ok(Parsed { schema: schema.map_err(|error| error.to_string())?, text_bytes })
}

pub(super) fn is_descriptor(definition: &Definition) -> bool {
    definition.schema_type() == SchemaType::Protobuf.name()
        && ProtobufSchema::is_descriptor(&definition.schema)
}

/// Whether two schemas are the same without parsing them.
pub(super) fn is_spelled_alike(one: &Definition, other: &Definition) -> bool {
    one.schema == other.schema
        && one.schema_type() == other.schema_type()
        && one.all_references() == other.all_references()
}

/// Whether two stored versions have the same schema.
pub(super) fn is_same(contents: &Contents, one: &Registered, other: &Registered) -> bool {
    is_spelled_alike(&one.definition, &other.definition)
        || SchemaIdentity::of_stored(contents, one).is_some_and(|it| it.is_of(contents, other))
}

#[derive(Debug)]
pub(super) struct SchemaIdentity {
    pub(super) fingerprint: Fingerprint,
    /// The name and the id of each reference, sorted.
    references: Vec<(String, u32)>,
}

impl SchemaIdentity {
    pub(super) fn of(
        contents: &Contents,
        subject: &str,
        definition: &Definition,
        schema: &Schema,
    ) -> SchemaIdentity {
        let references = references(contents, subject, definition);
        SchemaIdentity { fingerprint: fingerprint(definition, schema), references }
    }

    fn of_stored(contents: &Contents, stored: &Registered) -> Option<SchemaIdentity> {
        let references = references(contents, &stored.subject, &stored.definition);
        Some(SchemaIdentity { fingerprint: stored_fingerprint(contents, stored)?, references })
    }

    /// Whether a stored version has this schema.
    pub(super) fn is_of(&self, contents: &Contents, stored: &Registered) -> bool {
        self.has_references_of(contents, stored)
            && stored_fingerprint(contents, stored)
                .is_some_and(|it| it.form == self.fingerprint.form)
    }

    /// Whether a stored version has the Protobuf messages of this schema. Its options may differ.
    pub(super) fn has_messages_of(&self, contents: &Contents, stored: &Registered) -> bool {
        let own = self.fingerprint.messages;
        own.is_some()
            && self.has_references_of(contents, stored)
            && stored_fingerprint(contents, stored).is_some_and(|it| it.messages == own)
    }

    /// Whether a stored version has this schema as another tool prints it. An Avro library may also have replaced the
    /// references with their types.
    pub(super) fn is_reprint_of(&self, contents: &Contents, stored: &Registered) -> bool {
        let own = self.fingerprint.lookup;
        let is_avro = stored.definition.schema_type() == SchemaType::Avro.name();
        own.is_some()
            && (is_avro || self.has_references_of(contents, stored))
            && stored_fingerprint(contents, stored).is_some_and(|it| it.lookup == own)
    }

    /// Whether a stored version with the messages of this schema also has its message indexes. Only Protobuf has any.
    pub(super) fn has_indexes_of(&self, contents: &Contents, stored: &Registered) -> bool {
        stored_fingerprint(contents, stored)
            .is_some_and(|it| it.indexes == self.fingerprint.indexes)
    }

    fn has_references_of(&self, contents: &Contents, stored: &Registered) -> bool {
        self.references == references(contents, &stored.subject, &stored.definition)
    }

    /// The hash from which the id is derived. It must never change, or a forgotten schema wouldn't get its id back.
    pub(super) fn hash(&self) -> u64 {
        let mut parts = vec![self.fingerprint.form.to_vec()];
        for (name, id) in &self.references {
            parts.extend([name.as_bytes().to_vec(), id.to_be_bytes().to_vec()]);
        }
        digest(&parts)[..8].iter().fold(0, |high, low| high << 8 | u64::from(*low))
    }
}

/// `None` if the schema can't be parsed.
pub(super) fn stored_fingerprint(contents: &Contents, stored: &Registered) -> Option<Fingerprint> {
    if let Some(known) = stored.fingerprint.get() {
        return Some(*known);
    }
    let parsed = parse(contents, &stored.subject, &stored.definition).ok()?;
    Some(*stored.fingerprint.get_or_init(|| fingerprint(&stored.definition, &parsed.schema)))
}

fn fingerprint(definition: &Definition, schema: &Schema) -> Fingerprint {
    let protobuf = match schema {
        Schema::Protobuf(schema) => Some(schema),
        _ => None,
    };
    let with_type = |form| digest(&[definition.schema_type().into(), form]);
    Fingerprint {
        form: with_type(schema.form()),
        messages: protobuf.map(|it| digest(&[it.messages_form()])),
        indexes: protobuf.map(|it| digest(&[it.indexes_form()])),
        lookup: schema.lookup_form().map(with_type),
    }
}

fn references(contents: &Contents, subject: &str, definition: &Definition) -> Vec<(String, u32)> {
    let mut references = Vec::from_iter(definition.all_references().iter().map(|it| {
        let used = contents.version(&it.subject_for(subject), it.version);
        (it.name.clone(), used.map_or(0, Registered::number))
    }));
    references.sort();
    references
}

/// The SHA-256 of some parts, each after its length.
fn digest(parts: &[Vec<u8>]) -> [u8; 32] {
    let mut hash = Context::new(&SHA256);
    for part in parts {
        hash.update(&(part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    hash.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}
