//! A backup in an S3 bucket: the requests, and all that needs no server. `log::copies::bucket` has the formats of the
//! objects, and `service/bucket` the server's part.
//!
//! - `url`, `store`, `s3`: where a bucket is, the four requests that are used, and their implementation
//! - `memory`: a store in memory that fails on request, for tests
//! - `client`: those requests for roots, manifests and packs
//! - `takeover`, `lost_root`: what a takeover checks first, and how it writes a lost root again
//! - `pending_download`, `manifest_cache`, `piece_cache`, `piece_file`: downloads for reads of evicted records
//! - `sweep`: deletes what no manifest needs
//! - `states`: chooses the manifest to restore
//! - `download`, `restore`, `verify`: read a whole backup
//!
//! Invariant: only the root is ever replaced, by compare-and-swap. All other objects are immutable, and no name is used
//! twice.

mod client;
mod download;
mod lost_root;
mod manifest_cache;
#[cfg(any(test, feature = "simulation"))]
#[cfg_attr(not(feature = "simulation"), allow(unreachable_pub, reason = "a simulation exports it"))]
pub(crate) mod memory;
mod pending_download;
mod piece_cache;
mod piece_file;
mod restore;
mod s3;
mod states;
mod store;
pub(crate) mod sweep;
mod takeover;
mod url;
pub(crate) mod verify;

pub(crate) use client::{Bucket, VersionedRoot};
pub(crate) use download::state_times;
pub(crate) use manifest_cache::ManifestCache;
pub(crate) use pending_download::PendingDownload;
pub(crate) use piece_cache::PieceCache;
pub(crate) use piece_file::{PieceFile, ReadPattern};
pub(crate) use restore::{Restore, Scope};
pub(crate) use sweep::{find_missing, sweep};
pub(crate) use takeover::{preview_going_back, preview_takeover};
pub(crate) use url::BucketUrl;
pub(crate) use verify::{Verified, verify};

#[cfg(test)]
mod tests;
