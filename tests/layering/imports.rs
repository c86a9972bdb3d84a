//! The imports between the files of `src`: folders import only downwards, and there are no cycles.

use std::collections::{BTreeMap, BTreeSet};

use super::source::Source;

/// Stands for the loose files of a layer, which may import all of its folders.
const LOOSE: &str = "";

/// The parts of `log`, each of which may import only those before it.
const PARTS_OF_LOG: [&str; 19] = [
    "types",
    "system",
    "format",
    "raft",
    "store",
    "index",
    "frames",
    "segment",
    "transactions",
    "reading",
    "opening",
    "writing",
    "packing",
    "catalog",
    "checking",
    "log",
    "directory",
    "copies",
    "node",
];

/// The parts of `log` that may not import a part, although it comes before them.
const APART_IN_LOG: [(&str, &str); 4] =
    [("format", "system"), ("writing", "opening"), ("packing", "opening"), ("packing", "writing")];

/// What each folder of another layer may import from the rest of that layer. A folder with folders is a layer, too.
const FOLDERS: [(&str, &str, &[&str]); 27] = [
    ("service", "error", &[]),
    ("service", "kafka_settings", &[]),
    ("service", "audit", &["error"]),
    ("service", "disk", &["error"]),
    ("service", "types", &["error", "disk"]),
    ("service", "meter", &["error", "types"]),
    ("service", "blocking", &["error"]),
    ("service", "producer", &["error", "types"]),
    ("service", "appends", &["error", "types", "producer"]),
    ("standalone", "local", &[]),
    ("cluster", "runtime", &[]),
    ("cluster", "peers", &["runtime"]),
    ("cluster", "raft", &["runtime", "peers"]),
    ("cluster", "member", &["runtime", "peers", "raft"]),
    ("cluster", "requests", &["runtime", "peers", "raft", "member"]),
    ("cluster", "bootstrap", &["runtime", "peers", "raft", "member", "requests"]),
    ("cluster", "health", &["runtime", "peers", "raft", "member"]),
    ("cluster", "logs", &["runtime", "peers", "raft", "member", "requests", "health"]),
    ("server", "limits", &[LOOSE]),
    ("server", "connection", &[LOOSE, "limits"]),
    ("server", "http", &[LOOSE, "limits", "connection"]),
    ("server", "grpc", &[LOOSE, "limits", "connection"]),
    ("cli", "reporting", &[]),
    ("cli", "system", &["reporting"]),
    ("cli", "target", &["reporting", "system"]),
    ("cli", "parsing", &["reporting", "system", "target"]),
    ("cli", "commands", &["reporting", "system", "target", "parsing"]),
];

/// Each module with the modules that define what it imports, tests aside.
pub(crate) type Imports = BTreeMap<String, BTreeSet<String>>;

type Path = Vec<String>;

pub(crate) fn imports(sources: &[Source]) -> Imports {
    let modules: BTreeSet<String> =
        sources.iter().map(|source| source.module().join("::")).collect();
    let mut aliases = BTreeMap::new();
    let mut used = BTreeMap::<String, Vec<Path>>::new();
    for source in sources {
        let own = source.module().join("::");
        let used = used.entry(own.clone()).or_default();
        for at in (0..source.tokens.len()).filter(|at| !source.is_test(*at)) {
            let before = |n: usize| at.checked_sub(n).map_or("", |at| &source.tokens[at].text);
            for path in paths_at(source, at) {
                if let Some(name) = path.last().filter(|_| before(1) == "use") {
                    aliases.insert((own.clone(), name.clone()), path.clone());
                }
                // A module doesn't depend on what it only re-exports.
                if !(before(1) == "use" && matches!(before(2), "pub" | ")")) {
                    used.push(path);
                }
            }
        }
    }
    let imports_of = |(own, paths): (String, Vec<Path>)| {
        let imported = paths.into_iter().filter_map(|path| definition(&modules, &aliases, path));
        (own.clone(), imported.filter(|module| *module != own).collect())
    };
    used.into_iter().map(imports_of).collect()
}

/// The module that defines what a path names, behind any re-exports.
fn definition(
    modules: &BTreeSet<String>,
    aliases: &BTreeMap<(String, String), Path>,
    path: Path,
) -> Option<String> {
    let module = nearest_module(modules, path.clone())?;
    let name = path.get(module.split("::").count()).cloned().unwrap_or_default();
    match aliases.get(&(module.clone(), name)) {
        Some(target) if *target != path => definition(modules, aliases, target.clone()),
        _ => Some(module),
    }
}

/// The module that a path leads into: the longest beginning of it that is one.
fn nearest_module(modules: &BTreeSet<String>, mut path: Vec<String>) -> Option<String> {
    while !path.is_empty() {
        let module = path.join("::");
        if modules.contains(&module) {
            return Some(module);
        }
        path.pop();
    }
    None
}

/// The paths that start at token `at`, from the top of the crate on; several if it is a group.
fn paths_at(source: &Source, at: usize) -> Vec<Vec<String>> {
    let before = at.checked_sub(1).map_or("", |before| &source.tokens[before].text);
    // The rest of a path, or who may see something: `pub(in crate::log)`.
    if matches!(before, "::" | "in") {
        return Vec::new();
    }
    let mut module: Vec<String> = source.module().into_iter().map(str::to_owned).collect();
    let n_supers = source.texts(at).step_by(2).take_while(|text| *text == "super").count();
    let start = match source.tokens[at].text.as_str() {
        "crate" | "super" if !source.matches(at + 1, &["::"]) => return Vec::new(),
        "crate" => {
            module.clear();
            at + 2
        }
        "super" => {
            module.truncate(module.len().saturating_sub(n_supers));
            at + 2 * n_supers
        }
        "self" if before == "use" => at + 2,
        // A module of the file's own: `use encode::Stamp`.
        _ if before == "use" => at,
        _ => return Vec::new(),
    };
    branches(source, start, &module)
}

/// Continues `path` with the tokens from `at` on: a name, or a group of which each member goes on by itself.
fn branches(source: &Source, at: usize, path: &[String]) -> Vec<Vec<String>> {
    let Some(token) = source.tokens.get(at) else { return vec![path.to_vec()] };
    if token.text != "{" {
        let path = [path, std::slice::from_ref(&token.text)].concat();
        let goes_on = source.matches(at + 1, &["::"]);
        return if goes_on { branches(source, at + 2, &path) } else { vec![path] };
    }
    let mut depth = 0;
    let mut members = Vec::new();
    for (number, text) in source.texts(at).enumerate() {
        match text {
            "{" => depth += 1,
            "}" if depth == 1 => break,
            "}" => depth -= 1,
            _ => {}
        }
        let is_first = depth == 1 && matches!(text, "{" | ",");
        if is_first && source.tokens.get(at + number + 1).is_some_and(|next| next.text != "}") {
            members.extend(branches(source, at + number + 1, path));
        }
    }
    members
}

/// Imports from a folder into a part of its layer that the table doesn't allow.
pub(crate) fn upward(imports: &Imports) -> Vec<String> {
    let is_in = |module: &str, path: &str| {
        module.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
    };
    let mut violations = Vec::new();
    let parts =
        PARTS_OF_LOG.iter().enumerate().map(|(at, part)| ("log", *part, &PARTS_OF_LOG[..at]));
    let rows: Vec<_> = parts.chain(FOLDERS).collect();
    for &(layer, own, allowed) in &rows {
        let folder_of = |module: &str| {
            let name = module.split("::").nth(layer.split("::").count());
            let row = rows.iter().find(|row| row.0 == layer && Some(row.1) == name);
            row.map_or(LOOSE, |row| row.1)
        };
        let path = format!("{layer}::{own}");
        for (module, imported) in imports.iter().filter(|(module, _)| is_in(module, &path)) {
            for target in imported.iter().filter(|target| is_in(target, layer)) {
                let folder = folder_of(target);
                let is_apart = layer == "log" && APART_IN_LOG.contains(&(own, folder));
                if is_apart || (folder != own && !allowed.contains(&folder)) {
                    violations.push(format!("{module} must not import {target}"));
                }
            }
        }
    }
    violations
}

/// Modules that import each other, maybe by way of others.
pub(crate) fn cycles(imports: &Imports) -> Vec<String> {
    let mut left = imports.clone();
    // What imports nothing that is left can be in no cycle.
    loop {
        let free: Vec<String> = left
            .iter()
            .filter(|(_, needs)| needs.is_empty())
            .map(|(name, _)| name.clone())
            .collect();
        if free.is_empty() {
            break;
        }
        for name in free {
            left.remove(&name);
            left.values_mut().for_each(|needs| {
                needs.remove(&name);
            });
        }
    }
    left.iter()
        .map(|(name, needs)| format!("{name} is in a cycle, or above one: {needs:?}"))
        .collect()
}

#[test]
fn cycles_and_upward_imports_are_found() {
    let source = |path: &str, text: &str| Source::new(path, text);
    let sources = [
        source("log/mod.rs", "pub use types::Offset;"),
        source("log/types/mod.rs", "pub use offset::Offset;"),
        source("log/types/offset.rs", "use std::fmt;"),
        source("log/writing/group.rs", "use crate::log::{Offset, reading::view};"),
        source(
            "log/reading/view.rs",
            "use super::scan::{self, Scan}; mod tests { use crate::log::writing::group; }",
        ),
        source("log/reading/scan.rs", "use crate::log::types::Offset;"),
    ];
    assert_eq!(upward(&imports(&sources)), [""; 0]);
    assert_eq!(cycles(&imports(&sources)), [""; 0]);
    let mut with_cycle = sources;
    with_cycle[5] = source("log/reading/scan.rs", "fn f() { super::view::g() }");
    assert_eq!(cycles(&imports(&with_cycle)).len(), 3, "view, scan, and group above them");
    with_cycle[5] = source("log/reading/scan.rs", "use crate::log::{Offset, writing::{group}};");
    assert_eq!(
        upward(&imports(&with_cycle)),
        ["log::reading::scan must not import log::writing::group"]
    );
}

#[test]
fn a_cycle_is_found_behind_a_re_export_and_through_a_parent() {
    let n_in_cycles = |parent: &str, second: &str| {
        let sources = [
            Source::new("client/mod.rs", parent),
            Source::new("client/first.rs", "use super::Second;"),
            Source::new("client/second.rs", second),
        ];
        cycles(&imports(&sources)).len()
    };
    let re_exports = "pub use first::First; pub(crate) use self::second::Second;";
    assert_eq!(n_in_cycles(re_exports, ""), 0);
    assert_eq!(n_in_cycles(re_exports, "use super::First;"), 2);
    assert_eq!(n_in_cycles("use self::first::First; struct Second;", ""), 2);
}
