//! Rewrites sealed segments as packs. One run over a log is a *pass*: it compresses records, removes those whose key
//! has a newer record, merges small segments, and purges old delete markers.
//!
//! A pass has these steps (`pass` runs them):
//!
//! 1. **Choose the limit.** It is the end of the sealed segments, or lower if the caller keeps newer records, as for a
//!    holding cursor. Records from the limit on are not removed, and don't cause the removal of others.
//! 2. **Map the keys** (`key_map`). The records from `clean_to` to the limit are read, and the newest offset of each
//!    key is noted. Earlier passes have dealt with the records before `clean_to`. If the map fills up, the limit is
//!    lowered to that record, and the next pass continues there.
//! 3. **Plan** (`plan`). The segments that begin below the limit are divided into groups of neighbours.
//! 4. **Write a pack for each group** (`new_pack`), into a temporary file. A record is left out if the map has a newer
//!    offset for its key, if it is a delete marker below `purge_to`, or if the cluster has truncated it. If the inputs
//!    are larger than the free space, a dry run first measures the pack. A group whose pack doesn't fit is skipped, and
//!    tried again if other groups have freed space.
//! 5. **Swap.** The log renames the pack over its first input, and removes the other inputs.
//!
//! ```text
//!          purged_to   purge_to    clean_to            limit             next offset
//!              |          |           |                  |                    |
//! offsets  ----+----------+-----------+------------------+--------------------+-->
//!          [ one record for each key ][ mapped in step 2 ][ left as they are ]
//! ```
//!
//! - `compacted_to`, in each pack's head, is the limit of the pass that wrote the pack. `clean_to` is the lowest of
//!   these, or the start of the first plain segment if that is lower.
//! - `aging`, also in the head, is a stopwatch for delete markers. It holds an earlier `clean_to` and the time of that
//!   pass. The markers below that offset have been the only records of their keys since then. Once that is longer ago
//!   than `retain_deletes`, the offset becomes `purge_to`, and the stopwatch starts again at the current `clean_to`.
//! - `purged_to` is the offset after the last marker that was actually purged. A copy of the log needs it to know
//!   whether it has missed a delete.
//!
//! `service/logs/packer.rs` says when a server runs a pass, and how that interacts with retention, a full disk and
//! holds.

pub(in crate::log) mod control;
mod key_map;
pub(in crate::log) mod new_pack;
pub(in crate::log) mod options;
pub(in crate::log) mod pass;
mod plan;
