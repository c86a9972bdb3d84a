//! Tests the client of a bucket, in memory and against a scripted HTTP server.
//!
//! - `settings`: URLs, endpoints and credentials
//! - `requests`: what is sent to an S3 server, and what its responses mean
//! - `slow_links`: which transfers time out
//! - `root`: the root's compare-and-swap, and the check that a store supports it
//! - `pieces`: reads of packs through the cache
//! - `sweep`: what is deleted, and what is reported as missing
//!
//! Helper: a `responder` on loopback.

mod pieces;
mod requests;
mod responder;
mod root;
mod settings;
mod slow_links;
mod sweep;
