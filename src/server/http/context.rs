//! The context of an admitted request: its caller, and the log that its path names.

use std::borrow::Cow;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use percent_encoding::percent_decode_str;
use tracing::Level;

use super::app::App;
use super::query::{LOG_ID, NAMED_PREFIX, bad_parameter};
use super::request_error::RequestError;
use crate::log::{LogId, LogName};
use crate::server::caller::Caller;
use crate::server::changes::Changes;
use crate::server::connection::peer::Peer;
use crate::server::rejection_log::ClientAddress;
use crate::service::audit::Actor;
use crate::service::{LogHandle, Offset, ServiceError};

/// An admitted request.
#[derive(Clone, Debug)]
pub(super) struct Context {
    pub(super) app: Arc<App>,
    pub(super) caller: Caller,
    pub(super) address: Option<ClientAddress>,
    /// The id that the log has to have.
    pub(super) log_id: Option<LogId>,
    /// The client's socket, if a disconnect can be detected on it. A read that waits ends at a disconnect.
    pub(super) peer: Option<Peer>,
}

impl Context {
    pub(super) const fn name(&self) -> &LogName {
        &self.caller.log
    }

    /// The client, for the trace of its changes.
    pub(super) fn actor(&self) -> Actor {
        self.caller.actor("http", self.address.map(|address| address.0))
    }

    pub(super) fn changes(&self) -> Changes<'_> {
        Changes { logs: &self.app.logs, caller: self.caller.clone(), actor: self.actor() }
    }

    /// The log that the request is for. A handler calls this once.
    pub(super) async fn log(&self) -> Result<LogHandle, ServiceError> {
        self.app.logs.get(self.name(), self.log_id).await
    }
}

/// Attaches the offset for the log line of a request, if that is written: an extension takes three allocations.
pub(super) fn note_offset(response: &mut Response, offset: Offset) {
    if tracing::enabled!(Level::INFO) {
        response.extensions_mut().insert(offset);
    }
}

/// The name of the log or the topic in a path; `None` on the routes of the default log.
pub(super) fn log_name(request: &Request) -> Option<Cow<'_, str>> {
    let path = request.uri().path();
    let rest = path.strip_prefix(NAMED_PREFIX).or_else(|| path.strip_prefix("/v1/topics/"))?;
    let name = rest.split('/').next()?;
    Some(percent_decode_str(name).decode_utf8_lossy())
}

/// The parameter `log_id`. The handler checks the rest of the query.
pub(super) fn log_id(request: &Request) -> Result<Option<LogId>, RequestError> {
    let query = match request.uri().query() {
        Some(query) if request.uri().path().starts_with(NAMED_PREFIX) => query,
        _ => return Ok(None),
    };
    let pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    let mut ids = pairs.filter(|(name, _)| percent_decode_str(name).eq(LOG_ID.bytes()));
    let bad = || bad_parameter(LOG_ID, "must be 16 hex digits");
    ids.next().map(|(_, id)| LogId::parse(id).ok_or_else(bad)).transpose()
}
