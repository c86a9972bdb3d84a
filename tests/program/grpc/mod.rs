//! The gRPC interface, called by clients that are generated from its messages.
//!
//! - `produce`: single appends and reads, and what is rejected
//! - `streams`: streams of single records, both ways
//! - `batches`: many records a message: bounds, ends, and damage
//! - `tailing_readers`: a thousand of them, each of which sees every record once and in order
//! - `full_disk`: a disk that is nearly full, and records that are removed while they are read
//! - `limits` and `idle_connections`: what one connection may have, and for how long
//! - `misbehaving_clients` and `floods`: broken rules and floods of frames cost the others nothing
//! - `short_messages`: any number of them meets flow control
//! - `health`: health checks, reflection and compression
//!
//! `support` has the server and its client.

mod batches;
mod floods;
mod full_disk;
mod health;
mod idle_connections;
mod limits;
mod misbehaving_clients;
mod produce;
mod short_messages;
mod streams;
mod support;
mod tailing_readers;
