//! Names the schemas that only the backup has, and prints the commands that import them with their ids.

use std::collections::BTreeSet;
use std::io::{self, Write};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use crate::backup::restore::MissingSchema;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;
use crate::text::words::counted;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// A schema may be too long for an argument of a program, so the shell's own `printf` passes it on.
const SEND: &str = r#"send() { printf %s "$3" | curl -sS --fail-with-body -w '\n' -X "$1" --data-binary @- "${SCHEMA_REGISTRY_URL:?}$2"; }"#;

pub(super) fn add_to(document: &mut Value, missing: &[MissingSchema]) {
    let describe =
        |it: &MissingSchema| json!({"subject": it.subject, "version": it.version, "id": it.id});
    document["missing_schemas"] = missing.iter().map(describe).collect();
    document["import_commands"] = commands(missing).into();
}

pub(super) fn print(missing: &[MissingSchema], out: &mut impl Write) -> io::Result<()> {
    if missing.is_empty() {
        return Ok(());
    }
    writeln!(out, "{}:", summary(missing))?;
    for MissingSchema { subject, version, id, is_soft_deleted, .. } in missing {
        let state = if *is_soft_deleted { ", which would come back soft-deleted" } else { "" };
        writeln!(out, "  version {version} of {subject:?}, with the id {id}{state}")?;
    }
    writeln!(
        out,
        "The commands below bring the schemas back with their ids. They need the server's HTTP address in \
         SCHEMA_REGISTRY_URL, with the login if there is one, as in https://USER:PASSWORD@HOST:8080. For a token or a \
         certificate, add curl's options to the function `send`. Set that variable, and run:"
    )?;
    commands(missing).iter().try_for_each(|command| writeln!(out, "    {command}"))
}

/// The end of a run that has changed nothing, although schemas are missing.
pub(super) fn failure(missing: &[MissingSchema]) -> Failure {
    Failure::new(StableCode::BackupMismatch, summary(missing)).hint(
        "a restore doesn't undo that: run the printed commands, or add --accept-loss if the deletion was intended",
    )
}

fn summary(missing: &[MissingSchema]) -> String {
    let schemas = counted(missing.len() as u64, "schema");
    format!("the backup has {schemas} that the server has deleted for good")
}

fn commands(missing: &[MissingSchema]) -> Vec<String> {
    if missing.is_empty() {
        return Vec::new();
    }
    let segment = |it: &MissingSchema| utf8_percent_encode(&it.subject, ESCAPED).to_string();
    let subjects = BTreeSet::from_iter(missing.iter().map(segment));

    let mut commands = vec![SEND.to_owned()];
    for subject in &subjects {
        commands.push(format!(r#"send PUT '/mode/{subject}?force=true' '{{"mode":"IMPORT"}}'"#));
    }
    for schema in missing {
        let body = for_single_quotes(&json!(schema.body).to_string());
        commands.push(format!("send POST /subjects/{}/versions '{body}'", segment(schema)));
    }
    for schema in missing.iter().rev().filter(|it| it.is_soft_deleted) {
        let version = schema.new_version;
        commands.push(format!("send DELETE /subjects/{}/versions/{version} ''", segment(schema)));
    }
    commands.extend(subjects.iter().map(|subject| format!("send DELETE /mode/{subject} ''")));
    commands
}

/// The same JSON without single quotes, and with only printable ASCII. So neither a shell nor a terminal changes it.
fn for_single_quotes(json: &str) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') if byte != b'\'' => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    json.encode_utf16().map(escape).collect()
}
