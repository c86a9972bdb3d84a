//! Notes on records that can't be decoded: one for each broken record, and one for each cause that many share.
//! A caveat about decoded records is noted once, too.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::counted;
use crate::decoding::{Caveat, DecodeError, DecodedPart, Framed, Side};
use crate::log::{LogName, Offset};
use crate::text::decoded_record::DecodedRecord;

/// With the wrong schema, every record of a topic is broken.
const MAX_NOTES: u64 = 100;

#[derive(Default)]
pub(super) struct Notes {
    context: Context,
    /// The log of the records, if the command has several.
    pub(super) log: Option<LogName>,
    /// The last record of each partition that wasn't decoded. A merge may read a record twice.
    last_failed: HashMap<Option<u32>, Offset>,
    /// The causes that were noted once for many records.
    shared_causes: HashSet<(Side, String)>,
    noted_caveats: HashSet<(Side, Caveat)>,
    n_notes: u64,
    n_records: u64,
    has_unnoted: bool,
}

impl Notes {
    pub(super) fn new(context: &Context) -> Notes {
        Notes { context: context.clone(), ..Notes::default() }
    }

    /// Takes a record whose key or value has an error.
    pub(super) fn add(&mut self, record: &DecodedRecord<'_>, partition: Option<u32>) {
        let offset = record.stored.offset;
        if self.last_failed.get(&partition).is_some_and(|last| offset <= *last) {
            return;
        }
        self.last_failed.insert(partition, offset);
        self.n_records += 1;
        let place = self.place(offset, partition);
        self.note(&record.decoded.key, Side::Key, &place);
        self.note(&record.decoded.value, Side::Value, &place);
    }

    /// Takes a caveat about the key or the value of a record.
    pub(super) fn add_caveat(
        &mut self,
        caveat: &Caveat,
        side: Side,
        offset: Offset,
        partition: Option<u32>,
    ) {
        let has_room = (self.noted_caveats.len() as u64) < MAX_NOTES;
        if has_room && self.noted_caveats.insert((side, caveat.clone())) {
            let place = self.place(offset, partition);
            self.context
                .note(&format!("about the {} at {place}, and all like it: {caveat}", side.name()));
        }
    }

    fn note(&mut self, part: &DecodedPart, side: Side, place: &str) {
        let Some(error) = part.error() else { return };
        let scope = match error {
            _ if error.is_of_schema() => ", like all with its id",
            DecodeError::MayBeNumber(_)
            | DecodeError::OtherRegistry(_)
            | DecodeError::DefinedTwice(_)
            | DecodeError::UnknownAny(_) => ", like all with this cause",
            _ => "",
        };

        let cause = error.brief();
        if self.n_notes >= MAX_NOTES
            || (!scope.is_empty() && !self.shared_causes.insert((side, cause.clone())))
        {
            self.has_unnoted = true;
            return;
        }

        let subject = if part.json().is_some() { "a field of the" } else { "the" };
        let advice = match error {
            DecodeError::MayBeNumber(Side::Value) => {
                "; if it is a record, use --schema with --schema-overrides-id"
            }
            _ => "",
        };
        let side = side.name();
        self.context
            .note(&format!("{subject} {side} at {place} stays bytes{scope}: {cause}{advice}"));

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

    fn place(&self, offset: Offset, partition: Option<u32>) -> String {
        match (&self.log, partition) {
            (Some(log), _) => format!("offset {offset} of {log}"),
            (None, Some(partition)) => format!("offset {offset} of partition {partition}"),
            (None, None) => format!("offset {offset}"),
        }
    }
}

/// The failed lookups that one period allows: for keys that may be numbers, for other keys, and likewise for values.
/// The four kinds are counted apart, so that binary keys don't keep the values from being decoded.
const ALLOWED: [u32; 4] = [20, 50, 20, 100];

/// Bounds the lookups of ids that turn out to be unknown. Binary keys and values can begin like any number of ids.
pub(super) struct Misses {
    period: Duration,
    since: Instant,
    left: [u32; 4],
}

impl Misses {
    pub(super) fn per(period: Duration) -> Misses {
        Misses { period, since: Instant::now(), left: ALLOWED }
    }

    /// Begins a new period if that is due, and returns whether it was.
    pub(super) fn renew(&mut self) -> bool {
        let is_due = self.since.elapsed() >= self.period;
        if is_due {
            *self = Misses::per(self.period);
        }
        is_due
    }

    pub(super) const fn allow(&self, framed: &Framed<'_>) -> bool {
        self.left[kind(framed)] > 0
    }

    pub(super) const fn add(&mut self, framed: &Framed<'_>) {
        self.left[kind(framed)] -= 1;
    }
}

const fn kind(framed: &Framed<'_>) -> usize {
    match framed.side {
        Side::Key if framed.may_be_number => 0,
        Side::Key => 1,
        Side::Value if framed.may_be_number => 2,
        Side::Value => 3,
    }
}
