//! Parses the text of an Avro schema into a table of types. A type refers to others by their index, so it can refer to
//! itself.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use serde_json::{Map, Value};

use super::logical::{BytesAs, NumberAs, Shown, is_variable_decimal};
use crate::decoding::error::{DecodeError, Result, invalid};
use crate::decoding::limits::{check_json_memory, check_name};
use crate::decoding::tokens::without_comments;

/// One parsed text.
#[derive(Debug, Default)]
pub(in crate::decoding) struct Document {
    pub(super) types: Vec<Type>,
    pub(super) root: usize,
    pub(super) externals: Vec<External>,
    by_full_name: HashMap<Arc<str>, usize>,
    /// A hash of each named type's definition, if the document is to be compared with others.
    fingerprints: Option<HashMap<usize, u64>>,
}

/// A name that a document uses without having defined it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct External {
    pub(super) full_name: String,
    /// The name as it is written. It may also mean a type without a namespace.
    pub(super) name: String,
}

#[derive(Debug)]
pub(super) enum Type {
    Null,
    Boolean,
    Int(Shown<NumberAs>),
    Long(Shown<NumberAs>),
    Float,
    Double,
    String,
    Bytes(Shown<BytesAs>),
    Fixed(usize, BytesAs),
    /// The symbols, as strings of JSON.
    Enum(Vec<String>),
    Array(usize),
    Map(usize),
    Union {
        branches: Vec<usize>,
        /// Whether more than one branch may be a record.
        has_several_records: bool,
    },
    Record {
        name: Arc<str>,
        fields: Vec<AvroField>,
        /// Whether this is Debezium's pair of a scale and a value.
        is_decimal: bool,
    },
    /// An index into the document's externals.
    External(usize),
}

#[derive(Debug)]
pub(super) struct AvroField {
    /// The name as a string of JSON, and a colon.
    pub(super) label: String,
    pub(super) type_index: usize,
}

type Object = Map<String, Value>;

impl AvroField {
    /// The name. Avro allows no character in it that JSON would escape.
    pub(super) fn name(&self) -> &str {
        &self.label[1..self.label.len() - 2]
    }
}

impl Document {
    pub(in crate::decoding) fn parse(text: &str) -> Result<Document> {
        Document::default().read(text)
    }

    /// Like [`Document::parse`], and prepares [`Document::fingerprint`].
    pub(in crate::decoding) fn parse_comparable(text: &str) -> Result<Document> {
        Document { fingerprints: Some(HashMap::new()), ..Document::default() }.read(text)
    }

    /// The parser of JSON limits the nesting, and with it the recursion of [`Parser`].
    fn read(self, text: &str) -> Result<Document> {
        check_json_memory(text.as_bytes())?;
        // Java's parser accepts comments, and many files begin with a license.
        let schema = serde_json::from_slice(&without_comments(text.as_bytes()))
            .map_err(|error| invalid(format!("bad JSON: {error}")))?;
        let mut parser = Parser { document: self, externals: HashMap::new() };
        parser.document.root = parser.any(&schema, "")?;
        Ok(parser.document)
    }

    pub(super) fn find(&self, full_name: &str) -> Option<usize> {
        self.by_full_name.get(full_name).copied()
    }

    /// The full names of the types that it defines.
    pub(in crate::decoding) fn names(&self) -> impl Iterator<Item = &str> {
        self.by_full_name.keys().map(|name| &**name)
    }

    /// The full name of the type that the whole document stands for, if it has one.
    pub(in crate::decoding) fn root_name(&self) -> Option<&str> {
        self.names().find(|name| self.find(name) == Some(self.root))
    }

    pub(in crate::decoding) fn name_bytes(&self) -> usize {
        self.names().chain(self.externals.iter().map(|it| &*it.full_name)).map(str::len).sum()
    }

    /// Two documents have the same fingerprint for a type if they define it in the same words.
    pub(in crate::decoding) fn fingerprint(&self, full_name: &str) -> Option<u64> {
        self.fingerprints.as_ref()?.get(&self.find(full_name)?).copied()
    }

    pub(in crate::decoding) fn uses(&self, other: &Document) -> bool {
        self.externals.iter().any(|it| other.find(&it.full_name).or(other.find(&it.name)).is_some())
    }
}

/// Each external keeps a copy of its namespace, and takes only a few bytes of text.
const MAX_EXTERNALS: usize = 20_000;

struct Parser {
    document: Document,
    /// The type that stands for each external.
    externals: HashMap<External, usize>,
}

impl Parser {
    fn add(&mut self, new: Type) -> usize {
        self.document.types.push(new);
        self.document.types.len() - 1
    }

    fn any(&mut self, schema: &Value, namespace: &str) -> Result<usize> {
        match schema {
            Value::String(name) => self.by_name(name, &Object::new(), namespace),
            Value::Array(branches) => {
                let branches = branches.iter().map(|branch| self.any(branch, namespace));
                let branches: Vec<usize> = branches.collect::<Result<_>>()?;
                let types = branches.iter().map(|branch| &self.document.types[*branch]);
                let records =
                    types.filter(|it| matches!(it, Type::Record { .. } | Type::External(_)));
                let has_several_records = records.count() > 1;
                Ok(self.add(Type::Union { branches, has_several_records }))
            }
            Value::Object(object) => self.object(object, namespace),
            other => Err(invalid(format!("`{other}` is no type"))),
        }
    }

    fn object(&mut self, object: &Object, namespace: &str) -> Result<usize> {
        let kind = attribute(object, "type")?;
        match kind.as_str() {
            Some("array") => {
                let items = self.any(attribute(object, "items")?, namespace)?;
                Ok(self.add(Type::Array(items)))
            }
            Some("map") => {
                let values = self.any(attribute(object, "values")?, namespace)?;
                Ok(self.add(Type::Map(values)))
            }
            Some(kind @ ("record" | "error" | "enum" | "fixed")) => {
                self.define(kind, object, namespace)
            }
            Some(name) => self.by_name(name, object, namespace),
            None => self.any(kind, namespace),
        }
    }

    /// A primitive type, or the use of a named type.
    fn by_name(&mut self, name: &str, object: &Object, namespace: &str) -> Result<usize> {
        let primitive = match name {
            "null" => Type::Null,
            "boolean" => Type::Boolean,
            "int" => Type::Int(NumberAs::of_int(object).or_of_debezium(object)),
            "long" => Type::Long(NumberAs::of_long(object).or_of_debezium(object)),
            "float" => Type::Float,
            "double" => Type::Double,
            "string" => Type::String,
            "bytes" => Type::Bytes(BytesAs::of(object, None).or_of_debezium(object)),
            _ => return self.named(name, namespace),
        };
        Ok(self.add(primitive))
    }

    fn named(&mut self, name: &str, namespace: &str) -> Result<usize> {
        let external = External { full_name: full_name(name, namespace), name: name.to_owned() };
        let defined = self.document.find(&external.full_name);
        if let Some(index) = defined.or_else(|| self.externals.get(&external).copied()) {
            return Ok(index);
        }
        if self.externals.len() >= MAX_EXTERNALS {
            let cause = format!("it uses more than {MAX_EXTERNALS} types that it doesn't define");
            return Err(DecodeError::OverLimit(cause));
        }
        let index = self.add(Type::External(self.externals.len()));
        self.document.externals.push(external.clone());
        self.externals.insert(external, index);
        Ok(index)
    }

    /// Defines a named type. Its name is known before its fields are parsed, since they may refer to it.
    fn define(&mut self, kind: &str, object: &Object, enclosing: &str) -> Result<usize> {
        let namespace = object.get("namespace").and_then(Value::as_str).unwrap_or(enclosing);
        let name: Arc<str> = full_name(name_of(object)?, namespace).into();
        check_name(name.len())?;

        let index =
            self.add(Type::Record { name: name.clone(), fields: Vec::new(), is_decimal: false });
        self.document.by_full_name.insert(name.clone(), index);
        if let Some(fingerprints) = &mut self.document.fingerprints {
            let content =
                ["fields", "symbols", "size", "logicalType", "scale"].map(|it| object.get(it));
            fingerprints
                .insert(index, BuildHasherDefault::<DefaultHasher>::new().hash_one(content));
        }

        self.document.types[index] = match kind {
            "enum" => Type::Enum(symbols(object)?),
            "fixed" => {
                let size = attribute(object, "size")?.as_u64().and_then(|it| it.try_into().ok());
                let size = size.ok_or_else(|| invalid("`size` has to be a number of bytes"))?;
                Type::Fixed(size, BytesAs::of(object, Some(size)))
            }
            _ => {
                let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
                let fields = list(object, "fields")?.iter().map(|it| self.field(it, namespace));
                let fields: Vec<AvroField> = fields.collect::<Result<_>>()?;
                let is_decimal =
                    is_variable_decimal(&name, object) && self.are_scale_and_value(&fields);
                Type::Record { name, fields, is_decimal }
            }
        };
        Ok(index)
    }

    fn are_scale_and_value(&self, fields: &[AvroField]) -> bool {
        let types = Vec::from_iter(fields.iter().map(|it| &self.document.types[it.type_index]));
        matches!(types[..], [Type::Int(_), Type::Bytes(_)])
    }

    fn field(&mut self, field: &Value, namespace: &str) -> Result<AvroField> {
        let field = field.as_object().ok_or_else(|| invalid("a field has to be an object"))?;
        let label = format!("{}:", Value::from(name_of(field)?));
        Ok(AvroField { label, type_index: self.any(attribute(field, "type")?, namespace)? })
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.trim_start_matches('.').to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}

fn attribute<'a>(object: &'a Object, name: &str) -> Result<&'a Value> {
    object.get(name).ok_or_else(|| invalid(format!("a type or a field has no `{name}`")))
}

fn name_of(object: &Object) -> Result<&str> {
    attribute(object, "name")?.as_str().ok_or_else(|| invalid("`name` has to be a string"))
}

fn list<'a>(object: &'a Object, name: &str) -> Result<&'a Vec<Value>> {
    attribute(object, name)?
        .as_array()
        .ok_or_else(|| invalid(format!("`{name}` has to be an array")))
}

fn symbols(object: &Object) -> Result<Vec<String>> {
    let symbols = list(object, "symbols")?;
    if !symbols.iter().all(Value::is_string) {
        return Err(invalid("`symbols` have to be strings"));
    }
    Ok(symbols.iter().map(Value::to_string).collect())
}
