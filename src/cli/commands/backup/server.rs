//! A server or a cluster as the source of a backup. The client retries and fails over.

use std::ops::Range;
use std::pin::pin;

use super::source::{Bounds, Source};
use super::stop::{CHECK_INTERVAL, Stop};
use crate::cli::reporting::exit::Exit;
use crate::cli::reporting::failure::Failure;
use crate::cli::system::blocking_client::BlockingClient;
use crate::client::{Client, ClientError};
use crate::log::{Cursor, Frames, LogEntry, LogName, Offset};

pub(super) struct ServerSource {
    server: BlockingClient,
    stop: Stop,
}

impl ServerSource {
    pub(super) const fn new(server: BlockingClient, stop: Stop) -> ServerSource {
        ServerSource { server, stop }
    }

    fn client(&self, log: &LogEntry) -> Client {
        self.server.client.log_with_id(&log.name, log.id)
    }

    /// Waits for a call, or for a signal.
    fn call<T>(&self, call: impl Future<Output = Result<T, ClientError>>) -> Result<T, Failure> {
        self.server.block_on(async {
            let mut call = pin!(call);
            loop {
                match tokio::time::timeout(CHECK_INTERVAL, &mut call).await {
                    Ok(response) => return response.map_err(|error| explain(&error)),
                    Err(_) => self.stop.check()?,
                }
            }
        })
    }
}

fn explain(error: &ClientError) -> Failure {
    match error.code() {
        "upgrade_needed" => Failure::from(error)
            .hint("back up its directory with --dir instead, which works beside a running server"),
        _ => Failure::from(error),
    }
}

impl Source for ServerSource {
    fn logs(&self, only: Option<&LogName>) -> Result<Vec<LogEntry>, Failure> {
        let logs = match only {
            Some(name) => vec![self.call(self.server.client.describe_log(name))?],
            None => self.call(self.server.client.list_logs())?,
        };
        if logs.is_empty() {
            let message = "the server shows no log to this caller";
            return Err(Failure::new(Exit::Failed, "permission_denied", message)
                .hint("ask its administrator for the permission `consume`"));
        }
        Ok(logs.into_iter().map(|log| LogEntry::new(log.name, log.id, log.settings)).collect())
    }

    fn cursors(&self, log: &LogEntry) -> Result<Vec<Cursor>, Failure> {
        Ok(self.call(self.client(log).cursors())?.into_iter().map(|status| status.cursor).collect())
    }

    fn bounds(&self, log: &LogEntry, _copied: Offset) -> Result<Bounds, Failure> {
        let status = self.call(self.client(log).info(&[]))?;
        let damage = status.refusal.filter(|(code, _)| code == "damaged").map(|(code, message)| {
            Failure::new(Exit::Damaged, code, message)
                .hint("stop the server and run `proglog repair` on its directory")
        });
        Ok(Bounds { offsets: status.lowest..status.next, damage })
    }

    fn frames(&self, log: &LogEntry, range: Range<Offset>) -> Result<Frames, Failure> {
        self.call(self.client(log).frames(range))
    }
}
