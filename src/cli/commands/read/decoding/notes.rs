//! Notes on records that can't be decoded: one for each broken record, and one for each schema that is missing.

use std::collections::{HashMap, HashSet};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::counted;
use crate::decoding::{Decoded, Part, Side};
use crate::log::Offset;

/// With the wrong schema, every record of a topic is broken.
const MAX_NOTES: u64 = 100;

pub(super) struct Notes {
    context: Context,
    /// The last record of each partition that wasn't decoded. A merge may read a record twice.
    last_failed: HashMap<Option<u32>, Offset>,
    /// The causes that were noted for all records with an id.
    missing_schemas: HashSet<String>,
    n_notes: u64,
    n_records: u64,
    has_unnoted: bool,
}

impl Notes {
    pub(super) fn new(context: &Context) -> Notes {
        Notes {
            context: context.clone(),
            last_failed: HashMap::new(),
            missing_schemas: HashSet::new(),
            n_notes: 0,
            n_records: 0,
            has_unnoted: false,
        }
    }

    pub(super) fn add(&mut self, decoded: &Decoded, partition: Option<u32>, offset: Offset) {
        let has_failed = |part: &Part| matches!(part, Part::NoSchema(_) | Part::Broken(_));
        if !has_failed(&decoded.key) && !has_failed(&decoded.value) {
            return;
        }
        if self.last_failed.get(&partition).is_some_and(|last| offset <= *last) {
            return;
        }
        self.last_failed.insert(partition, offset);
        self.n_records += 1;
        let place = match partition {
            Some(partition) => format!("offset {offset} of partition {partition}"),
            None => format!("offset {offset}"),
        };
        self.note(&decoded.key, Side::Key, &place);
        self.note(&decoded.value, Side::Value, &place);
    }

    fn note(&mut self, part: &Part, side: Side, place: &str) {
        let (cause, scope) = match part {
            Part::Plain | Part::Json(..) => return,
            Part::Broken(cause) => (cause, ""),
            Part::NoSchema(cause) => (cause, ", like all with its id"),
        };
        if self.n_notes >= MAX_NOTES || self.missing_schemas.contains(cause) {
            self.has_unnoted = true;
            return;
        }
        if matches!(part, Part::NoSchema(_)) {
            self.missing_schemas.insert(cause.clone());
        }
        self.context.note(&format!("the {} at {place} stays bytes{scope}: {cause}", side.name()));
        self.n_notes += 1;
        if self.n_notes == MAX_NOTES {
            self.context.note("further records that can't be decoded get no note");
        }
    }

    /// Gives the total, unless each record has had a note.
    pub(super) fn sum_up(&self) {
        if self.has_unnoted {
            self.context.note(&format!(
                "{} couldn't be decoded; --format json has the cause for each",
                counted(self.n_records, "record")
            ));
        }
    }
}
