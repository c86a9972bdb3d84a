//! The target of a group's reset, as the command line and HTTP write it.

use super::offset_spec::OffsetSpec;
use super::time::now_us;
use crate::log::{Offset, ResetTo};

/// Converts `text`. `spec` is the result of parsing it as a value of `--offset`, in the caller's time zone.
pub(crate) fn reset_to(spec: &Result<OffsetSpec, String>, text: &str) -> Result<ResetTo, String> {
    if let Some(n_offsets) = text.parse().ok().filter(|_| text.starts_with(['+', '-'])) {
        return Ok(ResetTo::Shift(n_offsets));
    }
    match (spec, text) {
        (Ok(OffsetSpec::Start), _) | (_, "earliest") => Ok(ResetTo::Start),
        (Ok(OffsetSpec::End), _) | (_, "latest") => Ok(ResetTo::End),
        (Ok(OffsetSpec::From(offset)), _) => Ok(ResetTo::Offset(Offset(*offset))),
        (Ok(OffsetSpec::Times { from: Some(time), to: None }), _) => {
            Ok(ResetTo::Time(time.to_micros(now_us())))
        }
        (Err(reason), _) if text.starts_with('@') => Err(reason.clone()),
        _ => Err(format!(
            "a group is reset to start or earliest, end or latest, @TIME, an offset, +N or -N, not to `{text}`"
        )),
    }
}
