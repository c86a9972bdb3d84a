//! `GET /v1/records`: reads a range of records, in one of three formats.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream::{self, StreamExt};
use tokio::time::{Instant, sleep_until};

use super::super::accept::{EVENTS, JSON};
use super::super::app::App;
use super::super::context::Context;
use super::super::problem::Problem;
use super::chunk::{ChunkItem, in_order, text_bytes, write_missing, write_record};
use super::list_query::ListQuery;
use super::list_response::{Listed, lines_type, log_abort, response};
use super::range_reader::{RangeReader, ReadLimits, SearchClient};
use super::{events, page};
use crate::server::connection::open_calls::with_guard;
use crate::server::connection::peer::{self, Peer};
use crate::server::limits::response_budget::ResponseBudget;
use crate::service::{FoundRecords, LogHandle, ServiceError};

/// Read records
///
/// `Accept` chooses the format: a page of JSON with the offset of the next page, NDJSON up to the end of the log, or
/// server-sent events, which tail the log. Without that header, or with `*/*`, the response is NDJSON, so a client that
/// wants a page has to send `Accept: application/json`.
///
/// Records of aborted transactions are skipped. A read ends or waits at the stable offset, where the oldest open
/// transaction begins.
///
/// With a filter, a request scans at most 256 MiB. A page, and a last line of NDJSON, has `next_offset` and `more`.
/// While `more` is true, it has the `end_offset` of the range, too.
///
/// An offset between `next_offset` and `append_offset` is a valid start, and has no records until the transaction ends.
/// `-N` also counts the offsets of aborted records, so it may return fewer than N records.
///
/// `since`, `until` and a closed span in `offset` select records by their own time, which is `created_ms` for a late
/// record. An open `@TIME` is a position by stored time. Records that are stored before a TIME are never returned, even
/// if it is in the future.
///
/// Browsers get NDJSON with the type `text/plain`. A request that waits has no records if the time runs out, if the
/// server stops, or if the client half-closes the connection.
///
/// An event stream ends at `limit` or at the end of its range, or after the existing records if the client has
/// half-closed the connection. It has a keepalive comment after 15 seconds without a record. An event with an id and no
/// data tells the position, so that a client that reconnects misses nothing. The events `missing` and `undecoded`
/// report gaps, and records that a search couldn't decode. Browsers stop reconnecting after an error status, so the
/// stream waits instead of failing while the server is starting, is busy or has no leader. Without a leader, it ends
/// after about 10 seconds, and the browser reconnects.
#[utoipa::path(
    method(get, head),
    path = "/v1/records",
    tag = "records",
    params(
        ("offset" = Option<String>, Query, description = "start (the default), end, N, -N (the newest N), A:B (without B), A:, :B, @TIME, @TIME:TIME; a TIME is in RFC 3339, a day, today, yesterday, now, a Unix time, or how long ago, such as -1h; without a zone it is in UTC"),
        ("limit" = Option<u64>, Query, minimum = 1, description = "The most records, counted from `offset` if an event stream is resumed; a page of JSON has 1,000 by default and 10,000 at most"),
        ("max_bytes" = Option<u64>, Query, minimum = 1, description = "The most bytes of values, keys and headers, though a first record that is larger is still returned; a page of JSON has 1 MiB by default and 4 MiB at most"),
        ("since" = Option<String>, Query, description = "Only records whose own time is this TIME or later; a filter, which every page has to repeat"),
        ("until" = Option<String>, Query, description = "Only records whose own time is before this TIME"),
        ("key" = Option<String>, Query, description = "Only records with exactly this key; a binary key is percent-encoded, such as %00%2A"),
        ("header" = Option<Vec<String>>, Query, description = "Only records with this header, as NAME=VALUE; up to 16 times"),
        ("grep" = Option<String>, Query, description = "Only records whose value has a match of this regular expression; at most 1,024 bytes"),
        ("invert_match" = Option<bool>, Query, description = "With `grep`: only records whose value has no match; `key` and `header` aren't inverted"),
        ("locate_match" = Option<bool>, Query, description = "With `grep`: give each record the field `match`, which says where the pattern has matched"),
        ("match_longs" = Option<bool>, Query, description = "A `key` or a header's value that is a decimal number also matches the eight bytes of Java's Long"),
        ("match_json" = Option<bool>, Query, description = "A `key` also matches a JSON key that equals it apart from spaces and order, has its members, or has it as a member's value; of Kafka Connect's JSON, the payload counts"),
        ("key_grep" = Option<String>, Query, description = "In place of `key`: only records whose key has a match of this regular expression; at most 1,024 bytes"),
        ("decode" = Option<String>, Query, description = "true adds `decoded` to records of Avro, Protobuf and JSON Schema, which `key` and `grep` then match; text does the same, with the JSON as a string"),
        ("print_defaults" = Option<bool>, Query, description = "Decode, and include Protobuf's fields that have their default"),
        ("debezium_types" = Option<bool>, Query, description = "Decode, and write Debezium's dates, times and decimals as text"),
        ("wait" = Option<String>, Query, description = "How long to wait if there is no record yet, such as 30s; at most 5m"),
        ("skip_corrupt" = Option<bool>, Query, description = "Skip damaged records, and report which are missing"),
        ("tags" = Option<bool>, Query, description = "Give each record its `tag`; the ids of events are then OFFSET.TAG"),
        ("previous" = Option<String>, Query, description = "The tag of the record before `offset`, so that a restored log is rejected with 409"),
        ("Last-Event-ID" = Option<String>, Header, description = "Resumes an event stream after this offset, or OFFSET.TAG"),
    ),
    responses(
        (status = 200, description = "Records, if there are any", content(
            // First, because generated clients ask for the first format that they support.
            (crate::server::http::schemas::Page = "application/json"),
            (crate::server::http::schemas::JsonRecord = "application/x-ndjson"),
            (String = "text/event-stream"),
        )),
        (status = 204, description = "The client has all records of the range of its event stream"),
        (status = 400, description = "A parameter is invalid"),
        (status = 406, description = "None of the three formats is acceptable"),
        (status = 409, description = "The record before the offset is not the one that the client has"),
        (status = 410, description = "The offset is below the lowest"),
        (status = 416, description = "The offset is past the end of the log"),
        (status = 500, description = "The first record is corrupt, or any record of a page"),
    ),
)]
pub(super) async fn list(context: Context, request: Request) -> Result<Response, Problem> {
    let query = ListQuery::of(&context, &request)?;
    let filter_memory = context.app.filter_budget.reserve(query.filter.as_deref())?;
    let response = respond(context, request, query).await?;
    if filter_memory.n_bytes() == 0 {
        return Ok(response);
    }
    // A stream keeps its filter until its body is dropped.
    Ok(response.map(|body| Body::new(with_guard(body, filter_memory))))
}

async fn respond(
    context: Context,
    request: Request,
    query: ListQuery,
) -> Result<Response, Problem> {
    if query.media_type == EVENTS {
        return events::respond(context, query).await;
    }
    let log = &context.log().await?;
    if let Some(replaced) = query.replaced(log).await? {
        return Err(replaced.into());
    }
    let mut limits = query.resolve(log).await?;
    let media_type = if query.media_type == JSON { JSON } else { lines_type(request.headers()) };
    let Some(deadline) = query.wait.map(|wait| Instant::now() + wait) else {
        return Ok(read(&context, log, &query, limits, media_type).await?.response);
    };
    loop {
        wait_for_a_record(&context.app, log, &mut limits, deadline, context.peer.as_ref()).await?;
        let listed = read(&context, log, &query, limits.clone(), media_type).await?;
        // Aborted records don't end the wait. NDJSON doesn't say where they end, so its client would ask again at once.
        let goes_on = !limits.is_search && Instant::now() < deadline;
        match listed.empty_to.filter(|next| goes_on && *next > limits.from) {
            Some(next) => limits.from = next,
            None => return Ok(listed.response),
        }
    }
}

/// Responds with the records that can be read now, as a page or as lines.
async fn read(
    context: &Context,
    log: &LogHandle,
    query: &ListQuery,
    mut limits: ReadLimits,
    media_type: &'static str,
) -> Result<Listed, Problem> {
    let app = &context.app;
    // Records that are appended from now on are left to the next request.
    let next = log.info().next.max(limits.from);
    limits.end = Some(limits.end.map_or(next, |end| end.min(next)));
    if limits.is_search {
        limits.client = context.peer.clone().map(SearchClient::new);
    }
    if query.media_type == JSON {
        (limits.max_records, limits.max_bytes) = page::size(query.limit, query.max_bytes);
        return page::respond(app, log, limits).await;
    }
    respond_with_ndjson(app, log, limits, media_type).await
}

/// Long polling: waits until there is a record to return. Also returns on a timeout, a shutdown or a disconnect; the
/// response is then empty.
async fn wait_for_a_record(
    app: &App,
    log: &LogHandle,
    limits: &mut ReadLimits,
    deadline: Instant,
    peer: Option<&Peer>,
) -> Result<(), ServiceError> {
    let arrival = async {
        loop {
            let is_there = limits.seek_start(log).await? && log.info().next > limits.from;
            if is_there || limits.end.is_some_and(|end| end <= limits.from) {
                return Ok(());
            }
            log.wait_for(limits.from).await?;
        }
    };
    let mut shutdown = app.shutdown.clone();
    tokio::select! {
        biased;
        () = shutdown.requested() => Ok(()),
        () = peer::gone(peer) => Ok(()),
        waited = arrival => waited,
        () = sleep_until(deadline) => Ok(()),
    }
}

/// Streams records as NDJSON. An error in the first chunk becomes a problem document; a later one aborts the response.
async fn respond_with_ndjson(
    app: &App,
    log: &LogHandle,
    limits: ReadLimits,
    media_type: &'static str,
) -> Result<Listed, Problem> {
    let mut reader = RangeReader::new(log, limits);
    let (first, is_last) = next_lines(&mut reader, &app.response_budget).await?;
    // The response is complete already, so it is sent with its length.
    if is_last {
        let empty_to = first.is_empty().then(|| reader.at());
        return Ok(Listed { response: response(media_type, Body::from(first)), empty_to });
    }
    let rest =
        stream::try_unfold(Some((reader, Arc::clone(&app.response_budget))), async |state| {
            let Some((mut reader, budget)) = state else { return Ok(None) };
            let (lines, is_last) = next_lines(&mut reader, &budget).await.map_err(log_abort)?;
            Ok::<_, ServiceError>(Some((lines, (!is_last).then_some((reader, budget)))))
        });
    let body = Body::from_stream(stream::once(async { Ok(first) }).chain(rest));
    Ok(Listed { response: response(media_type, body), empty_to: None })
}

/// The next lines, and whether they are the last. A search ends with a line of its own.
async fn next_lines(
    reader: &mut RangeReader,
    budget: &ResponseBudget,
) -> Result<(Bytes, bool), ServiceError> {
    loop {
        let from = reader.at();
        let text = reader.next_text(budget, lines).await?.unwrap_or_default();
        let is_last = reader.is_done() || reader.at() == from;
        match reader.end_of_search(reader.at()).filter(|_| is_last && reader.is_search()) {
            _ if text.is_empty() && !is_last => {}
            None => return Ok((text, is_last)),
            Some(_) if !text.is_empty() => return Ok((text, false)),
            Some(end) => return Ok((format!("{{{end}}}\n").into(), true)),
        }
    }
}

fn lines(
    FoundRecords { chunk, decoded, .. }: &FoundRecords,
    has_tags: bool,
) -> Result<Vec<u8>, ServiceError> {
    let mut lines = Vec::with_capacity(text_bytes(chunk));
    for item in in_order(chunk) {
        match item {
            ChunkItem::Record(record) => write_record(record, has_tags, decoded, &mut lines)?,
            ChunkItem::Missing(missing) => {
                lines.extend_from_slice(b"{\"missing\":");
                write_missing(missing, None, &mut lines)?;
                lines.push(b'}');
            }
        }
        lines.push(b'\n');
    }
    Ok(lines)
}
