//! Decides whether a reader's JSON Schema accepts all values that a writer's allows. If in doubt, it says no.
//!
//! 1. A goal pairs a node of the reader with the writer's nodes for the same value. It is split into cases.
//! 2. Each keyword of the reader has to hold in each case. Properties and items become further goals in a queue. A goal
//!    that was seen before counts as met, so recursive schemas end.
//! 3. A case has to fit one branch of a union as a whole. Usually its kind or a constant property leaves only one.
//!    Otherwise each branch is tried with a queue of its own, and the goals of a failed attempt are forgotten.

use std::collections::{HashSet, VecDeque};

use super::cases::{Bound, Case, cases_of};
use super::equality::Equality;
use super::keywords::OBJECT;
use super::nodes::{ANYTHING, Keyword, NodeId, Nodes};
use crate::registry::schemas::value::{MAX_DEPTH, Value};
use crate::registry::schemas::verdict::{Incompatibility, PAIR_STEPS, Steps};

type Result<T> = std::result::Result<T, Incompatibility>;

/// How many properties deep the check looks for something that tells the branches of a union apart.
const TAG_LEVELS: usize = 2;

/// A failed attempt costs the making of its error.
const ATTEMPT_STEPS: usize = 100;

/// A look into a node costs as much as reading this many bytes. It is fixed, so that no verdict depends on the size of a
/// struct.
const NODE_BYTES: usize = 72;

#[derive(Clone, PartialEq, Eq, Hash)]
struct Goal {
    reader: NodeId,
    /// The value fits all of these.
    writers: Vec<NodeId>,
}

struct Inclusion<'a> {
    readers: &'a Nodes,
    writers: &'a Nodes,
    steps: &'a mut Steps,
    equality: Equality<'a>,
    waiting: VecDeque<Goal>,
    seen: HashSet<Goal>,
    /// The goals of `seen` in their order, so that an attempt can take its own back.
    history: Vec<Goal>,
    /// The property that has last told branches apart. Trying it first saves steps in a large union.
    tag: Option<&'a Value>,
    depth: usize,
}

pub(super) fn check(
    readers: &Nodes,
    reader: NodeId,
    writers: &Nodes,
    writer: NodeId,
    steps: &mut Steps,
) -> Result<()> {
    let mut equality = Equality::new(readers, writers);
    if equality.are_equal(vec![(reader, writer)], steps)? {
        return Ok(());
    }
    let mut inclusion = Inclusion {
        readers,
        writers,
        steps,
        equality,
        waiting: VecDeque::from([Goal { reader, writers: vec![writer] }]),
        seen: HashSet::new(),
        history: Vec::new(),
        tag: None,
        depth: 0,
    };
    inclusion.meet_goals()
}

impl<'a> Inclusion<'a> {
    fn conflict(&self, at: NodeId, reason: String) -> Result<()> {
        Err(Incompatibility::conflict(self.readers.place(at), reason))
    }

    fn undecided<T>(&self, at: NodeId, reason: String) -> Result<T> {
        Err(Incompatibility::undecided(self.readers.place(at), reason))
    }

    /// Counts the steps for looking up `value` in each node of a case.
    fn take(&mut self, at: NodeId, case: &Case<'_>, value: Option<&Value>) -> Result<()> {
        let n_bytes = value.map_or(0, Value::size) + NODE_BYTES;
        self.steps.take_text(n_bytes * case.ids.len(), self.readers.place(at))
    }

    fn cases(&mut self, at: NodeId, ids: &[NodeId]) -> Result<Vec<Case<'a>>> {
        cases_of(self.writers, ids, self.steps, &self.readers.place(at))
    }

    /// Runs one level of a recursion over the reader's nodes.
    fn descend<T>(&mut self, at: NodeId, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.depth > MAX_DEPTH {
            let reason = format!("unions and `$ref` lead more than {MAX_DEPTH} levels deep");
            return self.undecided(at, reason);
        }
        self.depth += 1;
        let result = work(self);
        self.depth -= 1;
        result
    }

    fn meet_goals(&mut self) -> Result<()> {
        while let Some(Goal { reader, writers }) = self.waiting.pop_front() {
            for case in self.cases(reader, &writers)? {
                self.check_node(reader, &case)?;
            }
        }
        Ok(())
    }

    /// Demands that the subschema `reader` of the node `at` accepts a part of the values. `what` names that part.
    fn add_goal(
        &mut self,
        at: NodeId,
        reader: NodeId,
        writers: Vec<NodeId>,
        what: impl Fn() -> String,
    ) -> Result<()> {
        let node = &self.readers[reader];
        if node.allows_anything() {
            return Ok(());
        }
        if node.kinds == 0 {
            if self.cases(at, &writers)?.is_empty() {
                return Ok(());
            }
            return self
                .conflict(at, format!("the writer allows {}, and the reader doesn't", what()));
        }
        let goal = Goal { reader, writers };
        if self.seen.insert(goal.clone()) {
            self.steps.take(2 * PAIR_STEPS + goal.writers.len(), self.readers.place(at))?;
            self.history.push(goal.clone());
            self.waiting.push_back(goal);
        }
        Ok(())
    }

    fn check_node(&mut self, at: NodeId, case: &Case<'a>) -> Result<()> {
        let node = &self.readers[at];
        self.take(at, case, None)?;
        if node.kinds & case.kind == 0 {
            return self.reject(at, case, "`type`");
        }
        let mut keywords = node.keywords.iter().filter(|it| it.kinds & case.kind != 0);
        self.descend(at, |this| keywords.try_for_each(|it| this.check_keyword(at, it, case)))
    }

    fn reject(&self, at: NodeId, case: &Case<'_>, cause: &str) -> Result<()> {
        let reason = if case.ids.is_empty() {
            "the writer allows any value here, and the reader doesn't. An object that allows \
             additional properties can gain one under the level FORWARD, or lose one under \
             BACKWARD. To close it, register it once under NONE with `additionalProperties` set to \
             false"
                .to_owned()
        } else {
            format!("the reader's {cause} rejects {case} that the writer allows")
        };
        self.conflict(at, reason)
    }

    fn check_keyword(&mut self, at: NodeId, keyword: &'a Keyword, case: &Case<'a>) -> Result<()> {
        self.take(at, case, case.value)?;
        let Keyword { name, data, schemas, .. } = keyword;
        if let Some(bound) = Bound::of(keyword) {
            if case.is_within(&bound) {
                return Ok(());
            }
            return self.reject(at, case, &format!("`{name}` of {data}"));
        }
        match *name {
            "const" | "enum" => match case.value {
                Some(value) if data.items().binary_search(value).is_ok() => Ok(()),
                _ => self.reject(at, case, &format!("`{name}`")),
            },
            "required" | "properties" | "patternProperties" => {
                (0..data.items().len()).try_for_each(|it| self.check_name(at, keyword, it, case))
            }
            "additionalProperties" => self.check_unlisted(at, schemas[0], case),
            "prefixItems" | "items" => self.check_items(at, case),
            "$ref" | "allOf" => schemas.iter().try_for_each(|it| self.check_node(*it, case)),
            "anyOf" | "oneOf" => self.check_union(at, keyword, case),
            _ if self.is_unchanged(at, name, case)? => Ok(()),
            _ => self.undecided(at, format!("the reader's `{name}` is new or has changed")),
        }
    }

    fn is_unchanged(&mut self, at: NodeId, name: &'static str, case: &Case<'_>) -> Result<bool> {
        for writer in case.ids.iter() {
            if self.equality.has_keyword((at, *writer), name, self.steps)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Checks one entry of `required`, `properties` or `patternProperties`.
    fn check_name(
        &mut self,
        at: NodeId,
        keyword: &Keyword,
        index: usize,
        case: &Case<'a>,
    ) -> Result<()> {
        let name = &keyword.data.items()[index];
        self.take(at, case, Some(name))?;

        let writers = match keyword.name {
            "required" if case.requires(name) => return Ok(()),
            "required" => {
                let reason =
                    format!("the reader requires the property {name}, and the writer doesn't");
                return self.conflict(at, reason);
            }
            "properties" => case.parts(|node| node.property(name)),
            _ if case.nodes().any(|node| node.named(keyword.name, name).is_some()) => {
                case.parts(|node| node.named(keyword.name, name).unwrap_or(ANYTHING))
            }
            _ => return self.undecided(at, format!("the reader's pattern {name} is new")),
        };

        let reader = keyword.schemas[index];
        if writers.is_empty()
            && !self.readers[reader].allows_anything()
            && let Some(other) = ["patternProperties", "unevaluatedProperties", "propertyNames"]
                .into_iter()
                .find(|it| *it != keyword.name && case.nodes().any(|node| node.get(it).is_some()))
        {
            return self
                .undecided(at, format!("the writer's `{other}` may allow any value for {name}"));
        }
        self.add_goal(at, reader, writers, || format!("the property {name}"))
    }

    /// Checks the properties that the reader doesn't list: first those that the writer lists, and then all others.
    fn check_unlisted(&mut self, at: NodeId, schema: NodeId, case: &Case<'a>) -> Result<()> {
        let reader = &self.readers[at];
        for name in case.nodes().flat_map(|node| node.names("properties")) {
            self.take(at, case, Some(name))?;
            if reader.named("properties", name).is_none() {
                let writers = case.parts(|node| node.property(name));
                self.add_goal(at, schema, writers, || format!("the property {name}"))?;
            }
        }
        // The next step looks up each pattern.
        for pattern in case.nodes().flat_map(|node| node.names("patternProperties")) {
            self.take(at, case, Some(pattern))?;
        }
        let writers = case.parts(|node| node.unlisted_property(reader.names("patternProperties")));
        self.add_goal(at, schema, writers, || "properties that it doesn't list".to_owned())
    }

    /// Checks each position that either side lists, and one more for the rest.
    fn check_items(&mut self, at: NodeId, case: &Case<'a>) -> Result<()> {
        let reader = &self.readers[at];
        let n_listed = case.nodes().chain([reader]).map(|node| node.schemas("prefixItems").len());
        for index in (0..=n_listed.max().unwrap_or(0)).take_while(|it| !case.lacks_item(*it)) {
            self.take(at, case, None)?;
            let writers = case.parts(|node| node.item(index));
            self.add_goal(at, reader.item(index), writers, || format!("an item at index {index}"))?;
        }
        Ok(())
    }

    fn check_union(&mut self, at: NodeId, union: &'a Keyword, case: &Case<'a>) -> Result<()> {
        // If the kind leaves only one branch, that branch's error says the most.
        let mut branches = self.possible(&union.schemas, case, 0)?;
        if branches.len() > 1 {
            branches = self.possible(&branches, case, TAG_LEVELS)?;
        }
        let name = union.name;
        match branches[..] {
            [only] => return self.check_node(only, case),
            _ if self.is_unchanged(at, name, case)? => return Ok(()),
            [] => return self.reject(at, case, &format!("`{name}`")),
            _ if name == "oneOf" => {
                let reason = format!("{case} of the writer may fit several branches of `oneOf`");
                return self.undecided(at, reason);
            }
            _ => {}
        }
        for branch in branches {
            if self.attempt(branch, case)? {
                return Ok(());
            }
        }
        self.undecided(
            at,
            format!("no single branch of `anyOf` surely accepts {case} of the writer"),
        )
    }

    fn attempt(&mut self, branch: NodeId, case: &Case<'a>) -> Result<bool> {
        let outer = std::mem::take(&mut self.waiting);
        let n_earlier = self.history.len();
        let result = self.check_node(branch, case).and_then(|()| self.meet_goals());
        self.waiting = outer;
        if result.is_err() {
            self.steps.take(ATTEMPT_STEPS, self.readers.place(branch))?;
            for goal in self.history.drain(n_earlier..) {
                self.seen.remove(&goal);
            }
        }
        Ok(result.is_ok())
    }

    /// The branches that may accept a value of the case.
    fn possible(
        &mut self,
        branches: &[NodeId],
        case: &Case<'a>,
        levels: usize,
    ) -> Result<Vec<NodeId>> {
        let mut possible = Vec::new();
        for branch in branches {
            if !self.excludes(*branch, case, levels)? {
                possible.push(*branch);
            }
        }
        Ok(possible)
    }

    /// Whether the reader's node surely rejects all values of the case. It looks this many properties deep.
    fn excludes(&mut self, at: NodeId, case: &Case<'a>, levels: usize) -> Result<bool> {
        let node = &self.readers[at];
        self.take(at, case, case.value)?;
        if node.kinds & case.kind == 0 {
            return Ok(true);
        }
        for keyword in node.keywords.iter().filter(|it| it.kinds & case.kind != 0) {
            let mut n_possible = || {
                self.descend(at, |this| this.possible(&keyword.schemas, case, levels))
                    .map(|it| it.len())
            };
            let is_excluded = match keyword.name {
                "const" | "enum" => {
                    case.value.is_some_and(|it| keyword.data.items().binary_search(it).is_err())
                }
                "$ref" | "allOf" => n_possible()? < keyword.schemas.len(),
                "anyOf" | "oneOf" => n_possible()? == 0,
                _ => Bound::of(keyword).is_some_and(|bound| case.is_within(&bound.opposite())),
            };
            if is_excluded {
                return Ok(true);
            }
        }
        Ok(case.kind == OBJECT && levels > 0 && self.excludes_by_property(at, case, levels - 1)?)
    }

    /// Whether either side requires a property for which the two have no value in common. The writer's tags
    /// count as required. That is the check's only assumption about records.
    fn excludes_by_property(&mut self, at: NodeId, case: &Case<'a>, levels: usize) -> Result<bool> {
        let reader = &self.readers[at];
        let tags = || case.nodes().map(|node| &*node.tags);
        let required =
            || tags().chain(case.nodes().chain([reader]).map(|node| node.names("required")));
        let tag = self.tag.filter(|tag| required().any(|names| names.binary_search(tag).is_ok()));
        'names: for name in tag.into_iter().chain(required().flatten()) {
            self.take(at, case, Some(name))?;
            for part in self.cases(at, &case.parts(|node| node.property(name)))? {
                if !self.excludes(reader.property(name), &part, levels)? {
                    continue 'names;
                }
            }
            self.tag = Some(name);
            return Ok(true);
        }
        Ok(false)
    }
}
