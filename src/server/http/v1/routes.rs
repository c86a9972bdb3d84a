//! The routes of version 1, and the permission that each one requires.

use std::sync::Arc;

use utoipa_axum::router::OpenApiRouter;

use super::{about, append, cursors, list, logs, servers, single, truncate};
use crate::server::admission::{Access, Action};
use crate::server::http::app::App;
use crate::server::http::resource::Resource;

const PRODUCE: Access = Access::Needs(Action::Produce);
const CONSUME: Access = Access::Needs(Action::Consume);
const ADMIN: Access = Access::Needs(Action::Admin);

/// Adds the routes of this version. The default log and named ones have the same handlers.
pub(in crate::server::http) fn add_to(router: OpenApiRouter<Arc<App>>) -> OpenApiRouter<Arc<App>> {
    let records = |at: Resource| {
        at.with(append::__path_append, append::append, PRODUCE).with(
            list::__path_list,
            list::list,
            CONSUME,
        )
    };
    let single = |at: Resource| at.with(single::__path_single, single::single, CONSUME);
    let about = |at: Resource| at.with(about::__path_about, about::about, CONSUME);
    let truncate = |at: Resource| at.with(truncate::__path_truncate, truncate::truncate, ADMIN);
    let resources = [
        records(Resource::new()),
        single(Resource::new()),
        about(Resource::new()),
        truncate(Resource::new()),
        Resource::new().with(servers::__path_servers, servers::servers, Access::Known),
        Resource::new().with(logs::__path_list_logs, logs::list_logs, Access::Known),
        about(Resource::at("/v1/logs/{log}"))
            .with(logs::__path_create_log, logs::create_log, ADMIN)
            .with(logs::__path_configure_log, logs::configure_log, ADMIN)
            .with(logs::__path_delete_log, logs::delete_log, ADMIN),
        records(Resource::at("/v1/logs/{log}/records")),
        single(Resource::at("/v1/logs/{log}/records/{offset}")),
        truncate(Resource::at("/v1/logs/{log}/truncate")),
        Resource::new().with(cursors::__path_list_cursors, cursors::list_cursors, CONSUME),
        Resource::new()
            .with(cursors::__path_get_cursor, cursors::get_cursor, CONSUME)
            .with(cursors::__path_set_cursor, cursors::set_cursor, CONSUME)
            .with(cursors::__path_delete_cursor, cursors::delete_cursor, CONSUME),
    ];
    resources.into_iter().fold(router, |router, resource| router.routes(resource.routes()))
}
