//! What a response over HTTP says about an append, as docs/reference/errors.md has it.

use crate::history::{Batch, Response};
use crate::http::Reply;

/// Translates a response. Returns `None` if no node may send it.
pub(crate) fn response_of(reply: &Reply, batch: &Batch) -> Option<Response> {
    let number = |name: &str| reply.body[name].as_u64();
    match (reply.status, number("first_offset"), number("last_offset"), number("next")) {
        (201, Some(first), Some(last), _) if last + 1 == first + batch.n_records => {
            Some(Response::Appended(first))
        }
        (412, _, _, Some(next)) if batch.expected_offset.is_some() => {
            Some(Response::Mismatch(next))
        }
        // Whoever is asked to retry hasn't appended anything. All other failures may come after the append.
        (500.., ..) if reply.has_retry_after => Some(Response::Rejected),
        (500.., ..) => Some(Response::Unknown),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn response(status: u16, has_retry_after: bool, body: Value) -> Option<Response> {
        let batch = Batch { name: "a".to_owned(), n_records: 2, expected_offset: Some(7) };
        response_of(&Reply { status, has_retry_after, body }, &batch)
    }

    #[test]
    fn only_a_node_that_asks_to_retry_has_surely_rejected() {
        assert_eq!(response(503, true, json!({"code": "no_leader"})), Some(Response::Rejected));
        assert_eq!(response(500, false, json!({"code": "answer_lost"})), Some(Response::Unknown));
        assert_eq!(response(503, false, json!({"code": "takes_no_part"})), Some(Response::Unknown));
        assert_eq!(response(412, false, json!({"next": 9})), Some(Response::Mismatch(9)));
    }

    #[test]
    fn offsets_have_to_fit_the_batch() {
        let offsets = |first, last| json!({"first_offset": first, "last_offset": last});
        assert_eq!(response(201, false, offsets(7, 8)), Some(Response::Appended(7)));
        assert_eq!(response(201, false, offsets(7, 7)), None);
        assert_eq!(response(400, false, json!({"code": "malformed_body"})), None);
    }
}
