//! A gRPC client for subcommands, which aren't async: its calls block.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};

use super::stop::{CHECK_INTERVAL, Stop};
use crate::cli::reporting::failure::{Failure, failed};
use crate::client::{Client, ClientConfig, ClientError, LogStatus, RetryConfig};
use crate::log::{GapList, LogEntry, LogError, LogName};
use crate::text::offset_spec::OffsetSpec;
use crate::text::read_range::{ReadBounds, ReadRange, SpanEnd, resolve};

/// A client and the runtime that its calls run on.
#[derive(Clone)]
pub(crate) struct BlockingClient {
    runtime: Arc<Runtime>,
    pub(crate) client: Client,
    /// Interrupts [`BlockingClient::call`].
    pub(crate) stop: Stop,
}

impl BlockingClient {
    /// A client that connects with its first call.
    pub(crate) fn lazy(address: &str, config: ClientConfig) -> Result<BlockingClient, Failure> {
        let runtime = runtime()?;
        let client = runtime.block_on(async { Client::lazy(address, config) });
        let client = client.map_err(|error| Failure::from(&error))?;
        Ok(BlockingClient { runtime: Arc::new(runtime), client, stop: Stop::default() })
    }

    /// Connects, and requests the state of the log and its offsets at `times`. The inner result is the server's
    /// response, which may be a rejection.
    ///
    /// While the server can't be reached, this first request is retried for `retry_for`. Zero reports a mistyped
    /// address at once.
    pub(crate) fn connect(
        address: &str,
        log: &LogName,
        config: ClientConfig,
        retry_for: Duration,
        times: &[u64],
    ) -> Result<(BlockingClient, Result<LogStatus, ClientError>), Failure> {
        let is_hasty = retry_for < config.retry.total;
        let retry = RetryConfig { total: retry_for, ..config.retry.clone() };
        let mut server = BlockingClient::lazy(address, config)?;
        server.client = server.client.log(log);

        let hasty = server.client.with_retry(retry);
        let mut response = server.block_on(hasty.info(times));
        // The node that was reached may have stopped just then, while the others run.
        if address.contains(',') && matches!(response, Err(ClientError::Unavailable { .. })) {
            response = server.block_on(hasty.info(times));
        }
        // The server can be reached and asks for a retry, perhaps because it is opening its log, so the usual
        // retry timeout applies.
        if is_hasty
            && let Err(ClientError::Refused(rejection)) = &response
            && rejection.retry_after.is_some()
        {
            response = server.block_on(server.client.info(times));
        }

        if let Err(error) = &response
            && !matches!(error, ClientError::Refused(_))
        {
            return Err(Failure::from(error));
        }
        Ok((server, response))
    }

    pub(crate) fn block_on<F: Future>(&self, future: F) -> F::Output {
        self.runtime.block_on(future)
    }

    /// Polls a future for at most `time`. `None` if it isn't ready by then.
    pub(crate) fn try_for<F: Future>(&self, time: Duration, future: F) -> Option<F::Output> {
        self.block_on(async { tokio::time::timeout(time, future).await.ok() })
    }

    /// A client of the log with this id.
    pub(crate) fn of(&self, log: &LogEntry) -> Client {
        self.client.log_with_id(&log.name, log.id)
    }

    /// The gaps of a log, if resolving `spec` needs them. They take a request of their own.
    pub(crate) fn gaps_for(&self, spec: OffsetSpec, log: &LogName) -> Result<GapList, Failure> {
        match spec {
            OffsetSpec::Newest(_) => Ok(self.call(self.client.describe_log(log))?.gaps),
            _ => Ok(GapList::default()),
        }
    }

    /// Waits for a call, or for a signal.
    pub(crate) fn call<T>(
        &self,
        call: impl Future<Output = Result<T, ClientError>>,
    ) -> Result<T, Failure> {
        let mut call = pin!(call);
        loop {
            match self.try_for(CHECK_INTERVAL, &mut call) {
                Some(response) => return response.map_err(|error| Failure::from(&error)),
                None => self.stop.check()?,
            }
        }
    }
}

/// Resolves `spec` for a server's log. The request for the `status` has to have named the times of `spec`, counted
/// from `now_us`.
pub(crate) fn resolve_on_server(
    spec: OffsetSpec,
    span_end: SpanEnd,
    status: &LogStatus,
    gaps: &GapList,
    now_us: u64,
) -> Result<ReadRange, LogError> {
    let end_of_span = match span_end {
        SpanEnd::Position => status.end_of_span,
        SpanEnd::Search => Some(status.end_of_search.unwrap_or(status.next)),
    };
    let bounds = ReadBounds {
        start: status.lowest,
        stable_offset: status.next,
        append_offset: status.append_offset,
        offsets_at: &status.offsets_at,
        end_of_span: spec.end_time(now_us).and(end_of_span),
        gaps,
    };
    resolve(spec, &bounds)
}

/// A runtime with one worker thread, which keeps the connection alive while the program waits for input.
pub(crate) fn runtime() -> Result<Runtime, Failure> {
    let built = Builder::new_multi_thread().worker_threads(1).enable_all().build();
    built.map_err(|error| failed("start the runtime", &error))
}
