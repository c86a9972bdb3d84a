//! Nodes in a deterministic simulation, for the project's own tests.

use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

use tokio::io::{AsyncRead, AsyncWrite};
use turmoil::net::{TcpListener, TcpStream};

use super::ClusterLogSet;
use super::member::config::{NodeConfig, NodeLimits};
use super::node::Node;
use super::runtime::machine::{Listener, now_us, spawn_blocking};
pub use super::runtime::simulated_machine::Machine;
use crate::log::{LogError, LogId, Offset, PackOptions, Packed};
use crate::service::KafkaAddresses;

/// Starts a node on the current simulated machine, like [`Node::start`]. Its limits are low, so that there are many
/// checkpoints, snapshots and compressed rounds, and logs are often closed.
///
/// # Errors
/// The errors of [`Node::start`].
pub async fn start_node(listener: TcpListener, config: NodeConfig) -> Result<Node, LogError> {
    start_node_behind(listener, |stream| stream, config).await
}

/// Like [`start_node`], with a filter on each incoming connection.
///
/// # Errors
/// The errors of [`Node::start`].
pub async fn start_node_behind<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    listener: TcpListener,
    filter: impl Fn(TcpStream) -> S + Send + Sync + 'static,
    config: NodeConfig,
) -> Result<Node, LogError> {
    let limits = NodeLimits {
        wal_bytes: Some(32 << 10),
        max_open_logs: 8,
        min_compressed_bytes: 400,
        ..NodeLimits::default()
    };
    Node::start_on(Filtered(listener, filter), config, limits, KafkaAddresses::default(), None)
        .await
}

/// Seals a node's log and packs it, as the thread of a server would.
///
/// # Errors
/// The errors of a checkpoint or a pass.
pub async fn pack(
    logs: &ClusterLogSet,
    id: LogId,
    options: PackOptions,
) -> Result<Packed, LogError> {
    let replica = Arc::clone(logs.0.member.consensus.replica());
    let pass = spawn_blocking(move || {
        let Some(log) = replica.log(id) else { return Ok(Packed::default()) };
        replica.seal(&log)?;
        let may_checkpoint = &mut true;
        let mut before = replica.prepare_pass(&log, Offset(u64::MAX), may_checkpoint, now_us())?;
        if options.compact {
            before = replica.prepare_compaction(&log, before, may_checkpoint, now_us())?;
        }
        let options = PackOptions { before, ..options };
        let progress = &mut |_| ControlFlow::Continue(());
        replica.with_log(&log, |open| replica.pack((&log, open), &options, now_us(), progress))
    });
    pass.await.unwrap_or(Err(LogError::Panicked))
}

struct Filtered<F>(TcpListener, F);

impl<F, S> Listener for Filtered<F>
where
    F: Fn(TcpStream) -> S + Send + Sync + 'static,
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    type Stream = S;

    async fn accept(&self) -> io::Result<S> {
        self.0.accept().await.map(|(stream, _)| (self.1)(stream))
    }
}
