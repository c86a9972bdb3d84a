//! The rules themselves. Each returns the violations it finds, as `file:line: what`.

use super::source::Source;

/// What each module at the top of the crate may import from its siblings, besides `error`, `locks` and `platform`.
const LAYERS: [(&str, &[&str]); 24] = [
    ("error", &[]),
    ("locks", &[]),
    ("platform", &[]),
    ("log", &[]),
    ("text_file", &[]),
    ("net", &[]),
    ("zstd", &[]),
    ("decoding", &[]),
    ("records", &["log"]),
    ("text", &["records", "log", "decoding"]),
    ("retention", &["text", "log"]),
    ("wire", &["text", "records", "log", "zstd"]),
    ("security", &["log", "text_file", "net"]),
    ("telemetry", &[]),
    ("bucket", &["log", "text"]),
    (
        "service",
        &[
            "bucket",
            "retention",
            "decoding",
            "log",
            "text",
            "records",
            "wire",
            "security",
            "telemetry",
        ],
    ),
    ("registry", &["service", "decoding", "log", "security", "telemetry"]),
    ("standalone", &["service", "retention", "log", "text", "wire", "telemetry"]),
    ("cluster", &["service", "bucket", "log", "text", "wire", "security", "telemetry", "net"]),
    (
        "server",
        &[
            "registry",
            "service",
            "decoding",
            "log",
            "text",
            "records",
            "wire",
            "security",
            "telemetry",
            "zstd",
        ],
    ),
    (
        "client",
        &[
            "service",
            "decoding",
            "log",
            "text",
            "records",
            "wire",
            "security",
            "telemetry",
            "text_file",
            "net",
        ],
    ),
    ("backup", &["client", "service", "wire", "decoding", "log", "text", "records"]),
    (
        "cli",
        &[
            "backup",
            "retention",
            "registry",
            "server",
            "client",
            "cluster",
            "standalone",
            "service",
            "bucket",
            "decoding",
            "log",
            "text",
            "records",
            "wire",
            "security",
            "telemetry",
            "text_file",
            "net",
        ],
    ),
    (
        "testing",
        &[
            "fuzzing",
            "cli",
            "server",
            "client",
            "cluster",
            "standalone",
            "service",
            "log",
            "wire",
            "security",
            "telemetry",
        ],
    ),
];

/// The crates that `log` may use.
const CRATES_OF_LOG: [&str; 12] = [
    "thiserror",
    "tracing",
    "crc_fast",
    "memmap2",
    "arc_swap",
    "rustix",
    "memchr",
    "rpds",
    "ruzstd",
    "flate2",
    "lz4_flex",
    "snap",
];

pub(crate) fn upward_imports(source: &Source) -> Vec<String> {
    let module = source.module();
    let Some(&layer) = module.first() else { return Vec::new() };
    let Some((_, allowed)) = LAYERS.iter().find(|(name, _)| *name == layer) else {
        return vec![format!("{}: no layer is called {layer}", source.path)];
    };
    let mut violations = Vec::new();
    for at in 0..source.tokens.len() {
        for target in targets(source, at) {
            let is_for_a_test = target == "testing" && source.is_test(at);
            if ![layer, "error", "locks", "platform"].contains(&target)
                && !is_for_a_test
                && !allowed.contains(&target)
            {
                violations.push(format!("{}: {layer} must not use {target}", source.place(at)));
            }
        }
    }
    violations
}

/// The top-level modules that a path starting at token `at` reaches.
fn targets(source: &Source, at: usize) -> Vec<&str> {
    if at > 0 && source.tokens[at - 1].text == "::" {
        return Vec::new();
    }
    if source.matches(at, &["crate", "::"]) {
        return heads(source, at + 2);
    }
    if source.matches(at, &["crate", "as"]) {
        return vec!["the whole crate"];
    }
    let n_supers = source.texts(at).step_by(2).take_while(|text| *text == "super").count();
    if n_supers == 0 || n_supers < source.module().len() + source.tokens[at].modules.len() {
        return Vec::new();
    }
    heads(source, at + 2 * n_supers)
}

/// The first names of a path or of a braced group of paths.
fn heads(source: &Source, at: usize) -> Vec<&str> {
    if source.tokens.get(at).is_none_or(|token| token.text != "{") {
        return source.texts(at).take(1).collect();
    }
    let mut depth = 0;
    let mut previous = "";
    let mut heads = Vec::new();
    for text in source.texts(at) {
        match text {
            "{" => depth += 1,
            "}" if depth == 1 => break,
            "}" => depth -= 1,
            "," => {}
            name if depth == 1 && matches!(previous, "{" | ",") => heads.push(name),
            _ => {}
        }
        previous = text;
    }
    heads
}

pub(crate) fn file_system_calls(source: &Source) -> Vec<String> {
    let exempt = source.module().starts_with(&["log", "system", "fs"]);
    if exempt || !source.path.starts_with("log/") {
        return Vec::new();
    }
    let mut root = "";
    let mut violations = Vec::new();
    for at in 0..source.tokens.len() {
        match source.tokens[at].text.as_str() {
            name @ ("std" | "rustix") if source.matches(at + 1, &["::"]) => root = name,
            ";" => root = "",
            "fs" if !root.is_empty() && !source.is_test(at) && is_in_path(source, at) => {
                violations.push(format!("{}: only system/fs may use {root}::fs", source.place(at)));
            }
            _ => {}
        }
    }
    violations
}

/// Whether token `at` continues a path or stands in a group of paths.
fn is_in_path(source: &Source, at: usize) -> bool {
    at > 0 && matches!(source.tokens[at - 1].text.as_str(), "::" | "{" | ",")
}

pub(crate) fn unsafe_code(source: &Source) -> Vec<String> {
    const UNSAFE: [&str; 5] = [
        "log/system/mmap.rs",
        "log/format/checksum/lanes.rs",
        "platform/libc_calls.rs",
        "platform/file_limit.rs",
        "main.rs",
    ];
    if UNSAFE.contains(&source.path.as_str()) {
        return Vec::new();
    }
    let is_unsafe = |at: &usize| source.tokens[*at].text == "unsafe";
    let places = (0..source.tokens.len()).filter(is_unsafe);
    places.map(|at| format!("{}: only {UNSAFE:?} may be unsafe", source.place(at))).collect()
}

/// The crates under `[dependencies]`, as they are called in code.
pub(crate) fn dependencies(manifest: &str) -> Vec<String> {
    let lines = manifest.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    let section = lines.take_while(|line| !line.starts_with('['));
    let names = section.filter_map(|line| line.split(['=', '.', ' ']).next());
    names.filter(|name| !name.is_empty()).map(|name| name.replace('-', "_")).collect()
}

/// Crates beyond those that `log` is allowed, `anyhow` outside of `cli`, and `openraft` outside of `cluster::raft`.
pub(crate) fn foreign_crates(source: &Source, dependencies: &[String]) -> Vec<String> {
    let layer = source.module().first().copied().unwrap_or("main");
    let is_consensus = source.module().starts_with(&["cluster", "raft"]);
    let forbidden = |name: &str| match layer {
        "log" => !CRATES_OF_LOG.contains(&name),
        _ if name == "openraft" => !is_consensus,
        "cli" | "main" => false,
        _ => name == "anyhow",
    };
    let mut violations = Vec::new();
    for at in 0..source.tokens.len() {
        let name = &source.tokens[at].text;
        let starts_path =
            source.matches(at + 1, &["::"]) && (at == 0 || source.tokens[at - 1].text != "::");
        if starts_path && dependencies.contains(name) && forbidden(name) && !source.is_test(at) {
            violations.push(format!("{}: {layer} must not use {name}", source.place(at)));
        }
    }
    violations
}

pub(crate) fn missing_file_doc(source: &Source) -> Option<String> {
    let says = source.text.starts_with("//! ");
    (!says).then(|| format!("{}: has to begin with a `//!` sentence", source.path))
}

/// Statements such as `let (a, b) = (x, y);`, `(a, b) = (x, y);` and `let (a, b) = Default::default();`.
pub(crate) fn tuple_bindings(source: &Source) -> Vec<String> {
    let places = (1..source.tokens.len()).filter(|at| binds_a_tuple(source, *at) == Some(true));
    places.map(|at| format!("{}: bind one thing a line", source.place(at))).collect()
}

fn binds_a_tuple(source: &Source, at: usize) -> Option<bool> {
    let before = source.tokens[at - 1].text.as_str();
    let mut end = after_parentheses(source, at)?;
    if source.matches(end, &[":", "("]) {
        end = after_parentheses(source, end + 1)?;
    }
    let starts = matches!(before, "let" | ";" | "{" | "}" | "|" | ">");
    if !starts || !source.matches(end, &["="]) {
        return None;
    }
    if source.matches(end + 1, &["Default", "::", "default"]) {
        return Some(true);
    }
    // `if let` and `let ... else` match a pattern, and go on with other tokens.
    let next = source.texts(after_parentheses(source, end + 1)?).next()?;
    Some(matches!(next, ";" | "," | ")" | "}"))
}

/// The token after the parenthesis that closes the one at token `at`.
fn after_parentheses(source: &Source, at: usize) -> Option<usize> {
    let mut depth = 0;
    let len = source.texts(at).position(|text| {
        depth += i32::from(text == "(") - i32::from(text == ")");
        depth <= 0
    })?;
    (len > 0).then_some(at + len + 1)
}

#[test]
fn each_way_up_is_found() {
    let upward = [
        ("log/store.rs", "use crate::cli::X;"),
        ("log/store.rs", "use crate::{log::Offset, service::{A, B}};"),
        ("log/store.rs", "fn f() { crate::server::run() }"),
        ("log/store.rs", "use super::super::cli::X;"),
        ("log/mod.rs", "use super::cli::X;"),
        ("log/store.rs", "mod tests { use super::super::super::cli::X; }"),
        ("log/store.rs", "use crate as everything;"),
        ("service/meter.rs", "use crate::server;"),
        ("client/mod.rs", "use crate::server::X;"),
        ("elsewhere/mod.rs", ""),
    ];
    for (path, text) in upward {
        assert_eq!(upward_imports(&Source::new(path, text)).len(), 1, "{path}: {text}");
    }
    let downward = [
        ("log/store.rs", "use super::frame; mod tests { use super::super::Offset; }"),
        ("cli/serve.rs", "use crate::{log::Log, server::{self, Config}, cli::Exit};"),
        ("service/meter.rs", "use crate::log::Log; // not crate::cli"),
        ("main.rs", "use proglog::cli;"),
    ];
    for (path, text) in downward {
        assert_eq!(upward_imports(&Source::new(path, text)), [""; 0], "{path}: {text}");
    }
}

#[test]
fn each_call_of_the_file_system_is_found() {
    for text in [
        "use std::fs::File;",
        "use std::{io, fs};",
        "fn f() { rustix::fs::x() }",
        "use std::os::unix::fs::X;",
    ] {
        assert_eq!(file_system_calls(&Source::new("log/store.rs", text)).len(), 1, "{text}");
        assert_eq!(file_system_calls(&Source::new("log/system/fs.rs", text)), [""; 0]);
        assert_eq!(file_system_calls(&Source::new("cli/append.rs", text)), [""; 0]);
    }
    let own = Source::new("log/store.rs", "use std::io; use super::fs::File; fn f() { fs::g() }");
    assert_eq!(file_system_calls(&own), [""; 0]);
}

#[test]
fn foreign_crates_are_found() {
    let dependencies =
        dependencies("[dependencies]\narc-swap = \"1\"\nanyhow = \"1\"\n\n[x]\ny = 1");
    assert_eq!(dependencies, ["arc_swap", "anyhow"]);
    let check = |path, text| foreign_crates(&Source::new(path, text), &dependencies).len();
    assert_eq!(check("log/store.rs", "use anyhow::Result; use arc_swap::ArcSwap;"), 1);
    assert_eq!(check("service/meter.rs", "fn f() -> anyhow::Result<()> {}"), 1);
    assert_eq!(check("cli/mod.rs", "use anyhow::Result;"), 0);
    let dependencies = ["openraft".to_owned()];
    let check = |path, text| foreign_crates(&Source::new(path, text), &dependencies).len();
    assert_eq!(check("cluster/node.rs", "use openraft::Raft;"), 1);
    assert_eq!(check("cluster/raft/types.rs", "use openraft::Raft;"), 0);
}

#[test]
fn unsafe_code_and_missing_sentences_are_found() {
    assert_eq!(unsafe_code(&Source::new("log/fs.rs", "fn f() { unsafe { g() } }")).len(), 1);
    assert_eq!(unsafe_code(&Source::new("log/system/mmap.rs", "unsafe {}")), [""; 0]);
    assert!(missing_file_doc(&Source::new("log/fs.rs", "// What?\n")).is_some());
    assert!(missing_file_doc(&Source::new("log/fs.rs", "//! What.\n")).is_none());
}

#[test]
fn tuple_bindings_are_found() {
    let count = |text| tuple_bindings(&Source::new("log/x.rs", text)).len();
    assert_eq!(count("{ let (a, mut b) =\n (f(1), 2); (x.a, x.b) = (a, b); }"), 2);
    assert_eq!(count("let (a, b): (u8, u8) = (1, 2); let (c, d) = Default::default();"), 2);
    assert_eq!(count("f(|x| (x.a, x.b) = (1, 2)); match x { A => (a, b) = (1, 2), }"), 2);
    assert_eq!(count("let (a, b) = f(x, y); let (c, d) = (0..2).unzip(); let e = (1, 2);"), 0);
    assert_eq!(count("let (Some(a), 1) = (x, y) else { return }; if let (1, b) = (x, y) {}"), 0);
}
