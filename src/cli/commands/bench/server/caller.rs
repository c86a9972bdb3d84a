//! The clients of a benchmark, spread over its servers. Each makes one call at a time. With gRPC, several share a
//! connection.

use bytes::Bytes;
use tonic::Status;

use super::http::Poster;
use crate::cli::commands::bench::workload::Workload;
use crate::cli::reporting::failure::Failure;
use crate::client::{ClientConfig, LogCalls, connect_directly};
use crate::error::StableCode;
use crate::wire::v1;

/// The number of clients on one gRPC connection. A server may allow as few as 100 calls at a time.
const CLIENTS_A_CONNECTION: u64 = 16;

/// Makes the clients, and holds what they share.
pub(super) enum Callers {
    Produce { connections: Vec<LogCalls>, value: Bytes },
    Consume { connections: Vec<LogCalls>, lowest: u64, n_records: u64 },
    Post { servers: Vec<String>, value: Bytes },
}

/// One client.
pub(super) enum Caller {
    Produce { calls: LogCalls, value: Bytes },
    Consume { calls: LogCalls, lowest: u64, n_records: u64, random: fastrand::Rng },
    Post(Box<Poster>),
}

impl Callers {
    pub(super) async fn connect(
        service: Service<'_>,
        servers: Vec<String>,
        workload: &Workload,
    ) -> anyhow::Result<Callers> {
        let value = || Bytes::from(workload.value());
        Ok(match service {
            Service::Produce(_) => {
                let connections = connections(&servers, workload.threads).await?;
                Callers::Produce { connections, value: value() }
            }
            Service::Post(_) => Callers::Post { servers, value: value() },
            Service::Consume(_) => {
                let mut connections = connections(&servers, workload.threads).await?;
                let log = connections[0].get_log(v1::GetLogRequest::default()).await;
                let log = log.map_err(|status| failed(&status))?.into_inner();
                let lowest = log.lowest_offset;
                let n_records = log.next_offset.saturating_sub(log.lowest_offset);
                if n_records == 0 {
                    let message = "the server's log is empty: there is nothing to read";
                    let failure = Failure::new(StableCode::OffsetOutOfRange, message);
                    return Err(failure.hint("run `proglog bench append --server` first").into());
                }
                Callers::Consume { connections, lowest, n_records }
            }
        })
    }

    /// The client with this number.
    pub(super) async fn caller(&self, client: u64) -> anyhow::Result<Caller> {
        let connection = |connections: &[LogCalls]| {
            connections[(client / CLIENTS_A_CONNECTION) as usize].clone()
        };
        Ok(match self {
            Callers::Produce { connections, value } => {
                Caller::Produce { calls: connection(connections), value: value.clone() }
            }
            Callers::Consume { connections, lowest, n_records } => Caller::Consume {
                calls: connection(connections),
                lowest: *lowest,
                n_records: *n_records,
                random: fastrand::Rng::with_seed(client),
            },
            Callers::Post { servers, value } => {
                let server = &servers[client as usize % servers.len()];
                Caller::Post(Box::new(Poster::connect(server, value.clone()).await?))
            }
        })
    }
}

impl Caller {
    /// Makes one call with one record, and returns the size of its value.
    pub(super) async fn call(&mut self) -> anyhow::Result<usize> {
        match self {
            Caller::Produce { calls, value } => {
                let record = v1::Record { value: value.clone(), ..v1::Record::default() };
                let request = v1::ProduceRequest { record: Some(record), expected_offset: None };
                calls.produce(request).await.map_err(|status| failed(&status))?;
                Ok(value.len())
            }
            Caller::Consume { calls, lowest, n_records, random } => {
                let offset = *lowest + random.u64(..*n_records);
                let request = v1::ConsumeRequest { offset };
                let response = calls.consume(request).await.map_err(|status| failed(&status))?;
                Ok(response.into_inner().record.map_or(0, |record| record.value.len()))
            }
            Caller::Post(poster) => poster.post().await,
        }
    }
}

async fn connections(servers: &[String], n_clients: u64) -> Result<Vec<LogCalls>, Failure> {
    let n_connections = n_clients.div_ceil(CLIENTS_A_CONNECTION) as usize;
    let mut connections = Vec::new();
    for server in servers.iter().cycle().take(n_connections) {
        connections.push(connect(server).await?);
    }
    Ok(connections)
}

pub(super) async fn connect(server: &str) -> Result<LogCalls, Failure> {
    connect_directly(server, ClientConfig::default()).await.map_err(|error| Failure::from(&error))
}

fn failed(status: &Status) -> Failure {
    let message = format!("the server responded with {:?}: {}", status.code(), status.message());
    Failure::new(StableCode::Refused, message)
}

/// The call that is measured, and the server's address, or those of several servers.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Service<'a> {
    /// gRPC's `Produce`.
    Produce(&'a str),
    /// gRPC's `Consume`, at random offsets.
    Consume(&'a str),
    /// HTTP's `POST /v1/records`.
    Post(&'a str),
}

impl Service<'_> {
    pub(super) const fn addresses(&self) -> &str {
        match self {
            Service::Produce(addresses)
            | Service::Consume(addresses)
            | Service::Post(addresses) => addresses,
        }
    }
}

/// A benchmark of a server.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ServerBench<'a> {
    pub(crate) service: Service<'a>,
    pub(crate) n_clients: u64,
    /// The number of records of all clients together.
    pub(crate) n_records: u64,
    pub(crate) record_bytes: u64,
}
