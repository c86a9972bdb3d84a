//! The library's interface.
//!
//! - `calls`: what each call promises
//! - `limits`: what is rejected, and what still works at the limits of sizes, offsets and names

mod calls;
mod limits;
