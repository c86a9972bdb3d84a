//! What schema resolution needs to know of an Avro type. A type refers to others by their index, so it can refer to
//! itself.

use std::collections::HashMap;
use std::fmt::{self, Display};
use std::sync::Arc;

use crate::registry::schemas::value::{Object, Value};

pub(super) type TypeId = usize;
pub(super) type FieldsByName = HashMap<Arc<str>, TypeId>;
/// The form of each type that is defined by a JSON object.
pub(super) type Objects = HashMap<TypeId, Arc<Object>>;

pub(super) const PRIMITIVES: [&str; 8] =
    ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];

#[derive(Debug)]
pub(super) enum Type {
    /// One of [`PRIMITIVES`]. Only `bytes` can be a decimal.
    Primitive(&'static str, Option<Decimal>),
    Array(TypeId),
    Map(TypeId),
    Union(Vec<TypeId>),
    Fixed {
        name: Name,
        size: i128,
        decimal: Option<Decimal>,
    },
    /// The symbols are sorted.
    Enum {
        name: Name,
        symbols: Vec<Value>,
        has_default: bool,
    },
    Record {
        name: Name,
        fields: Vec<SchemaField>,
        by_name: FieldsByName,
    },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Decimal {
    pub(super) precision: u32,
    pub(super) scale: u32,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct FullName {
    /// The types of a namespace share its text.
    pub(super) namespace: Arc<str>,
    pub(super) simple: Arc<str>,
}

#[derive(Clone, Debug)]
pub(super) struct Name {
    pub(super) full: FullName,
    pub(super) aliases: Vec<FullName>,
}

#[derive(Debug)]
pub(super) struct SchemaField {
    pub(super) name: Arc<str>,
    pub(super) aliases: Vec<Arc<str>>,
    pub(super) type_id: TypeId,
    pub(super) default: Option<Value>,
}

impl Type {
    pub(super) const fn kind(&self) -> &'static str {
        match self {
            Type::Primitive(kind, _) => kind,
            Type::Array(_) => "array",
            Type::Map(_) => "map",
            Type::Union(_) => "union",
            Type::Fixed { .. } => "fixed",
            Type::Enum { .. } => "enum",
            Type::Record { .. } => "record",
        }
    }

    pub(super) const fn name(&self) -> Option<&Name> {
        match self {
            Type::Fixed { name, .. } | Type::Enum { name, .. } | Type::Record { name, .. } => {
                Some(name)
            }
            _ => None,
        }
    }

    pub(super) fn full_name(&self) -> Option<&FullName> {
        self.name().map(|name| &name.full)
    }
}

impl Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.full_name() {
            Some(name) => write!(f, "{} `{name}`", self.kind()),
            None => write!(f, "`{}`", self.kind()),
        }
    }
}

impl FullName {
    /// What a name means if it is written in `namespace`.
    pub(super) fn new(written: &str, namespace: &Arc<str>) -> FullName {
        match written.rsplit_once('.') {
            Some((own, simple)) => FullName { namespace: own.into(), simple: simple.into() },
            None => FullName { namespace: Arc::clone(namespace), simple: written.into() },
        }
    }

    /// The one way in which a form writes this name in `namespace`. With full names throughout, a form could be
    /// hundreds of times as long as its text.
    pub(super) fn relative_to(&self, namespace: &Arc<str>) -> Value {
        if self.namespace == *namespace {
            return Value::String(Arc::clone(&self.simple));
        }
        Value::String(format!("{}.{}", self.namespace, self.simple).into())
    }
}

impl Display for FullName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let dot = if self.namespace.is_empty() { "" } else { "." };
        write!(f, "{}{dot}{}", self.namespace, self.simple)
    }
}
