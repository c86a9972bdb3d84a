//! Replaces `decoding` in a build with only the feature `directory`, which lacks the crates for it.

use clap::Args;

use super::filter_args::{FilterArgs, FilterVerdict};
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::log::{LogEntry, LogName, RecordRef};
use crate::records::filter::RecordFilter;
use crate::text::format::RecordFormat;

#[derive(Args, Clone, Debug)]
pub(super) struct DecodeArgs {}

/// There is none.
pub(super) enum Decoder {}

/// This build can't read schemas, so it knows no encoded records.
pub(super) enum EncodedRecords {}

impl DecodeArgs {
    pub(super) const fn is_wanted(&self) -> bool {
        false
    }

    pub(super) fn encoded_records(
        &self,
        _: &FilterArgs,
        _: &ServerArgs,
        _: &Context,
        _: &LogName,
    ) -> Result<Option<EncodedRecords>, Failure> {
        Ok(None)
    }

    pub(super) fn decoder(
        &self,
        _: &LogName,
        _: &FilterArgs,
        _: &ServerArgs,
        _: bool,
        _: &Context,
    ) -> Result<Option<Decoder>, Failure> {
        Ok(None)
    }
}

impl Decoder {
    pub(super) fn render(
        &self,
        _: &RecordRef<'_>,
        _: &RecordFormat,
        _: Option<u32>,
        _: u8,
        _: &mut Vec<u8>,
    ) -> Result<FilterVerdict, Failure> {
        match *self {}
    }

    pub(super) fn judge(&self, _: &RecordRef<'_>) -> Result<FilterVerdict, Failure> {
        match *self {}
    }

    pub(super) fn name_log(&self, _: &LogName) {
        match *self {}
    }

    pub(super) fn finish(&self) {
        match *self {}
    }
}

impl EncodedRecords {
    pub(super) const fn has_schemas(_: &[LogEntry]) -> bool {
        false
    }

    pub(super) fn candidates(&self) -> RecordFilter {
        match *self {}
    }

    pub(super) fn hides_match(&mut self, _: &RecordRef<'_>) -> bool {
        match *self {}
    }
}
