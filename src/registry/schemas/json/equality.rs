//! Finds parts that two schemas have in common, apart from annotations. Those are compatible whatever they mean.

use std::collections::HashSet;

use super::keywords::group_of;
use super::nodes::{Keyword, NodeId, Nodes};
use crate::registry::schemas::verdict::{Incompatibility, PAIR_STEPS, Steps};

type Result<T> = std::result::Result<T, Incompatibility>;

/// A node of the reader and one of the writer.
type Pair = (NodeId, NodeId);

pub(super) struct Equality<'a> {
    readers: &'a Nodes,
    writers: &'a Nodes,
    known: HashSet<Pair>,
}

impl<'a> Equality<'a> {
    pub(super) fn new(readers: &'a Nodes, writers: &'a Nodes) -> Equality<'a> {
        Equality { readers, writers, known: HashSet::new() }
    }

    /// Whether the writer's node has a keyword of the reader's, and all on which its meaning depends.
    pub(super) fn has_keyword(
        &mut self,
        pair: Pair,
        name: &'static str,
        steps: &mut Steps,
    ) -> Result<bool> {
        let Some(group) = group_of(&name) else { return self.are_equal(vec![pair], steps) };
        let mut waiting = Vec::new();
        for name in group {
            match (self.readers[pair.0].get(name), self.writers[pair.1].get(name)) {
                (None, None) => {}
                (Some(read), Some(written))
                    if self.compare(pair.0, read, written, &mut waiting, steps)? => {}
                _ => return Ok(false),
            }
        }
        self.are_equal(waiting, steps)
    }

    /// Whether the nodes of each pair are equal, with all that they lead to.
    pub(super) fn are_equal(&mut self, mut waiting: Vec<Pair>, steps: &mut Steps) -> Result<bool> {
        let mut seen = HashSet::new();
        while let Some(pair) = waiting.pop() {
            if self.known.contains(&pair) || !seen.insert(pair) {
                continue;
            }
            steps.take(PAIR_STEPS, self.readers.place(pair.0))?;
            let reader = &self.readers[pair.0];
            let writer = &self.writers[pair.1];
            if reader.kinds != writer.kinds || reader.keywords.len() != writer.keywords.len() {
                return Ok(false);
            }
            for (read, written) in reader.keywords.iter().zip(&writer.keywords) {
                if !self.compare(pair.0, read, written, &mut waiting, steps)? {
                    return Ok(false);
                }
            }
        }
        self.known.extend(seen);
        Ok(true)
    }

    /// Compares the data of two keywords, and adds their subschemas to `waiting`.
    fn compare(
        &self,
        at: NodeId,
        read: &Keyword,
        written: &Keyword,
        waiting: &mut Vec<Pair>,
        steps: &mut Steps,
    ) -> Result<bool> {
        steps.take(read.schemas.len(), self.readers.place(at))?;
        steps.take_text(read.data.size(), self.readers.place(at))?;
        waiting.extend(read.schemas.iter().copied().zip(written.schemas.iter().copied()));
        // The target of a dynamic reference isn't resolved, so it may have changed.
        Ok(!["$dynamicRef", "$recursiveRef"].contains(&read.name)
            && read.name == written.name
            && read.schemas.len() == written.schemas.len()
            && read.data == written.data)
    }
}
