//! Tests of the log as a library, from outside: its formats, its promises, and what crashes leave.
//!
//! Reading and writing
//! - `api`: what each call promises, and what it rejects
//! - `model`: random operations, compared with a plain vector
//! - `many_segments`: more segments than open files, and segments that are removed while they are read
//! - `long_scans`: a scan that is long enough for helper threads
//! - `tail_truncation`: the newest records are truncated while other calls are running
//! - `batches`: a batch is in the log as a whole or not at all
//! - `committed`: what users see while consensus decides, and syncs on demand
//! - `preallocation`: the zeros that are written ahead of the records
//! - `packs`: compression and compaction, with crashes, damage and readers
//! - `packer_pairs`: a server's packer, retention, disk watermarks and holds, each beside each other one
//!
//! Formats and damage
//! - `format`: every byte of a log, compared with golden files and an independent encoder
//! - `go_original`: directories that the Go original wrote, whole and crashed
//! - `corruption`: flipped bits, cut files and lost indexes
//! - `repair`: what is repaired, and what only with consent
//!
//! Failures
//! - `faults`: failing calls and full disks
//! - `power_cuts`: the power fails before each call
//! - `log_set`: named logs and cursors under power cuts and races
//! - `producers`: retries after power cuts and failed syncs
//! - `saved_producers`: which saved producer tables count after a crash, a restore or a repair
//! - `resume`: appends continue after a full disk without opening the log again
//! - `crash`: the program is killed while it appends
//!
//! Several threads and processes
//! - `concurrency`: many threads append, and readers follow
//! - `concurrent_readers`: readers while segments are removed, a second writer, and waiting threads
//! - `lost_files`: someone deletes the segments of an open or a closed log
//! - `replaced`: another log takes the place of the one that a reader follows
//! - `machines`: two machines share a directory
//! - `for_sanitizers`: a short program in memory, for ThreadSanitizer
//!
//! Clusters
//! - `member`: the log of a cluster node, from outside, with failures and crashes at every call
//!
//! Helpers: `support` and `waiting`; frames in `stored_record`; the file systems `disk`, with `disk_call`,
//! `after_power_cut` and `gate`, and `memory`.
//!
//! The sanitizers build this suite without the feature `program`.

mod after_power_cut;
mod api;
mod batches;
mod committed;
mod concurrency;
mod concurrent_readers;
mod corruption;
mod crash;
mod disk;
#[path = "../support/disk_call.rs"]
mod disk_call;
mod faults;
mod for_sanitizers;
mod format;
mod gate;
mod go_original;
#[cfg(feature = "program")]
mod log_set;
mod long_scans;
mod lost_files;
mod machines;
mod many_segments;
mod member;
#[path = "../support/memory.rs"]
mod memory;
mod model;
#[cfg(feature = "program")]
mod packer_pairs;
mod packs;
mod power_cuts;
mod preallocation;
#[cfg(feature = "program")]
mod producers;
mod repair;
mod replaced;
mod resume;
#[cfg(feature = "program")]
mod saved_producers;
mod stored_record;
mod support;
mod tail_truncation;
#[allow(dead_code, reason = "not every test binary needs all of it")]
#[path = "../support/waiting.rs"]
mod waiting;
