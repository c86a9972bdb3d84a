//! Reads a journal from its first item to its last.

use std::ops::Range;

use super::control_item::ControlItem;
use super::control_log::ControlLog;
use crate::log::format::item;
use crate::log::format::message::DecodeError;
use crate::log::format::torn_tail::is_torn;

/// Reads a journal. Returns what it says and where its last intact item lies; a torn one may follow.
pub(super) fn replay(bytes: &[u8]) -> Result<(ControlLog, Range<usize>), DecodeError> {
    let Some((message, mut rest)) = item::split(bytes) else {
        return Err(DecodeError::Damage("its first item is damaged"));
    };
    let ControlItem::Start { snapshot, wipe } = ControlItem::decode(message)? else {
        return Err(DecodeError::Damage("it has lost its beginning"));
    };
    let mut state = ControlLog::new(snapshot, wipe);
    let mut last_item = 0..bytes.len() - rest.len();
    while !rest.is_empty() {
        let Some((message, after)) = item::split(rest) else {
            if is_torn(rest, last_item.end) {
                break;
            }
            return Err(DecodeError::Damage("one of its items is damaged"));
        };
        let item = ControlItem::decode(message)?;
        state.check(&item).map_err(|_| DecodeError::Damage("its items contradict each other"))?;
        state.apply(item);
        last_item = last_item.end..bytes.len() - after.len();
        rest = after;
    }
    Ok((state, last_item))
}
