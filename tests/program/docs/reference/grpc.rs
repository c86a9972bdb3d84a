//! docs/reference/grpc-api.md has the services and messages of log.proto, with their comments.

use super::Markdown;

const PROTO: &str = include_str!("../../../../proto/log/v1/log.proto");

/// A line of a definition, and the comment above it.
struct Line<'a> {
    code: &'a str,
    comment: String,
}

fn lines(definition: &str) -> Vec<Line<'_>> {
    let mut lines = Vec::new();
    let mut comment = String::new();
    for code in definition.lines().map(str::trim) {
        match code.strip_prefix("//") {
            Some(text) => comment.extend([text.trim(), "\n"]),
            None => lines.push(Line { code, comment: std::mem::take(&mut comment) }),
        }
    }
    lines.retain(|line| !line.code.is_empty());
    lines
}

/// Converts a type such as `stream Record` or `optional uint64`. The name of a message or an enum becomes a link.
fn linked(type_name: &str) -> String {
    let name = type_name.rsplit(' ').next().unwrap_or(type_name);
    if name.starts_with(char::is_uppercase) {
        return type_name.replace(name, &format!("[{name}](#{})", name.to_lowercase()));
    }
    type_name.to_owned()
}

/// Returns the row of a line such as `rpc Name(Request) returns (Response) {}`.
fn method(line: &Line<'_>) -> Option<[String; 4]> {
    let parts = Vec::from_iter(line.code.strip_prefix("rpc ")?.split(['(', ')']));
    Some([format!("`{}`", parts[0]), linked(parts[1]), linked(parts[3]), line.comment.clone()])
}

/// Returns the rows of the fields of a message, or of the values of an enum.
fn fields(body: &[Line<'_>]) -> Vec<[String; 3]> {
    let mut rows = Vec::new();
    let mut choice = String::new();
    for line in body {
        if let Some(name) = line.code.strip_prefix("oneof ").and_then(|it| it.strip_suffix(" {")) {
            choice = format!(", in `{name}`");
            rows.push([format!("`{name}`"), "oneof".to_owned(), line.comment.clone()]);
        } else if line.code == "}" {
            choice.clear();
        } else if let Some((field, _)) = line.code.split_once(" = ") {
            let (type_name, name) = field.rsplit_once(' ').unwrap_or(("", field));
            rows.push([format!("`{name}`"), linked(type_name) + &*choice, line.comment.clone()]);
        }
    }
    rows
}

#[test]
fn the_page_has_every_method_and_message() {
    let mut services = Markdown::default();
    let mut messages = Markdown::default();
    messages.heading(2, "Messages");
    let lines = lines(PROTO);
    let is_start = |line: &Line<'_>| {
        ["service ", "message ", "enum "].iter().any(|kind| line.code.starts_with(kind))
    };
    for definition in lines.chunk_by(|_, next| !is_start(next)).filter(|it| is_start(&it[0])) {
        let (head, body) = definition.split_first().expect("a line");
        let name = head.code.split(' ').nth(1).expect("a name");
        if head.code.starts_with("service ") {
            services.heading(2, &format!("The service `{name}`"));
            services.text(&head.comment);
            let rows = body.iter().filter_map(method).collect();
            services.table(["method", "request", "response", "what it does"], rows);
        } else {
            messages.heading(3, name);
            messages.text(&head.comment);
            messages.table(["name", "type", "meaning"], fields(body));
            if body.is_empty() {
                messages.text("This message has no fields.");
            }
        }
    }
    services.0.extend(messages.0);
    services.assert_is_page("grpc-api.md");
}
