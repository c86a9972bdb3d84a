//! The filters of `read`. They have no variables: `PROGLOG_KEY` and `PROGLOG_HEADER` are those of `append`.

use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};
use regex::bytes::Regex;

use crate::log::Header;
use crate::text::filter::{RecordFilter, parse_header, parse_pattern};

#[derive(Args, Clone, Debug)]
pub(super) struct FilterArgs {
    /// Only records with exactly this key
    #[arg(short, long, allow_hyphen_values = true)]
    key: Option<OsString>,

    /// Only records with this header; repeatable
    #[arg(short = 'H', long, value_name = "NAME=VALUE")]
    #[arg(value_parser = OsStringValueParser::new().try_map(|text| parse_header(text.as_bytes())))]
    header: Vec<Header>,

    /// Only records whose value has a match of this regular expression
    ///
    /// The syntax is that of ripgrep; (?i) ignores case.
    #[arg(short, long, value_name = "REGEX", allow_hyphen_values = true, value_parser = parse_pattern)]
    grep: Option<Regex>,
}

impl FilterArgs {
    /// `None` without a filter.
    pub(super) fn to_filter(&self) -> Option<RecordFilter> {
        let FilterArgs { key, header: headers, grep } = self.clone();
        RecordFilter { key: key.map(OsString::into_vec), headers, grep }.if_any()
    }
}
