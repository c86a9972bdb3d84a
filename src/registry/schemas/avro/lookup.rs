//! The form by which a lookup finds a schema that an Avro library has parsed and printed again.
//!
//! It lacks what the libraries of Java and Python drop, and has each type once, whether the text or a reference defines
//! it. No id is derived from this form, so it may change.

use std::collections::{BTreeSet, HashMap};
use std::hash::Hash;
use std::sync::Arc;

use super::types::{Objects, Type, TypeId};
use crate::registry::schemas::number::Number;
use crate::registry::schemas::value::{Object, Value};

/// A library keeps one of these attributes only on the kinds of types for which the specification defines it.
const RESERVED: [&str; 10] =
    ["aliases", "doc", "fields", "items", "name", "namespace", "size", "symbols", "type", "values"];

/// One line for each type that `root` leads to. A line names other types, and its namespace, by their numbers.
pub(super) fn form(types: &[Type], objects: &Objects, root: TypeId) -> String {
    let mut found = Numbering::default();
    let mut namespaces = Numbering::default();
    let mut lines = Vec::new();
    found.number(root);
    while let Some(&id) = found.items.get(lines.len()) {
        let written = objects.get(&id).cloned().unwrap_or_default();
        let mut line = type_attributes(&types[id], &written);
        if let Some(name) = types[id].full_name() {
            line.insert("name".into(), Value::String(Arc::clone(&name.simple)));
            line.insert("namespace".into(), namespaces.number(Arc::clone(&name.namespace)));
        }

        let parts = match &types[id] {
            Type::Array(inner) | Type::Map(inner) => vec![found.number(*inner)],
            Type::Union(branches) => branches.iter().map(|it| found.number(*it)).collect(),
            Type::Record { fields, .. } => {
                let mut parts = Vec::new();
                for (field, written) in fields.iter().zip(written["fields"].items()) {
                    let mut part = field_attributes(written, types, field.type_id);
                    part.insert("type".into(), found.number(field.type_id));
                    parts.push(Value::Object(part.into()));
                }
                parts
            }
            _ => Vec::new(),
        };
        let kind = types[id].kind();
        lines.push(format!("{kind} {} {}", Value::Object(line.into()), Value::Array(parts.into())));
    }

    lines.push(format!("{:?}", namespaces.items));
    lines.join("\n")
}

/// Numbers items in the order in which they first occur.
#[derive(Default)]
struct Numbering<T> {
    items: Vec<T>,
    numbers: HashMap<T, usize>,
}

impl<T: Clone + Eq + Hash> Numbering<T> {
    fn number(&mut self, item: T) -> Value {
        let number = self.numbers.entry(item).or_insert_with_key(|item| {
            self.items.push(item.clone());
            self.items.len() - 1
        });
        Value::Number(Number::of(*number as i128))
    }
}

/// The attributes of a type, without its name and the types in it.
fn type_attributes(of: &Type, written: &Object) -> Object {
    let own: &[&str] = match of {
        Type::Record { .. } => &["aliases", "doc"],
        Type::Enum { .. } => &["aliases", "doc", "symbols"],
        // Python drops the `doc` of this type.
        Type::Fixed { .. } => &["aliases", "size"],
        _ => &[],
    };
    let mut kept = attributes(written, |key| own.contains(&key) || !RESERVED.contains(&key));
    if matches!(of, Type::Enum { has_default: false, .. }) {
        kept.remove("default");
    }
    // Python spells out the default scale.
    if kept.get("logicalType").and_then(Value::as_str) == Some("decimal")
        && kept.get("scale").and_then(Value::as_integer) == Some(0)
    {
        kept.remove("scale");
    }
    kept
}

/// The attributes of a field, without its type.
fn field_attributes(written: &Value, types: &[Type], id: TypeId) -> Object {
    let Value::Object(written) = written else { return Object::new() };
    let mut kept = attributes(written, |key| key != "type");
    if let Some(Value::String(order)) = kept.get("order") {
        match &*order.to_lowercase() {
            "ascending" => kept.remove("order"),
            order => kept.insert("order".into(), Value::String(order.into())),
        };
    }

    // Java turns a default such as "1.5" into a number, except in a union, where it may be a string.
    let default = match written.get("default") {
        Some(Value::Number(number)) => number.to_string().parse::<f64>().ok(),
        Some(Value::String(text)) if !matches!(types[id], Type::Union(_)) => text.parse().ok(),
        _ => None,
    };
    let default = match first_kind(types, id) {
        "float" => default.map(|it| f64::from(it as f32)),
        "double" => default,
        _ => None,
    };
    kept.extend(default.and_then(float).map(|default| ("default".into(), default)));
    kept
}

/// The attributes that `counts` selects, without an empty `doc` or `aliases`.
fn attributes(written: &Object, counts: impl Fn(&str) -> bool) -> Object {
    let mut kept = Object::new();
    for (key, value) in written.iter().filter(|(key, _)| counts(key)) {
        let value = match &**key {
            "doc" if value.as_str().is_none_or(str::is_empty) => continue,
            "aliases" if value.items().is_empty() => continue,
            "aliases" => {
                // Java keeps aliases as a set, and drops the dot of one that has no namespace.
                let names = value.items().iter().filter_map(Value::as_str);
                let names = BTreeSet::from_iter(names.map(|it| it.trim_start_matches('.')));
                Value::Array(names.into_iter().map(|it| Value::String(it.into())).collect())
            }
            _ => rounded(value),
        };
        kept.insert(Arc::clone(key), value);
    }
    kept
}

/// The kind of a type, or of the first branch of a union.
fn first_kind(types: &[Type], id: TypeId) -> &'static str {
    match &types[id] {
        Type::Union(branches) => branches.first().map_or("union", |first| types[*first].kind()),
        other => other.kind(),
    }
}

/// The libraries read each number that isn't a `long` as a `double`.
fn rounded(value: &Value) -> Value {
    match value {
        Value::Number(number)
            if number.to_integer().is_none_or(|it| i64::try_from(it).is_err()) =>
        {
            number.to_string().parse().ok().and_then(float).unwrap_or_else(|| value.clone())
        }
        Value::Array(items) => Value::Array(items.iter().map(rounded).collect()),
        Value::Object(object) => {
            let entries = object.iter().map(|(key, it)| (Arc::clone(key), rounded(it)));
            Value::Object(Arc::new(entries.collect()))
        }
        other => other.clone(),
    }
}

/// `None` if JSON has no such number.
fn float(number: f64) -> Option<Value> {
    if !number.is_finite() {
        return None;
    }
    Number::parse(&format!("{number:e}")).map(Value::Number)
}
