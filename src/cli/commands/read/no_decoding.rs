//! Replaces `decoding` in a build with only the feature `directory`, which lacks the crates for it.

use clap::Args;

use super::filter_args::FilterArgs;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::target::Target;
use crate::log::{LogName, RecordRef};
use crate::records::filter::RecordFilter;
use crate::text::format::RecordFormat;

#[derive(Args, Clone, Debug)]
pub(super) struct DecodeArgs {}

/// There is none.
#[derive(Debug)]
pub(super) enum Decoder {}

/// This build has no `--decode` to suggest.
pub(super) fn suggest(_: &Target, _: Option<&LogName>, _: &RecordFilter, _: &Context) {}

impl DecodeArgs {
    pub(super) fn decoder(
        &self,
        _: &LogName,
        _: &mut FilterArgs,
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
    ) -> Result<bool, Failure> {
        match *self {}
    }

    pub(super) fn is_match(&self, _: &RecordRef<'_>) -> Result<Option<bool>, Failure> {
        match *self {}
    }

    pub(super) fn has_filter(&self) -> bool {
        match *self {}
    }

    pub(super) fn finish(&self) {
        match *self {}
    }
}
