//! `bench --server` and `--http`: measures a server with one client, then with many at once. Each call has one record,
//! and the server answers an append once the record has its durability.

mod caller;
mod http;
mod reach;
mod report;

use std::io::Write;

use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::caller::{Caller, Callers};
use self::report::ServerReport;
use super::scratch_dir::ScratchDir;
use super::workload::{Measurement, StopFlag, Workload};
use super::{BenchArgs, BenchCommand, append, floor, read};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;

/// The number of records that are synced one by one on this machine, for comparison.
const FLOOR_RECORDS: u64 = 500;

/// The call that is measured, and the server's address, or those of several servers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Service<'a> {
    /// gRPC's `Produce`.
    Produce(&'a str),
    /// gRPC's `Consume`, at random offsets.
    Consume(&'a str),
    /// HTTP's `POST /v1/records`.
    Post(&'a str),
}

impl Service<'_> {
    const fn addresses(&self) -> &str {
        match self {
            Service::Produce(addresses)
            | Service::Consume(addresses)
            | Service::Post(addresses) => addresses,
        }
    }
}

/// A benchmark of a server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerBench<'a> {
    pub(crate) service: Service<'a>,
    pub(crate) n_clients: u64,
    /// The number of records of all clients together.
    pub(crate) n_records: u64,
    pub(crate) record_bytes: u64,
}

impl BenchArgs {
    /// The benchmark of a server, if one is named.
    pub(super) fn of_server(&self) -> Option<ServerBench<'_>> {
        let (size, calls, service, default_records) = match &self.command {
            BenchCommand::Append(args) => {
                let grpc = args.calls.server.as_deref().map(Service::Produce);
                let service = args.http.http.as_deref().map(Service::Post).or(grpc);
                (&args.size, &args.calls, service, append::DEFAULT_RECORDS)
            }
            BenchCommand::Read(args) => {
                let service = args.calls.server.as_deref().map(Service::Consume);
                (&args.size, &args.calls, service, read::DEFAULT_RECORDS)
            }
        };
        let (service, n_clients) = (service?, calls.clients);
        let n_records = size.n_records(default_records).max(n_clients);
        Some(ServerBench { service, n_clients, n_records, record_bytes: size.size })
    }
}

impl ServerBench<'_> {
    /// Measures the server, and prints the figures.
    pub(crate) fn run(
        &self,
        context: &Context,
        stop: StopFlag<'_>,
        out: &mut impl Write,
    ) -> anyhow::Result<Exit> {
        let runtime = Runtime::new().map_err(|error| {
            Failure::new(Exit::Failed, "io", format!("can't start the runtime: {error}"))
        })?;
        let one = self.workload(1, self.n_records.div_ceil(10));
        let many = self.workload(self.n_clients, self.n_records);
        let callers = runtime.block_on(async {
            let servers = reach::reachable(self.service, context).await?;
            Callers::connect(self.service, servers, &many).await
        })?;
        let one = runtime.block_on(measure(&callers, &one, stop))?;
        let many = runtime.block_on(measure(&callers, &many, stop))?;
        let (fdatasync, dir) = if matches!(self.service, Service::Consume(_)) {
            (None, None)
        } else {
            let (measured, dir) = self.fdatasync(context, stop)?;
            (Some(measured), Some(dir))
        };
        ServerReport { bench: self, one, many, fdatasync, dir }.print(context, out)?;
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
        let scratch = ScratchDir::create(&context.dir)?;
        let workload = self.workload(1, FLOOR_RECORDS.min(self.n_records));
        let measured = floor::append(&scratch.path().join("floor"), &workload, true, stop)?;
        let dir = scratch.path().parent().unwrap_or(scratch.path()).display().to_string();
        Ok((measured, dir))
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
        all.n_records += measured.n_records;
        all.bytes += measured.bytes;
        all.latencies.merge(&measured.latencies);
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
        let pause = tokio::time::sleep(std::time::Duration::from_millis(100));
        tokio::select! {
            joined = running.join_next() => {
                return match joined {
                    None => Ok(None),
                    Some(Ok(measured)) => measured.map(Some),
                    Some(Err(error)) => {
                        Err(Failure::new(Exit::Failed, "internal", error.to_string()).into())
                    }
                };
            }
            () = pause => stop.check()?,
        }
    }
}
