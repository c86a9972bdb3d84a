//! The library's public interface, as rustdoc sees it: a line for each item, with its types.

use std::fs;
use std::path::PathBuf;

use public_api::Builder;
use serde_json::Value;

use super::assert_nothing_vanished;

/// Traits that the compiler implements by itself, and that programs hardly ever name.
const UNLISTED: [&str; 4] =
    ["::Freeze for ", "UnwindSafe for ", "::Unpin for ", "::StructuralPartialEq for "];

/// Returns the path of the documentation that `tests/released/document` writes.
fn documentation() -> PathBuf {
    let target = std::env::var_os("CARGO_TARGET_DIR").map_or("target".into(), PathBuf::from);
    target.join("doc/proglog.json")
}

/// Shortens the types in a line to layer and name, so that it stays the same when a type moves to another private
/// module. Rustdoc names each type by the module that defines it.
fn without_private_modules(line: &str) -> String {
    let end = |text: &str| {
        let is_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
        text.find(|c| !is_path(c)).unwrap_or(text.len())
    };
    // The path of the item itself is public.
    let start = if line.starts_with("impl") { None } else { line.find("proglog::") };
    let (own, types) = line.split_at(start.map_or(0, |start| start + end(&line[start..])));
    let mut pieces = types.split("proglog::");
    let mut shown = own.to_owned() + pieces.next().unwrap_or_default();
    for piece in pieces {
        let (path, rest) = piece.split_at(end(piece));
        let (layer, path) = path.split_once("::").unwrap_or((path, ""));
        let name = path.find(char::is_uppercase).map_or(path, |start| &path[start..]);
        shown += &format!("{layer}::{name}{rest}");
    }
    shown
}

/// Returns types that programs may build or match as a whole. With one more field or variant, those programs wouldn't
/// compile.
fn closed_types(documentation: &Value) -> Vec<String> {
    let items = documentation["index"].as_object().expect("items");
    let names = |ids: &Value| {
        let ids = ids.as_array().into_iter().flatten();
        let mut names: Vec<_> =
            ids.filter_map(|id| items.get(&id.to_string())?["name"].as_str()).collect();
        names.sort_unstable();
        names.join(", ")
    };
    let line = |item: &Value| {
        let variants = &item["inner"]["enum"]["variants"];
        let plain = &item["inner"]["struct"]["kind"]["plain"];
        let parts = if plain["has_stripped_fields"] == false { &plain["fields"] } else { variants };
        let is_open = item["attrs"].to_string().contains("non_exhaustive");
        let path = documentation["paths"][item["id"].to_string()]["path"].as_array()?;
        // The layer `retention` is private, and programs get its type from `service`.
        let layer = path.get(1)?.as_str()?.replace("retention", "service");
        let name = path.last()?.as_str()?;
        // Messages get new fields, as their format allows.
        let is_closed = parts.is_array() && !is_open && layer != "wire";
        is_closed.then(|| format!("{layer}::{name} has exactly: {}", names(parts)))
    };
    items.values().filter_map(line).collect()
}

#[test]
#[ignore = "needs the documentation as JSON: run tests/released/document first"]
fn programs_that_use_the_released_library_still_build() {
    let interface = Builder::from_rustdoc_json(documentation()).omit_blanket_impls(true).build();
    let interface = interface.expect("documentation in the format of this toolchain");
    let lines = interface.items().map(|item| without_private_modules(&item.to_string()));
    let lines = lines.filter(|line| !UNLISTED.iter().any(|name| line.contains(name)));
    let json = fs::read(documentation()).expect("documentation");
    let closed = closed_types(&serde_json::from_slice(&json).expect("JSON"));
    assert_nothing_vanished("library.txt", &lines.chain(closed).collect());
}

#[test]
fn a_type_may_move_to_another_private_module() {
    for (line, shown) in [
        (
            "pub fn proglog::log::Log::read(&self, proglog::log::types::Offset) -> proglog::log::a::b::Record",
            "pub fn proglog::log::Log::read(&self, log::Offset) -> log::Record",
        ),
        (
            "impl core::clone::Clone for proglog::log::types::Offset",
            "impl core::clone::Clone for log::Offset",
        ),
        ("pub mod proglog::log", "pub mod proglog::log"),
    ] {
        assert_eq!(without_private_modules(line), shown);
    }
}
