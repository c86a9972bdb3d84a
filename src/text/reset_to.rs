//! The target of a group's reset: the values of `--offset` that have a meaning in every partition.

use super::offset_spec::OffsetSpec;
use super::time::now_us;
use crate::log::ResetTo;

/// Converts `spec`, the result of parsing `text`.
pub(crate) fn reset_to(spec: &Result<OffsetSpec, String>, text: &str) -> Result<ResetTo, String> {
    match spec {
        Ok(OffsetSpec::Start) => Ok(ResetTo::Start),
        Ok(OffsetSpec::End) => Ok(ResetTo::End),
        Ok(OffsetSpec::Times { from: Some(time), to: None }) => {
            Ok(ResetTo::Time(time.to_micros(now_us())))
        }
        Err(reason) if text.starts_with('@') => Err(reason.clone()),
        _ => Err(format!("a group is reset to start, end or @TIME, not to `{text}`")),
    }
}
