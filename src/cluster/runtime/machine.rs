//! A node's access to its machine: files, the clock, random IDs, blocking threads and sockets. A simulation can replace
//! the files, the threads and the sockets.

use std::io;
use std::iter::{from_fn, once};
use std::path::Path;
use std::sync::Arc;
use std::thread;

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::task::{self, JoinHandle};
use tonic::transport::{Channel, Endpoint, Uri};
use tower::Service;

#[cfg(feature = "simulation")]
use super::simulated_machine;
use crate::log::LogError;
use crate::log::fs::{FileSystem, OsFileSystem};
pub(crate) use crate::text::time::now_us;

/// The files of this machine.
pub(crate) fn files() -> Arc<dyn FileSystem> {
    #[cfg(feature = "simulation")]
    if let Some(machine) = simulated_machine::current() {
        return machine.files;
    }
    Arc::new(OsFileSystem)
}

/// Generates a node, cluster or incarnation ID. It is never 0.
pub(crate) fn random_id(dir: &Path) -> Result<u64, LogError> {
    loop {
        let drawn = getrandom::u64();
        let id = drawn.map_err(|error| LogError::io("generate an ID for", dir, error.into()))?;
        if id != 0 {
            return Ok(id);
        }
    }
}

/// Runs disk I/O on the runtime's blocking pool. It continues if the handle is dropped.
pub(crate) fn spawn_blocking<T: Send + 'static>(
    call: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    #[cfg(feature = "simulation")]
    if let Some(machine) = simulated_machine::current() {
        return machine.spawn_blocking(call);
    }
    task::spawn_blocking(call)
}

/// Starts a thread that calls `work` with everything that has queued up since the last call. It ends with the channel.
///
/// # Errors
/// The system can't start a thread.
pub(crate) fn start_worker<T: Send + 'static>(
    name: &str,
    mut queue: UnboundedReceiver<T>,
    mut work: impl FnMut(Vec<T>) + Send + 'static,
) -> io::Result<()> {
    #[cfg(feature = "simulation")]
    if let Some(machine) = simulated_machine::current() {
        machine.start_worker(queue, work);
        return Ok(());
    }
    let run = move || {
        while let Some(first) = queue.blocking_recv() {
            work(once(first).chain(from_fn(|| queue.try_recv().ok())).collect());
        }
    };
    thread::Builder::new().name(name.to_owned()).spawn(run).map(drop)
}

/// Whether the calling thread may wait for another one. A simulation has a single thread, which would wait for itself.
pub(crate) fn may_sleep() -> bool {
    #[cfg(feature = "simulation")]
    if simulated_machine::current().is_some() {
        return false;
    }
    true
}

/// A channel that connects on first use, and reconnects after a failure.
pub(crate) fn connect_lazily<C>(endpoint: &Endpoint, connector: C) -> Channel
where
    C: Service<Uri, Error = String, Future: Send> + Send + 'static,
    C::Response: hyper::rt::Read + hyper::rt::Write + Send + Unpin,
{
    #[cfg(feature = "simulation")]
    if simulated_machine::current().is_some() {
        return simulated_machine::connect_lazily(endpoint);
    }
    endpoint.connect_with_connector_lazy(connector)
}

/// The socket addresses that `HOST:PORT` resolves to now; none if it doesn't.
pub(crate) async fn resolve(address: &str) -> Vec<String> {
    #[cfg(feature = "simulation")]
    if simulated_machine::current().is_some() {
        return Vec::new();
    }
    let found = tokio::net::lookup_host(address).await.into_iter().flatten();
    found.map(|address| address.to_string()).collect()
}

/// The listener of the peer port.
pub(crate) trait Listener: Send + 'static {
    type Stream: AsyncRead + AsyncWrite + Unpin + Send + 'static;

    fn accept(&self) -> impl Future<Output = io::Result<Self::Stream>> + Send;
}

impl Listener for TcpListener {
    type Stream = TcpStream;

    async fn accept(&self) -> io::Result<TcpStream> {
        let (stream, _) = TcpListener::accept(self).await?;
        // A failure only costs a little latency.
        let _ = stream.set_nodelay(true);
        Ok(stream)
    }
}
