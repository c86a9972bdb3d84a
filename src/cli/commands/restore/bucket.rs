//! `proglog restore s3://NAME/PREFIX`: restores a directory from a bucket alone.

use std::io::Write;
use std::sync::Arc;

use clap::Args;
use serde_json::json;

use crate::bucket::{Restore, Scope, preview_going_back};
use crate::cli::commands::backup;
use crate::cli::commands::bucket::with_preview;
use crate::cli::parsing::bucket_args::CredentialArgs;
use crate::cli::parsing::local_time;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{counted, print_result};
use crate::cli::reporting::progress;
use crate::cli::reporting::retention_notes::note_restored_retention;
use crate::cli::system::blocking_client::runtime;
use crate::error::StableCode;
use crate::log::LogChoice;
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
    #[arg(short, long)]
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

    fn scope(&self, only: Option<&LogChoice>) -> Result<Scope, Failure> {
        match (self.take_over, only) {
            (false, only) => Ok(only.cloned().map_or(Scope::All, Scope::Only)),
            (true, Some(_)) => {
                Err(Failure::usage("--take-over restores all logs").hint("leave out --log"))
            }
            (true, None) => Ok(Scope::TakeOver),
        }
    }

    /// Asks for `--yes`, and says what going back to an earlier time would drop.
    fn unconfirmed(&self, url: &str) -> Failure {
        let failure = Failure::usage("--take-over fences the server that writes to this bucket")
            .hint("stop that server, and add --yes; for a drill, leave out --take-over");
        match self.at {
            Some(at) => with_preview(failure, self.preview(url, at)),
            None => failure,
        }
    }

    fn preview(&self, url: &str, at: TimePoint) -> Result<Vec<String>, Failure> {
        let bucket = self.credentials.open(url)?;
        let previewed = runtime()?.block_on(preview_going_back(&bucket, at.to_micros(now_us())));
        previewed.map_err(|error| Failure::from(&error))
    }

    /// Restores the backup at `url` into the directory of `--dir`.
    pub(super) fn restore(
        &self,
        url: &str,
        only: Option<&LogChoice>,
        compresses: bool,
        accepts_loss: bool,
        context: &Context,
        out: &mut impl Write,
    ) -> anyhow::Result<Exit> {
        let scope = self.scope(only)?;
        if self.take_over && !self.yes {
            return Err(self.unconfirmed(url).into());
        }

        let bucket = self.credentials.open_with_retries(url)?;
        let dir = &context.root;
        backup::prepare_restore(dir)?;

        local_time::note(context, self.at);
        let at_us = self.at.map(|at| at.to_micros(now_us()));
        let runtime = runtime()?;
        let prepared = runtime.block_on(Restore::prepare(Arc::clone(&bucket), scope, at_us, dir));
        let mut restore = prepared.map_err(|error| match Failure::from(&error) {
            failure if failure.code == StableCode::NoSuchLog => failure.hint(format!(
                "if it was deleted, give --at a time before that; `proglog bucket verify {url}` lists the \
                 current logs and the saved times"
            )),
            failure => failure,
        })?;
        restore.accepts_loss = accepts_loss;
        check_objects(&restore, &bucket.url)?;

        let bar = progress::of_records(context, "restoring", restore.n_records());
        let restored =
            runtime.block_on(restore.run(Arc::new(OsFileSystem), dir, compresses, &|n| bar.inc(n)));
        bar.finish_and_clear();
        restored?;

        let exit = report(&restore, context, out)?;
        note_restored_retention(context);
        let flag = if self.take_over { format!(" --bucket {}", bucket.url) } else { String::new() };
        super::note_next_steps(context, &flag);
        Ok(exit)
    }
}

/// Explains why a takeover can't begin, if objects are lost.
fn check_objects(restore: &Restore, url: &str) -> Result<(), Failure> {
    let Some(lost) = restore.obstacle() else { return Ok(()) };
    let n_lost = restore.lost.len() as u64;
    let message = format!(
        "nothing was taken over, since the backup lacks {}: {}",
        counted(n_lost, "object"),
        lost.problem
    );
    let otherwise = if restore.lost.iter().all(|lost| lost.is_evicted) {
        "add --accept-loss to accept that the evicted records in them are lost for good"
    } else {
        "restore an earlier state with --at"
    };
    let hint = format!(
        "keep the old server's disk, which may have the only copy; `proglog bucket verify {url}` lists the objects: \
         bring them back, or {otherwise}"
    );
    Err(Failure::new(StableCode::BucketDamaged, message).hint(hint).field("lost_objects", n_lost))
}

/// Prints what was restored, and what it lacks.
fn report(restore: &Restore, context: &Context, out: &mut impl Write) -> anyhow::Result<Exit> {
    let behind = restore.logs.iter().filter(|log| restore.manifest.logs[&log.id].is_behind);
    let mut problems = Vec::from_iter(behind.map(|log| {
        format!("the backup lacks records of {}, which the server couldn't upload", log.name)
    }));
    problems.extend(restore.lost.iter().map(|lost| lost.problem.clone()));
    let time = display_time(restore.manifest.cut_us);
    let logs = restore.logs.iter().map(|log| {
        let copy = restore.copy_of(log);
        json!({"log": log.name.as_str(), "lowest_offset": copy.start.max(log.deleted_to).0, "next_offset": copy.end.0})
    });
    let mut text = format!("restored {} as of {time}", counted(restore.logs.len() as u64, "log"));
    text.extend(problems.iter().map(|problem| format!("\nproblem: {problem}")));
    let document = json!({"time": time, "logs": Vec::from_iter(logs), "problems": problems});
    print_result(out, context.output, &text, &document)?;
    Ok(if problems.is_empty() || restore.accepts_loss { Exit::Done } else { Exit::Damaged })
}
