//! Streams records as NDJSON, chunk by chunk. If the rest can't be read, the response is aborted.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use futures_util::stream::{self, StreamExt};

use super::super::app::App;
use super::super::problem::Problem;
use super::chunk::{ChunkItem, in_order, text_bytes, write_missing, write_record};
use super::list_response::{Listed, log_abort, response};
use super::range_reader::{RangeReader, ReadLimits};
use crate::server::limits::response_budget::ResponseBudget;
use crate::service::{Found, LogHandle, ServiceError};

/// Streams records. An error in the first chunk becomes a problem document; a later one aborts the response.
pub(super) async fn respond(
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

fn lines(Found { chunk, decoded, .. }: &Found, has_tags: bool) -> Result<Vec<u8>, ServiceError> {
    let mut lines = Vec::with_capacity(text_bytes(chunk));
    for item in in_order(chunk) {
        match item {
            ChunkItem::Record(record) => write_record(record, has_tags, decoded, &mut lines)?,
            ChunkItem::Missing(missing) => {
                lines.extend_from_slice(b"{\"missing\":");
                write_missing(missing, &mut lines)?;
                lines.push(b'}');
            }
        }
        lines.push(b'\n');
    }
    Ok(lines)
}
