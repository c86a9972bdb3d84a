//! Version 1 of the HTTP interface, described in `docs/http.md`.
//!
//! Invariants
//! - A streamed answer holds one chunk in memory, whatever the client asks for. The next one is read only when the
//!   client has taken it.
//! - An answer that can't be completed is cut off, and never ends normally, so no client mistakes a part for the whole.
//! - Requests that wait for records (long polls and event streams) end as soon as a shutdown is requested.

mod about;
mod append;
mod batch;
mod body_type;
mod charset;
mod chunk;
mod cursor;
mod entity;
mod events;
mod header_count;
mod labels;
mod list;
mod list_query;
mod list_response;
mod ndjson;
mod offset_lookup;
mod page;
mod servers;
mod single;
mod split;
mod truncate;

use std::sync::Arc;

use utoipa_axum::router::OpenApiRouter;

pub(super) use self::about::{About, Refusal};
pub(super) use self::append::Appended;
pub(super) use self::list_query::is_for_events;
pub(super) use self::servers::{LogServer, Servers};
pub(super) use self::truncate::{Truncate, Truncated};
use super::app::App;
use super::resource::Resource;
use crate::server::admission::{Access, Action};
use crate::service::CommitLog;

/// Adds the routes of this version.
pub(super) fn add_to<L: CommitLog>(
    router: OpenApiRouter<Arc<App<L>>>,
) -> OpenApiRouter<Arc<App<L>>> {
    let (produce, consume) = (Access::Needs(Action::Produce), Access::Needs(Action::Consume));
    let admin = Access::Needs(Action::Admin);
    let records = Resource::new().with(append::__path_append, append::append::<L>, produce).with(
        list::__path_list,
        list::list::<L>,
        consume,
    );
    let single = Resource::new().with(single::__path_single, single::single::<L>, consume);
    let about = Resource::new().with(about::__path_about, about::about::<L>, consume);
    let truncate = Resource::new().with(truncate::__path_truncate, truncate::truncate::<L>, admin);
    let servers =
        Resource::new().with(servers::__path_servers, servers::servers::<L>, Access::Known);
    router
        .routes(records.routes())
        .routes(single.routes())
        .routes(about.routes())
        .routes(truncate.routes())
        .routes(servers.routes())
}
