//! Where a command has acted. Defaults can choose a directory or a server unnoticed, so each removal names its place.

use std::fmt;
use std::io::{self, Write};
use std::path::Path;

use serde::Serialize;

use super::output::{OutputFormat, print_result};

/// A directory or a server. In JSON it is the field `dir` or `server`, as in the output of `info`.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Place {
    Dir(String),
    #[cfg(feature = "program")]
    Server(String),
}

/// A JSON object with the field of its place.
#[derive(Serialize)]
pub(crate) struct Placed<'a, T> {
    #[serde(flatten)]
    pub(crate) document: T,
    #[serde(flatten)]
    pub(crate) place: &'a Place,
}

impl Place {
    pub(crate) fn directory(path: &Path) -> Place {
        Place::Dir(path.display().to_string())
    }

    /// Like [`print_result`], and adds this place to the result.
    pub(crate) fn print_result(
        &self,
        out: &mut impl Write,
        format: OutputFormat,
        sentence: &str,
        document: &impl Serialize,
    ) -> io::Result<()> {
        let sentence = format!("{sentence} ({self})");
        print_result(out, format, &sentence, &Placed { document, place: self })
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Dir(path) => write!(f, "directory {path}"),
            #[cfg(feature = "program")]
            Place::Server(address) => write!(f, "server {address}"),
        }
    }
}
