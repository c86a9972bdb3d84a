//! `GET /v1/topics/{topic}/records`: reads the records of all partitions, merged by time.

use std::io::Write;
use std::sync::LazyLock;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream::{self, StreamExt};

use super::super::accept::{self, JSON, NDJSON};
use super::super::context::Context;
use super::super::problem::Problem;
use super::super::query::{Query, positive};
use super::chunk::{undecoded_field, write_missing};
use super::decode::decoder;
use super::list_query::{MAX_SEARCH_BYTES, OF_SEARCH, Selection};
use super::list_response::{lines_type, log_abort, response};
use super::page;
use super::topic_merge::{Page, TopicReader};
use super::topic_range::{self, ResumePoint};
use crate::server::limits::response_budget::ResponseBudget;
use crate::service::{SEARCH_STEP_BYTES, ServiceError};
use crate::text::offset_spec::OffsetSpec;

const OF_RANGE: &[&str] =
    &["offset", "since", "until", "resume", "limit", "max_bytes", "skip_corrupt"];

static KNOWN: LazyLock<Vec<&str>> = LazyLock::new(|| [OF_RANGE, OF_SEARCH].concat());

/// The most text in one chunk of NDJSON. Each chunk reads from every partition, so it shouldn't be small.
const CHUNK_BYTES: usize = 1 << 20;

/// Read the records of a topic
///
/// The records of all partitions are merged by time, and each has its `partition`. `Accept` chooses between NDJSON up to
/// the end of the topic, which is the default, and a page of JSON. A page has `more`, and `resume` for the next page.
///
/// With a filter, a request scans a bounded part of the topic without a match, so NDJSON then ends with a line that has
/// these two fields, too.
#[utoipa::path(
    method(get, head),
    path = "/v1/topics/{topic}/records",
    tag = "topics",
    params(
        ("topic" = String, Path, description = "The topic's name"),
        ("offset" = Option<String>, Query, description = "start (the default), end, -N (the newest N), @TIME, @TIME:TIME; a TIME is in RFC 3339, a day, today, yesterday, now, a Unix time, or how long ago, such as -1h; without a zone it is in UTC"),
        ("resume" = Option<String>, Query, description = "The field `resume` of an earlier response; it replaces the start of `offset`"),
        ("limit" = Option<u64>, Query, minimum = 1, description = "The most records; a page of JSON has 1,000 by default and 10,000 at most"),
        ("max_bytes" = Option<u64>, Query, minimum = 1, description = "The most bytes of values, keys and headers, unless the first record is larger; a page of JSON has 1 MiB by default and 4 MiB at most"),
        ("skip_corrupt" = Option<bool>, Query, description = "Skip damaged records, and report which are missing"),
        ("since" = Option<String>, Query, description = "Only records whose own time is this TIME or later; a filter, which every page has to repeat"),
        ("until" = Option<String>, Query, description = "Only records whose own time is before this TIME"),
        ("key" = Option<String>, Query, description = "Only records with exactly this key, in any partition"),
        ("header" = Option<Vec<String>>, Query, description = "Only records with this header, as NAME=VALUE; up to 16 times"),
        ("grep" = Option<String>, Query, description = "Only records whose value has a match of this regular expression"),
        ("invert_match" = Option<bool>, Query, description = "With `grep`: only records whose value has no match; `key` and `header` aren't inverted"),
        ("locate_match" = Option<bool>, Query, description = "With `grep`: give each record the field `match`, which says where the pattern has matched"),
        ("match_longs" = Option<bool>, Query, description = "A `key` or a header's value that is a decimal number also matches the eight bytes of Java's Long"),
        ("match_json" = Option<bool>, Query, description = "A `key` also matches a JSON key that equals it apart from spaces and order, has its members, or has it as a member's value; of Kafka Connect's JSON, the payload counts"),
        ("key_grep" = Option<String>, Query, description = "In place of `key`: only records whose key has a match of this regular expression; at most 1,024 bytes"),
        ("decode" = Option<String>, Query, description = "true adds `decoded` to records of Avro, Protobuf and JSON Schema, which `key` and `grep` then match; text does the same, with the JSON as a string"),
        ("print_defaults" = Option<bool>, Query, description = "Decode, and include Protobuf's fields that have their default"),
        ("debezium_types" = Option<bool>, Query, description = "Decode, and write Debezium's dates, times and decimals as text"),
    ),
    responses(
        (status = 200, description = "Records, if there are any", content(
            (crate::server::http::schemas::TopicPage = "application/json"),
            (crate::server::http::schemas::JsonRecord = "application/x-ndjson"),
        )),
        (status = 400, description = "A parameter is invalid"),
        (status = 404, description = "There is no such topic"),
        (status = 406, description = "Neither format is acceptable"),
        (status = 409, description = "The topic was deleted and created again since the earlier response"),
        (status = 410, description = "Records after the earlier response have been removed"),
        (status = 500, description = "A record is corrupt"),
    ),
)]
pub(super) async fn read_topic(context: Context, request: Request) -> Result<Response, Problem> {
    let query = Query::of(&request, &KNOWN)?;
    let is_page = accept::choose(request.headers(), &[NDJSON, JSON])? == JSON;
    let spec = query.get("offset", topic_range::parse_offset)?.unwrap_or(OffsetSpec::Start);
    let resume = query.get("resume", ResumePoint::parse)?;
    let limit = query.get("limit", positive)?;
    let max_bytes = query.get("max_bytes", positive)?;
    let unlimited = (limit.unwrap_or(u64::MAX), max_bytes.unwrap_or(u64::MAX));
    let (max_records, max_bytes) = if is_page { page::size(limit, max_bytes) } else { unlimited };
    let skips_corrupt = query.flag("skip_corrupt")?;
    let Selection { start, filter, is_search } = Selection::of(&query, spec, false)?;
    let span = filter.as_ref().map(|filter| filter.span).unwrap_or_default();
    let decoder = decoder(&context, &query)?;
    let filter_memory = context.app.filter_budget.reserve(filter.as_ref())?;

    let budget = context.app.response_budget.clone();
    // Finding the range may read records, so it waits for its turn like any other read.
    let find = || topic_range::find(&context, start, span, resume.as_ref());
    let (partitions, _) = budget.read(None, find, |_| 0).await?;
    topic_range::check_starts(&partitions)
        .map_err(|(error, number)| Problem::in_partition(error, number))?;
    let max_search_steps = MAX_SEARCH_BYTES / SEARCH_STEP_BYTES + partitions.len();
    let reader = TopicReader {
        max_empty_steps: if is_search { max_search_steps } else { usize::MAX },
        is_search,
        partitions,
        filter: filter.map(Into::into),
        decoder,
        skips_corrupt,
        max_records,
        max_bytes,
        has_started: false,
        n_undecoded: 0,
    };

    if is_page {
        let (text, _) = read(&reader, &budget, page::MAX_JSON_BYTES, write_page).await?;
        return Ok(response(JSON, Body::from(text)));
    }

    let media_type = lines_type(request.headers());
    let (first, reader) = read(&reader, &budget, CHUNK_BYTES, write_lines).await?;
    if reader.is_done() {
        return Ok(response(media_type, Body::from(first)));
    }
    let rest =
        stream::try_unfold((reader, budget, filter_memory), async |(reader, budget, memory)| {
            if reader.is_done() {
                return Ok(None);
            }
            let (text, reader) =
                read(&reader, &budget, CHUNK_BYTES, write_lines).await.map_err(log_abort)?;
            Ok::<_, ServiceError>(Some((text, (reader, budget, memory))))
        });
    Ok(response(media_type, Body::from_stream(stream::once(async { Ok(first) }).chain(rest))))
}

/// Reads the next page, and returns what `write` makes of it. The memory of the text is reserved until it is sent.
async fn read(
    reader: &TopicReader,
    budget: &ResponseBudget,
    max_bytes: usize,
    write: fn(Page, &TopicReader) -> Result<Vec<u8>, ServiceError>,
) -> Result<(Bytes, TopicReader), ServiceError> {
    let read = || async {
        let (page, next) = reader.next_page(budget.room().min(max_bytes)).await?;
        let mut text = write(page, &next)?;
        text.shrink_to_fit();
        Ok((text, next))
    };
    let ((text, next), reservation) = budget.read(None, read, |(text, _)| text.len()).await?;
    Ok((reservation.attach_to(text), next))
}

fn write_page(page: Page, next: &TopicReader) -> Result<Vec<u8>, ServiceError> {
    let mut text = b"{\"records\":[".to_vec();
    // JSON has no line end inside a record.
    let records = page.lines.trim_ascii_end().iter();
    text.extend(records.map(|&byte| if byte == b'\n' { b',' } else { byte }));
    for (index, (partition, missing)) in page.missing.iter().enumerate() {
        text.extend_from_slice(if index == 0 { b"],\"missing\":[" } else { b"," });
        write_missing(missing, Some(*partition), &mut text)?;
    }
    text.extend_from_slice(b"],");
    write_end(next, &mut text);
    Ok(text)
}

fn write_lines(page: Page, next: &TopicReader) -> Result<Vec<u8>, ServiceError> {
    let mut text = page.lines;
    for (partition, missing) in &page.missing {
        text.extend_from_slice(b"{\"missing\":");
        write_missing(missing, Some(*partition), &mut text)?;
        text.extend_from_slice(b"}\n");
    }
    if next.is_search && next.is_done() {
        text.push(b'{');
        write_end(next, &mut text);
    }
    Ok(text)
}

/// Writes the fields that say where to continue, and closes their object.
fn write_end(next: &TopicReader, text: &mut Vec<u8>) {
    let resume = ResumePoint::text(&next.partitions);
    let undecoded = undecoded_field(next.n_undecoded);
    let _ = writeln!(text, "\"resume\":\"{resume}\",\"more\":{}{undecoded}}}", next.has_more());
}
