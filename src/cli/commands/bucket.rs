//! `proglog bucket`: shows, flushes, takes over and verifies the backup in a server's bucket.

use std::io::{self, Write};

use clap::{Args, Subcommand};
use serde_json::json;

use crate::bucket::{self, Verified};
use crate::cli::parsing::bucket_args::CredentialArgs;
use crate::cli::parsing::local_time;
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{binary_bytes, print_json, print_result, print_table};
use crate::cli::reporting::progress;
use crate::cli::system::blocking_client::runtime;
use crate::log::LogName;
use crate::log::copies::bucket::BucketCopy;
use crate::service::{BucketAction, BucketStatus};
use crate::text::printable::printable;
use crate::text::time::{display_time, now_us};
use crate::text::time_point::TimePoint;

const DEFAULT_SERVER: &str = "127.0.0.1:8400";

const DETAILS: &str = "\
A server with --bucket keeps a backup in an S3 bucket, and `proglog restore s3://NAME/PREFIX` brings it back.
`verify` needs only the bucket. The others ask a server, which is 127.0.0.1:8400 unless --server names another.

Examples:
  proglog bucket status
  proglog bucket flush --server a:8400
  proglog bucket verify s3://backups/proglog";

const STATUS_DETAILS: &str =
    "After a start or a failover, the server knows the backup only once an upload has succeeded.";

const VERIFY_DETAILS: &str = "\
The check needs no disk space. The exit code is 3 if an object is missing or damaged, and 1 if the backup is empty.";

const TAKE_OVER_DETAILS: &str = "\
The bucket's current backup is replaced by this server's state, and the server that wrote it is fenced. That backup
stays available to `restore --at` for --bucket-keep. If the other server has evicted records, it loses them afterwards.
A lost or damaged root is written again. Without --yes, the command only shows what it would drop or replace.";

/// Show, flush, take over or verify the backup in a bucket
#[derive(Args, Clone, Debug)]
#[command(after_long_help = DETAILS)]
pub(crate) struct BucketArgs {
    #[command(subcommand)]
    command: BucketCommand,
}

#[derive(Subcommand, Clone, Debug)]
enum BucketCommand {
    /// Show how current the backup is; the exit code is 1 if it has a problem
    #[command(after_long_help = STATUS_DETAILS)]
    Status(ServerArgs),
    /// Upload all logs as packs, save that state, delete what is no longer needed, and evict, now
    Flush(ServerArgs),
    /// Make a fenced server the writer of its bucket again
    #[command(after_long_help = TAKE_OVER_DETAILS)]
    TakeOver {
        /// Confirm that the bucket's current backup is replaced
        #[arg(short, long)]
        yes: bool,

        #[command(flatten)]
        server: ServerArgs,
    },
    /// Confirm that the server's --bucket was changed or left out on purpose
    Confirm(ServerArgs),
    /// Read every object of a backup, and list its logs and the saved times
    #[command(after_long_help = VERIFY_DETAILS)]
    Verify {
        /// The backup: s3://NAME/PREFIX
        #[arg(value_name = "URL")]
        url: String,

        /// Verify the newest saved state up to this time, such as 2026-01-31T08:00Z or -2h
        #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = local_time::time_point)]
        at: Option<TimePoint>,

        #[command(flatten)]
        credentials: CredentialArgs,
    },
}

pub(crate) fn run(
    args: BucketArgs,
    context: &Context,
    out: &mut impl Write,
) -> anyhow::Result<Exit> {
    let (server, action) = match args.command {
        BucketCommand::Status(server) => (server, BucketAction::Status),
        BucketCommand::Flush(server) => (server, BucketAction::Flush),
        BucketCommand::TakeOver { yes: true, server } => {
            // A takeover has to work even if the backup that it replaces can't be read.
            for line in preview(&server).unwrap_or_default() {
                context.note(&printable(&line));
            }
            (server, BucketAction::TakeOver)
        }
        BucketCommand::TakeOver { yes: false, server } => {
            let message = "a takeover makes this server's state the bucket's current backup, and fences any other writer";
            let hint = "stop the other server, and add --yes; to keep the backup's records, give this server another --bucket, \
                        or use `proglog restore` instead";
            return Err(with_preview(Failure::usage(message).hint(hint), preview(&server)).into());
        }
        BucketCommand::Confirm(server) => {
            let server = server.client(DEFAULT_SERVER)?;
            let status = server.call(server.client.ask_bucket(BucketAction::Confirm))?;
            return Ok(confirmed(&status, context, out)?);
        }
        BucketCommand::Verify { url, at, credentials } => {
            local_time::note(context, at);
            let bucket = credentials.open_with_retries(&url)?;
            let bar = progress::of_bytes(context, "verifying", None);
            let at_us = at.map(|at| at.to_micros(now_us()));
            let verified =
                runtime()?.block_on(bucket::verify(&bucket, at_us, &|n_bytes| bar.inc(n_bytes)));
            bar.finish_and_clear();
            return Ok(print_verified(&verified?, context, out)?);
        }
    };

    let server = server.client(DEFAULT_SERVER)?;
    Ok(status(&server.call(server.client.ask_bucket(action))?, context, out)?)
}

fn preview(server: &ServerArgs) -> Result<Vec<String>, Failure> {
    let server = server.client(DEFAULT_SERVER)?;
    server.call(server.client.preview_takeover())
}

/// Puts what a takeover would drop before the hint of the failure that asks for `--yes`.
pub(super) fn with_preview(failure: Failure, preview: Result<Vec<String>, Failure>) -> Failure {
    let mut lines = preview
        .unwrap_or_else(|error| vec![format!("what it would drop is unknown: {}", error.message)]);
    lines.extend(failure.hint.clone());
    failure.hint(lines.join("\n  "))
}

fn status(status: &BucketStatus, context: &Context, out: &mut impl Write) -> io::Result<Exit> {
    let exit = if status.problems.is_empty() { Exit::Done } else { Exit::Failed };
    if context.is_json() {
        return print_json(out, status).map(|()| exit);
    }

    let state = match status {
        BucketStatus { fenced: true, .. } => "fenced".to_owned(),
        BucketStatus { age_seconds: 0, cut_time: Some(_), .. } => {
            "current as of the last cycle".to_owned()
        }
        BucketStatus { age_seconds: BucketStatus::UNKNOWN_AGE, .. } => {
            "behind for an unknown time".to_owned()
        }
        BucketStatus { age_seconds, .. } => format!("behind for {age_seconds} s"),
    };
    let rows = [
        ("bucket", status.url.clone()),
        ("state", state),
        ("backup of", status.cut_time.clone().unwrap_or_else(|| "-".to_owned())),
        ("stored", binary_bytes(status.stored_bytes)),
        ("waiting", binary_bytes(status.waiting_bytes)),
        ("eviction", if status.evicts { "on" } else { "off" }.to_owned()),
    ];

    let omitted = "the stored ACL rules and users; `proglog acl export` saves the rules";
    let omitted = status.omits_stored_access.then(|| ("left out", omitted.to_owned()));
    let problems = status.problems.iter().map(|it| ("problem", it.clone()));
    for (name, value) in rows.into_iter().chain(omitted).chain(problems) {
        writeln!(out, "{:11}{}", format!("{name}:"), printable(&context.complete(&value)))?;
    }
    out.flush().map(|()| exit)
}

fn confirmed(status: &BucketStatus, context: &Context, out: &mut impl Write) -> io::Result<Exit> {
    let url = (!status.url.is_empty()).then_some(&status.url);
    let mut text = match url {
        Some(url) => format!("confirmed that the backup is in {}", printable(url)),
        None => "confirmed that the server has no backup in a bucket".to_owned(),
    };
    // The operator's next step may be to delete the former backup.
    let problems = &status.problems;
    for problem in problems {
        text += &format!("\nproblem: {}", printable(&context.complete(problem)));
    }
    print_result(out, context.output, &text, &json!({"url": url, "problems": problems}))?;
    Ok(if problems.is_empty() { Exit::Done } else { Exit::Failed })
}

fn print_verified(
    verified: &Verified,
    context: &Context,
    out: &mut impl Write,
) -> io::Result<Exit> {
    let Verified { root, manifest, catalog, damage } = verified;
    let logs = Vec::from_iter(catalog.logs().map(|log| (&log.name, &manifest.logs[&log.id])));
    let behind = logs.iter().filter(|(_, log)| log.is_behind).map(|(name, _)| {
        format!("the log {name} lacks records that the server couldn't upload; see `proglog bucket status`")
    });
    let mut problems = Vec::from_iter(damage.iter().map(ToString::to_string).chain(behind));
    let (exit, verdict) = if !problems.is_empty() {
        (Exit::Damaged, "damaged")
    } else if logs.iter().all(|(_, log)| log.copy.end.0 == 0) {
        problems.push(
            "the backup has no record; if its server has some, `proglog bucket status` says why"
                .to_owned(),
        );
        (Exit::Failed, "empty")
    } else {
        (Exit::Done, "sound")
    };

    let mut saved = Vec::from_iter(root.manifests().map(|it| it.cut_us).filter(|time| *time > 0));
    saved.sort_unstable();
    saved.dedup();
    let saved = Vec::from_iter(saved.into_iter().map(display_time));
    let time = display_time(manifest.cut_us);
    let lowest = |name: &LogName, copy: &BucketCopy| copy.start.max(catalog.deleted_to(name));

    if context.is_json() {
        let logs = logs.iter().map(|(name, log)| json!({"log": name.as_str(), "lowest_offset": lowest(name, &log.copy).0, "next_offset": log.copy.end.0}));
        let document = json!({"time": time, "logs": Vec::from_iter(logs), "saved": saved, "problems": problems});
        return print_json(out, &document).map(|()| exit);
    }

    let rows = logs.iter().map(|(name, log)| {
        let packed_bytes = binary_bytes(log.copy.packs.iter().map(|pack| pack.info.n_bytes).sum());
        let lowest = lowest(name, &log.copy);
        [name.to_string(), lowest.to_string(), log.copy.end.to_string(), packed_bytes]
    });
    print_table(out, ["LOG", " LOWEST", " NEXT", " IN PACKS"], rows)?;
    saved.iter().try_for_each(|time| writeln!(out, "saved: {time}"))?;
    problems.iter().try_for_each(|problem| writeln!(out, "problem: {}", printable(problem)))?;
    writeln!(out, "the backup of {time} is {verdict}")?;
    out.flush().map(|()| exit)
}
