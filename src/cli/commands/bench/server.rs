//! `bench --server` and `--http`: measures a server with one client, then with many at once. Each call has one record,
//! and the server acknowledges an append as its fsync policy allows.

pub(super) mod caller;
mod http;

use std::io::{self, Write};
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use serde::Serialize;
use tokio::runtime::Runtime;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, timeout_at};

use self::caller::{Caller, Callers, ServerBench, Service};
use super::workload::{Measurement, StopFlag, Workload};
use super::{floor, scratch_dir};
use crate::cli::commands::bench::report::{print_head, print_row};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::{Failure, failed};
use crate::cli::reporting::output::{binary_bytes, counted, print_json};
use crate::error::StableCode;
use http::Poster;

/// The number of records that are synced one by one on this machine, for comparison.
const FLOOR_RECORDS: u64 = 500;

impl ServerBench<'_> {
    /// Measures the server, and prints the results.
    pub(crate) fn run(
        &self,
        context: &Context,
        stop: StopFlag<'_>,
        out: &mut impl Write,
    ) -> anyhow::Result<Exit> {
        let runtime = Runtime::new().map_err(|error| failed("start the runtime", &error))?;
        let one = self.workload(1, self.n_records.div_ceil(10));
        let many = self.workload(self.n_clients, self.n_records);
        let callers = runtime.block_on(async {
            let servers = reachable(self.service, context).await?;
            Callers::connect(self.service, servers, &many).await
        })?;
        let one = runtime.block_on(measure(&callers, &one, stop))?;
        let many = runtime.block_on(measure(&callers, &many, stop))?;
        let (bench, protocol) = match self.service {
            Service::Produce(_) => ("append", "gRPC"),
            Service::Consume(_) => ("read", "gRPC"),
            Service::Post(_) => ("append", "HTTP"),
        };
        let appends = !matches!(self.service, Service::Consume(_));
        let (fdatasync, dir) = appends.then(|| self.fdatasync(context, stop)).transpose()?.unzip();
        let report = ServerReport {
            bench,
            protocol,
            server: self.service.addresses(),
            records: many.n_records,
            record_bytes: appends.then_some(self.record_bytes),
            clients: self.n_clients,
            ratio: many.ratio_to(&one),
            one_client: one,
            many_clients: many,
            fdatasync,
            dir,
        };
        report.print(context, out)?;
        Ok(Exit::Done)
    }

    const fn workload(&self, clients: u64, n_records: u64) -> Workload {
        Workload { n_records, record_bytes: self.record_bytes, batch: 1, threads: clients }
    }

    /// Measures how long this machine's own disk takes to sync single records, and returns its directory, too.
    fn fdatasync(
        &self,
        context: &Context,
        stop: StopFlag<'_>,
    ) -> anyhow::Result<(Measurement, String)> {
        let place = scratch_dir::place(&context.dir);
        let scratch = scratch_dir::create(place)?;
        let workload = self.workload(1, FLOOR_RECORDS.min(self.n_records));
        let measured = floor::append(&scratch.path().join("floor"), &workload, true, stop)?;
        scratch_dir::remove(scratch);
        Ok((measured, place.display().to_string()))
    }
}

/// Runs all clients at once. Each makes its calls one after the other.
async fn measure(
    callers: &Callers,
    workload: &Workload,
    stop: StopFlag<'_>,
) -> anyhow::Result<Measurement> {
    let mut clients = Vec::new();
    for client in 0..workload.threads {
        let share = workload.share_of(client);
        clients.push((callers.caller(client).await?, share.end - share.start));
    }
    let started = Instant::now();
    let mut running: JoinSet<anyhow::Result<Measurement>> = JoinSet::new();
    for (caller, n_calls) in clients {
        running.spawn(call(caller, n_calls));
    }
    let mut all = Measurement::default();
    while let Some(measured) = next(&mut running, stop).await? {
        all.merge(&measured);
    }
    all.elapsed = started.elapsed();
    Ok(all)
}

async fn call(mut caller: Caller, n_calls: u64) -> anyhow::Result<Measurement> {
    let mut measured = Measurement { n_records: n_calls, ..Measurement::default() };
    let mut before = Instant::now();
    for _ in 0..n_calls {
        measured.bytes += caller.call().await? as u64;
        let now = Instant::now();
        measured.latencies.record(now - before);
        before = now;
    }
    Ok(measured)
}

/// Waits for the next client that is done, and checks several times a second whether to stop.
async fn next(
    running: &mut JoinSet<anyhow::Result<Measurement>>,
    stop: StopFlag<'_>,
) -> anyhow::Result<Option<Measurement>> {
    loop {
        let pause = tokio::time::sleep(Duration::from_millis(100));
        tokio::select! {
            joined = running.join_next() => {
                let panicked = |error: JoinError| Failure::new(StableCode::Internal, error.to_string());
                return joined.transpose().map_err(panicked)?.transpose();
            }
            () = pause => stop.check()?,
        }
    }
}

/// How long the other servers may take once the first has responded.
const MAX_DELAY: Duration = Duration::from_secs(1);

/// The addresses of the servers that respond, over which the clients are spread. The others are named in notes.
async fn reachable(service: Service<'_>, context: &Context) -> Result<Vec<String>, Failure> {
    let all: Vec<&str> = service.addresses().split(',').map(str::trim).collect();
    if let [only] = all[..] {
        // A single address isn't probed: the benchmark's first client reports a failure in more detail.
        return Ok(vec![only.to_owned()]);
    }
    let mut servers = Vec::new();
    for (address, reached) in all.iter().zip(reach_all(service, &all).await) {
        match reached {
            Ok(()) => servers.push((*address).to_owned()),
            Err(reason) => context.note(&format!("{address} is left out: {reason}")),
        }
    }
    if servers.is_empty() {
        let message = format!("none of {} can be reached", service.addresses());
        return Err(Failure::new(StableCode::Unavailable, message));
    }
    Ok(servers)
}

async fn reach_all(service: Service<'_>, all: &[&str]) -> Vec<Result<(), String>> {
    let reach = async |(place, address): (usize, &&str)| match service {
        Service::Post(_) => (place, Poster::connect(address, Bytes::new()).await.map(drop)),
        _ => (place, caller::connect(address).await.map(drop)),
    };
    let mut attempts: FuturesUnordered<_> = all.iter().enumerate().map(&reach).collect();
    let mut results = vec![Err("it doesn't respond".to_owned()); all.len()];
    let mut deadline = None;
    loop {
        let next = match deadline {
            Some(deadline) => timeout_at(deadline, attempts.next()).await.unwrap_or_default(),
            None => attempts.next().await,
        };
        let Some((place, reached)) = next else { return results };
        if reached.is_ok() {
            deadline.get_or_insert(Instant::now() + MAX_DELAY);
        }
        results[place] = reached.map_err(|failure| failure.message);
    }
}

/// The results with one client, with many, and for comparison the time that this machine's disk takes to sync.
#[derive(Serialize)]
struct ServerReport<'a> {
    bench: &'a str,
    protocol: &'a str,
    server: &'a str,
    records: u64,
    /// `None` for reads, because the records of a server may have any size.
    #[serde(skip_serializing_if = "Option::is_none")]
    record_bytes: Option<u64>,
    clients: u64,
    one_client: Measurement,
    many_clients: Measurement,
    ratio: f64,
    #[serde(skip_serializing_if = "Option::is_none")]
    fdatasync: Option<Measurement>,
    /// The directory in which `fdatasync` was measured.
    #[serde(skip_serializing_if = "Option::is_none")]
    dir: Option<String>,
}

impl ServerReport<'_> {
    fn print(&self, context: &Context, out: &mut impl Write) -> io::Result<()> {
        if context.is_json() {
            return print_json(out, self);
        }
        let ServerReport { bench, protocol, server, .. } = self;
        let records = counted(self.records, "record");
        let size = self.record_bytes.map(|bytes| format!(" of {}", binary_bytes(bytes)));
        let size = size.unwrap_or_default();
        writeln!(out, "{bench}: {records}{size}, one a call; {protocol} at {server}")?;
        print_head(bench, out)?;
        print_row("1 client", &self.one_client, out)?;
        print_row(&counted(self.clients, "client"), &self.many_clients, out)?;
        writeln!(out, "{:<12}{:>12.2}", "ratio", self.ratio)?;
        if let (Some(fdatasync), Some(dir)) = (&self.fdatasync, &self.dir) {
            print_row("fdatasync", fdatasync, out)?;
            writeln!(
                out,
                "fdatasync is one thread that syncs each record to a plain file of this machine, in {dir}"
            )?;
        }
        out.flush()
    }
}
