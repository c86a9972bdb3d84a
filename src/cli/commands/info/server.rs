//! `info --server`: the state of a server's log, and what only a server has.

use std::time::Duration;

use super::report::{Info, Serving};
use crate::cli::parsing::server_args::ServerArgs;
use crate::cli::reporting::failure::Failure;
use crate::cli::reporting::topic_notes::describe_restore;
use crate::cli::system::blocking_client::BlockingClient;
use crate::client::LogStatus;
use crate::error::StableCode;
use crate::log::{Checksums, LogName};
use crate::text::applied_settings::AppliedSettings;
use crate::text::time::display_time;

const UNCONFIRMED_HINT: &str = "`proglog cluster status` says why; --allow-unconfirmed shows this node's own offsets, which may be stale";

/// How long a server that hasn't described its log may take to say why.
const HEALTH_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks the server for the state of its log.
pub(super) fn info(address: &str, log: &LogName, args: &ServerArgs) -> Result<Info, Failure> {
    let connected = args.connect(address, log, false, &[]);
    let (server, status) = connected.map_err(|failure| explain_timeout(failure, address, args))?;
    let status = status.map_err(|error| match error.stable_code() {
        StableCode::NoLeader | StableCode::TakesNoPart | StableCode::CatchingUp => {
            Failure::from(&error).hint(UNCONFIRMED_HINT)
        }
        _ => Failure::from(&error),
    })?;

    // With several addresses, the one that responded.
    let responder = server.block_on(server.client.server());
    let logs = log.is_default().then(|| server.block_on(server.client.list_logs()).ok()).flatten();
    let other_logs = logs.iter().flatten().filter(|log| !log.name.is_default()).count() as u64;
    let summary = server.block_on(server.client.describe_log(log)).ok();
    let applied_settings = summary.as_ref().map(|summary| {
        let flags = server.block_on(server.client.server_settings(log)).unwrap_or_default();
        AppliedSettings::of(summary.settings, flags)
    });

    let summary = summary.unwrap_or_default();
    let info = Info {
        other_logs,
        applied_settings,
        first_local_offset: (summary.first_local > summary.lowest).then_some(summary.first_local.0),
        records: summary.gaps.n_records(status.lowest..status.next),
        removed: summary.n_removed,
        is_compacted: summary.settings.compact,
        saved_bytes: summary.saved_bytes,
        size_limit: summary.size_limit.map(Into::into),
        backlog: summary.backlog,
        ..Info::of_server(responder.unwrap_or_else(|| address.to_owned()), &status, false)
    };
    Ok(info.with_health(log, &server))
}

/// Adds the server's own problems to a timeout. A server whose disk hangs can still name those.
fn explain_timeout(failure: Failure, address: &str, args: &ServerArgs) -> Failure {
    if failure.code != StableCode::Deadline {
        return failure;
    }
    let Ok(server) = args.client(address) else { return failure };
    let report =
        async { tokio::time::timeout(HEALTH_TIMEOUT, server.client.health_report()).await };
    match server.block_on(report) {
        Ok(Ok(health)) if !health.problems.is_empty() => {
            failure.hint(format!("the server has a problem: {}", health.problems.join("; ")))
        }
        _ => failure,
    }
}

/// Asks a node for its own state, without a read index.
pub(super) fn unconfirmed(
    address: &str,
    log: &LogName,
    args: &ServerArgs,
) -> Result<Info, Failure> {
    let server = args.client(address)?;
    let status = server.call(server.client.log(log).unconfirmed_info())?;
    let responder = server.block_on(server.client.server());
    let info = Info::of_server(responder.unwrap_or_else(|| address.to_owned()), &status, true);
    Ok(info.with_health(log, &server))
}

impl Info {
    /// Asks the server whether it can be rolled back, and for its scrub and the findings.
    fn with_health(mut self, log: &LogName, server: &BlockingClient) -> Info {
        self.rollback = server.block_on(server.client.rollback_status()).ok();
        let health = server.block_on(server.client.health_report()).unwrap_or_default();

        let n_damaged = health.damage.iter().filter(|file| file.log == log.as_str()).count() as u64;
        if n_damaged > self.damaged {
            self.damaged = n_damaged;
            self.state = "damaged";
        }
        if let Some(serving) = &mut self.serving {
            serving.scrub = health.server.as_ref().map(Into::into);
            serving.restores = health.restores.iter().map(describe_restore).collect();
            serving.problems = health.problems;
            serving.damage = health.damage.into_iter().map(|file| file.message).collect();
        }
        self
    }

    fn of_server(address: String, log: &LogStatus, unconfirmed: bool) -> Info {
        Info {
            server: Some(address),
            lowest_offset: log.lowest.0,
            next_offset: log.next.0,
            append_offset: log.append_offset.0,
            stop: log.stop(),
            records: log.next.since(log.lowest),
            first_time: log.ends.first_timestamp_us.map(display_time),
            last_time: log.ends.last_timestamp_us.map(display_time),
            segments: log.n_segments,
            bytes: log.size_bytes,
            checksummed: log.ends.checksums.map(Checksums::as_str),
            state: if log.n_damaged > 0 { "damaged" } else { "open" },
            damaged: log.n_damaged,
            writer: true,
            serving: Some(Serving {
                durability: log.durability.as_str(),
                max_record_bytes: log.max_record_bytes,
                refusal: log.refusal.as_ref().map(|(code, _)| code.clone()),
                unconfirmed,
                ..Serving::default()
            }),
            ..Info::default()
        }
    }
}
