//! `bench --server` and `--http`: measures a server with one client, then with many at once. Each call has one record,
//! and the server acknowledges an append as its fsync policy allows.

mod caller;
mod http;
mod reach;
mod report;
pub(super) mod target;

use std::io::Write;

use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::caller::{Caller, Callers};
use self::report::ServerReport;
use self::target::{ServerBench, Service};
use super::floor;
use super::scratch_dir;
use super::workload::{Measurement, StopFlag, Workload};
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::error::StableCode;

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
        let runtime = Runtime::new().map_err(|error| {
            Failure::new(StableCode::Io, format!("can't start the runtime: {error}"))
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
                        Err(Failure::new(StableCode::Internal, error.to_string()).into())
                    }
                };
            }
            () = pause => stop.check()?,
        }
    }
}
