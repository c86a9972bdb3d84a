//! `proglog restore s3://NAME/PREFIX`: restores a directory from a bucket alone.

use std::io::Write;
use std::sync::Arc;

use clap::Args;
use serde_json::json;

use crate::bucket::{Restore, Scope};
use crate::cli::commands::backup;
use crate::cli::parsing::bucket_args::CredentialArgs;
use crate::cli::parsing::local_time;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, print_result, quoted};
use crate::cli::reporting::progress;
use crate::cli::system::blocking_client::runtime;
use crate::log::LogName;
use crate::log::fs::OsFileSystem;
use crate::text::time::{display_time, now_us};
use crate::text::time_point::TimePoint;

/// The flags that only a restore from a bucket has.
#[derive(Args, Clone, Debug)]
pub(super) struct BucketArgs {
    /// From a bucket: restore the newest saved state up to this time, such as 2026-01-31T08:00Z or -2h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = local_time::time_point)]
    at: Option<TimePoint>,

    /// From a bucket: fence its writer, so that a server on the new directory continues the backup
    ///
    /// Only the newest records and compacted logs are downloaded. The server reads the others from the bucket, and so
    /// needs the same URL as its --bucket.
    #[arg(long)]
    take_over: bool,

    /// Confirm --take-over
    #[arg(long)]
    yes: bool,

    #[command(flatten)]
    credentials: CredentialArgs,
}

impl BucketArgs {
    /// Rejects these flags for a backup in a directory.
    pub(super) fn check_unused(&self) -> Result<(), Failure> {
        if self.at.is_some() || self.take_over {
            return Err(Failure::usage(
                "--at and --take-over are for a backup in a bucket: s3://NAME/PREFIX",
            ));
        }
        Ok(())
    }

    fn scope(&self, only: Option<&LogName>) -> Result<Scope, Failure> {
        match (self.take_over, only) {
            (false, only) => Ok(only.cloned().map_or(Scope::All, Scope::Only)),
            (true, Some(_)) => {
                Err(Failure::usage("--take-over restores all logs").hint("leave out --log"))
            }
            (true, None) if self.yes => Ok(Scope::TakeOver),
            (true, None) => {
                Err(Failure::usage("--take-over fences the server that writes to this bucket")
                    .hint("stop that server, and add --yes; for a drill, leave out --take-over"))
            }
        }
    }

    /// Restores the backup at `url` into the directory of `--dir`.
    pub(super) fn restore(
        &self,
        url: &str,
        (only, compresses): (Option<&LogName>, bool),
        context: &Context,
        out: &mut impl Write,
    ) -> anyhow::Result<()> {
        let scope = self.scope(only)?;
        let bucket = self.credentials.open(url)?;
        let dir = &context.root;
        backup::prepare_restore(dir)?;
        local_time::note(context, self.at);
        let at_us = self.at.map(|at| at.to_micros(now_us()));
        let runtime = runtime()?;
        let restore = runtime
            .block_on(Restore::prepare(Arc::clone(&bucket), scope, at_us, dir))
            .map_err(|error| {
                let failure = Failure::from(&error);
                if failure.code == "no_such_log" {
                    failure.hint(format!("`proglog bucket verify {url}` lists the logs"))
                } else {
                    failure
                }
            })?;
        let bar = progress::of_records(context, "restoring", restore.n_records());
        let restored =
            runtime
                .block_on(restore.run((Arc::new(OsFileSystem), dir), compresses, &|n| bar.inc(n)));
        bar.finish_and_clear();
        restored?;
        report(&restore, context, out)?;
        let flag = if self.take_over { format!(" --bucket {}", bucket.url) } else { String::new() };
        let dir = quoted(dir.as_os_str());
        context.note(&format!(
            "`proglog -d {dir} serve{flag}` serves it; add your other flags, such as --kafka-addr"
        ));
        Ok(())
    }
}

fn report(restore: &Restore, context: &Context, out: &mut impl Write) -> anyhow::Result<()> {
    for log in restore.logs.iter().filter(|log| restore.manifest.logs[&log.id].is_behind) {
        tracing::warn!(
            "the backup lacks the newest records of {}, since the server couldn't read them",
            log.name
        );
    }
    let time = display_time(restore.manifest.cut_us);
    let logs = restore.logs.iter().map(|log| {
        let copy = restore.copy_of(log);
        json!({"log": log.name.as_str(), "lowest_offset": copy.start.0, "next_offset": copy.end.0})
    });
    let sentence = format!("restored {} as of {time}", counted(restore.logs.len() as u64, "log"));
    Ok(print_result(
        out,
        context.output,
        &sentence,
        &json!({"time": time, "logs": Vec::from_iter(logs)}),
    )?)
}
