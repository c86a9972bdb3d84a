//! What gRPC checks before it decodes a call: the counts in a message, and the header `grpc-timeout`.
//!
//! The library compiles this file as a module of its gRPC server, since the deadline is private to that.

use std::sync::LazyLock;

use hyper::header::{HeaderMap, HeaderValue};
use prost::Message;
use tokio::runtime::{Builder, Runtime};

use super::call::Deadline;
use crate::log::MAX_PARTITIONS;
use crate::text::json_record::MAX_DOCUMENT_RECORDS;
use crate::wire::codec::{MAX_CURSORS, MAX_HEADERS, MessageLimits};
use crate::wire::v1;

/// A message of this length can exceed each limit.
const MAX_MESSAGE_BYTES: usize = 3 * MAX_HEADERS;

/// Takes all but the first of `bytes` as a request of each kind that has limits. A first byte above 236 repeats the
/// request, which adds up its lists, so that a short input reaches the limits. Returns whether any kind was decoded.
///
/// # Panics
/// The check accepts a message beyond the limits, or rejects one within them.
pub fn grpc_message(bytes: &[u8]) -> bool {
    let Some((first, piece)) = bytes.split_first() else { return false };
    let n = (1_usize << first.saturating_sub(236)).min(MAX_MESSAGE_BYTES / piece.len().max(1));
    let message = piece.repeat(n);
    let decoded = [
        check(piece, &message, |it: v1::ProduceRequest| {
            n * it.record.map_or(0, |record| record.headers.len()) <= MAX_HEADERS
        }),
        check(piece, &message, |it: v1::ProduceBatchRequest| {
            let n_headers: usize = it.records.iter().map(|record| record.headers.len()).sum();
            n * it.records.len() <= MAX_DOCUMENT_RECORDS && n * n_headers <= MAX_HEADERS
        }),
        check(piece, &message, |it: v1::SetCursorsRequest| n * it.cursors.len() <= MAX_CURSORS),
        check(piece, &message, |it: v1::RestoreRequest| {
            n * it.logs.len() <= MAX_PARTITIONS as usize
        }),
    ];
    decoded.contains(&true)
}

/// Compares the verdict on the whole message with what decoding one piece of it shows.
fn check<T: MessageLimits + Message + Default>(
    piece: &[u8],
    message: &[u8],
    is_within_limits: impl FnOnce(T) -> bool,
) -> bool {
    let verdict = T::check(message);
    let Ok(decoded) = T::decode(piece) else { return false };
    assert_eq!(verdict.is_ok(), is_within_limits(decoded), "{verdict:?}");
    true
}

/// Takes `bytes` as the header `grpc-timeout`, and returns whether it is valid.
///
/// # Panics
/// The verdict differs from the grammar in gRPC's specification.
pub fn grpc_timeout(bytes: &[u8]) -> bool {
    static RUNTIME: LazyLock<Runtime> =
        LazyLock::new(|| Builder::new_current_thread().enable_time().build().expect("a runtime"));
    let Ok(value) = HeaderValue::from_bytes(bytes) else { return false };
    let mut headers = HeaderMap::new();
    headers.insert("grpc-timeout", value);
    let is_valid = bytes.split_last().is_some_and(|(unit, digits)| {
        b"HMSmun".contains(unit)
            && (1..=8).contains(&digits.len())
            && digits.iter().all(u8::is_ascii_digit)
    });
    let _entered = RUNTIME.enter();
    assert_eq!(Deadline::of(&headers).is_ok(), is_valid);
    is_valid
}
