//! Prints the results for a server: with one client, with many, and for comparison the time that this machine's disk
//! takes to sync.

use std::io::{self, Write};

use serde::Serialize;

use super::target::{ServerBench, Service};
use crate::cli::commands::bench::report::{Statistics, print_row};
use crate::cli::commands::bench::workload::Measurement;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::output::{binary_bytes, counted, print_json};

/// Everything about one run.
pub(super) struct ServerReport<'a> {
    pub(super) bench: &'a ServerBench<'a>,
    pub(super) one: Measurement,
    pub(super) many: Measurement,
    pub(super) fdatasync: Option<Measurement>,
    /// The directory in which `fdatasync` was measured.
    pub(super) dir: Option<String>,
}

impl ServerReport<'_> {
    pub(super) fn print(&self, context: &Context, out: &mut impl Write) -> io::Result<()> {
        if context.is_json() { print_json(out, &self.document()) } else { self.print_text(out) }
    }

    fn print_text(&self, out: &mut impl Write) -> io::Result<()> {
        let (name, protocol, address) = self.names();
        writeln!(
            out,
            "{name}: {}{}, one a call; {protocol} at {address}\n",
            counted(self.many.n_records, "record"),
            self.record_bytes()
                .map(|bytes| format!(" of {}", binary_bytes(bytes)))
                .unwrap_or_default(),
        )?;
        writeln!(
            out,
            "{name:<12}{:>12}{:>10}{:>10}{:>10}{:>10}",
            "records/s", "MB/s", "p50", "p99", "p99.9"
        )?;
        print_row("1 client", &self.one, out)?;
        print_row(&counted(self.bench.n_clients, "client"), &self.many, out)?;
        writeln!(out, "{:<12}{:>12.2}", "ratio", self.ratio())?;
        if let (Some(fdatasync), Some(dir)) = (&self.fdatasync, &self.dir) {
            print_row("fdatasync", fdatasync, out)?;
            writeln!(
                out,
                "fdatasync is one thread that syncs each record to a plain file of this machine, in {dir}"
            )?;
        }
        out.flush()
    }

    /// The size of a record. `None` for reads, because the records of a server may have any size.
    fn record_bytes(&self) -> Option<u64> {
        let is_read = matches!(self.bench.service, Service::Consume(_));
        (!is_read).then_some(self.bench.record_bytes)
    }

    fn ratio(&self) -> f64 {
        self.many.records_per_second() / self.one.records_per_second().max(1e-9)
    }

    const fn names(&self) -> (&'static str, &'static str, &str) {
        match self.bench.service {
            Service::Produce(address) => ("append", "gRPC", address),
            Service::Consume(address) => ("read", "gRPC", address),
            Service::Post(address) => ("append", "HTTP", address),
        }
    }

    fn document(&self) -> ServerBenchDocument<'_> {
        let (bench, protocol, server) = self.names();
        ServerBenchDocument {
            bench,
            protocol,
            server,
            records: self.many.n_records,
            record_bytes: self.record_bytes(),
            clients: self.bench.n_clients,
            one_client: Statistics::of(&self.one),
            many_clients: Statistics::of(&self.many),
            ratio: self.ratio(),
            fdatasync: self.fdatasync.as_ref().map(Statistics::of),
            dir: self.dir.as_deref(),
        }
    }
}

#[derive(Serialize)]
struct ServerBenchDocument<'a> {
    bench: &'a str,
    protocol: &'a str,
    server: &'a str,
    records: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    record_bytes: Option<u64>,
    clients: u64,
    one_client: Statistics,
    many_clients: Statistics,
    ratio: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    fdatasync: Option<Statistics>,
    #[serde(skip_serializing_if = "Option::is_none")]
    dir: Option<&'a str>,
}
