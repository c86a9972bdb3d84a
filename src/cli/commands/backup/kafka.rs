//! `proglog backup --kafka`: its flags, and its run up to the summary.

use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use serde_json::{Value, json};

use super::run::{Run, is_signal};
use crate::backup::kafka::{
    ComparedGroup, ComparedPartition, ComparedTopic, Comparison, KafkaPass, SourceCluster, Workers,
    final_check,
};
use crate::backup::{BackupError, Options, open_backup};
use crate::cli::parsing::typed_flags;
use crate::cli::reporting::context::Context;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::output::{named, print_json, print_table};
use crate::client::kafka::{KafkaClient, KafkaConfig};
use crate::log::Offset;

/// The flags for a directory or a server of proglog as the source, by their ids in clap.
const OF_OTHER_SOURCES: [&str; 9] = [
    "dir",
    "server",
    "tls_ca",
    "client_cert",
    "client_key",
    "tls_server_name",
    "token_file",
    "user",
    "password_file",
];

/// With `--follow`, the next pass retries anyway, so a partition without a leader delays the others only this long.
const RETRY_WHILE_FOLLOWING: Duration = Duration::from_secs(10);

/// After a signal, the summary doesn't wait long for Kafka.
const RETRY_AFTER_SIGNAL: Duration = Duration::from_secs(2);

/// The flags for Kafka as the source.
#[derive(Args, Clone, Debug)]
pub(super) struct KafkaArgs {
    /// Copy from the Apache Kafka cluster with these brokers: a:9092,b:9092
    ///
    /// An outage is retried for as long as --retry-for says: by default 10s at the start, and later 60s. With --follow,
    /// a later outage never ends the command.
    #[arg(long, value_name = "HOST:PORT")]
    kafka: Option<String>,

    /// TLS and the login for --kafka: a properties file as Kafka's tools or kcat take it
    ///
    /// The file's client.id is used, too, so that Kafka's quotas can apply.
    #[arg(long, env = "PROGLOG_KAFKA_CONFIG", value_name = "FILE")]
    kafka_config: Option<PathBuf>,

    /// Log in to --kafka with the token that this shell command prints: for OAuth, or Amazon's IAM
    ///
    /// The login needs security.protocol=SASL_SSL in --kafka-config. The command runs again before the token ends, and
    /// has 30s each time. Its standard error is dropped, because that may show the token.
    #[arg(long, env = "PROGLOG_KAFKA_TOKEN_COMMAND", value_name = "COMMAND")]
    kafka_token_command: Option<String>,

    /// The last run of a move from Kafka: fail if a transaction is open, an end moves, or a group has members
    ///
    /// If it succeeds for all topics of the copy, a server can start on that copy without `promote`.
    #[arg(long = "final")]
    pub(super) is_final: bool,
}

impl KafkaArgs {
    /// Only the command line counts here, because the environment may have defaults for other commands.
    pub(super) fn check_flags(&self, matches: &ArgMatches) -> Result<(), Failure> {
        let is_said = |id: &str| matches.value_source(id) == Some(ValueSource::CommandLine);
        let has_kafka = self.kafka.is_some();
        typed_flags::check(&[
            ("--kafka-config", is_said("kafka_config"), "--kafka", has_kafka),
            ("--kafka-token-command", is_said("kafka_token_command"), "--kafka", has_kafka),
            ("--final", self.is_final, "--kafka", has_kafka),
        ])?;
        match OF_OTHER_SOURCES.into_iter().find(|id| has_kafka && is_said(id)) {
            Some(id @ ("dir" | "server")) => {
                let message = format!("--kafka and --{id} name two sources");
                Err(Failure::usage(message).hint("leave one out; the copy is written to DEST"))
            }
            Some(id) => {
                let message =
                    format!("--{} is for --server, not for --kafka", id.replace('_', "-"));
                Err(Failure::usage(message).hint(
                    "give TLS and the login for Kafka in a properties file, with --kafka-config",
                ))
            }
            None => Ok(()),
        }
    }

    /// The client's configuration, or `None` without `--kafka`.
    pub(super) fn to_config(
        &self,
        follows: bool,
        retry_for: Option<Duration>,
    ) -> Result<Option<KafkaConfig>, Failure> {
        let Some(brokers) = &self.kafka else { return Ok(None) };
        if follows && self.is_final {
            return Err(Failure::usage("--final can't be used with --follow").hint(
                "stop the run with --follow, and then run the command with --final instead",
            ));
        }
        let token_command = self.kafka_token_command.as_deref();
        let config = KafkaConfig::load(Some(brokers), self.kafka_config.as_deref(), token_command);
        let mut config = config.map_err(|error| Failure::from(&BackupError::from(error)))?;
        let default = if follows { RETRY_WHILE_FOLLOWING } else { config.retry_for };
        config.retry_for = retry_for.unwrap_or(default);
        config.contact_for = retry_for.unwrap_or(config.contact_for);
        Ok(Some(config))
    }
}

/// Runs the passes, and prints the summary. The destination is created only once Kafka has responded.
pub(super) fn copy_to(
    config: &KafkaConfig,
    follows: bool,
    path: &Path,
    options: &Options,
    run: &Run<'_>,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    config.notes.iter().for_each(|note| run.context.note(note));
    let failed = |error| run.failure(&error);
    let workers = &Workers::new(config, &run.stop).map_err(failed)?;
    let source = SourceCluster::new(workers.client(), options, follows, run).map_err(failed)?;
    let backup = &open_backup(path, options, Offset(0)).map_err(failed)?;
    let session = run.session(backup, path, options);
    let mut pass = KafkaPass::new(session, workers, source, follows).map_err(failed)?;

    let result = run.repeat(session, |is_first, outcome| pass.run(is_first, outcome), follows, out);

    let stopped = run.signals.check();
    let is_stopped = stopped.is_err();
    // A closed standard output counts as success, so it must not hide that the copy isn't final.
    let checks_final =
        options.is_final && !result.as_ref().is_err_and(anyhow::Error::is::<Failure>);
    if checks_final {
        // A signal may have come after the pass has last looked for one.
        stopped?;
    }
    if !pass.has_finished_once || (is_stopped && !follows) {
        return result;
    }

    let comparison = match compare(config, &pass, workers, is_stopped).map_err(failed) {
        Ok(comparison) => comparison,
        Err(failure) if checks_final => return Err(failure.into()),
        Err(failure) if is_signal(&failure) => {
            return result.and(Err(failure.into()));
        }
        Err(failure) => {
            tracing::warn!("the copy can't be compared with Kafka: {}", failure.message);
            return result;
        }
    };

    let printed = print(&comparison, run.context, out);
    if checks_final {
        final_check::note_left_out(&session).map_err(failed)?;
        final_check::check(&comparison).map_err(failed)?;
        final_check::store_result(&session).map_err(failed)?;
    }
    result.and(printed.map_err(Into::into))
}

/// Compares the copy with what Kafka has now.
fn compare(
    config: &KafkaConfig,
    pass: &KafkaPass<'_>,
    workers: &Workers,
    is_stopped: bool,
) -> Result<Comparison, BackupError> {
    if !is_stopped {
        return pass.compare(workers.client());
    }
    // The signal has ended all calls of the workers' clients.
    let mut config = config.clone();
    config.retry_for = RETRY_AFTER_SIGNAL;
    config.contact_for = RETRY_AFTER_SIGNAL;
    pass.compare(&KafkaClient::new(config, || false)?)
}

/// Prints how a copy compares with Kafka: a table of topics and one of groups, or one JSON document.
fn print(comparison: &Comparison, context: &Context, out: &mut impl Write) -> io::Result<()> {
    if let Some(error) = &comparison.maybe_hidden {
        context.note(&format!("Kafka may have more groups than it has listed: {error}"));
    }
    let unreadable = comparison.topics.iter().filter(|(_, topic)| topic.error.is_some());
    if let Some(topics) = named("topic", &Vec::from_iter(unreadable.map(|(name, _)| name))) {
        tracing::warn!("{topics}: the copy can't be compared with Kafka, and may be out of date");
    }
    let earlier = comparison.topics.iter().filter(|(_, topic)| topic.begins_earlier());
    if let Some(topics) = named("topic", &Vec::from_iter(earlier.map(|(name, _)| name))) {
        context.note(&format!(
                "{topics}: the copy begins before Kafka's log start offset, so a server would deliver records that \
                 Kafka has deleted. A run with --prune --final removes them"
            ));
    }

    if context.is_json() {
        let topics = comparison.topics.iter().map(|(name, topic)| topic_document(name, topic));
        let groups = Vec::from_iter(comparison.groups.iter().map(group_document));
        let mut summary = json!({ "topics": Vec::from_iter(topics), "groups": groups });
        if comparison.maybe_hidden.is_some() {
            summary["may_lack_groups"] = true.into();
        }
        return print_json(out, &json!({ "summary": summary }));
    }

    writeln!(out)?;
    let headings = ["TOPIC", " PARTITIONS", " END IN KAFKA", " END IN COPY", "STATE"];
    let rows = comparison.topics.iter().map(|(name, topic)| topic_row(name, topic));
    print_table(out, headings, rows)?;

    if comparison.groups.is_empty() {
        return Ok(());
    }
    writeln!(out)?;
    let headings = ["GROUP", " MEMBERS", " LAG IN KAFKA", " LAG IN COPY", "STATE"];
    print_table(out, headings, comparison.groups.iter().map(group_row))
}

fn topic_state(topic: &ComparedTopic) -> &'static str {
    match topic.error {
        Some(_) => "unreadable",
        None if !topic.has_same_ends() => "differs",
        None if topic.has_open_transaction() => "open transaction",
        None => "same",
    }
}

fn topic_row(name: &str, topic: &ComparedTopic) -> [String; 5] {
    let sum = |end: fn(&ComparedPartition) -> u64| {
        topic.partitions.values().map(end).fold(0, u64::saturating_add).to_string()
    };
    let source_end = sum(|it| it.source.high_watermark);
    let copy_end = sum(|it| it.copy_end().unwrap_or(0));
    let n_partitions = topic.partitions.len().to_string();
    [name.to_owned(), n_partitions, source_end, copy_end, topic_state(topic).to_owned()]
}

fn topic_document(name: &str, topic: &ComparedTopic) -> Value {
    let partitions = topic.partitions.iter().map(|(number, it)| {
        json!({
            "partition": number,
            "log_start_offset": it.source.log_start,
            "last_stable_offset": it.source.last_stable,
            "high_watermark": it.source.high_watermark,
            "lowest_offset": it.copy.as_ref().map(|copy| copy.start.0),
            "next_offset": it.copy_end(),
        })
    });
    json!({ "topic": name, "state": topic_state(topic), "partitions": Vec::from_iter(partitions) })
}

const fn group_state(group: &ComparedGroup) -> &'static str {
    match group.error {
        Some(_) => "unreadable",
        None if group.differs => "differs",
        None => "same",
    }
}

fn group_row(group: &ComparedGroup) -> [String; 5] {
    let [n_members, source_lag, copy_lag] =
        [group.n_members as u64, group.source_lag, group.copy_lag].map(|it| it.to_string());
    [group.name.clone(), n_members, source_lag, copy_lag, group_state(group).to_owned()]
}

fn group_document(group: &ComparedGroup) -> Value {
    json!({
        "group": group.name,
        "state": group_state(group),
        "members": group.n_members,
        "kafka_lag": group.source_lag,
        "copy_lag": group.copy_lag,
    })
}
