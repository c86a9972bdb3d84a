//! The keywords that constrain a value. All others are annotations, also unknown ones, as the specification says.

use std::ops::RangeInclusive;

use crate::registry::schemas::value::Value;

/// A set of the kinds of values below. Integers and other numbers are two kinds, so that no kinds overlap.
pub(super) type Kinds = u8;

pub(super) const NULL: Kinds = 1;
pub(super) const BOOLEAN: Kinds = 2;
pub(super) const INTEGER: Kinds = 4;
pub(super) const FRACTION: Kinds = 8;
pub(super) const STRING: Kinds = 16;
pub(super) const ARRAY: Kinds = 32;
pub(super) const OBJECT: Kinds = 64;
const NUMBER: Kinds = INTEGER | FRACTION;
pub(super) const ALL: Kinds = 127;

/// Each name of a type, with its kinds and a description of one value.
pub(super) const TYPES: [(&str, Kinds, &str); 7] = [
    ("null", NULL, "null"),
    ("boolean", BOOLEAN, "a boolean"),
    ("integer", INTEGER, "an integer"),
    ("number", NUMBER, "a number with a fraction"),
    ("string", STRING, "a string"),
    ("array", ARRAY, "an array"),
    ("object", OBJECT, "an object"),
];

pub(super) fn kind_of(value: &Value) -> Kinds {
    match value {
        Value::Null => NULL,
        Value::Bool(_) => BOOLEAN,
        Value::Number(number) if number.is_integer() => INTEGER,
        Value::Number(_) => FRACTION,
        Value::String(_) => STRING,
        Value::Array(_) => ARRAY,
        Value::Object(_) => OBJECT,
    }
}

/// What the value of a keyword has to be.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Shape {
    Schema,
    Schemas,
    SchemasByName,
    /// An object of schemas or of arrays of names.
    Dependencies,
    Types,
    Names,
    Values,
    OneValue,
    Numeric,
    Count,
    Text,
    Flag,
}

impl Shape {
    pub(super) const fn description(self) -> &'static str {
        match self {
            Shape::Schema => "a schema, which is an object or a boolean",
            Shape::Schemas => "an array of at least one schema",
            Shape::SchemasByName | Shape::Dependencies => "an object",
            Shape::Types => {
                "null, boolean, integer, number, string, array, object, or an array of those"
            }
            Shape::Names => "an array of strings",
            Shape::Values => "an array",
            Shape::OneValue => "a value",
            Shape::Numeric => "a number",
            Shape::Count => "an integer of at least 0",
            Shape::Text => "a string",
            Shape::Flag => "true or false",
        }
    }
}

/// The number of a draft, or its year.
pub(super) type Draft = u16;

const ALWAYS: RangeInclusive<Draft> = 4..=2020;

/// The draft that a value of `$schema` names.
pub(super) fn draft_of(uri: &str) -> Option<Draft> {
    let known =
        [("draft-04", 4), ("draft-06", 6), ("draft-07", 7), ("2019-09", 2019), ("2020-12", 2020)];
    let path = uri.split_once("://json-schema.org/")?.1;
    known.into_iter().find(|(name, _)| path.contains(name)).map(|(_, draft)| draft)
}

/// Each keyword with its shape, the kinds that it constrains, and the drafts that have it. The check goes by this
/// order, so that it reports the plainest fault.
pub(super) static KEYWORDS: [(&str, Shape, Kinds, RangeInclusive<Draft>); 42] = [
    ("type", Shape::Types, ALL, ALWAYS),
    ("const", Shape::OneValue, ALL, 6..=2020),
    ("enum", Shape::Values, ALL, ALWAYS),
    ("minimum", Shape::Numeric, NUMBER, ALWAYS),
    ("maximum", Shape::Numeric, NUMBER, ALWAYS),
    ("exclusiveMinimum", Shape::Numeric, NUMBER, ALWAYS),
    ("exclusiveMaximum", Shape::Numeric, NUMBER, ALWAYS),
    ("minLength", Shape::Count, STRING, ALWAYS),
    ("maxLength", Shape::Count, STRING, ALWAYS),
    ("minItems", Shape::Count, ARRAY, ALWAYS),
    ("maxItems", Shape::Count, ARRAY, ALWAYS),
    ("minProperties", Shape::Count, OBJECT, ALWAYS),
    ("maxProperties", Shape::Count, OBJECT, ALWAYS),
    ("required", Shape::Names, OBJECT, ALWAYS),
    ("properties", Shape::SchemasByName, OBJECT, ALWAYS),
    ("patternProperties", Shape::SchemasByName, OBJECT, ALWAYS),
    ("additionalProperties", Shape::Schema, OBJECT, ALWAYS),
    ("prefixItems", Shape::Schemas, ARRAY, 2020..=2020),
    ("items", Shape::Schema, ARRAY, ALWAYS),
    ("$ref", Shape::Text, ALL, ALWAYS),
    ("allOf", Shape::Schemas, ALL, ALWAYS),
    ("anyOf", Shape::Schemas, ALL, ALWAYS),
    ("oneOf", Shape::Schemas, ALL, ALWAYS),
    // The check doesn't understand the remaining keywords.
    ("multipleOf", Shape::Numeric, NUMBER, ALWAYS),
    ("pattern", Shape::Text, STRING, ALWAYS),
    ("format", Shape::Text, STRING | NUMBER, ALWAYS),
    ("uniqueItems", Shape::Flag, ARRAY, ALWAYS),
    ("contains", Shape::Schema, ARRAY, 6..=2020),
    ("minContains", Shape::Count, ARRAY, 2019..=2020),
    ("maxContains", Shape::Count, ARRAY, 2019..=2020),
    ("propertyNames", Shape::Schema, OBJECT, 6..=2020),
    ("dependencies", Shape::Dependencies, OBJECT, 4..=7),
    ("dependentRequired", Shape::Dependencies, OBJECT, 2019..=2020),
    ("dependentSchemas", Shape::SchemasByName, OBJECT, 2019..=2020),
    ("not", Shape::Schema, ALL, ALWAYS),
    ("if", Shape::Schema, ALL, 7..=2020),
    ("then", Shape::Schema, ALL, 7..=2020),
    ("else", Shape::Schema, ALL, 7..=2020),
    ("unevaluatedItems", Shape::Schema, ARRAY, 2019..=2020),
    ("unevaluatedProperties", Shape::Schema, OBJECT, 2019..=2020),
    ("$recursiveRef", Shape::Text, ALL, 2019..=2019),
    ("$dynamicRef", Shape::Text, ALL, 2020..=2020),
];

/// The keywords on which the meaning of `name` depends, including itself. `None` stands for all.
pub(super) fn group_of<'a>(name: &'a &'static str) -> Option<&'a [&'static str]> {
    match *name {
        "contains" | "minContains" | "maxContains" => {
            Some(&["contains", "minContains", "maxContains"])
        }
        "if" | "then" | "else" => Some(&["if", "then", "else"]),
        "unevaluatedItems" | "unevaluatedProperties" => None,
        _ => Some(std::slice::from_ref(name)),
    }
}
