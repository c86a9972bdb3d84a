//! docs/reference/http-api.md has the routes and the documents of `/openapi.json`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Markdown, names, sentence};
use crate::broker::support::block_on;
use crate::servers::Servers;

/// Returns the members of an object, sorted by name. Any other value has none.
fn members(object: &Value) -> BTreeMap<&str, &Value> {
    object.as_object().into_iter().flatten().map(|(name, value)| (&**name, value)).collect()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn description(of: &Value) -> &str {
    let inner = || items(&of["oneOf"]).find_map(|choice| choice["description"].as_str());
    of["description"].as_str().or_else(inner).unwrap_or_default()
}

/// Describes the type of a schema, apart from `null`. The name of a document is a link.
fn type_of(schema: &Value) -> String {
    if let Some(name) = schema["$ref"].as_str().and_then(|it| it.rsplit('/').next()) {
        return format!("[{name}](#{})", name.to_lowercase());
    }
    if schema["items"].is_object() {
        return format!("list of {}", type_of(&schema["items"]));
    }
    let own = items(&schema["type"]).chain([&schema["type"]]).filter_map(Value::as_str);
    let all = own.map(str::to_owned).chain(items(&schema["oneOf"]).map(type_of));
    Vec::from_iter(all.filter(|name| !["", "null"].contains(&&**name))).join(" or ")
}

/// Lists the media types of a body with their schemas.
fn formats(body: &Value) -> String {
    let formats = members(&body["content"]).into_iter();
    let formats = formats.filter(|(name, _)| *name != "application/problem+json");
    let format = |(name, it): (&str, &Value)| format!("{} as `{name}`", type_of(&it["schema"]));
    Vec::from_iter(formats.map(format)).join(", ")
}

fn add_operation(page: &mut Markdown, operation: &Value) {
    page.text(&sentence(operation["summary"].as_str().expect("a summary")));
    page.text(description(operation));
    let parameters = items(&operation["parameters"]).map(|it| {
        let place = it["in"].as_str().expect("a place");
        [names(it["name"].as_str()), place.into(), type_of(&it["schema"]), description(it).into()]
    });
    page.table(["parameter", "in", "type", "meaning"], parameters.collect());
    if operation["requestBody"].is_object() {
        page.text(&format!("Body: {}.", formats(&operation["requestBody"])));
    }
    let responses = members(&operation["responses"]).into_iter();
    let responses = responses.filter(|(status, _)| *status != "default").map(|(status, it)| {
        [status.to_owned(), format!("{} {}", sentence(description(it)), sentence(&formats(it)))]
    });
    page.table(["status", "meaning"], responses.collect());
}

/// Returns each route with its operation. A `HEAD` is left out, since it is the same as its `GET`.
fn routes(document: &Value) -> Vec<(String, &Value)> {
    let mut routes = Vec::new();
    for (path, methods) in members(&document["paths"]) {
        for (method, operation) in members(methods).into_iter().filter(|(it, _)| *it != "head") {
            routes.push((format!("{} {path}", method.to_uppercase()), operation));
        }
    }
    routes
}

fn add_routes(page: &mut Markdown, routes: &[(String, &Value)]) {
    page.heading(2, "Routes");
    let id = |operation: &Value| operation["operationId"].as_str().expect("an id").to_owned();
    // A route for named logs has the handler of a route for the default log, and is listed with that one.
    for (route, operation) in routes.iter().filter(|(_, it)| !id(it).ends_with("_named")) {
        page.heading(3, &format!("`{route}`"));
        add_operation(page, operation);
        if let Some((named, _)) = routes.iter().find(|(_, it)| id(it) == id(operation) + "_named") {
            page.text(&format!(
                "`{named}` does the same for a named log, and also takes `log_id`."
            ));
        }
    }
}

/// The routes of the registry share their parameters, so two tables have them all.
fn add_registry(page: &mut Markdown, routes: &[(String, &Value)]) {
    page.heading(2, "Schema registry");
    page.text(
        "These routes exist only with `--registry`; see docs/registry.md. They follow Confluent's API: they have no \
         HEAD, they ignore unknown parameters, and an error has `error_code` and `message`.",
    );
    let mut meanings = BTreeMap::new();
    let mut rows = Vec::new();
    for (route, operation) in routes {
        let parameters = || items(&operation["parameters"]);
        meanings.extend(parameters().map(|it| (it["name"].as_str(), description(it))));
        let query =
            parameters().filter(|it| it["in"] == "query").filter_map(|it| it["name"].as_str());
        rows.push([
            names([route]),
            names(query),
            sentence(operation["summary"].as_str().expect("a summary")),
        ]);
    }
    page.table(["route", "query", "meaning"], rows);
    let rows = meanings.into_iter().map(|(name, meaning)| [names(name), sentence(meaning)]);
    page.table(["parameter", "meaning"], rows.collect());
}

fn add_fields(page: &mut Markdown, schema: &Value) {
    let fields = members(&schema["properties"]).into_iter();
    let rows = fields.map(|(name, it)| [names([name]), type_of(it), description(it).to_owned()]);
    page.table(["field", "type", "meaning"], rows.collect());
    for part in items(&schema["allOf"]).chain(items(&schema["oneOf"])) {
        if part["$ref"].is_string() {
            page.text(&format!("It has all fields of {}.", type_of(part)));
        } else {
            page.text(description(part));
            add_fields(page, part);
        }
    }
}

#[test]
fn the_page_has_every_route_and_document() {
    let servers = block_on(Servers::standalone(&["--registry"]));
    let (_, document) = block_on(servers.get(0, "/openapi.json")).expect("a response");
    let document: Value = serde_json::from_str(&document).expect("JSON");
    let mut page = Markdown::default();
    page.text(description(&document["info"]));
    let (of_registry, others): (Vec<_>, Vec<_>) =
        routes(&document).into_iter().partition(|(_, it)| it["tags"][0] == "registry");
    add_routes(&mut page, &others);
    add_registry(&mut page, &of_registry);
    page.heading(2, "Documents");
    for (name, schema) in members(&document["components"]["schemas"]) {
        page.heading(3, name);
        page.text(schema["description"].as_str().unwrap_or_default());
        add_fields(&mut page, schema);
    }
    page.assert_is_page("http-api.md");
}
