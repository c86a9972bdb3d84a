//! Validates the texts of an Avro schema, and makes their types and forms.
//!
//! A form is the schema's JSON, with one spelling for each name, and with `"string"` for `{"type":"string"}`. It keeps
//! all other attributes. Numbers count by their value, since a JavaScript client sends `1.0` as `1`.
//!
//! Namespaces may have any characters, and defaults any value, since many schemas in use break the specification there.
//! `resolution` checks a default when a reader needs it.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use super::types::{Decimal, FullName, Name, Objects, PRIMITIVES, SchemaField, Type, TypeId};
use crate::decoding::{check_name, without_comments};
use crate::registry::schemas::value::{Object, Value};
use crate::registry::schemas::verdict::SchemaError;

type Result<T> = std::result::Result<T, SchemaError>;

const COMPLEX: [&str; 6] = ["array", "map", "record", "error", "enum", "fixed"];

#[derive(Default)]
pub(super) struct Parser {
    types: Vec<Type>,
    objects: Objects,
    by_name: HashMap<FullName, TypeId>,
    /// The first type of the current text. A text may replace the types of earlier ones, but not its own.
    first_own: TypeId,
    /// The field that is being read, for errors.
    field: Option<(FullName, Arc<str>)>,
}

impl Parser {
    /// Reads a text that may use the types of all earlier ones. Returns its type and its form.
    pub(super) fn read(&mut self, text: &str) -> Result<(TypeId, Value)> {
        let schema = Value::parse(&String::from_utf8_lossy(&without_comments(text.as_bytes())))?;
        self.first_own = self.types.len();
        self.any(&schema, &Arc::default()).map_err(|error| match &self.field {
            Some((record, field)) => error.within(format_args!("the field `{record}.{field}`")),
            None => error,
        })
    }

    pub(super) fn finish(self) -> (Vec<Type>, Objects) {
        (self.types, self.objects)
    }

    fn add(&mut self, new: Type) -> TypeId {
        self.types.push(new);
        self.types.len() - 1
    }

    fn any(&mut self, schema: &Value, namespace: &Arc<str>) -> Result<(TypeId, Value)> {
        match schema {
            Value::String(name) => self.by_name(name, None, namespace),
            Value::Array(branches) => self.union(branches, namespace),
            Value::Object(object) => self.object(object, namespace),
            other => Err(SchemaError::new(format!("`{other}` is no type"))),
        }
    }

    fn union(&mut self, schemas: &[Value], namespace: &Arc<str>) -> Result<(TypeId, Value)> {
        let mut branches = Vec::new();
        let mut forms = Vec::new();
        let mut seen = HashSet::new();
        for schema in schemas {
            let (id, form) = self.any(schema, namespace)?;
            let branch = &self.types[id];
            if matches!(branch, Type::Union(_)) {
                return Err(SchemaError::new("a union can't be a branch of a union"));
            }
            if !seen.insert((branch.kind(), branch.name().map(|_| id))) {
                return Err(SchemaError::new(format!("a union has {branch} twice")));
            }
            branches.push(id);
            forms.push(form);
        }
        Ok((self.add(Type::Union(branches)), Value::Array(forms.into())))
    }

    fn object(&mut self, object: &Object, namespace: &Arc<str>) -> Result<(TypeId, Value)> {
        let n_earlier = self.types.len();
        let mut form = object.clone();
        let id = match &**string(object, "type")? {
            "array" => {
                let items = self.attribute(&mut form, "items", namespace)?;
                self.add(Type::Array(items))
            }
            "map" => {
                let values = self.attribute(&mut form, "values", namespace)?;
                self.add(Type::Map(values))
            }
            kind @ ("record" | "error" | "enum" | "fixed") => {
                self.define(kind, &mut form, namespace)?
            }
            name => {
                let (id, name) = self.by_name(name, decimal(object), namespace)?;
                if object.len() == 1 {
                    return Ok((id, name));
                }
                // Here, the short form of a name such as `shop.map` would mean something else.
                if !COMPLEX.contains(&name.as_str().unwrap_or_default()) {
                    form.insert("type".into(), name);
                }
                id
            }
        };

        let form = Arc::new(form);
        // An object that only uses a named type doesn't change that type.
        if id >= n_earlier {
            self.objects.insert(id, Arc::clone(&form));
        }
        Ok((id, Value::Object(form)))
    }

    /// Reads the type in an attribute, and replaces it with its form.
    fn attribute(&mut self, form: &mut Object, key: &str, namespace: &Arc<str>) -> Result<TypeId> {
        let (id, inner) = self.any(required(form, key)?, namespace)?;
        form.insert(key.into(), inner);
        Ok(id)
    }

    /// A primitive type, or the use of a named type.
    fn by_name(
        &mut self,
        written: &str,
        decimal: Option<Decimal>,
        namespace: &Arc<str>,
    ) -> Result<(TypeId, Value)> {
        if let Some(kind) = PRIMITIVES.into_iter().find(|kind| *kind == written) {
            let primitive = Type::Primitive(kind, if kind == "bytes" { decimal } else { None });
            return Ok((self.add(primitive), Value::String(kind.into())));
        }
        // As in Java, a simple name may also mean a type without a namespace.
        for meant in [namespace, &Arc::default()] {
            let name = FullName::new(written, meant);
            if let Some(id) = self.by_name.get(&name) {
                return Ok((*id, name.relative_to(namespace)));
            }
        }
        Err(SchemaError::new(if COMPLEX.contains(&written) {
            format!(
                r#"`{written}` needs an object of its own: "type": {{"type": "{written}", ...}}"#
            )
        } else {
            format!("the type `{written}` is defined neither before its use nor in a reference")
        }))
    }

    /// Defines a named type. Its name is known before its fields are read, since they may refer to it.
    fn define(&mut self, kind: &str, form: &mut Object, enclosing: &Arc<str>) -> Result<TypeId> {
        let name = take_name(form, enclosing)?;
        let id = self.add(Type::Record {
            name: name.clone(),
            fields: Vec::new(),
            by_name: HashMap::new(),
        });
        if self.by_name.insert(name.full.clone(), id).is_some_and(|old| old >= self.first_own) {
            let cause = format!("`{}` is defined twice: write only its name here", name.full);
            return Err(SchemaError::new(cause));
        }
        self.types[id] = match kind {
            "enum" => enumeration(name, form)?,
            "fixed" => {
                let size = required(form, "size")?.as_integer().filter(|size| *size >= 0);
                let size = size.ok_or_else(|| wrong("size", "a number of bytes"))?;
                Type::Fixed { name, size, decimal: decimal(form) }
            }
            _ => self.record(name, form)?,
        };
        Ok(id)
    }

    fn record(&mut self, name: Name, form: &mut Object) -> Result<Type> {
        let outer = self.field.clone();
        let mut fields = Vec::new();
        let mut by_name = HashMap::new();
        let mut forms = Vec::new();
        let Value::Array(schemas) = required(form, "fields")? else {
            return Err(wrong("fields", "an array of objects"));
        };
        for schema in schemas.iter() {
            let Value::Object(object) = schema else {
                return Err(wrong("fields", "an array of objects"));
            };
            let mut form = Object::clone(object);
            let field = self.field(&name.full, &mut form)?;
            if by_name.insert(Arc::clone(&field.name), field.type_id).is_some() {
                return Err(SchemaError::new("the name is that of an earlier field"));
            }
            fields.push(field);
            forms.push(Value::Object(form.into()));
            self.field.clone_from(&outer);
        }
        form.insert("fields".into(), Value::Array(forms.into()));
        Ok(Type::Record { name, fields, by_name })
    }

    fn field(&mut self, record: &FullName, form: &mut Object) -> Result<SchemaField> {
        let name = Arc::clone(string(form, "name")?);
        self.field = Some((record.clone(), Arc::clone(&name)));
        check_identifier(&name)?;
        let aliases = aliases(form)?.map(Arc::from).collect();
        Ok(SchemaField {
            name,
            aliases,
            type_id: self.attribute(form, "type", &record.namespace)?,
            default: form.get("default").cloned(),
        })
    }
}

/// Reads the name and the aliases of a type, and gives them their spelling in the form.
fn take_name(form: &mut Object, enclosing: &Arc<str>) -> Result<Name> {
    let namespace = match form.remove("namespace") {
        Some(Value::String(namespace)) => namespace,
        Some(Value::Null) | None => Arc::clone(enclosing),
        Some(_) => return Err(wrong("namespace", "a string")),
    };
    let full = FullName::new(string(form, "name")?, &namespace);
    check_name(full.namespace.len() + full.simple.len())?;
    check_identifier(&full.simple)?;
    if full.namespace.starts_with('.') {
        return Err(SchemaError::new(format!("the namespace of `{full}` begins with a dot")));
    }
    if PRIMITIVES.contains(&&*full.simple) {
        return Err(SchemaError::new(format!("`{}` is the name of a primitive type", full.simple)));
    }
    form.insert("name".into(), full.relative_to(enclosing));

    let aliases = Vec::from_iter(aliases(form)?.map(|it| FullName::new(it, &full.namespace)));
    if let Some(written) = form.get_mut("aliases") {
        *written = Value::Array(aliases.iter().map(|it| it.relative_to(&full.namespace)).collect());
    }
    Ok(Name { full, aliases })
}

fn enumeration(name: Name, object: &Object) -> Result<Type> {
    let invalid = |cause: String| SchemaError::new(format!("the enum `{}` {cause}", name.full));
    let written = required(object, "symbols")?;
    if !written.is_array_of_strings() {
        return Err(wrong("symbols", "an array of strings"));
    }
    let mut symbols = written.items().to_vec();
    symbols.iter().filter_map(Value::as_str).try_for_each(check_identifier)?;
    symbols.sort_unstable();
    if let Some(pair) = symbols.windows(2).find(|pair| pair[0] == pair[1]) {
        return Err(invalid(format!("has the symbol {} twice", pair[0])));
    }
    let default = object.get("default").filter(|default| **default != Value::Null);
    if let Some(default) = default.filter(|default| !symbols.contains(default)) {
        return Err(invalid(format!("lacks its default {default} among its symbols")));
    }
    Ok(Type::Enum { name, symbols, has_default: default.is_some() })
}

/// As the specification demands, an invalid logical type is ignored.
fn decimal(object: &Object) -> Option<Decimal> {
    let count = |value: &Value| u32::try_from(value.as_integer()?).ok();
    let precision = count(object.get("precision")?)?;
    let scale = object.get("scale").map_or(Some(0), count)?;
    let is_decimal = object.get("logicalType")?.as_str() == Some("decimal");
    (is_decimal && scale <= precision).then_some(Decimal { precision, scale })
}

/// Like Java, this accepts the letters of all scripts.
fn check_identifier(name: &str) -> Result<()> {
    let is_valid = name.starts_with(|first: char| !first.is_numeric())
        && name.chars().all(|it| it.is_alphanumeric() || it == '_');
    if !is_valid {
        return Err(SchemaError::new(format!(
            "`{name:.100}` is no valid name: use letters, digits and `_`, and no digit at the start"
        )));
    }
    Ok(())
}

fn aliases(object: &Object) -> Result<impl Iterator<Item = &str>> {
    let aliases = object.get("aliases");
    if aliases.is_some_and(|it| !it.is_array_of_strings()) {
        return Err(wrong("aliases", "an array of strings"));
    }
    Ok(aliases.into_iter().flat_map(Value::items).filter_map(Value::as_str))
}

fn required<'a>(object: &'a Object, key: &str) -> Result<&'a Value> {
    object.get(key).ok_or_else(|| SchemaError::new(format!("a type or a field has no `{key}`")))
}

fn string<'a>(object: &'a Object, key: &str) -> Result<&'a Arc<str>> {
    match required(object, key)? {
        Value::String(text) => Ok(text),
        _ => Err(wrong(key, "a string")),
    }
}

fn wrong(key: &str, expected: &str) -> SchemaError {
    SchemaError::new(format!("`{key}` has to be {expected}"))
}
