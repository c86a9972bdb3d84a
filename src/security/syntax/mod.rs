//! The text formats of password authentication, without cryptography and I/O, so that the fuzzer can build them alone.
//!
//! - `credential`: what a server stores in place of a password
//! - `users_file`: the file that has the credentials of each user
//! - `scram`: the messages of a SCRAM exchange

pub(crate) mod credential;
pub(crate) mod scram;
pub(crate) mod users_file;
