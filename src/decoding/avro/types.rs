//! Parses an Avro schema into a table of types. A type refers to others by their index, so it can refer to itself.

use std::collections::HashMap;

use serde_json::{Map, Value};

use super::logical::{BytesAs, NumberAs};
use crate::decoding::limits::check_name;

/// A parsed schema.
#[derive(Debug)]
pub(in crate::decoding) struct AvroSchema {
    pub(super) types: Vec<Type>,
    pub(super) root: usize,
}

#[derive(Debug)]
pub(super) enum Type {
    Null,
    Boolean,
    Int(NumberAs),
    Long(NumberAs),
    Float,
    Double,
    String,
    Bytes(BytesAs),
    Fixed(usize, BytesAs),
    /// The symbols, as strings of JSON.
    Enum(Vec<String>),
    Array(usize),
    Map(usize),
    Union(Vec<usize>),
    Record(Vec<Field>),
}

#[derive(Debug)]
pub(super) struct Field {
    /// The name as a string of JSON, and a colon.
    pub(super) label: String,
    pub(super) type_index: usize,
}

type Object = Map<String, Value>;

impl AvroSchema {
    /// `referenced` are schemas whose named types `text` may use, each after those that it uses itself.
    pub(in crate::decoding) fn parse(text: &str, referenced: &[&str]) -> Result<Self, String> {
        let mut parser = Parser::default();
        for text in referenced {
            parser.document(text)?;
        }
        let root = parser.document(text)?;
        Ok(AvroSchema { types: parser.types, root })
    }
}

#[derive(Default)]
struct Parser {
    types: Vec<Type>,
    by_full_name: HashMap<String, usize>,
}

impl Parser {
    /// The parser of JSON limits the nesting, and with it the recursion of the other methods.
    fn document(&mut self, text: &str) -> Result<usize, String> {
        let schema = serde_json::from_str(text).map_err(|error| format!("bad JSON: {error}"))?;
        self.any(&schema, "")
    }

    fn add(&mut self, new: Type) -> usize {
        self.types.push(new);
        self.types.len() - 1
    }

    fn any(&mut self, schema: &Value, namespace: &str) -> Result<usize, String> {
        match schema {
            Value::String(name) => self.by_name(name, &Object::new(), namespace),
            Value::Array(branches) => {
                let branches = branches.iter().map(|branch| self.any(branch, namespace));
                let branches = branches.collect::<Result<_, _>>()?;
                Ok(self.add(Type::Union(branches)))
            }
            Value::Object(object) => self.object(object, namespace),
            other => Err(format!("`{other}` is no type")),
        }
    }

    fn object(&mut self, object: &Object, namespace: &str) -> Result<usize, String> {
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

    /// A primitive type, or a named type that was defined earlier.
    fn by_name(&mut self, name: &str, object: &Object, namespace: &str) -> Result<usize, String> {
        let primitive = match name {
            "null" => Type::Null,
            "boolean" => Type::Boolean,
            "int" => Type::Int(NumberAs::of_int(object)),
            "long" => Type::Long(NumberAs::of_long(object)),
            "float" => Type::Float,
            "double" => Type::Double,
            "string" => Type::String,
            "bytes" => Type::Bytes(BytesAs::of(object, None)),
            _ => {
                let known = self.by_full_name.get(&full_name(name, namespace));
                let known = known.or_else(|| self.by_full_name.get(name));
                return known.copied().ok_or_else(|| format!("the type `{name}` isn't defined"));
            }
        };
        Ok(self.add(primitive))
    }

    /// Defines a named type. Its name is known before its fields are parsed, since they may refer to it.
    fn define(&mut self, kind: &str, object: &Object, enclosing: &str) -> Result<usize, String> {
        let namespace = object.get("namespace").and_then(Value::as_str).unwrap_or(enclosing);
        let name = full_name(name_of(object)?, namespace);
        check_name(name.len())?;
        let index = self.add(Type::Null);
        self.by_full_name.insert(name.clone(), index);
        self.types[index] = match kind {
            "enum" => Type::Enum(symbols(object)?),
            "fixed" => {
                let size = attribute(object, "size")?.as_u64().and_then(|it| it.try_into().ok());
                let size = size.ok_or("`size` has to be a number of bytes")?;
                Type::Fixed(size, BytesAs::of(object, Some(size)))
            }
            _ => {
                let namespace = name.rsplit_once('.').map_or("", |(namespace, _)| namespace);
                let fields = list(object, "fields")?.iter().map(|it| self.field(it, namespace));
                Type::Record(fields.collect::<Result<_, _>>()?)
            }
        };
        Ok(index)
    }

    fn field(&mut self, field: &Value, namespace: &str) -> Result<Field, String> {
        let field = field.as_object().ok_or("a field has to be an object")?;
        let label = format!("{}:", Value::from(name_of(field)?));
        Ok(Field { label, type_index: self.any(attribute(field, "type")?, namespace)? })
    }
}

fn full_name(name: &str, namespace: &str) -> String {
    if name.contains('.') || namespace.is_empty() {
        name.trim_start_matches('.').to_owned()
    } else {
        format!("{namespace}.{name}")
    }
}

fn attribute<'a>(object: &'a Object, name: &str) -> Result<&'a Value, String> {
    object.get(name).ok_or_else(|| format!("a type or a field has no `{name}`"))
}

fn name_of(object: &Object) -> Result<&str, String> {
    Ok(attribute(object, "name")?.as_str().ok_or("`name` has to be a string")?)
}

fn list<'a>(object: &'a Object, name: &str) -> Result<&'a Vec<Value>, String> {
    attribute(object, name)?.as_array().ok_or_else(|| format!("`{name}` has to be an array"))
}

fn symbols(object: &Object) -> Result<Vec<String>, String> {
    let symbols = list(object, "symbols")?;
    if !symbols.iter().all(Value::is_string) {
        return Err("`symbols` have to be strings".to_owned());
    }
    Ok(symbols.iter().map(Value::to_string).collect())
}
