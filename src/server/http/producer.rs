//! Reads the headers that make an append idempotent.

use hyper::HeaderMap;

use super::problem::Problem;
use super::query::number;
use super::request_error::RequestError;
use crate::log::LogError;
use crate::server::caller::Caller;
use crate::service::{Offset, Producer, ServiceError};

const KEY: &str = "idempotency-key";
const ID: &str = "x-proglog-producer";
const SEQUENCE: &str = "x-proglog-sequence";
const EPOCH: &str = "x-proglog-epoch";
const NOT_BEFORE: &str = "x-proglog-not-before";

/// Whether a header is one of a producer.
pub(super) fn is_header(name: &str) -> bool {
    matches!(name, KEY | ID | SEQUENCE | EPOCH | NOT_BEFORE)
}

/// The producer of a request, if it names one, or an idempotency key.
pub(super) fn of(headers: &HeaderMap, caller: &Caller) -> Result<Option<Producer>, Box<Problem>> {
    if !headers.keys().any(|name| is_header(name.as_str())) {
        return Ok(None);
    }

    let bad = |name: &str, reason: &str| Box::new(RequestError::bad_header(name, reason).into());
    let text = |name| match Vec::from_iter(headers.get_all(name))[..] {
        [] => Ok(None),
        [value] => Ok(Some(value.as_bytes())),
        _ => Err(bad(name, "is given twice")),
    };
    let integer = |name| {
        let parsed = text(name)?.map(|text| number(&String::from_utf8_lossy(text)));
        parsed.transpose().map_err(|reason| bad(name, &reason))
    };

    let producer = match (text(KEY)?, text(ID)?, integer(SEQUENCE)?, integer(EPOCH)?) {
        (Some(key), None, None, None) => Producer::key(caller.name(), key),
        (None, Some(id), Some(sequence), epoch) => {
            Producer::new(caller.name(), id, epoch.unwrap_or(0), sequence)
        }
        (Some(_), ..) => {
            return Err(bad(KEY, "can't be combined with a producer, a sequence or an epoch"));
        }
        (None, Some(_), None, _) => {
            return Err(bad(SEQUENCE, "is missing; a producer's first one is 0"));
        }
        (None, None, ..) => return Err(bad(ID, "is missing")),
    };
    let producer =
        producer.map_err(|error| Problem::from(ServiceError::from(LogError::from(error))))?;
    Ok(Some(producer.not_before(integer(NOT_BEFORE)?.map(Offset))))
}

/// The idempotency key of an append to a topic. Sequences and offsets belong to one log, so they are rejected.
pub(super) fn key_for_topic(
    headers: &HeaderMap,
    caller: &Caller,
) -> Result<Option<Producer>, Box<Problem>> {
    match headers.keys().find(|name| is_header(name.as_str()) && *name != KEY) {
        Some(name) => {
            let reason = "is for one log: an append to a topic takes an Idempotency-Key";
            Err(Box::new(RequestError::bad_header(name.as_str(), reason).into()))
        }
        None => of(headers, caller),
    }
}
