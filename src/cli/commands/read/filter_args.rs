//! The filters of `read`. They have no environment variables: `PROGLOG_KEY` and `PROGLOG_HEADER` belong to `append`.

use std::ffi::OsString;
use std::mem;
use std::os::unix::ffi::{OsStrExt, OsStringExt};

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser};

use crate::cli::reporting::failure::Failure;
use crate::log::Header;
use crate::records::filter::RecordFilter;
use crate::records::time_span::TimeSpan;
use crate::text::values::{parse_header, parse_hex};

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
    ///
    /// The name ends at the first : or =. Write those in a name as \: and \=.
    #[arg(short = 'H', long, value_name = "NAME=VALUE")]
    #[arg(value_parser = OsStringValueParser::new().try_map(|text| parse_header(text.as_bytes())))]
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

    /// Also print N records after each match, from its own partition
    #[arg(short = 'A', long, value_name = "N")]
    #[arg(help_heading = "Filters")]
    after_context: Option<u64>,

    /// Also print N records before each match
    #[arg(short = 'B', long, value_name = "N")]
    #[arg(help_heading = "Filters")]
    before_context: Option<u64>,

    /// Also print N records before and after each match
    #[arg(short = 'C', long, value_name = "N")]
    #[arg(help_heading = "Filters")]
    context: Option<u64>,

    #[arg(skip)]
    stored: Option<RecordFilter>,

    #[arg(skip)]
    decoded: Option<RecordFilter>,
}

/// How many records are printed around each match.
#[derive(Clone, Copy, Debug)]
pub(super) struct ContextSize {
    pub(super) n_before: u64,
    pub(super) n_after: u64,
}

/// What the conditions on a decoded record have found.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FilterVerdict {
    pub(super) is_match: bool,
    /// Whether they have seen bytes where they need JSON.
    pub(super) is_undecoded: bool,
}

impl FilterVerdict {
    pub(super) const MATCH: FilterVerdict = FilterVerdict { is_match: true, is_undecoded: false };
}

impl FilterArgs {
    /// Builds the filters. If the read `decodes`, no scan can check the conditions on the key and the value.
    pub(super) fn compile(&mut self, span: TimeSpan, decodes: bool) -> Result<(), Failure> {
        let mut filter = self.pattern()?;
        let binary_key = self.key_hex.take().map(Vec::from);
        filter.key = self.key.take().map(OsString::into_vec).or(binary_key);
        if decodes {
            self.decoded = mem::take(&mut filter).if_any();
        }
        filter.headers = mem::take(&mut self.header);
        filter.span = span;
        self.stored = filter.if_any();
        Ok(())
    }

    /// The condition of `--grep`. `-i` and `-F` become part of the pattern, so that any server understands them.
    fn pattern(&self) -> Result<RecordFilter, Failure> {
        let Some(text) = &self.grep else {
            if self.invert_match {
                return Err(Failure::usage("--invert-match needs --grep").hint("add --grep TEXT"));
            }
            if self.ignore_case || self.fixed_strings {
                return Err(Failure::usage("-i and -F need --grep").hint("add --grep TEXT"));
            }
            return Ok(RecordFilter::default());
        };
        let pattern = if self.fixed_strings { regex::escape(text) } else { text.clone() };
        let flags = if self.ignore_case { "(?i)" } else { "" };
        let add = if self.invert_match { RecordFilter::inverted_grep } else { RecordFilter::grep };
        add(RecordFilter::default(), &format!("{flags}{pattern}")).map_err(|error| {
            let failure = Failure::usage(format!("invalid value for --grep: {error}"));
            if self.fixed_strings {
                failure
            } else {
                failure.hint("-F searches for the text as it is")
            }
        })
    }

    /// The conditions on a record as it is stored, which a scan checks.
    pub(super) const fn stored(&self) -> Option<&RecordFilter> {
        self.stored.as_ref()
    }

    /// The conditions on the decoded key and value.
    pub(super) const fn decoded(&self) -> Option<&RecordFilter> {
        self.decoded.as_ref()
    }

    /// Only the condition on the time, which also limits the context of a match.
    pub(super) fn span(&self) -> Option<RecordFilter> {
        RecordFilter { span: self.stored()?.span, ..RecordFilter::default() }.if_any()
    }

    /// Whether there is any condition.
    pub(super) const fn is_search(&self) -> bool {
        self.stored.is_some() || self.decoded.is_some()
    }

    /// `None` without `-A`, `-B` and `-C`. As for grep, the first two override the third.
    pub(super) fn context(&self) -> Option<ContextSize> {
        self.after_context.or(self.before_context).or(self.context)?;
        let size = |own: Option<u64>| own.or(self.context).unwrap_or(0);
        Some(ContextSize { n_before: size(self.before_context), n_after: size(self.after_context) })
    }
}
