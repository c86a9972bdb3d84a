//! The routes of version 1, and the permission that each one requires.

use std::sync::Arc;

use utoipa_axum::router::OpenApiRouter;

use super::{about, append, list, servers, single, truncate};
use crate::server::admission::{Access, Action};
use crate::server::http::app::App;
use crate::server::http::resource::Resource;
use crate::service::CommitLog;

/// Adds the routes of this version.
pub(in crate::server::http) fn add_to<L: CommitLog>(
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
