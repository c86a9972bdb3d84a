//! The context of an admitted call: its caller, and the log that its metadata or its message names.

use hyper::header::{HeaderName, HeaderValue};
use tonic::{Request, Status};

use super::status::{status, with_code};
use crate::error::StableCode;
use crate::log::{LogError, LogId, LogName, ProducerError};
use crate::server::admission::Admission;
use crate::server::caller::Caller;
use crate::server::rejection_log::ClientAddress;
use crate::service::audit::Actor;
use crate::service::{LogHandle, LogRegistry, Offset, Producer};
use crate::wire::{LOG_ID, v1};

const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");

/// Looks up a key of the metadata. tonic's own lookup would parse the key each time.
fn metadata<T>(request: &Request<T>, key: HeaderName) -> Option<&HeaderValue> {
    request.metadata().as_ref().get(key)
}

/// The caller of a call. One without credentials and without a named log has no extension, which would cost time.
pub(super) fn caller<T>(request: &Request<T>) -> Caller {
    request.extensions().get::<Caller>().cloned().unwrap_or_default()
}

/// The client of a call that checks its own permissions, for the trace of its changes.
pub(super) fn actor<T>(request: &Request<T>) -> Actor {
    let address = request.extensions().get::<ClientAddress>().map(|address| address.0);
    caller(request).actor("grpc", address)
}

/// The name of the log in the metadata.
pub(super) fn name<T>(request: &Request<T>) -> LogName {
    request.extensions().get::<Caller>().map(|caller| caller.log.clone()).unwrap_or_default()
}

/// The log that the metadata names. A method calls this once.
pub(super) fn log<'a, T>(
    logs: &'a LogRegistry,
    request: &Request<T>,
) -> impl Future<Output = Result<LogHandle, Status>> + use<'a, T> {
    let name = name(request);
    let id = metadata(request, const { HeaderName::from_static(LOG_ID) })
        .map(|id| log_id(id.to_str().unwrap_or("?")));
    async move { logs.get(&name, id.transpose()?.flatten()).await.map_err(|error| status(&error)) }
}

pub(super) fn log_name(admission: &Admission, name: &str) -> Result<LogName, Status> {
    Ok(if name.is_empty() { LogName::default() } else { admission.log_name(name)? })
}

pub(super) fn log_id(id: &str) -> Result<Option<LogId>, Status> {
    let hint = "take it from GetLog or ListLogs";
    let bad = || with_code(&StableCode::BadLogName, "the id of a log has 16 hex digits", hint);
    (!id.is_empty()).then(|| LogId::parse(id).ok_or_else(bad)).transpose()
}

/// The producer of a call: the one in its message, or its idempotency key.
pub(super) fn producer<T>(
    request: &Request<T>,
    of_message: Option<&v1::Producer>,
) -> Result<Option<Producer>, Status> {
    let subject = request.extensions().get::<Caller>().map_or("", Caller::name);
    let producer = match (of_message, metadata(request, IDEMPOTENCY_KEY)) {
        (None, None) => return Ok(None),
        (None, Some(key)) => Producer::key(subject, key.as_bytes()),
        (Some(v1::Producer { id, epoch, sequence, not_before }), None) => {
            let producer = Producer::new(subject, id, (*epoch).into(), (*sequence).into());
            producer.map(|producer| producer.not_before(not_before.map(Offset)))
        }
        (Some(_), Some(_)) => Err(ProducerError::Invalid("a batch has one of them, not both")),
    };
    producer.map(Some).map_err(bad_producer)
}

/// Rejects an idempotency key on a stream, whose batches the server forms.
pub(super) fn expect_no_key<T>(request: &Request<T>) -> Result<(), Status> {
    match metadata(request, IDEMPOTENCY_KEY).is_some() {
        true => Err(bad_producer(ProducerError::Invalid("a stream has none; use ProduceBatch"))),
        false => Ok(()),
    }
}

fn bad_producer(error: ProducerError) -> Status {
    status(&LogError::from(error).into())
}
