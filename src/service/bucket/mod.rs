//! A server's use of its bucket: it keeps a backup there, evicts the records that the backup has, and reads those from
//! the bucket. Appends never wait for any of this.
//!
//! ```text
//! offsets     start           first local      packed_to                  end
//! disk                        |------------------ segments ---------------|
//! bucket      |--- pack ---|--- pack ---|-pack-|-- increments --|
//! ```
//!
//! The *writer* is the leader, or the standalone server. One *cycle* of the writer has these steps:
//!
//! 1. Note a *cut*, unless one is unfinished: the catalog, and then the end of each log.
//! 2. Read the root. Continue only if the server's catalog names its manifest. Otherwise the server is *fenced*.
//! 3. Upload the frames up to the cut's ends, for at most one interval.
//! 4. Upload a manifest. It gets the cut's catalog only once all logs have reached their ends, and only
//!    such a manifest can be restored.
//! 5. Add the manifest's name to the catalog. A deposed leader can't do that.
//! 6. Replace the root by compare-and-swap. This is the commit point.
//! 7. Confirm the manifest in the catalog. Only then evict and sweep.
//!
//! After any failure the next cycle begins with a new cut, and uses none of the uncommitted uploads again.
//!
//! Invariant: a catalog names a manifest only if its server has, or has evicted, all that the manifest has. So step 2
//! admits a new leader and a restarted server, and fences an older copy of the disk, without any clock.
//!
//! - `served`: the settings and the state that all parts of a server share
//! - `context`: what each step of a writer works with, and what the writer tells operators
//! - `writer`, `fencing`: when cycles run, their steps, and steps 2, 5 and 7
//! - `cut`, `upload`, `local_frames`: steps 1, 3 and 4, and the reads from the disk that they need
//! - `increments`: which increments the manifest of step 4 still needs
//! - `eviction`, `retention`: what leaves the disk, and what leaves the log
//! - `pressure`: which logs get a pack early because a disk is filling up
//! - `losses`: which objects are lost, and the check of a pack before its records are evicted
//! - `operator`: an operator's requests and the metrics; a start with another `--bucket`, or none
//! - `evicted`: reads of evicted records

mod context;
mod cut;
pub(crate) mod evicted;
mod eviction;
mod fencing;
mod increments;
mod local_frames;
mod losses;
pub(crate) mod operator;
mod pressure;
pub(crate) mod retention;
pub(crate) mod served;
mod upload;
mod writer;

#[cfg(test)]
mod tests;
