//! Decodes a request, and estimates the memory that serving it takes.
//!
//! A partition has a few bytes in a request, but hundreds while a fetch waits for it.

use std::time::Duration;

use bytes::Bytes;

use super::api::fetch::MAX_WAIT;
use super::protocol::reader::{Malformed, Reader};
use super::protocol::request::{Header, Other, Request};
use crate::server::limits::byte_budget::ByteBudget;

/// The memory that an element of an array takes while its request is served, its part of the response included. A
/// longer response reserves the rest when it is sent.
const ELEMENT_BYTES: usize = 768;

/// The elements that need no reservation, so that heartbeats and small fetches never wait for memory.
const N_FREE_ELEMENTS: usize = 64;

/// The longest wait of a fetch while memory is short. Without any wait, idle consumers would poll in a busy loop.
const SHORT_WAIT: Duration = Duration::from_millis(100);

pub(super) struct DecodedRequest {
    pub(super) request: Request,
    /// The memory that the request must reserve for its decoded elements.
    pub(super) element_bytes: usize,
}

impl DecodedRequest {
    /// Sets `header` even if the rest is malformed. The error says what is.
    pub(super) fn of(bytes: Bytes, header: &mut Header) -> Result<DecodedRequest, String> {
        let mut reader = Reader::new(bytes);
        *header = Header::decode(&mut reader)
            .map_err(|Malformed(reason)| format!("a request is malformed: {reason}"))?;
        let Header { api_key, version, .. } = *header;
        let request = Request::decode(header, &mut reader).map_err(|Malformed(reason)| {
            format!("a request for API {api_key} in version {version} can't be decoded: {reason}")
        })?;
        let element_bytes = reader.n_elements().saturating_sub(N_FREE_ELEMENTS) * ELEMENT_BYTES;
        Ok(DecodedRequest { request, element_bytes })
    }

    /// Limits the wait of a fetch that has reserved its memory from `budget`.
    ///
    /// Long waits hold at most half of the budget, so that other fetches can take turns with the rest. The wait for
    /// memory counts towards the fetch's own. Otherwise queued fetches would each wait in turn.
    pub(super) fn limit_wait(mut self, budget: &ByteBudget, waited: Duration) -> DecodedRequest {
        if let Request::Other(Other::Fetch(fetch)) = &mut self.request {
            let is_short = self.element_bytes > 0 && budget.reserved_bytes() > budget.free_bytes();
            let max_wait = if is_short { SHORT_WAIT } else { MAX_WAIT };
            let waited_ms = i32::try_from(waited.as_millis()).unwrap_or(i32::MAX);
            fetch.max_wait_ms =
                fetch.max_wait_ms.min(max_wait.as_millis() as i32).saturating_sub(waited_ms);
        }
        self
    }
}
