//! `proglog pack`: compresses and compacts the logs of a directory now, as a server does in the background.

use std::io::{self, Write};
use std::ops::ControlFlow;
use std::time::Duration;

use clap::Args;
use serde_json::json;

use crate::cli::parsing::log_args::PackingArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{binary_bytes, counted};
use crate::cli::reporting::place::Place;
use crate::cli::reporting::retention_notes::note_fast_codecs;
use crate::cli::reporting::suggestions::fill_name;
use crate::cli::reporting::{progress, recovery_notes};
use crate::cli::system::{log_dir, named_log};
use crate::log::{
    Catalog, CatalogReader, Log, LogChoice, LogConfig, LogEntry, LogError, LogName, LogSet,
    PackOptions, Packed,
};
use crate::text::time::now_us;

const DETAILS: &str = "\
Packs each named log by its settings, and with --compress also the default log; with --log, only that
log or topic. A topic without a setting is compressed if its Kafka producers compress. The newest records
are packed, too, unless a cursor holds them or --compact-min-lag keeps them. It can be interrupted at any
time. A server packs its logs by itself, and so does a cluster's node. If packing fails for one log, the
others are still packed.

For a server with --retain-bytes or --compress, give --compress. Batches of lz4 and snappy otherwise stay
whole, and a size limit then keeps fewer records.

Examples:
  proglog pack --compress
  proglog logs set prices --compact --yes && proglog pack --log prices";

/// Compress and compact the logs of a directory
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct PackArgs {
    #[command(flatten)]
    packing: PackingArgs,

    /// The log that `--log` names, which may be the default one.
    #[arg(skip)]
    pub(crate) only: Option<LogChoice>,
}

/// A log's size in bytes before and after packing, and the number of records removed.
struct Savings {
    before: u64,
    after: u64,
    n_removed: u64,
}

/// Runs the passes of a log.
struct Packer<'a> {
    /// Other processes may set cursors meanwhile, so the catalog is read again for each pass, and during it.
    catalog: &'a CatalogReader,
    flags: &'a PackingArgs,
    context: &'a Context,
}

/// Packs log after log, and prints a line for each. The exit code is that of the first log that fails.
pub(crate) fn run(
    args: &PackArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    // Locking would create a directory that doesn't exist.
    let (reader, _) = named_log::find(&context.root, &context.log)?;
    if reader.load()?.n_named() == 0 && !log_dir::is_log(&context.root) {
        return Err(log_dir::failure(&context.root).into());
    }
    log_dir::check_complete(&context.root)?;
    let logs = LogSet::open(&context.root, LogConfig::default()).map_err(advise)?;

    let packer = Packer { catalog: &reader, flags: &args.packing, context };
    let catalog = logs.list()?;
    let options = |log: &LogEntry| packer.options(&catalog, log);
    let chosen = catalog
        .logs()
        .filter(|log| args.only.as_ref().is_none_or(|only| only.covers(&log.name)))
        .filter(|log| options(log).compress || options(log).compact);
    let (default, named): (Vec<_>, Vec<_>) = chosen.partition(|log| log.name.is_default());
    if default.is_empty() && named.is_empty() {
        let hint = "add --compress, or choose a log's settings: `proglog logs set NAME --compact --compress`";
        let name = args.only.as_ref().filter(|only| !only.log.is_default());
        let hint = fill_name(hint, &name.map_or("NAME".to_owned(), LogChoice::to_string));
        return Err(Failure::usage("no log is to be compressed or compacted").hint(hint).into());
    }

    note_fast_codecs(&catalog, named.iter().copied(), args.packing.compress, context);
    let mut exits = Vec::new();
    for entry in named {
        let packed = logs.get_unsettled(&entry.name).and_then(|it| packer.pack(&it, &entry.name));
        exits.push(report(&entry.name, packed, context, out)?);
    }

    // The default log takes the same lock.
    drop(logs);
    for entry in default.into_iter().filter(|_| log_dir::is_log(&context.root)) {
        let log = Log::open(&context.root, LogConfig::default());
        let packed = log.and_then(|it| packer.pack(&it, &entry.name));
        exits.push(report(&entry.name, packed, context, out)?);
    }
    Ok(exits.into_iter().find(|exit| *exit != Exit::Done).unwrap_or(Exit::Done))
}

fn advise(error: LogError) -> Failure {
    let hint = match error {
        LogError::ClusterMember { .. } => "a node packs its logs by itself, while it runs",
        LogError::InUse { .. } => {
            "a server packs its logs by itself; wait until any other writer ends"
        }
        _ => return error.into(),
    };
    Failure::from(error).hint(hint)
}

/// Prints the result of one log. The hint of a failure names that log.
fn report(
    name: &LogName,
    packed: Result<Savings, LogError>,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<Exit> {
    let Savings { before, after, n_removed } = match packed.map_err(advise) {
        Ok(savings) => savings,
        Err(mut failure) => {
            failure.message = format!("{name} isn't packed: {}", failure.message);
            return Ok(context.of_log(name).report(failure.field("log", name.as_str())));
        }
    };
    let name = name.as_str();
    let removed = counted(n_removed, "record");
    let sentence =
        format!("{name}: {} to {}, {removed} removed", binary_bytes(before), binary_bytes(after));
    let document =
        json!({"log": name, "bytes_before": before, "bytes_after": after, "removed": n_removed});
    Place::directory(&context.root).print_result(out, context.output, &sentence, &document)?;
    Ok(Exit::Done)
}

impl Packer<'_> {
    fn options(&self, catalog: &Catalog, log: &LogEntry) -> PackOptions {
        let PackingArgs { compress, retain_deletes, compact_memory } = *self.flags;
        let keeps_fast_codecs = catalog.keeps_fast_codecs(log, compress, None);
        let compress = catalog.is_compressed(log, compress);
        let options = log.settings.pack_options(compress, retain_deletes, compact_memory);
        PackOptions { keeps_fast_codecs, layout: catalog.pack_layout(log), ..options }
    }

    /// Seals the log, and runs passes until one finds nothing to do.
    fn pack(&self, log: &Log, name: &LogName) -> Result<Savings, LogError> {
        recovery_notes::print(self.context, log.recovery());
        let size = || log.segments().iter().map(|it| it.store_bytes + it.index_bytes).sum::<u64>();
        let before = size();
        log.seal()?;
        log.index_all_times(Duration::MAX);
        let started_us = now_us();
        let mut n_removed = 0;
        loop {
            let packed = self.run_pass(log, name, started_us)?;
            n_removed += packed.n_removed;
            if packed.n_segments == 0 && !packed.is_stopped {
                break;
            }
        }
        let after = size();
        log.close()?;
        Ok(Savings { before, after, n_removed })
    }

    /// Runs one pass. It stops early if a cursor begins to hold records that it would remove.
    fn run_pass(&self, log: &Log, name: &LogName, now_us: u64) -> Result<Packed, LogError> {
        let catalog = self.catalog.load()?;
        let entry = catalog.get(name)?;
        let mut options = self.options(&catalog, entry);
        let first_young = entry.settings.first_within_lag(log, now_us)?;
        options.keep_from = entry.hold().map_or(first_young, |hold| hold.min(first_young));
        let space = rustix::fs::statvfs(log.path());
        options.free_bytes = space.map_or(u64::MAX, |it| it.f_bavail.saturating_mul(it.f_frsize));
        let is_valid = |now: &LogEntry| !now.outdates_pass(entry, options.keep_from);
        let bar = progress::of_bytes(self.context, "packing", Some(0));
        let packed = log.pack_with(&options, &mut |progress| {
            bar.set_length(progress.total_bytes);
            bar.set_position(progress.done_bytes);
            if self.catalog.load().is_ok_and(|catalog| catalog.get(name).is_ok_and(is_valid)) {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        });
        bar.finish_and_clear();
        packed
    }
}
