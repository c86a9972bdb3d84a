//! The filters of `read`. They have no environment variables: `PROGLOG_KEY` and `PROGLOG_HEADER` belong to `append`.

use std::ffi::OsString;
use std::mem;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};

use crate::cli::reporting::failure::Failure;
use crate::log::Header;
use crate::records::filter::{RecordFilter, parse_header};
use crate::records::time_span::TimeSpan;
use crate::text::values::{parse_hex, split_header};

#[derive(Args, Clone, Debug)]
pub(super) struct FilterArgs {
    /// Only records with exactly this key
    #[arg(short, long, allow_hyphen_values = true)]
    #[arg(help_heading = "Filters")]
    key: Option<OsString>,

    /// Only records with exactly this binary key, such as 0000002a, 0x2a or 'hex:00 2a'
    #[arg(long, value_name = "HEX", value_parser = parse_hex, conflicts_with = "key")]
    #[arg(help_heading = "Filters")]
    key_hex: Option<Box<[u8]>>,

    /// Only records with this header, also as NAME:VALUE; repeatable
    #[arg(short = 'H', long, value_name = "NAME=VALUE")]
    #[arg(value_parser = OsStringValueParser::new().try_map(|text| parse_either(text.as_bytes())))]
    #[arg(help_heading = "Filters")]
    header: Vec<Header>,

    /// Only records whose value matches this regular expression, in the syntax of ripgrep
    ///
    /// A character that some JSON writers escape, such as ü or &, also matches its escape.
    #[arg(short, long, value_name = "REGEX", allow_hyphen_values = true)]
    #[arg(help_heading = "Filters")]
    grep: Option<String>,

    /// With --grep: ignore case
    #[arg(short, long)]
    #[arg(help_heading = "Filters")]
    ignore_case: bool,

    /// With --grep: search for the text as it is, not for a regular expression
    #[arg(short = 'F', long)]
    #[arg(help_heading = "Filters")]
    fixed_strings: bool,

    /// With --grep: only records whose value has no match, as with `grep -v`
    ///
    /// --key and --header aren't inverted. There is no short form, since -v is --verbose.
    #[arg(long)]
    #[arg(help_heading = "Filters")]
    invert_match: bool,

    #[arg(skip)]
    filter: RecordFilter,
}

/// Splits a header at its first `=`, or without one at its first `:`.
fn parse_either(text: &[u8]) -> Result<Header, &'static str> {
    let header = if text.contains(&b'=') { parse_header(text).ok() } else { split_header(text) };
    header.ok_or("use NAME=VALUE or NAME:VALUE")
}

impl FilterArgs {
    /// Builds the filter. `-i` and `-F` become part of the pattern, so that any server understands them.
    pub(super) fn compile(&mut self) -> Result<(), Failure> {
        let binary_key = self.key_hex.take().map(Vec::from);
        self.filter.key = self.key.take().map(OsString::into_vec).or(binary_key);
        self.filter.headers = mem::take(&mut self.header);
        let Some(text) = self.grep.take() else {
            if self.invert_match {
                return Err(Failure::usage("--invert-match needs --grep").hint("add --grep TEXT"));
            }
            return match self.ignore_case || self.fixed_strings {
                true => Err(Failure::usage("-i and -F need --grep").hint("add --grep TEXT")),
                false => Ok(()),
            };
        };
        let pattern = if self.fixed_strings { regex::escape(&text) } else { text };
        let flags = if self.ignore_case { "(?i)" } else { "" };
        let add = if self.invert_match { RecordFilter::inverted_grep } else { RecordFilter::grep };
        self.filter = add(self.filter.clone(), &format!("{flags}{pattern}")).map_err(|error| {
            let failure = Failure::usage(format!("invalid value for --grep: {error}"));
            if self.fixed_strings {
                failure
            } else {
                failure.hint("-F searches for the text as it is")
            }
        })?;
        Ok(())
    }

    /// Adds the condition on a record's own time.
    pub(super) const fn set_span(&mut self, span: TimeSpan) {
        self.filter.span = span;
    }

    /// Removes the conditions on the key and the value, and returns them. Those on headers and the time stay.
    #[cfg(feature = "program")]
    pub(super) fn take_key_and_pattern(&mut self) -> Option<RecordFilter> {
        let mut taken = mem::take(&mut self.filter);
        self.filter.headers = mem::take(&mut taken.headers);
        self.filter.span = mem::take(&mut taken.span);
        taken.if_any()
    }

    /// `None` without a filter.
    pub(super) fn to_filter(&self) -> Option<RecordFilter> {
        self.filter.clone().if_any()
    }
}
