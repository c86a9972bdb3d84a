//! `proglog bench`: measures the log on the user's own disk and compares it with a plain file, or measures a server
//! with one client and with many.

mod append;
mod floor;
mod read;
mod report;
mod scratch_dir;
#[cfg(feature = "program")]
mod server;
mod workload;

use std::io::Write;

use clap::{Args, Subcommand};

use self::append::AppendBenchArgs;
use self::read::ReadBenchArgs;
use self::report::BenchReport;
#[cfg(feature = "program")]
use self::server::caller::{ServerBench, Service};
use self::workload::{StopFlag, Workload};
use crate::cli::parsing::log_target::LogTarget;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::system::signals::stop_flag;
use crate::log::SyncPolicy;

const DETAILS: &str = "\
Works in a directory of its own, next to the log directory (in it, if it isn't a log), and removes it
afterwards. No existing log is touched.

With --server or --http it calls a server instead, once for each record: first from one client, with a
tenth of the records, then from many. What is appended stays in the server's log. With several servers,
as in --server a:8400,b:8400, the clients are spread over those that can be reached. The servers
have to accept clients without TLS and without a login. A variable or a configuration file alone
doesn't make it call a server.

Examples:
  proglog bench append
  proglog bench append --threads 16 --size 100B
  proglog bench append --fsync never --batch 100 --records 1000000
  proglog --dir /mnt/disk bench read --bytes 4GiB
  proglog bench append --server localhost:8400
  proglog bench append --http localhost:8080 --clients 16";

/// Measure this disk: the log compared with a plain file
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct BenchArgs {
    #[command(subcommand)]
    command: BenchCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum BenchCommand {
    Append(AppendBenchArgs),
    Read(ReadBenchArgs),
}

impl BenchArgs {
    /// Removes the servers other than `target`, which environment or configuration file name.
    pub(crate) fn choose(&mut self, target: LogTarget) {
        let calls = match &mut self.command {
            BenchCommand::Append(args) => {
                if matches!(target, LogTarget::Directory | LogTarget::Server) {
                    args.http.http = None;
                }
                &mut args.calls
            }
            BenchCommand::Read(args) => &mut args.calls,
        };
        if target == LogTarget::Directory {
            calls.server = None;
        }
    }

    pub(crate) const fn has_server(&self) -> bool {
        match &self.command {
            BenchCommand::Append(args) => args.calls.server.is_some() || args.http.http.is_some(),
            BenchCommand::Read(args) => args.calls.server.is_some(),
        }
    }
}

#[cfg(feature = "program")]
impl BenchArgs {
    /// The benchmark of a server, if one is named.
    fn of_server(&self) -> Option<ServerBench<'_>> {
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
        let service = service?;
        let n_clients = calls.clients;
        let n_records = size.n_records(default_records).max(n_clients);
        Some(ServerBench { service, n_clients, n_records, record_bytes: size.size })
    }
}

/// Runs the benchmark and prints its results.
pub(crate) fn run(
    args: BenchArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let stopping = stop_flag()?;
    let stop = StopFlag(&stopping);
    #[cfg(feature = "program")]
    if let Some(bench) = args.of_server() {
        return bench.run(context, stop, out);
    }

    let workload = match &args.command {
        BenchCommand::Append(args) => args.size.workload(append::DEFAULT_RECORDS, args.batch)?,
        BenchCommand::Read(args) => {
            args.size.workload(read::DEFAULT_RECORDS, read::STEP_RECORDS)?
        }
    };

    let place = scratch_dir::place(&context.dir);
    let scratch = scratch_dir::create(place)?;
    let dir = scratch.path();
    let (bench, fsync, results) = match &args.command {
        BenchCommand::Append(args) => {
            let fsync = policy_word(args.log.fsync);
            (append::TITLE, Some(fsync), append::run(args, &workload, dir, stop)?)
        }
        BenchCommand::Read(_) => ("read", None, read::run(&workload, dir, stop)?),
    };

    let dir = place.display().to_string();
    scratch_dir::remove(scratch);
    let Workload { n_records: records, record_bytes, batch, threads } = workload;
    let batch = fsync.map(|_| batch);
    let report = BenchReport { bench, records, record_bytes, batch, threads, fsync, dir, results };
    report.print(context, out)?;
    Ok(Exit::Done)
}

const fn policy_word(policy: SyncPolicy) -> &'static str {
    match policy {
        SyncPolicy::Always => "always",
        SyncPolicy::Interval(_) => "interval",
        SyncPolicy::Never => "never",
    }
}
