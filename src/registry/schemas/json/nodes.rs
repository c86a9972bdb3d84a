//! The subschemas of a JSON Schema as a table. A subschema refers to others by their index, so it can refer to itself.

use std::fmt::{self, Display};
use std::ops::{Index, IndexMut};

use super::keywords::{ALL, Kinds};
use crate::registry::schemas::value::Value;

pub(super) type NodeId = usize;

/// The schemas `true` and `false`.
pub(super) const ANYTHING: NodeId = 0;
pub(super) const NOTHING: NodeId = 1;

#[derive(Debug)]
pub(super) struct Nodes(pub(super) Vec<Node>);

#[derive(Debug)]
pub(super) struct Node {
    /// The kinds of values that `type` allows.
    pub(super) kinds: Kinds,
    /// The other constraints, spelled as in draft 2020-12.
    pub(super) keywords: Vec<Keyword>,
    /// The sorted names of the properties that allow only their default. Generators don't make such a tag
    /// `required`, but their records always have it.
    pub(super) tags: Box<[Value]>,
    pub(super) parent: Option<NodeId>,
    /// The JSON pointer from the parent to this node, for errors.
    pub(super) pointer: String,
}

#[derive(Debug)]
pub(super) struct Keyword {
    pub(super) name: &'static str,
    /// The kinds of values that it constrains.
    pub(super) kinds: Kinds,
    /// The keyword's value without its subschemas. Names and allowed values are a sorted array, even for `const`.
    pub(super) data: Value,
    /// If the subschemas have names, `data` has those in the same order.
    pub(super) schemas: Vec<NodeId>,
}

impl Default for Nodes {
    fn default() -> Nodes {
        let node = |kinds| Node::new(kinds, None, String::new());
        Nodes(vec![node(ALL), node(0)])
    }
}

impl Index<NodeId> for Nodes {
    type Output = Node;

    fn index(&self, id: NodeId) -> &Node {
        &self.0[id]
    }
}

impl IndexMut<NodeId> for Nodes {
    fn index_mut(&mut self, id: NodeId) -> &mut Node {
        &mut self.0[id]
    }
}

impl Nodes {
    /// Where a node is, as in `#/properties/id`.
    pub(super) fn place(&self, id: NodeId) -> impl Display {
        fmt::from_fn(move |f| {
            let path = Vec::from_iter(std::iter::successors(Some(id), |id| self[*id].parent));
            path.iter().rev().try_for_each(|id| f.write_str(&self[*id].pointer))
        })
    }
}

impl Node {
    pub(super) fn new(kinds: Kinds, parent: Option<NodeId>, pointer: String) -> Node {
        Node { kinds, keywords: Vec::new(), tags: Box::default(), parent, pointer }
    }

    pub(super) fn get(&self, name: &str) -> Option<&Keyword> {
        self.keywords.iter().find(|keyword| keyword.name == name)
    }

    /// The items in the data of a keyword. There are none if the keyword is absent.
    pub(super) fn names(&self, keyword: &str) -> &[Value] {
        self.get(keyword).map_or(&[], |keyword| keyword.data.items())
    }

    pub(super) fn schemas(&self, keyword: &str) -> &[NodeId] {
        self.get(keyword).map_or(&[], |keyword| &keyword.schemas)
    }

    pub(super) fn allows_anything(&self) -> bool {
        self.kinds == ALL && self.keywords.is_empty()
    }

    /// The subschema that a keyword such as `properties` has under a name.
    pub(super) fn named(&self, keyword: &str, name: &Value) -> Option<NodeId> {
        Some(self.schemas(keyword)[self.names(keyword).binary_search(name).ok()?])
    }

    /// A schema that a property surely has to fit. Patterns aren't evaluated, so any of them may match the name.
    pub(super) fn property(&self, name: &Value) -> NodeId {
        self.named("properties", name).unwrap_or_else(|| self.unlisted_property(&[]))
    }

    /// A schema that an unlisted property surely has to fit, if its name matches none of the sorted `patterns`.
    pub(super) fn unlisted_property(&self, patterns: &[Value]) -> NodeId {
        let own = self.names("patternProperties");
        match self.schemas("additionalProperties") {
            [schema] if own.iter().all(|it| patterns.binary_search(it).is_ok()) => *schema,
            _ => ANYTHING,
        }
    }

    pub(super) fn item(&self, index: usize) -> NodeId {
        *self
            .schemas("prefixItems")
            .get(index)
            .or(self.schemas("items").first())
            .unwrap_or(&ANYTHING)
    }
}
