//! Streams records as NDJSON, chunk by chunk. If the rest can't be read, the response is aborted.

use std::sync::Arc;

use axum::body::Body;
use axum::response::Response;
use futures_util::stream::{self, StreamExt};

use super::super::app::App;
use super::super::problem::Problem;
use super::chunk::{ChunkItem, in_order, text_bytes, write_missing, write_record};
use super::list_response::{log_abort, response};
use super::range_reader::{RangeReader, ReadLimits};
use crate::service::{Chunk, LogHandle, ServiceError};

/// Streams records. An error in the first chunk becomes a problem document; a later one aborts the response.
pub(super) async fn respond(
    app: &App,
    log: &LogHandle,
    limits: ReadLimits,
    media_type: &'static str,
) -> Result<Response, Problem> {
    let mut reader = RangeReader::new(log, limits);
    let first = reader.next_text(&app.response_budget, lines).await?.unwrap_or_default();
    // The response is complete already, so it is sent with its length.
    if reader.is_done() || first.is_empty() {
        return Ok(response(media_type, Body::from(first)));
    }
    let rest = stream::try_unfold(
        (reader, Arc::clone(&app.response_budget)),
        async |(mut reader, budget)| {
            let lines = reader.next_text(&budget, lines).await.map_err(log_abort)?;
            let lines = lines.filter(|lines| !lines.is_empty());
            Ok::<_, ServiceError>(lines.map(|lines| (lines, (reader, budget))))
        },
    );
    let body = Body::from_stream(stream::once(async { Ok(first) }).chain(rest));
    Ok(response(media_type, body))
}

fn lines(chunk: &Chunk, has_tags: bool) -> Result<Vec<u8>, ServiceError> {
    let mut lines = Vec::with_capacity(text_bytes(chunk));
    for item in in_order(chunk) {
        match item {
            ChunkItem::Record(record) => write_record(record, has_tags, &mut lines)?,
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
