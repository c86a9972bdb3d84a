//! Tests of the client, against batches that were recorded from Apache Kafka.
//!
//! - `recorded`: the recordings
//! - `batches`: decoding them, whole and damaged
//! - `cluster`: a scripted cluster that serves them
//! - `calls`: the client against that cluster
//! - `config`: properties files

mod batches;
mod calls;
mod cluster;
mod config;
mod recorded;
