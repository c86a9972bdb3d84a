//! Tests the objects of a bucket as bytes.
//!
//! - `golden`: the bytes, and what damage and newer versions make of them
//! - `keys`, `root`, `manifest`, `packs`: the rules of each kind

mod golden;
mod keys;
mod manifest;
mod packs;
mod root;
