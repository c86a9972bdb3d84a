//! The text of clap's errors, which quote words of the command line and values of the environment.

use std::error::Error;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::log::CatalogError;
use crate::text::printable::printable;

/// Escapes control characters in the words that the error quotes. Returns whether there were any.
pub(crate) fn escape(error: &mut clap::Error) -> bool {
    let escaped = |(kind, value): (ContextKind, &ContextValue)| match value {
        ContextValue::String(word) if printable(word) != *word => {
            Some((kind, printable(word).into_owned()))
        }
        _ => None,
    };
    let words: Vec<_> = error.context().filter_map(escaped).collect();
    for (kind, word) in &words {
        error.insert(*kind, ContextValue::String(word.clone()));
    }
    !words.is_empty()
}

/// Whether the error rejects a name, such as that of a log or a topic.
pub(crate) fn is_about_name(error: &clap::Error) -> bool {
    error.source().is_some_and(|source| source.is::<CatalogError>())
}

/// clap's message as one line, without the usage that follows.
pub(crate) fn message(error: &clap::Error) -> String {
    let quoted = (error.get(ContextKind::InvalidValue), error.get(ContextKind::InvalidArg));
    // The reason may quote the value again. clap would drop escape sequences from it, and all that follows an open one.
    if let (ErrorKind::ValueValidation, (Some(value), Some(flag)), Some(reason)) =
        (error.kind(), quoted, error.source())
    {
        return format!("invalid value '{value}' for '{flag}': {reason}");
    }
    let text = error.to_string();
    let message = text.split("\n\n").next().unwrap_or_default();
    let lines = message.strip_prefix("error: ").unwrap_or(message).trim().lines();
    lines.map(str::trim).collect::<Vec<_>>().join(" ")
}
