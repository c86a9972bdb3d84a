//! Prints which files were made, and the command to run next.

use std::io::{self, Write};
use std::path::Path;

use serde::Serialize;

use super::certificate_files::CertificateFiles;
use super::period::Period;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::print_json;

/// A certificate and its key.
#[derive(Debug, Serialize)]
pub(super) struct CertificateReport {
    certificate: String,
    key: String,
    #[serde(skip)]
    what: &'static str,
    subject: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) names: Vec<String>,
    not_after: String,
    #[serde(skip)]
    pub(super) about_key: &'static str,
    /// The command to run next.
    next: String,
}

impl CertificateReport {
    pub(super) fn new(
        pair: &CertificateFiles,
        what: &'static str,
        subject: &str,
        period: Period,
        next: String,
    ) -> CertificateReport {
        CertificateReport {
            certificate: pair.certificate.display().to_string(),
            key: pair.key.display().to_string(),
            what,
            subject: subject.to_owned(),
            names: Vec::new(),
            not_after: period.end(),
            about_key: "its key; keep it secret",
            next,
        }
    }

    pub(super) fn print(&self, context: &Context, out: &mut impl Write) -> io::Result<()> {
        if context.is_json() {
            return print_json(out, self);
        }
        let names = if self.names.is_empty() {
            String::new()
        } else {
            format!(" for {}", self.names.join(", "))
        };
        writeln!(
            out,
            "made {}: {} `{}`{names}, valid until {}",
            self.certificate, self.what, self.subject, self.not_after
        )?;
        writeln!(out, "made {}: {}", self.key, self.about_key)?;
        writeln!(out, "next: {}", self.next)?;
        out.flush()
    }
}

/// A path quoted for a shell, if it needs quotes.
pub(super) fn word(path: &Path) -> String {
    let text = path.display().to_string();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "/._-+=:@%,".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) {
        return text;
    }
    format!("'{}'", text.replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_is_one_word_to_a_shell() {
        for (path, expected) in [
            ("certs/ca.pem", "certs/ca.pem"),
            ("my certs/ca.pem", "'my certs/ca.pem'"),
            ("it's", r"'it'\''s'"),
            ("$HOME", "'$HOME'"),
        ] {
            assert_eq!(word(path.as_ref()), expected);
        }
    }
}
