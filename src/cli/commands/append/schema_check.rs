//! Warns once if text is appended to a topic whose values have a schema, since it stops that topic's consumers.
//!
//! Scripts append in loops, so the check reads only a few of the newest records, and looks among the schemas only if
//! those records tell nothing.

use std::cell::Cell;
use std::ops::Range;

use super::sink::{Part, Sink, Stored};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::target::{ScanRequest, Target, entry_of};
use crate::decoding::{DEFAULT_TOPIC, Framed, Side};
use crate::log::{LogName, LogSummary, Offset, TimeRules};
use crate::records::NewRecord;
use crate::records::filter::RecordFilter;
use crate::text::decoded_record::framed;

/// The size of the sample: the partitions, and the newest offsets and the bytes of each.
const MAX_PARTITIONS: usize = 4;
const NEWEST_OFFSETS: u64 = 16;
const MAX_BYTES: u32 = 16 << 10;

/// A sink that checks the topic before it passes on the first text.
pub(super) struct SchemaCheck<'a> {
    sink: &'a dyn Sink,
    reader: &'a Target,
    topic: LogName,
    sample: Vec<LogSummary>,
    context: &'a Context,
    is_done: Cell<bool>,
}

impl<'a> SchemaCheck<'a> {
    /// `logs` are those that the sink appends to. Without any, as for a caller that may not read, nothing is checked.
    pub(super) fn new<'b>(
        sink: &'a dyn Sink,
        reader: &'a Target,
        logs: impl IntoIterator<Item = &'b LogSummary>,
        context: &'a Context,
    ) -> SchemaCheck<'a> {
        let mut logs = logs.into_iter().peekable();
        let topic = logs.peek().map(|log| log.name.topic_name());
        let is_done = Cell::new(context.quiet || topic.is_none());
        let filled = logs.filter(|log| !newest(log).is_empty());
        let sample = filled.take(MAX_PARTITIONS).cloned().collect();
        SchemaCheck { sink, reader, topic: topic.unwrap_or_default(), sample, context, is_done }
    }

    /// Why the topic seems to have a schema. It is only for a note, so what can't be read counts as no evidence.
    fn evidence(&self) -> Option<String> {
        let topic = &self.topic;
        let mut has_plain = false;
        if self.sample.iter().any(|log| self.has_encoded(log, &mut has_plain)) {
            return Some(format!("records of {topic} have a schema"));
        }
        let is_registered = !has_plain && !topic.is_default() && self.has_subject()?;
        is_registered.then(|| format!("a schema was registered for {topic}"))
    }

    fn has_encoded(&self, log: &LogSummary, has_plain: &mut bool) -> bool {
        let offsets = newest(log);
        let request =
            ScanRequest { offsets, filter: None, skips_corrupt: true, max_bytes: MAX_BYTES };
        let mut is_found = false;
        let mut n_bytes = 0;
        let _ = self.reader.scan(&entry_of(log), &request, &mut |record| {
            match framed(record, Side::Value) {
                Ok(None) => *has_plain |= !record.value.is_empty(),
                Ok(Some(it)) => is_found |= !it.may_be_number,
                // The value has the framing of another registry.
                Err(_) => is_found = true,
            }
            n_bytes += record.value.len();
            !is_found && n_bytes < MAX_BYTES as usize
        });
        is_found
    }

    fn has_subject(&self) -> Option<bool> {
        // Unlike a request for the topic of the schemas, the list is never logged as a denial.
        let logs = self.reader.logs(None).ok()?;
        let schemas = logs.iter().find(|log| log.name.as_str() == DEFAULT_TOPIC)?;
        let topic = regex::escape(self.topic.as_str());
        let pattern = format!(r#""subject":\s*"(:[^:"]*:)?{topic}-value""#);
        let filter = RecordFilter::default().grep(&pattern).ok()?;
        let offsets = self.reader.bounds(schemas, Offset(0)).ok()?.offsets;
        let request =
            ScanRequest { offsets, filter: Some(&filter), skips_corrupt: true, max_bytes: 0 };
        let mut is_found = false;
        let scanned = self.reader.scan(schemas, &request, &mut |_| {
            is_found = true;
            false
        });
        scanned.ok().map(|_| is_found)
    }
}

/// The offsets of a log's sample. Records that are only in a bucket would take too long.
fn newest(log: &LogSummary) -> Range<Offset> {
    let start = Offset(log.next.0.saturating_sub(NEWEST_OFFSETS));
    start.max(log.lowest).max(log.first_local)..log.next
}

/// Other bytes may be anything, and some random ones begin like the id of a schema.
fn is_text(record: &NewRecord) -> bool {
    let headers = record.headers.iter().map(|header| (&*header.name, &*header.value));
    !record.value.is_empty()
        && matches!(Framed::of(&record.value, Side::Value, headers), Ok(None))
        && str::from_utf8(&record.value).is_ok()
}

impl Sink for SchemaCheck<'_> {
    fn append(&self, parts: &[Part<'_>], expected: Option<Offset>) -> Vec<Result<Stored, Failure>> {
        if !self.is_done.get() && parts.iter().any(|(_, records)| records.iter().any(is_text)) {
            self.is_done.set(true);
            if let Some(evidence) = self.evidence() {
                self.context.note(&format!(
                    "{evidence}, but `append` doesn't encode text, so consumers may stop at these records"
                ));
            }
        }
        self.sink.append(parts, expected)
    }

    fn newest_time(&self, partition: u32) -> Option<u64> {
        self.sink.newest_time(partition)
    }

    fn time_rules(&self) -> TimeRules {
        self.sink.time_rules()
    }
}
