//! The routes of the registry's API, each with its handler and its entry in the reference.

use super::call::{Call, Outcome};
use super::error::Result;
use super::settings::{self, LEVEL, MODE};
use super::{deletion, queries, registration};

#[derive(Debug)]
pub(crate) struct Route {
    pub(crate) method: &'static str,
    pub(crate) path: &'static str,
    /// The names of its query parameters, with spaces between them.
    pub(crate) parameters: &'static str,
    pub(crate) summary: &'static str,
    pub(super) handler: fn(&Call<'_>) -> Result<Outcome>,
}

/// Declares [`ROUTES`], one line for each.
macro_rules! routes {
    ($($method:ident $path:literal $parameters:literal => $handler:expr, $summary:literal;)*) => {
        pub(crate) static ROUTES: &[Route] = &[$(Route {
            method: stringify!($method),
            path: $path,
            parameters: $parameters,
            summary: $summary,
            handler: $handler,
        }),*];
    };
}

routes! {
    GET "/subjects" "subjectPrefix deleted deletedOnly offset limit" => queries::subjects, "List the subjects";
    POST "/subjects/{subject}" "deleted format" => registration::look_up, "Find the version of a subject that has the schema in the body";
    DELETE "/subjects/{subject}" "permanent" => deletion::delete_subject, "Delete a subject, with its compatibility level and its mode";
    GET "/subjects/{subject}/versions" "deleted deletedOnly offset limit" => queries::versions, "List the versions of a subject";
    POST "/subjects/{subject}/versions" "" => registration::register, "Register the `schema` in the body, with its `schemaType` and its `references`, and return its `id`";
    GET "/subjects/{subject}/versions/{version}" "deleted format" => queries::version, "Get a version with its schema and its id";
    DELETE "/subjects/{subject}/versions/{version}" "permanent" => deletion::delete_version, "Delete a version";
    GET "/subjects/{subject}/versions/{version}/schema" "deleted format" => queries::version_text, "Get only the schema of a version";
    GET "/subjects/{subject}/versions/{version}/referencedby" "offset limit" => queries::referenced_by, "List the ids of the schemas that reference a version";
    GET "/schemas" "subjectPrefix deleted latestOnly offset limit" => queries::schemas, "List the versions of all subjects, with their schemas";
    GET "/schemas/types" "" => queries::types, "List the types of schemas";
    GET "/schemas/ids/{id}" "subject format" => queries::schema, "Get the schema of an id";
    GET "/schemas/ids/{id}/schema" "subject format" => queries::schema_text, "Get only the text of that schema";
    GET "/schemas/ids/{id}/subjects" "deleted offset limit" => queries::subjects_of_id, "List the subjects that have an id";
    GET "/schemas/ids/{id}/versions" "deleted offset limit" => queries::versions_of_id, "List the versions that have an id";
    GET "/schemas/guids/{guid}" "format" => queries::schema, "Get the schema of a GUID";
    GET "/contexts" "offset limit" => queries::contexts, "List the contexts";
    POST "/compatibility/subjects/{subject}/versions" "verbose" => registration::test_compatibility, "Test the schema in the body as a registration would";
    POST "/compatibility/subjects/{subject}/versions/{version}" "verbose" => registration::test_compatibility, "Test the schema in the body against one version";
    GET "/config" "" => |call| LEVEL.get(call), "Get the global compatibility level";
    PUT "/config" "" => settings::put_level, "Set the global level to the `compatibility` in the body";
    DELETE "/config" "" => |call| LEVEL.delete(call), "Set the global level back to BACKWARD";
    GET "/config/{subject}" "defaultToGlobal" => |call| LEVEL.get(call), "Get the compatibility level of a subject";
    PUT "/config/{subject}" "" => settings::put_level, "Set the level of a subject to the `compatibility` in the body";
    DELETE "/config/{subject}" "" => |call| LEVEL.delete(call), "Let a subject have the global level";
    GET "/mode" "" => |call| MODE.get(call), "Get the global mode";
    PUT "/mode" "force" => settings::put_mode, "Set the global `mode` to READWRITE, READONLY, READONLY_OVERRIDE or IMPORT";
    DELETE "/mode" "" => |call| MODE.delete(call), "Set the global mode back to READWRITE";
    GET "/mode/{subject}" "defaultToGlobal" => |call| MODE.get(call), "Get the mode of a subject";
    PUT "/mode/{subject}" "force" => settings::put_mode, "Set the `mode` of a subject";
    DELETE "/mode/{subject}" "" => |call| MODE.delete(call), "Let a subject have the global mode";
}

impl Route {
    /// Whether it returns the schema of an id. That never changes, so a node that knows it needs no leader.
    pub(super) fn resolves_id(&self) -> bool {
        matches!(
            self.path,
            "/schemas/ids/{id}" | "/schemas/ids/{id}/schema" | "/schemas/guids/{guid}"
        )
    }
}
