//! The expected content of the log, and the comparison with the real one.

use std::collections::BTreeMap;

use serde_json::Value;

use crate::program::{Program, said};

/// The records that have survived a power cut. They have to survive all later ones, too.
#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    pub(crate) lowest: u64,
    pub(crate) next: u64,
    records: BTreeMap<u64, String>,
}

/// The possible effects of a round on the log.
#[derive(Clone, Debug, Default)]
pub(crate) struct Effects {
    /// Records that have to be there.
    pub(crate) durable: BTreeMap<u64, String>,
    /// Records that may be lost, since they were acknowledged without being durable. If one is there, it has this
    /// value.
    pub(crate) fleeting: BTreeMap<u64, String>,
    /// The truncation in this round, if there was one.
    pub(crate) truncation: Option<Truncation>,
}

/// A truncation.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Truncation {
    /// It wasn't acknowledged: the lowest offset is at most this.
    AtMostTo(u64),
    /// It was acknowledged: the lowest offset is this.
    To(u64),
}

/// The numbers of acknowledged records that were found at their offsets.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct CheckCounts {
    pub(crate) new: u64,
    pub(crate) old: u64,
}

impl Model {
    /// Compares the log on the mounted device with the expected content. What is found is expected from now on.
    pub(crate) fn check(
        &mut self,
        program: &Program,
        done: &Effects,
        has_sent: impl Fn(u64, &str) -> bool,
    ) -> Result<CheckCounts, String> {
        let found = if program.dir.exists() { look(program)? } else { Model::default() };
        self.check_bounds(&found, done)?;
        let mut checked = CheckCounts::default();
        for (offset, value) in &done.durable {
            found.has(*offset, value, "acknowledged in this round")?;
            checked.new += 1;
        }
        for (offset, value) in self.records.range(found.lowest..) {
            found.has(*offset, value, "there after an earlier cut")?;
            checked.old += 1;
        }
        for (offset, value) in found.records.range(self.next..) {
            let wanted = done.durable.get(offset).or_else(|| done.fleeting.get(offset));
            if !has_sent(*offset, value) || wanted.is_some_and(|wanted| wanted != value) {
                return Err(format!(
                    "WRONG: at offset {offset} is what nobody appended there: {value}"
                ));
            }
        }
        *self = found;
        Ok(checked)
    }

    fn check_bounds(&self, found: &Model, done: &Effects) -> Result<(), String> {
        let allowed = match done.truncation {
            None => self.lowest..=self.lowest,
            Some(Truncation::AtMostTo(offset)) => self.lowest..=offset.max(self.lowest),
            Some(Truncation::To(offset)) => offset..=offset,
        };
        if !allowed.contains(&found.lowest) {
            return Err(format!("the lowest offset is {}, not in {allowed:?}", found.lowest));
        }
        let last = done.durable.keys().next_back();
        let next = last.map_or(self.next, |last| (last + 1).max(self.next));
        if found.next < next {
            return Err(format!(
                "LOST: the log ends at {}, acknowledged was up to {next}",
                found.next
            ));
        }
        Ok(())
    }

    fn has(&self, offset: u64, value: &str, when: &str) -> Result<(), String> {
        match self.records.get(&offset) {
            Some(found) if found == value => Ok(()),
            Some(found) => Err(format!("WRONG: offset {offset}, {when}: {value}\nbut is: {found}")),
            None => Err(format!("LOST: offset {offset}, {when}: {value}")),
        }
    }
}

/// Reads the whole log with the program, which has to find it intact.
fn look(program: &Program) -> Result<Model, String> {
    let report = program.output(&["verify", "--output", "json"]);
    // The cut came before there was a segment. An empty log lacks acknowledged records as well, so none goes unnoticed.
    if said(&report).contains("\"no_such_log\"") {
        return Ok(Model { lowest: 0, next: 0, records: BTreeMap::new() });
    }
    if !matches!(report.status.code(), Some(0 | 7)) {
        return Err(format!("verify: {}", said(&report)));
    }
    let document: Value = serde_json::from_slice(&report.stdout)
        .map_err(|error| format!("verify: {error}: {}", said(&report)))?;
    let number = |name: &str| document[name].as_u64().ok_or(format!("no {name}: {document}"));
    let lowest = number("lowest_offset")?;
    let next = number("next_offset")?;
    let output = program.output(&["read", "--format", "%o %v"]);
    if !output.status.success() {
        return Err(format!("read: {}", said(&output)));
    }
    let text = String::from_utf8_lossy(&output.stdout);
    let mut records = BTreeMap::new();
    for (wanted, line) in (lowest..).zip(text.lines()) {
        match line.split_once(' ') {
            Some((offset, value)) if offset.parse() == Ok(wanted) => {
                records.insert(wanted, value.to_owned());
            }
            _ => {
                return Err(format!("the offsets aren't dense: {wanted} is missing before {line}"));
            }
        }
    }
    if records.len() as u64 != next - lowest {
        return Err(format!("{} records are read, not {lowest}..{next}", records.len()));
    }
    Ok(Model { lowest, next, records })
}
