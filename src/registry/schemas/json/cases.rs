//! Splits the values that a writer allows into cases without unions, and says what is certain in each.
//!
//! The cases may include values that the writer forbids, since unknown keywords are ignored, and `oneOf` counts as
//! `anyOf`. That only makes the check stricter.

use std::fmt::{self, Display};
use std::rc::Rc;

use super::keywords::{ALL, ARRAY, BOOLEAN, INTEGER, Kinds, NULL, OBJECT, STRING, TYPES, kind_of};
use super::nodes::{Keyword, Node, NodeId, Nodes};
use crate::registry::schemas::number::Number;
use crate::registry::schemas::value::Value;
use crate::registry::schemas::verdict::{Incompatibility, PAIR_STEPS, Steps};

/// The values of one kind that fit the own keywords of some nodes, or just one of those values.
pub(super) struct Case<'a> {
    writers: &'a Nodes,
    pub(super) ids: Rc<[NodeId]>,
    pub(super) kind: Kinds,
    pub(super) value: Option<&'a Value>,
}

/// One way through the writer's unions.
#[derive(Clone, Default)]
struct Choice<'a> {
    taken: Vec<NodeId>,
    /// Of each of these lists, one node has yet to be taken.
    open: Vec<&'a [NodeId]>,
}

/// The cases of the values that fit all of `ids`. `place` is for the error of too many steps.
pub(super) fn cases_of<'a>(
    writers: &'a Nodes,
    ids: &[NodeId],
    steps: &mut Steps,
    place: &impl Display,
) -> Result<Vec<Case<'a>>, Incompatibility> {
    let mut cases = Vec::new();
    let mut choices = vec![Choice { taken: Vec::new(), open: Vec::from_iter(ids.chunks(1)) }];
    while let Some(mut choice) = choices.pop() {
        let Some(alternatives) = choice.open.pop() else {
            add_cases(writers, choice.taken.into(), &mut cases, steps, place)?;
            continue;
        };

        for id in alternatives.iter().rev() {
            let mut next = choice.clone();
            if !next.taken.contains(id) {
                next.taken.push(*id);
                for Keyword { name, schemas, .. } in &writers[*id].keywords {
                    match *name {
                        "$ref" | "allOf" => next.open.extend(schemas.chunks(1)),
                        "anyOf" | "oneOf" => next.open.push(schemas),
                        _ => {}
                    }
                }
            }
            steps.take(1 + next.taken.len() + next.open.len(), place)?;
            choices.push(next);
        }
    }
    Ok(cases)
}

fn add_cases<'a>(
    writers: &'a Nodes,
    ids: Rc<[NodeId]>,
    cases: &mut Vec<Case<'a>>,
    steps: &mut Steps,
    place: &impl Display,
) -> Result<(), Incompatibility> {
    static FEW: [Value; 3] = [Value::Null, Value::Bool(false), Value::Bool(true)];
    let kinds = ids.iter().fold(ALL, |kinds, id| kinds & writers[*id].kinds);
    let lists = ids.iter().flat_map(|id| ["const", "enum"].map(|name| writers[*id].get(name)));
    let lists = Vec::from_iter(lists.flatten().map(|keyword| keyword.data.items()));
    let case = |kind, value| Case { writers, ids: Rc::clone(&ids), kind, value };
    let n_earlier = cases.len();
    for value in lists.first().copied().unwrap_or(&FEW) {
        steps.take_text(value.size() * lists.len(), place)?;
        let kind = kind_of(value);
        if kinds & kind != 0 && lists.iter().all(|list| list.binary_search(value).is_ok()) {
            cases.push(case(kind, Some(value)));
        }
    }
    if lists.is_empty() {
        let others = (0..7).map(|bit| kinds & !(NULL | BOOLEAN) & (1 << bit));
        cases.extend(others.filter(|kind| *kind != 0).map(|kind| case(kind, None)));
    }
    steps.take(PAIR_STEPS * (cases.len() - n_earlier), place)
}

/// A bound on a number, or on the length of a string, an array or an object.
#[derive(Clone)]
pub(super) struct Bound {
    is_upper: bool,
    is_exclusive: bool,
    limit: Number,
}

impl Bound {
    pub(super) fn of(keyword: &Keyword) -> Option<Bound> {
        let Value::Number(limit) = &keyword.data else { return None };
        let name = keyword.name;
        let is_upper = name.starts_with("max") || name == "exclusiveMaximum";
        let is_exclusive = name.starts_with("exclusive");
        let is_bound = name != "multipleOf" && !name.ends_with("Contains");
        is_bound.then(|| Bound { is_upper, is_exclusive, limit: limit.clone() })
    }

    /// The bound that holds wherever this one doesn't.
    pub(super) fn opposite(self) -> Bound {
        Bound { is_upper: !self.is_upper, is_exclusive: !self.is_exclusive, ..self }
    }

    /// Among integers, more than 0 means at least 1.
    fn for_integers(self) -> Bound {
        match self.limit.to_integer() {
            Some(limit) if self.is_exclusive => {
                let limit = Number::of(if self.is_upper { limit - 1 } else { limit + 1 });
                Bound { is_exclusive: false, limit, ..self }
            }
            _ => self,
        }
    }

    fn implies(&self, other: &Bound) -> bool {
        if self.is_upper != other.is_upper {
            false
        } else if self.limit == other.limit {
            self.is_exclusive || !other.is_exclusive
        } else {
            (self.limit < other.limit) == self.is_upper
        }
    }
}

impl<'a> Case<'a> {
    pub(super) fn nodes(&self) -> impl Iterator<Item = &'a Node> {
        self.ids.iter().map(|id| &self.writers[*id])
    }

    /// The subschemas that `select` finds in the nodes, without those that say nothing.
    pub(super) fn parts(&self, select: impl Fn(&Node) -> NodeId) -> Vec<NodeId> {
        self.nodes().map(select).filter(|id| !self.writers[*id].allows_anything()).collect()
    }

    pub(super) fn requires(&self, name: &Value) -> bool {
        self.nodes().any(|node| node.names("required").binary_search(name).is_ok())
    }

    /// Whether no value of the case has an item at this index.
    pub(super) fn lacks_item(&self, index: usize) -> bool {
        self.is_within(&Bound {
            is_upper: true,
            is_exclusive: false,
            limit: Number::of(index as i128),
        })
    }

    /// Whether all values of the case keep a bound that applies to their kind.
    pub(super) fn is_within(&self, bound: &Bound) -> bool {
        let inclusive = |is_upper, limit| Bound { is_upper, is_exclusive: false, limit };
        let measure = match self.value {
            Some(Value::Number(number)) => Some(number.clone()),
            Some(Value::String(text)) => Some(Number::of(text.chars().count() as i128)),
            Some(Value::Array(items)) => Some(Number::of(items.len() as i128)),
            _ => None,
        };
        let mut known = Vec::from_iter(measure.map(|it| inclusive(bound.is_upper, it)));
        if self.kind & (STRING | ARRAY | OBJECT) != 0 {
            known.push(inclusive(false, Number::default()));
        }
        let keywords = self.nodes().flat_map(|node| &node.keywords);
        for own in keywords.filter(|it| it.kinds & self.kind != 0).filter_map(Bound::of) {
            known.push(if self.kind == INTEGER { own.for_integers() } else { own });
        }
        known.iter().any(|it| it.implies(bound))
    }
}

impl Display for Case<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.value {
            Some(value) => write!(f, "the value {:.100}", value.to_string()),
            None => {
                f.write_str(TYPES.iter().find(|it| it.1 & self.kind != 0).map_or("", |it| it.2))
            }
        }
    }
}
