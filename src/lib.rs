//! A commit log: appends records to a directory, returns them by offset, and proves that they are what was written.
//!
//! To embed a log, [`log`] is all you need:
//!
//! ```
//! use proglog::log::{Append, Log, NewRecord};
//!
//! # let scratch = tempfile::tempdir()?;
//! # let directory = scratch.path().join("events");
//! let log = Log::open_default(directory)?;
//!
//! // The record is durable when this returns.
//! let offset = log.append_value("hello")?;
//! assert_eq!(log.read(offset)?.value, b"hello");
//!
//! // The log gets both records, or none of them.
//! let records = [NewRecord::new(b"placed"), NewRecord::new(b"paid")];
//! log.append(&Append::new(&records))?;
//!
//! for record in log.records(log.lowest_offset())? {
//!     let record = record?;
//!     println!("{}: {} bytes", record.offset, record.value.len());
//! }
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! One [`Log`](log::Log) writes to a directory, from any number of threads; a [`LogReader`](log::LogReader) in another
//! process reads at the same time. The result of an append names the [`Durability`](log::Durability) that it has.
//!
//! # Features
//!
//! | feature | what it adds |
//! | --- | --- |
//! | none (`default-features = false`) | [`log`] |
//! | `zstd` | compression of sealed segments, with the C library of zstd; part of `directory` and `program` |
//! | `directory` | the program `proglog` for logs in a directory, without server and client, which builds in a fraction of the time |
//! | `program`, the default | the whole program `proglog`, and [`client`] with the types of [`service`] and [`security`] that it takes |
//!
//! Every build can read, verify, repair and compact a compressed log. Without the feature `zstd` it decodes with the
//! Rust crate `ruzstd`, and ignores [`PackOptions::compress`](log::PackOptions::compress). The segments that it
//! compacts are then stored uncompressed, until a build with the feature compresses them again.
//!
//! `text`, `fuzzing`, `shuttle` and `simulation` are for the project's own tests and promise nothing.
//!
//! To append to the log of a server, start at [`client`]. To run a server, start the program with `proglog serve`.

// Clippy exceeds the default limit of 128 on this crate's deeply nested types.
#![recursion_limit = "256"]
// The default build still reports unused code.
#![cfg_attr(
    not(feature = "program"),
    allow(
        dead_code,
        unused_imports,
        unreachable_pub,
        reason = "only a server or a client uses some of the code"
    )
)]

// The simulated disk of the integration tests serves unit tests, too.
#[cfg(test)]
extern crate self as proglog;

#[cfg(feature = "directory")]
mod backup;
#[cfg(feature = "program")]
mod bucket;
#[cfg(feature = "directory")]
#[doc(hidden)]
#[allow(rustdoc::bare_urls, reason = "its comments are help texts for a terminal")]
pub mod cli;
#[cfg(feature = "program")]
pub mod client;
#[cfg(feature = "program")]
mod cluster;
#[cfg(feature = "program")]
mod decoding;
mod error;
#[cfg(any(all(test, feature = "text"), feature = "fuzzing"))]
#[path = "../fuzz/properties/mod.rs"]
mod fuzzing;
#[cfg_attr(
    feature = "shuttle",
    allow(dead_code, unused_imports, reason = "some of it is for servers")
)]
mod locks;
pub mod log;
#[cfg(feature = "program")]
mod net;
#[cfg_attr(feature = "shuttle", allow(dead_code, reason = "the scheduler replaces the futex"))]
mod platform;
#[cfg(feature = "text")]
mod records;
#[cfg(feature = "program")]
mod registry;
#[cfg(feature = "directory")]
mod retention;
#[cfg(feature = "program")]
pub mod security;
#[cfg(feature = "program")]
mod server;
#[cfg(feature = "program")]
pub mod service;
#[cfg(feature = "program")]
mod standalone;
#[cfg(feature = "program")]
mod telemetry;
#[doc(hidden)]
pub mod testing;
#[cfg(feature = "text")]
mod text;
#[cfg(feature = "text")]
mod text_file;
#[cfg(feature = "program")]
mod wire;
#[cfg(any(feature = "program", feature = "fuzzing"))]
mod zstd;
