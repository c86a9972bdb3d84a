//! Decodes a request, and estimates the memory that serving it takes.
//!
//! The length of a request says little about that memory. For example, a partition takes a few bytes in a fetch
//! request, but hundreds while the fetch waits for records.

use std::time::Duration;

use bytes::Bytes;

use super::api::fetch::MAX_WAIT;
use crate::server::limits::byte_budget::ByteBudget;
use crate::wire::kafka::reader::{Malformed, Reader};
use crate::wire::kafka::request::{Header, Other, Request};

/// The estimated memory that one element of an array takes while its request is served, including its part of the
/// response. A response that is longer reserves the difference when it is sent.
const ELEMENT_BYTES: usize = 768;

/// This many elements need no reservation, so that heartbeats and small fetches never wait for memory.
const N_FREE_ELEMENTS: usize = 64;

/// The longest wait of a fetch while memory is short. Without any wait, idle consumers would poll in a busy loop.
const SHORT_WAIT: Duration = Duration::from_millis(100);

pub(super) struct DecodedRequest {
    pub(super) request: Request,
    /// The memory that the request must reserve for its decoded elements.
    pub(super) element_bytes: usize,
}

impl DecodedRequest {
    /// Decodes a request. `header` is set even if the body is malformed, and the error says what is wrong.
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

    /// Shortens the long poll of a fetch that has reserved its memory from `budget`. Other requests are unchanged.
    ///
    /// Once more than half of the budget is reserved, a fetch that needs memory may wait only for [`SHORT_WAIT`]. Long
    /// polls thus hold at most half of the budget, and the other fetches take turns with the rest.
    ///
    /// `waited` is how long the fetch has waited for memory, and is subtracted from its long poll. Otherwise each
    /// queued fetch would add a full wait to the delay of those behind it.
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
