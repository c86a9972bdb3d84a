//! The schema registry of a simulated node, without HTTP.

use std::sync::Arc;

use crate::cluster::Node;
use crate::log::LogName;
use crate::registry::{Permissions, ROUTES, RegistryRequest, Route, SchemaRegistry};
use crate::security::{AccessError, Need};
use crate::service::{LogRegistry, Schemas};

/// A registry that reads its topic only for a request, so a node that gets none falls behind.
#[derive(Debug)]
pub struct Registry(Arc<SchemaRegistry>);

struct Unrestricted;

impl Permissions for Unrestricted {
    fn may(&self, _: &LogName, _: Need) -> bool {
        true
    }

    fn require(&self, _: &LogName, _: Need) -> Result<(), AccessError> {
        Ok(())
    }
}

impl Registry {
    /// Creates a registry that has read nothing yet.
    #[must_use]
    pub fn new(node: &Node) -> Registry {
        let logs = LogRegistry::starting(<_>::default(), true);
        logs.open(node.log());
        Registry(Arc::new(SchemaRegistry::new(Arc::new(Schemas::new(Arc::new(logs))))))
    }

    /// Responds to a line such as `GET /subjects?deleted=true` with a status and a body.
    pub async fn respond(&self, line: &str, body: &str) -> (u16, String) {
        let (method, target) = line.split_once(' ').unwrap_or_default();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let matches = |route: &&Route| {
            let mut segments = route.path.split('/').zip(path.split('/'));
            route.method == method
                && route.path.split('/').count() == path.split('/').count()
                && segments.all(|(pattern, given)| pattern == given || pattern.starts_with('{'))
        };
        let Some(route) = ROUTES.iter().find(matches) else { return (404, String::new()) };
        let request = RegistryRequest {
            pattern: route.path,
            path: path.to_owned(),
            query: query.to_owned(),
            body: body.to_owned().into(),
            caller: Box::new(Unrestricted),
            actor: <_>::default(),
        };
        match self.0.handle(route, request).await {
            Ok(body) => (200, body),
            Err(error) => (error.status(), error.body()),
        }
    }
}
