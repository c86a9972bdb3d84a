//! `topics restore --from s3://NAME/PREFIX`: downloads the topics of one saved state, and checks that it is the right one.
//!
//! The restore reads its backup several times, so the records aren't streamed. The server never contacts the bucket for
//! this: the credentials are the caller's.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::Args;
use tokio::runtime::Runtime;

use crate::bucket::{Bucket, Restore, Scope, state_times};
use crate::cli::parsing::bucket_args::CredentialArgs;
use crate::cli::parsing::local_time;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::progress;
use crate::cli::system::blocking_client::runtime;
use crate::cli::system::download_folder::DownloadFolder;
use crate::error::StableCode;
use crate::log::fs::OsFileSystem;
use crate::log::{LogId, LogName};
use crate::text::time::display_time;
use crate::text::time_point::TimePoint;
use crate::text::words::named;

/// The most times that a hint lists.
const MAX_LISTED_TIMES: usize = 10;

const SETTING_FIRST: &str = "if a setting was the mistake, correct it with `topics set`, or add --retain-age, --retain-bytes or --no-compact";
const CHOOSE_EARLIER: &str = "give --at a time before the mistake";

/// The flags that only a restore from a bucket has.
#[derive(Args, Clone, Debug)]
pub(super) struct BucketArgs {
    /// From a bucket: take the newest saved state up to this time, such as 2026-01-31T08:00:00Z; required
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = parse_time)]
    pub(super) at: Option<Time>,

    #[command(flatten)]
    credentials: CredentialArgs,
}

/// The value of `--at`.
#[derive(Clone, Copy, Debug)]
pub(super) enum Time {
    Absolute(TimePoint),
    /// A relative time could lie before the mistake in a dry run, and after it in the real one.
    Relative,
}

fn parse_time(text: &str) -> Result<Time, String> {
    let time = local_time::time_point(text)?;
    let is_named_day = ["today", "yesterday"].iter().any(|day| text.eq_ignore_ascii_case(day));
    Ok(if is_named_day || matches!(time, TimePoint::Ago(_)) {
        Time::Relative
    } else {
        Time::Absolute(time)
    })
}

/// A saved state of a bucket, which has all the requested topics.
pub(super) struct ChosenBucketState {
    restore: Restore,
    url: String,
    runtime: Runtime,
}

impl ChosenBucketState {
    pub(super) fn choose(
        args: &BucketArgs,
        url: &str,
        topics: &[LogName],
        context: &Context,
    ) -> Result<ChosenBucketState, Failure> {
        let bucket = args.credentials.open_with_retries(url)?;
        let runtime = runtime()?;
        let ask = |failure| ask_for_time(failure, &bucket, &runtime);
        let at = match args.at {
            Some(Time::Absolute(at)) => at,
            Some(Time::Relative) => {
                let message = "--at has to be an absolute time, so that a repeated command takes the same state";
                return Err(ask(Failure::usage(message)));
            }
            None => return Err(ask(Failure::usage("a restore from a bucket needs --at"))),
        };
        local_time::note(context, [at]);

        let scope = Scope::Topics(topics.to_vec());
        let chosen = Restore::choose(Arc::clone(&bucket), scope, Some(at.to_micros(0)), None);
        let restore = runtime.block_on(chosen).map_err(|error| match Failure::from(error) {
            failure if failure.code == StableCode::BucketRejected => ask(failure),
            failure => failure,
        })?;
        let state = ChosenBucketState { restore, url: bucket.url.clone(), runtime };

        let is_missing =
            |topic: &&LogName| state.restore.logs.iter().all(|log| log.name != **topic);
        if let Some(topic) = topics.iter().find(is_missing) {
            let message = format!("the state of {} has no topic {topic}", state.time());
            let failure = Failure::new(StableCode::NoSuchTopic, message);
            return Err(state.ask_for_other(failure));
        }
        Ok(state)
    }

    pub(super) fn time(&self) -> String {
        display_time(self.restore.manifest.cut_us)
    }

    /// Downloads the topics. Returns their directory, and the folder that keeps it.
    pub(super) fn download(
        &self,
        accepts_loss: bool,
        context: &Context,
    ) -> Result<(PathBuf, DownloadFolder), Failure> {
        self.check_uploaded(accepts_loss)?;
        let folder = DownloadFolder::create(self.restore.object_bytes())?;
        let path = folder.path();
        context.note(&format!("downloading the state of {} into {}", self.time(), path.display()));

        let dir = path.join("topics");
        let bar = progress::of_records(context, "downloading", self.restore.n_records());
        let downloaded =
            self.runtime
                .block_on(self.restore.run(Arc::new(OsFileSystem), &dir, false, &|n| bar.inc(n)));
        bar.finish_and_clear();
        downloaded?;
        Ok((dir, folder))
    }

    fn check_uploaded(&self, accepts_loss: bool) -> Result<(), Failure> {
        let Restore { logs, manifest, .. } = &self.restore;
        let behind = logs.iter().filter(|log| manifest.logs[&log.id].is_behind);
        let Some(logs) = named("log", &Vec::from_iter(behind.map(|log| log.name.as_str()))) else {
            return Ok(());
        };
        let message = format!(
            "the state of {} lacks records of {logs}, which the server couldn't upload",
            self.time()
        );
        if accepts_loss {
            tracing::warn!("{message}");
            return Ok(());
        }
        let hint =
            "choose another state with --at, or add --accept-loss to restore what this one has";
        Err(Failure::new(StableCode::BucketDamaged, message).hint(hint))
    }

    /// Fails if a later state has more records of a topic that was `deleted`. A second run couldn't add them, since
    /// newer records would have their offsets by then. Each topic comes with the id of the one that has its name now.
    pub(super) fn check_not_early(
        &self,
        deleted: &[(&LogName, Option<LogId>)],
        accepts_loss: bool,
    ) -> Result<(), Failure> {
        for (topic, live) in deleted {
            let later_us = self.runtime.block_on(self.restore.later_state_of(topic, *live))?;
            let Some(later_us) = later_us else { continue };
            let later = display_time(later_us);
            let message = format!(
                "the state of {later} has more records of the deleted topic {topic} than that of {}, and a second \
                 restore couldn't add them",
                self.time()
            );
            if !accepts_loss {
                let hint =
                    format!("give --at {later}, or add --accept-loss to go without those records");
                let failure = Failure::new(StableCode::StateTooEarly, message);
                return Err(failure.hint(hint).field("later_time", later));
            }
            tracing::warn!("{message}");
        }
        Ok(())
    }

    /// Fails if all of the `n_topics` are `intact`, because the state is then from after the mistake.
    pub(super) fn check_not_late(
        &self,
        intact: &[LogName],
        n_topics: usize,
    ) -> Result<(), Failure> {
        let describe = |topics: &str| {
            format!(
                "the state of {} has no record that is missing in {topics}, except those that retention or compaction removes, \
                 so it may be from after the mistake",
                self.time()
            )
        };
        if intact.len() < n_topics {
            for topic in intact {
                tracing::warn!("{}", describe(&format!("topic {topic}")));
            }
            return Ok(());
        }
        let topics =
            named("topic", &Vec::from_iter(intact.iter().map(LogName::as_str))).unwrap_or_default();
        let failure =
            self.ask_for_earlier(Failure::new(StableCode::StateTooLate, describe(&topics)));
        let hint =
            format!("{SETTING_FIRST}. Otherwise {}", failure.hint.as_deref().unwrap_or_default());
        Err(failure.hint(hint))
    }

    /// Replaces a hint that names the download, which is gone when the hint is printed.
    pub(super) fn explain(&self, error: anyhow::Error, download: &Path) -> anyhow::Error {
        let names_download = |hint: &String| hint.contains(&*download.to_string_lossy());
        match error.downcast::<Failure>() {
            Ok(failure) if failure.hint.as_ref().is_some_and(names_download) => {
                let hint = format!(
                    "`proglog -d DIR restore {} --at {}` makes a copy that you can examine",
                    self.url,
                    self.time()
                );
                failure.hint(hint).into()
            }
            Ok(failure) => failure.into(),
            Err(error) => error,
        }
    }

    fn ask_for_earlier(&self, failure: Failure) -> Failure {
        let mut times = self.restore.state_times();
        times.retain(|time| *time < self.restore.manifest.cut_us);
        if times.is_empty() {
            return failure.hint("the bucket has no earlier state");
        }
        with_times(failure, &times, &self.url)
    }

    /// A topic that this state lacks may have been deleted before it, or created after it.
    fn ask_for_other(&self, failure: Failure) -> Failure {
        let failure = self.ask_for_earlier(failure);
        let newest = self.restore.state_times().pop();
        let Some(later) = newest.filter(|time| *time > self.restore.manifest.cut_us) else {
            return failure;
        };
        let hint = format!(
            "{}\n  if the topic didn't exist yet, give --at a later time, up to the newest state of {}",
            failure.hint.as_deref().unwrap_or_default(),
            display_time(later)
        );
        failure.hint(hint)
    }
}

/// Adds the bucket's saved times to a failure, if they can be read.
fn ask_for_time(failure: Failure, bucket: &Bucket, runtime: &Runtime) -> Failure {
    match runtime.block_on(state_times(bucket)) {
        Ok(times) if !times.is_empty() => with_times(failure, &times, &bucket.url),
        _ if failure.exit == Exit::Usage => {
            failure.hint(format!("{CHOOSE_EARLIER}, such as 2026-01-31T08:00:00Z"))
        }
        _ => failure,
    }
}

/// Lists the newest of these times in the hint, and all of them for programs.
fn with_times(failure: Failure, times: &[u64], url: &str) -> Failure {
    let times = Vec::from_iter(times.iter().copied().map(display_time));
    let n_unlisted = times.len().saturating_sub(MAX_LISTED_TIMES);
    let mut lines = vec![format!("{CHOOSE_EARLIER}; the bucket has these states:")];
    if n_unlisted > 0 {
        lines.push(format!("proglog bucket verify {url}  # lists {n_unlisted} earlier ones"));
    }
    lines.extend(times[n_unlisted..].iter().map(|time| format!("--at {time}")));
    failure.hint(lines.join("\n  ")).field("saved", times)
}
