//! The query parameters of `GET /v1/records`.

use std::sync::{Arc, LazyLock};
use std::time::Duration;

use axum::extract::Request;
use hyper::HeaderMap;

use super::super::accept::{self, EVENTS, LISTS};
use super::super::context::Context;
use super::super::query::{Query, bad_parameter, number, positive};
use super::super::request_error::RequestError;
use super::decode::decoder;
use super::offset_lookup;
use super::range_reader::ReadLimits;
use super::tag::Tag;
use crate::records::filter::{RecordFilter, parse_header, parse_pattern};
use crate::records::json_key::JsonKey;
use crate::records::time_span::TimeSpan;
use crate::service::{Decoder, LogHandle, Offset, SEARCH_STEP_BYTES, ServiceError};
use crate::text::offset_spec::OffsetSpec;
use crate::text::time::{now_us, parse_duration};
use crate::text::time_point::{TimePoint, utc};

const OF_RANGE: &[&str] =
    &["offset", "since", "until", "limit", "max_bytes", "wait", "skip_corrupt", "tags", "previous"];

/// The parameters that filter and decode records, in a log and in a topic.
pub(super) const OF_SEARCH: &[&str] = &[
    "key",
    "header",
    "grep",
    "invert_match",
    "locate_match",
    "match_longs",
    "match_json",
    "key_grep",
    "decode",
    "print_defaults",
    "debezium_types",
];

static KNOWN: LazyLock<Vec<&str>> = LazyLock::new(|| [OF_RANGE, OF_SEARCH].concat());

/// The longest time for which a request may wait for a record.
const MAX_WAIT: Duration = Duration::from_secs(300);

/// How much of the log one request searches. An event stream goes on: it notices a client that has gone, since it sends
/// an id after each step.
pub(super) const MAX_SEARCH_BYTES: usize = 256 << 20;

/// The header in which a client that reconnects names the last event that it received.
const LAST_EVENT_ID: &str = "last-event-id";

/// The event id that stands before the first record of a log.
pub(super) const ID_BEFORE_ALL: &str = "-1";

/// The parameters and headers of a request for records.
#[derive(Clone, Debug)]
pub(super) struct ListQuery {
    /// The media type of the response.
    pub(super) media_type: &'static str,
    offset: OffsetSpec,
    /// The next offset for the client of an event stream that it resumes.
    resume_at: Option<Offset>,
    pub(super) limit: Option<u64>,
    pub(super) max_bytes: Option<u64>,
    pub(super) wait: Option<Duration>,
    skips_corrupt: bool,
    pub(super) has_tags: bool,
    /// The last record that the client has, and its tag.
    previous: Option<(Offset, Tag)>,
    pub(super) filter: Option<Arc<RecordFilter>>,
    is_search: bool,
    decoder: Option<Decoder>,
}

impl ListQuery {
    pub(super) fn of(context: &Context, request: &Request) -> Result<ListQuery, RequestError> {
        let query = Query::of(request, &KNOWN)?;
        let media_type = accept::choose(request.headers(), LISTS)?;
        let offset = query.get("offset", OffsetSpec::parse)?.unwrap_or(OffsetSpec::Start);
        let wait = query.get("wait", parse_wait)?;
        let is_event_stream = media_type == EVENTS;
        if is_event_stream && wait.is_some() {
            return Err(bad_parameter("wait", "an event stream waits by itself"));
        }

        let resumed = if is_event_stream { resume_point(request.headers())? } else { None };
        let previous = match (resumed, query.get("previous", Tag::parse)?) {
            (Some((at, tag)), _) => tag.map(|tag| (Offset(at.0 - 1), tag)),
            (None, Some(tag)) => Some((offset_before(offset)?, tag)),
            (None, None) => None,
        };

        let Selection { start, filter, is_search } =
            Selection::of(&query, offset, resumed.is_some())?;
        let limit = query.get("limit", positive)?;
        if resumed.is_some() && is_search && limit.is_some() {
            let reason = "can't count the matches before Last-Event-ID: leave it out";
            return Err(bad_parameter("limit", reason));
        }

        Ok(ListQuery {
            filter: filter.map(Arc::new),
            is_search,
            decoder: decoder(context, &query)?,
            media_type,
            offset: start,
            resume_at: resumed.map(|(at, _)| at),
            has_tags: query.flag("tags")?,
            previous,
            limit,
            max_bytes: query.get("max_bytes", positive)?,
            wait,
            skips_corrupt: query.flag("skip_corrupt")?,
        })
    }

    /// The error if the log doesn't have the last record that the client has.
    pub(super) async fn replaced(
        &self,
        log: &LogHandle,
    ) -> Result<Option<RequestError>, ServiceError> {
        let Some((offset, tag)) = self.previous else { return Ok(None) };
        let is_replaced = tag.is_replaced(log, offset).await?;
        Ok(is_replaced.then_some(RequestError::LogReplaced { offset: offset.0 }))
    }

    /// Resolves offsets and times against the log as it is now.
    pub(super) async fn resolve(&self, log: &LogHandle) -> Result<ReadLimits, ServiceError> {
        let limit = self.limit.unwrap_or(u64::MAX);
        let end_time_us = self.future_end();
        let mut span = self.span();
        if end_time_us.is_some() {
            span.until_us = None;
        }
        let (range, max_records) = match self.resume_at {
            Some(at) => {
                let filter = self.filter.as_ref();
                offset_lookup::resume(log, self.offset, span, filter, limit, at).await?
            }
            None => {
                let range = offset_lookup::find(log, self.offset).await?;
                (offset_lookup::narrow(log, range, span).await?, limit)
            }
        };
        Ok(ReadLimits {
            from: range.from,
            start_time_us: self.start_time(),
            end: range.to,
            end_time_us,
            max_records,
            max_bytes: self.max_bytes.unwrap_or(u64::MAX),
            skips_corrupt: self.skips_corrupt,
            has_tags: self.has_tags,
            filter: self.filter.clone(),
            is_search: self.is_search,
            decoder: self.decoder.clone(),
            client: None,
            max_steps: if self.media_type == EVENTS || !self.is_search {
                usize::MAX
            } else {
                MAX_SEARCH_BYTES / SEARCH_STEP_BYTES
            },
        })
    }

    /// Whether this asks for a part of the log, which ends however long the log gets.
    pub(super) fn is_bounded(&self) -> bool {
        let has_end = matches!(self.offset, OffsetSpec::Range { to: Some(_), .. })
            || self.span().until_us.is_some();
        has_end || self.limit.is_some() || self.max_bytes.is_some()
    }

    fn span(&self) -> TimeSpan {
        self.filter.as_ref().map_or_else(TimeSpan::default, |filter| filter.span)
    }

    /// The stored time at which the range starts.
    fn start_time(&self) -> Option<u64> {
        let OffsetSpec::Times { from: Some(from), .. } = self.offset else { return None };
        lasting_start(from, now_us(), self.resume_at.is_some())
    }

    /// The end of a span, if it lies in the future. Only event streams wait for that time.
    fn future_end(&self) -> Option<u64> {
        let until_us = self.span().until_us?;
        (self.media_type == EVENTS && until_us > now_us()).then_some(until_us)
    }
}

/// The records that a request selects, in a log or in a topic.
pub(super) struct Selection {
    /// The parameter `offset`. The end of a span of time is in the filter instead.
    pub(super) start: OffsetSpec,
    pub(super) filter: Option<RecordFilter>,
    /// See [`ReadLimits::is_search`].
    pub(super) is_search: bool,
}

impl Selection {
    pub(super) fn of(
        query: &Query,
        offset: OffsetSpec,
        is_resumed: bool,
    ) -> Result<Selection, RequestError> {
        let mut filter = filter(query)?;
        let since = query.get("since", |text| TimePoint::parse(text, utc))?;
        let until = query.get("until", |text| TimePoint::parse(text, utc))?;
        if since.zip(until).is_some_and(|(since, until)| until.is_before(since)) {
            return Err(bad_parameter("until", "is before the parameter `since`"));
        }
        let is_search = filter.is_some() || since.is_some() || until.is_some();

        // An open `@TIME` is a position. A closed span is a search by own time.
        let (start, from, to) = match offset {
            OffsetSpec::Times { from, to: to @ Some(_) } => {
                (OffsetSpec::Times { from, to: None }, from, to)
            }
            _ => (offset, None, None),
        };
        let now_us = now_us();
        let starts = [since, from].into_iter().flatten();
        let span = TimeSpan {
            since_us: starts.filter_map(|time| lasting_start(time, now_us, is_resumed)).max(),
            until_us: [until, to].into_iter().flatten().map(|time| time.to_micros(now_us)).min(),
        };
        if span.is_limited() {
            filter.get_or_insert_default().span = span;
        }
        Ok(Selection { start, filter, is_search })
    }
}

/// The start of a range of times. When a stream is resumed, `now`, `1h` and `today` mean a later time than when it
/// began, so they don't count: the client would miss records.
fn lasting_start(from: TimePoint, now_us: u64, is_resumed: bool) -> Option<u64> {
    let time_us = from.to_micros(now_us);
    let is_fixed = matches!(from, TimePoint::At(_)) || time_us > now_us;
    (is_fixed || !is_resumed).then_some(time_us)
}

/// The conditions on keys, headers and values; `None` without one.
fn filter(query: &Query) -> Result<Option<RecordFilter>, RequestError> {
    let bad_header = |reason| RequestError::BadParameter { name: "header", reason };
    let headers: Result<_, _> = query.bytes("header").map(parse_header).collect();
    let mut filter = RecordFilter {
        key: query.bytes("key").next().map(Vec::from),
        headers: headers.map_err(bad_header)?,
        grep: query.get("grep", parse_pattern)?,
        matches_longs: query.flag("match_longs")?,
        locates_match: query.flag("locate_match")?,
        key_grep: query.get("key_grep", parse_pattern)?,
        ..RecordFilter::default()
    };
    if query.flag("match_json")? {
        filter.json_key = filter.key.as_deref().and_then(JsonKey::new);
    }
    if filter.key.is_some() && filter.key_grep.is_some() {
        return Err(bad_parameter("key_grep", "can't be used with the parameter `key`"));
    }
    if query.flag("invert_match")? {
        let no_grep = || bad_parameter("invert_match", "needs the parameter `grep`");
        filter.inverted_grep = Some(filter.grep.take().ok_or_else(no_grep)?);
    }
    if filter.locates_match && filter.grep.is_none() {
        let reason = "needs the parameter `grep`, without `invert_match`";
        return Err(bad_parameter("locate_match", reason));
    }
    filter.check_size().map_err(|reason| bad_header(reason.to_owned()))?;
    Ok(filter.if_any())
}

/// The offset after the event that the client received last, and that event's tag if it had one.
fn resume_point(headers: &HeaderMap) -> Result<Option<(Offset, Option<Tag>)>, RequestError> {
    let id = headers.get(LAST_EVENT_ID).filter(|id| !id.is_empty());
    let Some(id) = id else { return Ok(None) };
    let id = String::from_utf8_lossy(id.as_bytes());
    if id == ID_BEFORE_ALL {
        return Ok(Some((Offset(0), None)));
    }
    let (last, tag) = id.split_once('.').map_or((&*id, None), |(last, tag)| (last, Some(tag)));
    let point =
        number(last).and_then(|last| Ok((Offset(last).next(), tag.map(Tag::parse).transpose()?)));
    point.map(Some).map_err(|reason| RequestError::bad_header("Last-Event-ID", &reason))
}

/// The offset of the record that the parameter `previous` is about.
fn offset_before(offset: OffsetSpec) -> Result<Offset, RequestError> {
    match offset {
        OffsetSpec::From(from @ 1..) | OffsetSpec::Range { from: Some(from @ 1..), .. } => {
            Ok(Offset(from - 1))
        }
        _ => {
            let reason =
                "needs a number above 0 as `offset`: it is the tag of the record before that";
            Err(bad_parameter("previous", reason))
        }
    }
}

fn parse_wait(text: &str) -> Result<Duration, String> {
    let wait = parse_duration(text)?;
    if wait > MAX_WAIT { Err("must be at most 5m".to_owned()) } else { Ok(wait) }
}
