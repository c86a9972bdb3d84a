//! Failing calls, on the simulated disk of `disk`.
//!
//! - `every_call`: each call of a program fails in turn, or the disk is full from there on
//! - `interrupted`: calls that are interrupted, do only a part of the work, or fail to read
//! - `single`: one call fails, and what follows has to continue

pub(crate) mod every_call;
mod interrupted;
mod single;
