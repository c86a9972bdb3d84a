//! The library's interface.
//!
//! - `calls`: what each call promises
//! - `embedding`: the examples of docs/embedding.md, and the short forms of calls
//! - `limits`: what is rejected, and what still works at the limits of sizes, offsets and names

mod calls;
mod embedding;
mod limits;
